//! Members of consumer groups that use the library's `Consumer`.
//!
//! The members of `workers` leave, die, stall, are paused, and return. Their group must process every record. The
//! members of `patient` come one after the other and stay. Their group must not get any record twice.

use super::*;
use seedlog_client::{Consumer, ConsumerOptions, Strategy, TailError};
use seedlog_runtime::clock;
use seedlog_runtime::rng::keyed;

pub const WORKERS: &str = "workers";
const PATIENT: &str = "patient";
/// Longer than a run.
const NEVER: Duration = Duration::from_secs(600);
const POLL_EVERY: Duration = Duration::from_millis(100);

pub struct Member {
    pub client: u32,
    pub plan: Plan,
    pub world: World,
}

/// A consumer, and the records that it has not processed yet.
struct MemberSession<'a> {
    member: &'a Member,
    group: &'static str,
    topic: TopicPartition,
    consumer: Consumer,
    polled: Option<(TopicPartition, u64)>,
    /// The leader's term when the member gave up its partitions.
    revoked_in_term: Option<u64>,
}

impl Member {
    /// Runs a member of `workers` on `machine`. A paused machine cannot resume itself, so `pauser` does that.
    pub async fn work(self, machine: ClientMachine, pauser: ClientMachine) {
        let client = self.client;
        let world = &self.world;
        let mut rng = keyed(self.plan.seed, &["member".into(), u64::from(client).into()]);
        loop {
            let timeout = Duration::from_millis(rng.random_range(1_000..2_500));
            let mut life = self.join(WORKERS, timeout).await;
            let until_ns = now_ns() + draw_pause(1_200, &mut rng).as_nanos() as u64;
            while now_ns() < until_ns || world.is_stopping() {
                life.poll(&mut rng).await;
            }

            match rng.random_range(0..4) {
                0 => world.count("member_died"),
                1 => {
                    life.process();
                    let closed = life.consumer.close().await;
                    world.event(format!("consumer {client} has left: {closed:?}"));
                    world.count("member_left");
                }
                2 => {
                    world.event(format!("consumer {client} stalls"));
                    world.count("member_stalled");
                    madsim::time::sleep(2 * timeout).await;
                    life.poll(&mut rng).await;
                }
                _ => {
                    world.event(format!("consumer {client} is paused"));
                    pauser.spawn(machine.pause_for(2 * timeout)).await.expect("it does not panic");
                    life.process();
                    if let Err(Error::Server(ApiError::StaleMember { .. })) = life.consumer.commit().await {
                        world.count("late_commit_refused");
                    }
                    life.poll(&mut rng).await;
                }
            }
            madsim::time::sleep(draw_pause(500, &mut rng)).await;
        }
    }

    pub async fn work_patiently(self) {
        let mut rng = keyed(self.plan.seed, &["member".into(), u64::from(self.client).into()]);
        madsim::time::sleep(Duration::from_millis(rng.random_range(0..self.plan.trouble_ms))).await;
        let mut life = self.join(PATIENT, NEVER).await;
        loop {
            life.poll(&mut rng).await;
        }
    }

    async fn join(&self, group: &'static str, timeout: Duration) -> MemberSession<'_> {
        let Member { client, plan, world } = self;
        let strategies = vec![Strategy::ALL[keyed(plan.seed, &[group.into()]).random_range(0..3usize)]];
        let commit_every = Duration::from_millis(500 << (client % 3));
        let session_timeout = timeout;
        let rebalance_timeout = timeout;
        let options =
            ConsumerOptions { strategies, session_timeout, rebalance_timeout, commit_every, ..Default::default() };
        loop {
            let found = world.lock().history.find((plan.topic_of_groups(), 0));
            if let Some(topic) = found
                && let Ok(consumer) =
                    cluster::connect_to_topic(*client, plan, topic).consumer(group, options.clone()).await
            {
                world.event(format!("consumer {client} joins group {group}"));
                return MemberSession { member: self, group, topic, consumer, polled: None, revoked_in_term: None };
            }
            madsim::time::sleep(POLL_EVERY).await;
        }
    }
}

impl MemberSession<'_> {
    fn process(&mut self) {
        if let Some((place, end)) = self.polled.take() {
            self.member.world.lock().groups.mark_processed(self.group, place, end);
        }
    }

