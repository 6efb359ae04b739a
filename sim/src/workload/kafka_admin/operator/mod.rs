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
    maker: Maker,
    session: Session,
    /// Whether the topic has `LogAppendTime`.
    shows_append_time: bool,
    /// When the last request was sent, and its API.
    called_ns: u64,
    api: Api,
    /// Makes values and group names unique.
    serial: u64,
}

pub async fn work(mut maker: Maker) {
    let mut operator = Operator {
        session: Session::new(&maker),
        shows_append_time: maker.rng.random_bool(0.5),
        maker,
        called_ns: 0,
        api: Api::Metadata,
        serial: 0,
    };
    while !operator.maker.is_over() {
        if operator.step().await.is_none() || operator.maker.rng.random_bool(0.3) {
            operator.session.move_on();
        }
        madsim::time::sleep(pause(30, &mut operator.maker.rng)).await;
    }
}

/// Each step returns `None` if it got no usable response.
impl Operator {
    async fn step(&mut self) -> Option<()> {
        let topic = self.maker.world.lock().model.topic(SCRATCH_TOPIC).now().clone();
        let Some(topic) = topic else { return self.create_topic().await };
        self.maker.place = Place { topic: SCRATCH_TOPIC, topic_id: topic.id, partition: 0 };
        match self.maker.rng.random_range(0..15) {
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
            _ => self.delete_group().await,
        }
    }

    async fn call<R: Request + 'static>(&mut self, request: R) -> Option<R::Response> {
        self.called_ns = now_ns();
        self.api = R::API;
        self.session.call(request).await
    }

    /// As [`Operator::call`]. Returns `None` if a delayed request has deleted the topic meanwhile.
    async fn call_in_topic<R: Request + 'static>(&mut self, request: R) -> Option<R::Response> {
        let response = self.call(request).await?;
        self.has_topic().then_some(response)
    }

    fn has_topic(&self) -> bool {
        self.maker.world.lock().model.partition(self.maker.place).is_ok_and(|partition| !partition.is_deleted)
    }

    /// Compares the last response with the model. `subject` is what the request was about.
    fn verify(&self, subject: impl std::fmt::Display, compare: impl FnOnce(&mut Model) -> Result<(), String>) {
        let Maker { client, world, .. } = &self.maker;
        world.verify("kafka", format_args!("client {client} sent {:?} for {subject}", self.api), compare);
    }

    /// Checks a response that does not depend on the time of the request.
    fn expect<T: PartialEq + std::fmt::Debug>(&self, what: &str, response: T, expected: T) {
        self.verify(self.maker.place, |_| {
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
