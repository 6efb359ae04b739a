//! The workers of a share group must finish every job: they accept it, or it gets a dead letter. A job must not return
//! after its confirmed acceptance. In half of the runs, nodes are killed and cut off meanwhile.

use super::{IncidentContext, ScriptResult, connect, expect_eq, record};
use crate::client::kafka::{Connection, Dialer, ErrorCode, Uuid};
use crate::links::Links;
use crate::machine::address;
use crate::side_cluster::wait_until_ready;
use crate::world::now_ns;
use futures_util::future::{join_all, try_join};
use madsim::time::sleep;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha12Rng;
use seedlog_api::v1::SetShareGroupRequest;
use seedlog_client::kafka::messages::{
    AcknowledgedPartition, AcknowledgementBatch, ById, ShareFetchRequest, ShareFetchedPartition,
    ShareGroupHeartbeatRequest, ShareSessionKey,
};
use seedlog_client::{Fetch, Start, TopicClient};
use seedlog_runtime::{Mutex, clock, select};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

const GROUP: &str = "workers";
const JOBS: i64 = 120;
const DELIVERY_LIMIT: i16 = 5;
/// This job crashes each worker that gets it.
const POISON: i64 = 47;
const REJECTED: i64 = 80;
/// Every job with a multiple of this offset is released in its first delivery.
const RELEASED_EVERY: i64 = 9;
const CALL_TIMEOUT: Duration = Duration::from_secs(8);
const FINISH_TIMEOUT: Duration = Duration::from_secs(120);

/// What the workers have seen, by the offsets of the jobs.
#[derive(Default)]
struct Ledger {
    /// The number of each delivery.
    deliveries: BTreeMap<i64, Vec<i16>>,
    accepted: BTreeSet<i64>,
    confirmed_at_ns: BTreeMap<i64, u64>,
    violation: Option<String>,
}

/// A connection with an open share session.
struct Worker<'a> {
    ledger: &'a Mutex<Ledger>,
    connection: Connection,
    topic_id: Uuid,
    session: ShareSessionKey,
    /// For the next fetch.
    acknowledgements: Vec<AcknowledgementBatch>,
}

pub async fn play(mut context: IncidentContext) -> ScriptResult {
    let jobs = context.create_topic("jobs", 1, &[]).await?;
    let letters = context.create_topic("dlq.jobs", 1, &[("errors.deadletterqueue.group.enable", "true")]).await?;
    let settings = super::change_of(&[
        ("share.auto.offset.reset", "earliest"),
        ("share.record.lock.duration.ms", "3000"),
        ("share.session.timeout.ms", "3600000"),
        ("errors.deadletterqueue.topic.name", "dlq.jobs"),
        ("errors.deadletterqueue.copy.record.enable", "true"),
    ]);
    let request = SetShareGroupRequest { group: GROUP.to_owned(), configs: settings.configs, create: false };
    connect(&context.plan).set_share_group(&request).await?;
    for first in (0..JOBS as u32).step_by(6) {
        jobs.produce_batch((first..first + 6).map(|key| record(key, 50)).collect()).await?;
    }

    context.world.event("the first worker of a share group hangs with its jobs");
    let ledger = Mutex::new(Ledger::default());
    let addresses: Vec<String> = (1..=context.plan.nodes).map(|number| address(context.plan.site, number)).collect();
    let mut hanging = Worker::join(&ledger, &addresses[0], "hanging").await?;
    hanging.fetch(3, i32::MAX).await?;

    let has_faults = context.rng.random_bool(0.5);
    let rngs: Vec<ChaCha12Rng> = (0..4).map(|_| ChaCha12Rng::from_rng(&mut context.rng)).collect();
    let workers = join_all((0..).zip(rngs).map(|(number, rng)| work(&ledger, &addresses, number, rng)));
    let finishing = try_join(disturb(&mut context, has_faults), async {
        let finished = clock::timeout(FINISH_TIMEOUT, wait_until_finished(&jobs)).await;
        Ok(finished.map_err(|_| "the share group has not finished its jobs")?)
    });
    let result = select! {
        result = finishing => result,
        _ = workers => unreachable!("workers never end"),
    };
    let ledger = std::mem::take(&mut *ledger.lock());
    ledger.violation.as_deref().map_or(Ok(()), Err)?;
    result?;
    check_outcomes(&ledger, &letters, has_faults).await
}

async fn wait_until_finished(jobs: &TopicClient) {
    while !jobs.committed(GROUP).await.is_ok_and(|it| it.partitions[0].offset == Some(JOBS as u64)) {
        sleep(Duration::from_millis(200)).await;
    }
}

async fn disturb(context: &mut IncidentContext, has_faults: bool) -> ScriptResult {
    for _ in (0..3).filter(|_| has_faults) {
        sleep(Duration::from_millis(context.rng.random_range(50..400))).await;
        let leader = context.nodes.iter().find(|node| !context.world.is_follower(node.number));
        let node = leader.filter(|_| context.rng.random_bool(0.8)).unwrap_or(&context.nodes[0]);
        let links = node.links_to_peers(&context.nodes);
        let mut cut = Links::default();
        context.world.event(format!("node {} is cut off, and then killed", node.number));
        cut.cut(&links);
        sleep(Duration::from_millis(context.rng.random_range(0..2_000))).await;
        node.kill();
        cut.restore(&links);
        sleep(Duration::from_secs(1)).await;
        node.start();
        wait_until_ready(&context.nodes).await?;
    }
    Ok(())
}

