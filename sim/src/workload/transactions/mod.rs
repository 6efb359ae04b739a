//! Kafka transactions. Each one writes to two outputs, of which one is compacted and also gets tombstones. Beside the
//! workload `compaction`, this output is its topic, so that transactions meet plain records, limits and table readers.
//!
//! Producers abort, stall past the timeout, die, and return beside their zombies. Some requests arrive only in a later
//! transaction. The outputs have no history: the model checks each entry and each response, and the check
//! [`transactions`](crate::checks::transactions) knows what the clients meant.

mod checkpointer;
pub mod copies;
mod doomed;
mod link;
mod member;
mod membership;
mod operator;
mod producer;
mod reader;
mod steady;

use super::compaction::Compaction;
use crate::client::kafka::*;
use crate::client::*;
use crate::histories::{CHANGELOG, COMPACTED_OUTPUTS, INPUTS, OUTPUTS};
use crate::model::{self, Mismatch};
use crate::plan::Limits;
use crate::workload::compaction::view;
use futures_util::future::join;
use producer::{TransactionFailure, TransactionalProducer};
use reader::OutputReader;
use seedlog_state::transactions::TransactionEnding;

// The numbers of the clients. Each process of a member has its own.
const OPERATOR: u32 = 2_000;
const CHECKPOINTER: u32 = 2_001;
const LAST_PRODUCER: u32 = 2_002;
const DOOMED_PRODUCER: u32 = 2_003;
const READERS: u32 = 2_010;
const STEADY_PRODUCERS: u32 = 2_020;
const COPYING_MEMBERS: u32 = 2_100;

const GROUP: &str = "copiers";
const POLL_EVERY: Duration = Duration::from_millis(50);
/// The timeout of a transaction whose client does not mean to exceed it.
const TIMEOUT_MS: u32 = 4_000;

const INPUT_PARTITIONS: u32 = 4;

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Transactions {
    /// Producers that commit or abort one transaction after another.
    pub producers: u32,
    /// Members of a group that copy its inputs, and commit their offsets in the transaction.
    pub members: u32,
    /// Whether some processes of these members use the consumer protocol.
    pub mixes_protocols: bool,
    /// Whether a client takes a new id for each transaction, and commits from a new connection.
    pub has_checkpointer: bool,
    /// Whether a client deletes a topic of each of its transactions before the commit.
    pub deletes_topics: bool,
    /// Whether each output has a consumer.
    pub has_readers: bool,
    /// If not 0: the `fetch.min.bytes` of these consumers.
    pub fetch_min_bytes: i32,
    /// Whether an operator lists and aborts transactions.
    pub has_operator: bool,
    /// Whether this operator also trims the outputs.
    pub trims: bool,
    /// If not 0: the age limit of the output that is not compacted.
    pub retention_age_ms: u64,
    /// Of 1,000 requests, this many arrive only after their client has left the connection.
    pub late_per_mille: u32,
}

impl Workload for Transactions {
    const NAME: &str = "transactions";
    const SUMMARY: &str = "transactions with offsets, tombstones, zombies and delayed requests";
    const WORK: &[&str] = &["transaction_committed", "transaction_aborted"];
    const RARE_STATES: &[&str] = &[
        "transaction_fenced",
        "transaction_expired",
        "aborted_record_compacted",
        "pass_without_keys",
        "checkpoint_committed",
        "transaction_request_arrived_late",
        "zombie_fenced",
        "unstable_offset_refused",
        "transaction_aborted_by_an_operator",
        "transaction_request_out_of_turn",
        "transaction_of_a_former_member_refused",
        "aborted_sequence_refused",
        "marker_read",
        "woken_by_the_end_of_a_transaction",
        "uncommitted_record_read",
        "transactional_id_forgotten",
        "trim_stopped_by_a_transaction",
        "transaction_outlived_a_topic",
        "transaction_described",
    ];
    const WEIGHT: u32 = 5;
    const CREATES_GROUPS: bool = true;
    const CREATES_TOPICS: bool = true;

