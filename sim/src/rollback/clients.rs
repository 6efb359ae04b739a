//! Applications that use the client library across the rollback. They try again after every error, because a client
//! must not forget that it was refused.

use super::{PARTITIONS, RollbackContext, TOPIC, client_machine};
use crate::checks::rollback::{ClientObservations, RollbackFate};
use crate::machine::address;
use crate::spawn::SpawnBoxed as _;
use madsim::task::NodeId;
use madsim::time::sleep;
use seedlog_client::{Cluster, ClusterOptions, ConsumerOptions, Error, ProducerOptions, Record, Start, TopicClient};
use std::time::Duration;

const RETRY_AFTER: Duration = Duration::from_millis(200);
const PRODUCE_EVERY: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Copy)]
pub enum ClientRole {
    Tail,
    TopicTail,
    Producer,
    Consumer,
}

struct Application {
    client: u32,
    context: RollbackContext,
    topic: TopicClient,
}

pub fn connect(context: &RollbackContext) -> TopicClient {
    let seeds = (1..=context.plan.nodes).map(|number| address(0, number));
    Cluster::connect_with(seeds, ClusterOptions::default()).expect("addresses").topic(TOPIC)
}

/// Starts a client, and returns its machine.
pub fn start(context: &RollbackContext, role: ClientRole) -> NodeId {
    let client = context.notes().clients.len() as u32;
    context.notes().clients.push(ClientObservations::default());
    context.world.event(format!("client {client} is a {role:?}"));

    let machine = client_machine(client);
    let context = context.clone();
    drop(machine.spawn_boxed(async move {
        let application = Application { client, topic: connect(&context), context };
        match role {
            ClientRole::Tail => application.tail().await,
            ClientRole::TopicTail => application.tail_topic().await,
            ClientRole::Producer => application.produce().await,
            ClientRole::Consumer => application.consume().await,
        }
    }));
    machine.id()
}

impl Application {
    async fn tail(&self) {
        let mut tail = self.topic.partition(self.client % PARTITIONS).tail(Start::Earliest);
        loop {
            match tail.next().await {
                Ok(record) => self.note_read(&record),
                Err(error) => self.back_off(&error).await,
            }
        }
    }

    async fn tail_topic(&self) {
        let mut tail = self.topic.topic_tail(Start::Earliest);
        loop {
            match tail.next().await {
                Ok(record) => self.note_read(&record),
                Err(failed) => self.back_off(&failed.error).await,
            }
        }
    }

    async fn consume(&self) {
        let group = format!("of-client-{}", self.client);
        let options = ConsumerOptions {
            session_timeout: Duration::from_secs(2),
            rebalance_timeout: Duration::from_secs(2),
            commit_every: Duration::from_millis(300),
            ..ConsumerOptions::default()
        };
        let mut consumer = loop {
            match self.topic.consumer(&group, options.clone()).await {
                Ok(consumer) => break consumer,
                Err(error) => self.back_off(&error).await,
            }
        };

        loop {
            match consumer.poll(100).await {
                Ok(records) => records.iter().for_each(|record| self.note_read(record)),
                Err(failed) => self.back_off(&failed.error).await,
            }
        }
    }

    async fn produce(&self) {
        let producer = self.topic.producer(ProducerOptions::default());
        let partition = PARTITIONS - 1;
        loop {
            sleep(PRODUCE_EVERY).await;
            let fate_before = self.context.notes().truth.fate_now();
            let delivered = async { producer.send_to(partition, Record::default()).await?.await }.await;
            let fate_after = self.context.notes().truth.fate_now();

            let fate = if fate_before == fate_after { fate_after } else { RollbackFate::Unknown };
            match delivered {
                Ok(delivered) => self.note("is acknowledged", partition, delivered.offset, fate),
                Err(error) => self.back_off(&error).await,
            }
        }
    }

    fn note_read(&self, record: &Record) {
        let fate = self.context.notes().truth.fate_of_record(record.append_time_ms);
        self.note("reads", record.partition, record.offset, fate);
    }

    fn note(&self, verb: &str, partition: u32, offset: u64, fate: RollbackFate) {
        let Application { client, context, .. } = self;
        let remark = match fate {
            RollbackFate::Kept | RollbackFate::Unknown => "",
            RollbackFate::Lost => ", which the copy lacks",
            RollbackFate::New => ", from after the rollback",
        };
        let event = format!("client {client} {verb} offset {offset} of partition {partition}{remark}");
        context.world.event(&event);

        let is_admitted = context.notes().clients[*client as usize].admit_record(partition, fate);
        if !is_admitted {
            context.fail(format!("{event}, although it has seen a lost record there"));
        }
    }

    async fn back_off(&self, error: &Error) {
        let Application { client, context, .. } = self;
        context.world.event(format!("client {client}: {error}"));
        context.notes().clients[*client as usize].is_refused |= error.is_other_history();
        sleep(RETRY_AFTER).await;
    }
}