    async fn poll(&mut self, rng: &mut ChaCha12Rng) {
        let Member { client, world, .. } = self.member;
        let group = self.group;
        madsim::time::sleep(draw_pause(5, rng)).await;
        self.process();
        let call = ReadProtocol::Grpc.call_now();
        let Ok(polled) = clock::timeout(5 * POLL_EVERY, self.consumer.poll(rng.random_range(1..200))).await else {
            return;
        };
        let records = match polled {
            Ok(records) => records,
            Err(TailError { error, .. }) => {
                world.event(format!("consumer {client}: {error}"));
                check_read_error(world, *client, self.topic, &error);
                if !error.is_transient() && error.out_of_range().is_none() {
                    world.fail("groups", format!("consumer {client} of group {group} has ended: {error}"));
                }
                return;
            }
        };
        let Some(first) = records.first() else { return self.note_assignment() };
        let place = self.topic.with(first.partition);
        let offset = first.offset;
        world.event(format!(
            "consumer {client} of group {group} gets {} records from offset {offset} of {place}",
            records.len()
        ));
        let first_offset = world.start_offset(place);
        let (reached, processed) = {
            let groups = &world.lock().groups;
            (groups.check_position(group, place, offset, first_offset), groups.processed_end(group, place))
        };
        reached.unwrap_or_else(|what| world.fail("groups", format!("consumer {client}: {what}")));
        if group == PATIENT && offset < processed {
            world.fail(
                "groups",
                format!("consumer {client} of group {group} gets offset {offset} of {place} a second time"),
            );
        }

        let taken = if rng.random_bool(0.1) { rng.random_range(0..records.len()) } else { records.len() };
        if let Some(record) = records.get(taken) {
            self.consumer.put_back(record);
        }
        self.polled = Some((place, offset + taken as u64));
        fetcher::record_read(world, *client, place, call, records);
    }

    fn note_assignment(&mut self) {
        let Member { client, world, .. } = self.member;
        let partitions = self.consumer.partitions();
        world.event(format!("consumer {client} of group {} has the partitions {partitions:?}", self.group));
        if partitions.is_empty() {
            self.revoked_in_term = Some(world.term());
        } else if self.revoked_in_term.take().is_some_and(|term| term > 0 && term < world.term()) {
            world.count("leader_changed_in_a_rebalance");
        }
    }
}

/// Checks the committed offsets now and then, at any node.
pub async fn watch(plan: Plan, world: World) {
    let mut caller = Caller::new(&plan, MEMBERS);
    loop {
        madsim::time::sleep(5 * POLL_EVERY).await;
        committed(&mut caller, &plan, &world).await;
    }
}

/// Waits until the group has committed all acknowledged records. Fails the run if its offsets do not change for
/// `pause_max`.
pub async fn wait_until_caught_up(plan: Plan, world: World, pause_max: Duration) {
    let mut caller = Caller::new(&plan, MEMBERS);
    let is_at_end =
        |(place, offset): &(TopicPartition, u64)| *offset >= world.lock().history[*place].acked_next_offset();
    let mut last = None;
    while !last.as_ref().is_some_and(|offsets: &Vec<_>| offsets.iter().all(is_at_end)) {
        let changed = async {
            loop {
                match committed(&mut caller, &plan, &world).await {
                    Some(now) if Some(&now) != last.as_ref() => return now,
                    _ => madsim::time::sleep(POLL_EVERY).await,
                }
            }
        };
        let Ok(now) = clock::timeout(pause_max, changed).await else {
            return world.fail("groups", format!("after heal, group {WORKERS} did not commit all records in time"));
        };
        last = Some(now);
    }
    world.count("group_caught_up");
}

async fn committed(caller: &mut Caller, plan: &Plan, world: &World) -> Option<Vec<(TopicPartition, u64)>> {
    let topic = world.lock().history.find((plan.topic_of_groups(), 0))?;
    let called_ns = now_ns();
    let found = caller.client().topic(topic.topic).committed(WORKERS).await.inspect_err(|_| caller.fail_over()).ok()?;
    let checked = |found: seedlog_client::GroupPartition| {
        let place = topic.with(found.partition);
        let offset = found.offset.unwrap_or(0);
        check_committed(world, WORKERS, place, called_ns, found.offset.map(u64::cast_signed));
        let first_offset = world.start_offset(place);
        let reached = world.lock().groups.check_position(WORKERS, place, offset, first_offset);
        reached.unwrap_or_else(|what| world.fail("groups", format!("by its committed offset, {what}")));
        (place, offset)
    };
    Some(found.partitions.into_iter().map(checked).collect())
}