    fn draw(plan: &mut Plan, rng: &mut ChaCha12Rng) -> Option<Transactions> {
        // The members may use the consumer protocol, which needs level 6.
        if !plan.has_level_6() {
            plan.inherited_level = None;
        }
        if rng.random_bool(0.3) {
            plan.set_buggify_point("small_compaction", 300);
        }

        let members = pick(&[0, 2], rng);
        let mut transactions = Transactions {
            producers: if members == 0 { 2 } else { rng.random_range(0..=1) },
            members,
            mixes_protocols: members > 0 && rng.random_bool(0.5),
            has_checkpointer: rng.random_bool(0.5),
            has_readers: rng.random_bool(0.7),
            has_operator: members > 0,
            late_per_mille: if rng.random_bool(0.3) { 0 } else { rng.random_range(100..200) },
            ..Transactions::default()
        };
        match rng.random_range(0..7) {
            0 => {
                transactions.has_operator = true;
                transactions.trims = true;
            }
            1 => transactions.retention_age_ms = rng.random_range(500..3_000),
            2 => {
                transactions.has_checkpointer = true;
                plan.limits.transaction_bytes = rng.random_range(2_500..5_000);
            }
            3 | 4 => {
                plan.limits.ranges = rng.random_range(8..100);
                // Only a pass can make room for new ranges.
                plan.limits.extents = 0;
            }
            // A mirror stops when a topic of its source is recreated.
            _ => transactions.deletes_topics = plan.mirror.is_none(),
        }
        Some(transactions)
    }

    fn start(self, clients: &mut Clients) {
        let plan = clients.plan().clone();
        let world = clients.world().clone();
        clients.spawn_writer(OPERATOR, work(plan.clone(), world.clone(), self));
        clients.check_at_end(finish(plan, world));
    }

    fn progress(&self, plan: &Plan) -> Vec<&'static str> {
        let Limits { producer_bytes, ranges, transaction_bytes, .. } = plan.limits;
        let may_be_refused = producer_bytes + ranges + transaction_bytes > 0;
        if self.producers + self.members == 0 || may_be_refused { Vec::new() } else { vec!["transaction_committed"] }
    }
}

/// Creates the topics, and runs their clients until they stop.
async fn work(plan: Plan, world: World, transactions: Transactions) {
    operator::create_topics(&plan, transactions).await;
    let [plain, compacted] = outputs(&world).expect("the topics were just created");
    let context = |client, place| ClientContext::new(client, place, &plan, &world);

    let mut writing = Vec::new();
    for client in (COPYING_MEMBERS..).step_by(100).take(transactions.members as usize) {
        writing.push(seedlog_runtime::spawn(member::work(context(client, plain), transactions)));
    }
    for client in STEADY_PRODUCERS..STEADY_PRODUCERS + transactions.producers {
        writing.push(seedlog_runtime::spawn(steady::work(context(client, plain))));
    }
    if transactions.has_checkpointer {
        writing.push(seedlog_runtime::spawn(checkpointer::work(context(CHECKPOINTER, plain))));
    }
    if transactions.deletes_topics {
        writing.push(seedlog_runtime::spawn(doomed::work(context(DOOMED_PRODUCER, plain))));
    }
    if transactions.has_operator {
        writing.push(seedlog_runtime::spawn(operator::work(context(OPERATOR, plain), transactions)));
    }
    if transactions.has_readers {
        for (client, place) in (READERS..).zip([plain, compacted]) {
            let reader = OutputReader::new(context(client, place));
            drop(seedlog_runtime::spawn(reader.follow(transactions.fetch_min_bytes.max(1))));
        }
    }
    for task in writing {
        task.await.expect("a client does not panic");
    }

    if transactions.retention_age_ms > 0 {
        crate::client::admin::remove_retention(Caller::new(&plan, OPERATOR).at(plain)).await;
    }
}