async fn check_outcomes(ledger: &Ledger, letters: &TopicClient, has_faults: bool) -> ScriptResult {
    let fetch = Fetch { start: Start::Offset(0), records_max: 1_000, bytes_max: 1 << 20, wait: Duration::ZERO };
    let letters = letters.partition(0).fetch(fetch).await?;
    let has_letter = |job: &i64| letters.iter().any(|letter| letter.key == record(*job as u32, 0).key);
    let lost: Vec<i64> = (0..JOBS).filter(|job| !ledger.accepted.contains(job) && !has_letter(job)).collect();
    expect_eq("the jobs that are neither accepted nor have a dead letter", lost, Vec::new())?;
    if has_faults {
        return Ok(());
    }

    expect_eq("the jobs with a dead letter", (0..JOBS).filter(has_letter).collect(), vec![POISON, REJECTED])?;
    for (job, deliveries) in &ledger.deliveries {
        let expected = (1..=deliveries.len() as i16).collect();
        expect_eq(&format!("the deliveries of job {job}"), deliveries, &expected)?;
    }
    expect_eq("the crashes", ledger.deliveries[&POISON].len(), DELIVERY_LIMIT as usize)
}

/// Connects again after each crash or error.
async fn work(ledger: &Mutex<Ledger>, addresses: &[String], number: u32, mut rng: ChaCha12Rng) {
    loop {
        let session = async {
            let address = addresses.choose(&mut rng).expect("a cluster has nodes");
            let mut worker = Worker::join(ledger, address, &format!("worker-{number}")).await?;
            loop {
                let bytes_max = if rng.random_bool(0.3) { 1 } else { i32::MAX };
                if worker.fetch(rng.random_range(1..10), bytes_max).await?.contains(&POISON) {
                    return io::Result::Ok(());
                }
                sleep(Duration::from_millis(rng.random_range(0..300))).await;
            }
        };
        _ = session.await;
        sleep(Duration::from_millis(100)).await;
    }
}

impl<'a> Worker<'a> {
    async fn join(ledger: &'a Mutex<Ledger>, address: &str, member_id: &str) -> io::Result<Worker<'a>> {
        let joining = async {
            let mut connection = Connection::open(&Dialer::default(), address).await?;
            let request = ShareGroupHeartbeatRequest {
                group: GROUP.to_owned(),
                member_id: member_id.to_owned(),
                topics: Some(vec!["jobs".to_owned()]),
                ..Default::default()
            };
            let response = connection.call(&request).await?;
            let assignment = response.assignment.ok_or_else(|| io::Error::other(response.error.name()))?;
            let topic_id = assignment.0.topics[0].topic_id;
            let session = ShareSessionKey { group: Some(request.group), member_id: Some(request.member_id), epoch: 0 };
            Ok(Worker { ledger, connection, topic_id, session, acknowledgements: Vec::new() })
        };
        clock::timeout(CALL_TIMEOUT, joining).await.map_err(io::Error::other)?
    }

    /// Acknowledges the previous jobs, and returns the next ones.
    async fn fetch(&mut self, max_records: i32, max_bytes: i32) -> io::Result<Vec<i64>> {
        let batches = std::mem::take(&mut self.acknowledgements);
        let accepted = batches.iter().filter(|it| it.types == [AcknowledgementBatch::ACCEPT]);
        let accepted: Vec<i64> = accepted.map(|it| it.first_offset).collect();
        self.ledger.lock().accepted.extend(&accepted);
        let request = ShareFetchRequest {
            session: self.session.clone(),
            max_wait_ms: 500,
            max_bytes,
            max_records,
            topics: vec![ById {
                topic_id: self.topic_id,
                partitions: vec![AcknowledgedPartition { partition: 0, batches }],
            }],
            ..Default::default()
        };
        self.session.epoch += 1;

        let began_ns = now_ns();
        let response =
            clock::timeout(CALL_TIMEOUT, self.connection.call(&request)).await.map_err(io::Error::other)??;
        if response.error != ErrorCode::NONE {
            return Err(io::Error::other(response.error.name()));
        }
        let Some(partition) = response.topics.first().map(|topic| &topic.partitions[0]) else { return Ok(Vec::new()) };
        if partition.acknowledge_error == ErrorCode::NONE {
            self.ledger.lock().confirmed_at_ns.extend(accepted.into_iter().map(|job| (job, now_ns())));
        }
        Ok(self.take_jobs(partition, began_ns))
    }

    fn take_jobs(&mut self, partition: &ShareFetchedPartition, began_ns: u64) -> Vec<i64> {
        let delivered: Vec<(i64, i16)> = (partition.acquired.iter())
            .flat_map(|it| (it.first_offset..=it.last_offset).map(|job| (job, it.delivery_count)))
            .collect();
        let mut ledger = self.ledger.lock();
        for &(job, delivery) in &delivered {
            ledger.deliveries.entry(job).or_default().push(delivery);
            let mut batches = partition.batches.0.iter();
            let violation = if ledger.confirmed_at_ns.get(&job).is_some_and(|ns| *ns < began_ns) {
                Some("has returned after its confirmed acceptance")
            } else if !batches.any(|(first, batch)| (*first..first + i64::from(batch.span())).contains(&job)) {
                Some("is acquired without its batch")
            } else {
                (delivery >= DELIVERY_LIMIT && delivered.len() > 1).then_some("is not alone in its last delivery")
            };
            ledger.violation = ledger.violation.take().or(violation.map(|what| format!("job {job} {what}")));

            let verdict = match job {
                REJECTED => AcknowledgementBatch::REJECT,
                _ if job % RELEASED_EVERY == 0 && delivery == 1 => AcknowledgementBatch::RELEASE,
                _ => AcknowledgementBatch::ACCEPT,
            };
            self.acknowledgements.push(AcknowledgementBatch {
                first_offset: job,
                last_offset: job,
                types: vec![verdict],
            });
        }
        delivered.into_iter().map(|(job, _)| job).collect()
    }
}
