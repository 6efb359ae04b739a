//! An operator with Kafka tools. Again and again, it creates a topic, writes to it in unusual ways, changes and
//! describes it and the groups, and deletes it. The model judges each response.

mod groups;
mod records;
mod topic;

use super::*;
use crate::histories::SCRATCH_TOPIC;
use crate::model::Model;

struct Operator {
    /// Its `place` is the first partition of the scratch topic.
    context: ClientContext,
    session: KafkaSession,
    /// Whether the last change of the topic has asked for `LogAppendTime`.
    shows_append_time: bool,
    /// When the last request was sent, and its API.
    called_ns: u64,
    api: Api,
    /// Makes values and group names unique.
    serial: u64,
}

pub async fn work(mut context: ClientContext) {
    let mut operator = Operator {
        session: KafkaSession::new(&context),
        shows_append_time: context.rng.random_bool(0.5),
        context,
        called_ns: 0,
        api: Api::Metadata,
        serial: 0,
    };
    while !operator.context.is_over() {
        if operator.step().await.is_none() || operator.context.rng.random_bool(0.3) {
            operator.session.switch_node();
        }
        madsim::time::sleep(draw_pause(30, &mut operator.context.rng)).await;
    }
}

/// Each step returns `None` if it got no usable response.
impl Operator {
    async fn step(&mut self) -> Option<()> {
        let topic = self.context.world.lock().model.topic(SCRATCH_TOPIC).now().clone();
        let Some(topic) = topic else { return self.create_topic().await };
        self.context.place = TopicPartition { topic: SCRATCH_TOPIC, topic_id: topic.id, partition: 0 };
        match self.context.rng.random_range(0..16) {
            0 => self.create_topic().await,
            1 => self.add_partitions().await,
            2 => self.replace_configs().await,
            3 => self.describe_topic().await,
            4 | 5 => self.delete_topic().await,
            6 => self.produce_without_acks().await,
            7 | 8 => self.produce_out_of_order().await,
            9 => self.delete_records().await,
            10 | 11 => self.read_times().await,
            12 => self.describe_groups().await,
            13 => self.commit_for_a_new_group().await,
            14 => self.produce_damaged().await,
            _ => self.delete_group().await,
        }
    }

    async fn call<R: Request + 'static>(&mut self, request: R) -> Option<R::Response> {
        self.called_ns = now_ns();
        self.api = R::API;
        self.session.call(request).await
    }

    /// As [`Operator::prepare_produce`]. Returns `None` if a delayed request has deleted the topic meanwhile.
    async fn call_in_topic<R: Request + 'static>(&mut self, request: R) -> Option<R::Response> {
        let response = self.call(request).await?;
        self.has_topic().then_some(response)
    }

    fn has_topic(&self) -> bool {
        self.context.world.lock().model.partition(self.context.place).is_ok_and(|partition| !partition.is_deleted)
    }

    /// Compares the last response with the model. `subject` is what the request was about.
    fn verify(&self, subject: impl std::fmt::Display, compare: impl FnOnce(&mut Model) -> Result<(), String>) {
        let ClientContext { client, world, .. } = &self.context;
        world.verify("kafka", format_args!("client {client} sent {:?} for {subject}", self.api), compare);
    }

    /// Checks a response that does not depend on the time of the request.
    fn expect<T: PartialEq + std::fmt::Debug>(&self, what: &str, response: T, expected: T) {
        self.verify(self.context.place, |_| {
            if response == expected { Ok(()) } else { Err(format!("got {what} {response:?}, expected {expected:?}")) }
        });
    }

    /// `None` for an error, which must be one after which a client tries again.
    fn succeeded(&self, error: ErrorCode) -> Option<()> {
        if !error.is_retriable() {
            self.expect("the code", error, ErrorCode::NONE);
        }
        (error == ErrorCode::NONE).then_some(())
    }
}