/// The check *live*: after heal, each abandoned transaction ends, a new one succeeds and wakes the waiting readers, and
/// the readers of each node reach the end of the outputs, where the last transaction is aborted.
async fn finish(plan: Plan, world: World) {
    let Some(outputs) = outputs(&world) else { return };
    let context = |client, place| ClientContext::new(client, place, &plan, &world);

    let all_ended = async {
        while !world.lock().model.open_transactions.now().is_empty() {
            clock::sleep(POLL_EVERY).await;
        }
    };
    with_short_timeout(&world, RECOVERY_TIMEOUT, "a transaction stays open", all_ended).await;

    let last_transactions = async {
        let mut producer =
            TransactionalProducer::new(context(LAST_PRODUCER, outputs[0]), "last".to_owned(), TIMEOUT_MS);
        for ending in [TransactionEnding::Commit, TransactionEnding::Abort] {
            while wake_readers(&mut producer, ending).await.is_err() {}
        }
    };
    // After a failed pass, the leader pauses ten times as long as the pass took. Ranges may be scarce until then.
    let wait_max = if plan.limits.ranges > 0 { 10 * RECOVERY_TIMEOUT } else { RECOVERY_TIMEOUT };
    with_short_timeout(&world, wait_max, "no new transaction succeeds", last_transactions).await;

    let mut reads = Vec::new();
    for node in 1..=plan.nodes {
        let protocols = if node % 2 == 1 { ReadProtocol::ALL } else { [ReadProtocol::Grpc, ReadProtocol::Kafka] };
        for (place, protocol) in outputs.into_iter().zip(protocols) {
            reads.push(OutputReader::at(context(READER + node, place), node).read_to_the_end(protocol));
        }
    }
    let wait_max = RECOVERY_TIMEOUT + super::tiering::time_to_read_objects(&plan, &world);
    with_short_timeout(&world, wait_max, "a reader does not reach the end of an output", join_all(reads)).await;
}

async fn with_short_timeout(world: &World, wait_max: Duration, failure: &str, step: impl Future) {
    if !world.has_failed() && clock::timeout(wait_max, step).await.is_err() {
        world.fail("live", format!("long after heal, {failure}"));
    }
}

/// Ends a transaction while readers wait for its first record, and nothing else happens in their partition.
async fn wake_readers(
    producer: &mut TransactionalProducer,
    ending: TransactionEnding,
) -> Result<(), TransactionFailure> {
    producer.init(None).await?;
    let mut transaction = producer.prepare(None);
    producer.advance(&mut transaction, usize::MAX).await?;

    let ClientContext { place, plan, world, .. } = producer.context();
    let offset = view(world, *place, model::Partition::stable_end);
    let wait =
        |protocol| OutputReader::new(ClientContext::new(READERS, *place, plan, world)).expect_waking(protocol, offset);
    let waiting = join_all(ReadProtocol::ALL.map(wait));
    let ended = async {
        clock::sleep(Duration::from_millis(300)).await;
        producer.end(&transaction, ending).await
    };
    join(ended, waiting).await.0
}

/// The first partition of a topic, if it exists.
fn place_of(world: &World, topic: &'static str) -> Option<TopicPartition> {
    let topic_id = world.lock().model.topic(topic).now().as_ref()?.id;
    Some(TopicPartition { topic, topic_id, partition: 0 })
}

/// The plain and the compacted output.
fn outputs(world: &World) -> Option<[TopicPartition; 2]> {
    Some([place_of(world, OUTPUTS)?, place_of(world, COMPACTED_OUTPUTS).or_else(|| place_of(world, CHANGELOG))?])
}

/// A session with the newest versions. Only these have the generation of a commit, and `require_stable`.
fn new_session(context: &ClientContext) -> KafkaSession {
    KafkaSession { uses_old_versions: false, ..KafkaSession::new(context) }
}
