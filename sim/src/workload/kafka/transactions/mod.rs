//! The clients of transactions. Each transaction writes to two outputs, of which one is compacted. They have no
//! history: the model checks each entry and each response, and `checks/transactions.rs` knows what the clients meant.

mod checkpointer;
pub mod copies;
mod link;
mod member;
mod membership;
mod operator;
mod producer;
mod reader;

use super::*;
use crate::histories::{COMPACTED_OUTPUTS, INPUTS, OUTPUTS};
use crate::model::{self, Mismatch};
use crate::plan::Transactions;
use crate::run::CONVERGE;
use changelog::view;
use futures_util::future::join;
use producer::{Failure, Producer};
use reader::{Protocol, Reader};
use seedlog_state::transactions::TransactionEnding;

// The numbers of the clients. Each process of a member has its own.
const OPERATOR: u32 = 2_000;
const CHECKPOINTER: u32 = 2_001;
const LAST_PRODUCER: u32 = 2_002;
const READERS: u32 = 2_010;
const COPYING_MEMBERS: u32 = 2_100;

const GROUP: &str = "copiers";
const POLL_EVERY: Duration = Duration::from_millis(50);
/// The timeout of a transaction whose client does not mean to exceed it.
const TIMEOUT_MS: u32 = 4_000;

/// Creates the topics, and runs their clients until they stop.
pub async fn work(plan: Plan, world: World, transactions: Transactions) {
    operator::create_topics(&plan, transactions).await;
    let [plain, compacted] = outputs(&world).expect("the topics were just created");
    let maker = |client, place| Maker::new(client, place, &plan, &world);

    let mut writing = Vec::new();
    for client in (COPYING_MEMBERS..).step_by(100).take(transactions.members as usize) {
        writing.push(seedlog_runtime::spawn(member::work(maker(client, plain))));
    }
    if transactions.has_checkpointer {
        writing.push(seedlog_runtime::spawn(checkpointer::work(maker(CHECKPOINTER, plain))));
    }
    if transactions.has_operator {
        writing.push(seedlog_runtime::spawn(operator::work(maker(OPERATOR, plain), transactions)));
    }
    if transactions.has_readers {
        for (client, place) in (READERS..).zip([plain, compacted]) {
            drop(seedlog_runtime::spawn(Reader::new(maker(client, place)).follow()));
        }
    }
    for task in writing {
        task.await.expect("a client does not panic");
    }

    if transactions.retention_age_ms > 0 {
        crate::workload::admin::keep_everything(Caller::new(&plan, OPERATOR).at(plain)).await;
    }
}

/// The check *live*: after heal, each abandoned transaction ends, a new one succeeds and wakes the waiting readers, and
/// the readers of each node reach the end of the outputs, where the last transaction is aborted.
pub async fn finish(plan: Plan, world: World) {
    let Some(outputs) = outputs(&world) else { return };
    let maker = |client, place| Maker::new(client, place, &plan, &world);

    let all_ended = async {
        while !world.lock().model.open_transactions.now().is_empty() {
            clock::sleep(POLL_EVERY).await;
        }
    };
    in_time(&world, CONVERGE, "a transaction stays open", all_ended).await;

    let last_transactions = async {
        let mut producer = Producer::new(maker(LAST_PRODUCER, outputs[0]), "last".to_owned(), TIMEOUT_MS);
        for ending in [TransactionEnding::Commit, TransactionEnding::Abort] {
            while wake_readers(&mut producer, ending).await.is_err() {}
        }
    };
    // After a failed pass, the leader pauses ten times as long as the pass took. Ranges may be scarce until then.
    let wait_max = if plan.limits.ranges > 0 { 10 * CONVERGE } else { CONVERGE };
    in_time(&world, wait_max, "no new transaction succeeds", last_transactions).await;

    let mut reads = Vec::new();
    for node in 1..=plan.nodes {
        let protocols = if node % 2 == 1 { Protocol::ALL } else { [Protocol::Grpc, Protocol::Kafka] };
        for (place, protocol) in outputs.into_iter().zip(protocols) {
            reads.push(Reader::at(maker(READER + node, place), node).read_to_the_end(protocol));
        }
    }
    in_time(&world, CONVERGE, "a reader does not reach the end of an output", join_all(reads)).await;
}

async fn in_time(world: &World, wait_max: Duration, failure: &str, step: impl Future) {
    if !world.complained() && clock::timeout(wait_max, step).await.is_err() {
        world.complain("live", format!("long after heal, {failure}"));
    }
}

/// Ends a transaction while readers wait for its first record, and nothing else happens in their partition.
async fn wake_readers(producer: &mut Producer, ending: TransactionEnding) -> Result<(), Failure> {
    producer.init(None).await?;
    let mut transaction = producer.prepare(None);
    producer.advance(&mut transaction, usize::MAX).await?;

    let Maker { place, plan, world, .. } = producer.maker();
    let offset = view(world, *place, model::Partition::stable_end);
    let wait = |protocol| Reader::new(Maker::new(READERS, *place, plan, world)).expect_waking(protocol, offset);
    let waiting = join_all(Protocol::ALL.map(wait));
    let ended = async {
        clock::sleep(Duration::from_millis(300)).await;
        producer.end(&transaction, ending).await
    };
    join(ended, waiting).await.0
}

/// The first partition of a topic, if it exists.
fn place_of(world: &World, topic: &'static str) -> Option<Place> {
    let topic_id = world.lock().model.topic(topic).now().as_ref()?.id;
    Some(Place { topic, topic_id, partition: 0 })
}

/// The plain and the compacted output.
fn outputs(world: &World) -> Option<[Place; 2]> {
    Some([place_of(world, OUTPUTS)?, place_of(world, COMPACTED_OUTPUTS)?])
}

/// A session with the newest versions. Only these have the generation of a commit, and `require_stable`.
fn new_session(maker: &Maker) -> Session {
    Session { is_old: false, ..Session::new(maker) }
}
