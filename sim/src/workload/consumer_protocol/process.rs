//! The processes of one member. A deploy or a crash ends a process, and its successor may use the other protocol.

use super::beliefs::Belief;
use super::*;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    Classic,
    Consumer,
}

/// What outlives the processes of a member.
pub struct Slot {
    pub context: ClientContext,
    pub session: KafkaSession,
    pub settings: ConsumerProtocol,
    pub instance_id: Option<String>,
    pub beliefs: Beliefs,
    /// See [`Belief::has_lost_join`]. With an instance id, the join of an earlier process counts too.
    pub has_lost_join: bool,
    /// Whether the last process of a static member has left the group in a way that lets its successor join at once.
    pub is_instance_released: bool,
}

pub struct Process<'a> {
    pub slot: &'a mut Slot,
    pub protocol: Protocol,
    pub member_id: String,
    /// See [`Belief::epoch`].
    pub epoch: i32,
    /// The next offset of each partition that the process holds. `None` until it has fetched the committed one.
    pub positions: BTreeMap<TopicPartition, Option<u64>>,
    /// When a deploy ends the process.
    ends_ns: u64,
    /// Whether the process has given the group a reason to remove it.
    pub has_stalled: bool,
    /// When the process sent the last request that is known to have renewed its classic session.
    pub renewed_ns: u64,
}

/// Why a process ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    Deployed,
    Died,
    Fenced,
    /// The cluster does not support the consumer protocol yet.
    Unsupported,
}

impl Slot {
    pub fn new(context: ClientContext, settings: ConsumerProtocol, is_static: bool, beliefs: Beliefs) -> Slot {
        Slot {
            session: KafkaSession { uses_old_versions: false, ..KafkaSession::new(&context) },
            instance_id: is_static.then(|| format!("instance-{}", context.client)),
            context,
            settings,
            beliefs,
            has_lost_join: false,
            is_instance_released: true,
        }
    }

    /// Starts one process after another. With `may_retire`, any of them can be the last one.
    pub async fn run(mut self, may_retire: bool) {
        while self.context.world.lock().model.topic(VOLATILE_FEED).since(0).all(Option::is_none) {
            self.context.back_off().await;
        }

        let mut protocol = if self.settings.is_deployed { Protocol::Classic } else { Protocol::Consumer };
        loop {
            let ending = self.run_process(protocol).await;
            if may_retire && self.context.rng.random_bool(0.3) {
                self.context.count("member_retired");
                return self.beliefs.note_retirement();
            }
            let is_rolled_back = self.settings.is_deployed && self.context.rng.random_bool(0.35);
            protocol =
                if is_rolled_back || ending == Ending::Unsupported { Protocol::Classic } else { Protocol::Consumer };
            self.context.back_off().await;
        }
    }

    async fn run_process(&mut self, protocol: Protocol) -> Ending {
        self.has_lost_join &= self.instance_id.is_some();
        let ends_ns = now_ns() + draw_pause(1_500, &mut self.context.rng).as_nanos() as u64;
        let (member_id, positions) = Default::default();
        let mut process = Process {
            slot: self,
            protocol,
            member_id,
            epoch: 0,
            positions,
            ends_ns,
            has_stalled: false,
            renewed_ns: now_ns(),
        };
        process.log(format_args!("starts with the protocol {protocol:?}"));
        let Err(ending) = match protocol {
            Protocol::Classic => process.run_classic().await,
            Protocol::Consumer => process.run_consumer().await,
        };

        process.log(format_args!("ends: {ending:?}"));
        process.epoch = 0;
        process.hold(&BTreeSet::new());
        process.slot.is_instance_released = match protocol {
            // A classic static member never leaves, and is replaced at once.
            Protocol::Classic if process.slot.instance_id.is_some() => process.slot.is_instance_released,
            Protocol::Classic => ending == Ending::Deployed && process.leave_classic().await,
            Protocol::Consumer => ending == Ending::Deployed && process.leave_consumer().await,
        };
        ending
    }
}

impl Process<'_> {
    pub fn world(&self) -> &World {
        &self.slot.context.world
    }

    fn name(&self) -> String {
        format!(
            "client {} of group {GROUP}, member {:?} in epoch {},",
            self.slot.context.client, self.member_id, self.epoch
        )
    }

    pub fn log(&self, what: impl std::fmt::Display) {
        self.world().event(format!("{} {what}", self.name()));
    }

    pub fn fail(&self, what: impl std::fmt::Display) {
        self.world().fail("groups", format!("{} {what}", self.name()));
    }

    /// Whether a mishap with this probability happens now.
    pub fn has_mishap(&mut self, probability: f64) -> bool {
        let Slot { settings, context, .. } = &mut *self.slot;
        settings.has_mishaps && !context.is_over() && context.rng.random_bool(probability)
    }

    pub fn belief(&self) -> Belief {
        Belief {
            member_id: self.member_id.clone(),
            epoch: self.epoch,
            is_classic: self.protocol == Protocol::Classic,
            has_lost_join: self.slot.has_lost_join,
            partitions: self.positions.keys().copied().collect(),
        }
    }

    pub fn publish(&self) {
        self.slot.beliefs.publish(&self.slot.context, self.belief());
    }

    /// Replaces the partitions of the process. Like Java's consumer, it keeps the position of a partition whose name and
    /// number stay the same.
    pub fn hold(&mut self, partitions: &BTreeSet<TopicPartition>) {
        let old = std::mem::take(&mut self.positions);
        for place in partitions {
            let same_name = old.iter().find(|(it, _)| (it.topic, it.partition) == (place.topic, place.partition));
            self.positions.insert(*place, same_name.and_then(|(_, position)| *position));
        }
        if !old.keys().eq(partitions) {
            self.log(format_args!(
                "holds [{}]",
                partitions.iter().map(|it| it.to_string()).collect::<Vec<_>>().join(" ")
            ));
        }
        if self.epoch > 0 && old.keys().any(|place| !partitions.contains(place)) {
            self.world().count("partition_released");
        }
        self.publish();
    }

    /// Waits between two heartbeats.
    ///
    /// # Errors
    /// If the process ends.
    pub async fn pause(&mut self) -> Result<(), Ending> {
        clock::sleep(draw_pause(60, &mut self.slot.context.rng)).await;
        if self.has_mishap(0.004) {
            self.log("stalls beyond its session");
            self.has_stalled = true;
            clock::sleep(SESSION_TIMEOUT * 3 / 2).await;
        }
        if now_ns() < self.ends_ns || self.slot.context.is_over() {
            return Ok(());
        }
        Err(if self.has_mishap(0.15) { Ending::Died } else { Ending::Deployed })
    }

    /// Reacts to a retriable error, or to a missing response.
    pub fn retry_after(&mut self, request: &str, error: Option<ErrorCode>) {
        if let Some(error) = error {
            expect_retriable(&self.slot.context, request, error);
            self.slot.session.switch_node();
        }
    }

    /// Checks an error that tells the process that it has lost its partitions. Leader changes and deploys alone must not
    /// cause one.
    pub fn fenced(&self, request: &str, error: ErrorCode) -> Ending {
        self.log(format_args!("gets {error:?} for {request}"));
        if self.epoch == 0 || self.slot.has_lost_join {
            return Ending::Fenced;
        }
        if !self.belief().may_be_fenced(self.world()) && !self.may_classic_session_have_expired() {
            self.fail(format_args!("is a member, and gets {error:?} for {request}"));
        }

        let recent_ns = now_ns().saturating_sub(4 * REBALANCE_TIMEOUT.as_nanos() as u64);
        if !self.has_stalled && self.protocol == Protocol::Consumer && self.world().is_healthy_since(recent_ns) {
            self.fail("has kept its timeouts, and was removed");
        }
        let removed_ns = self.world().lock().model.removal_proposed_ns(GROUP, &self.member_id);
        let led_ns = removed_ns.and_then(|at_ns| self.world().lock().model.term_age_ns(at_ns));
        if let Some(led) = led_ns.map(Duration::from_nanos).filter(|led| *led < SESSION_TIMEOUT * 3 / 4) {
            self.fail(format_args!("was removed {led:?} after a leader change; its session has {SESSION_TIMEOUT:?}"));
        }
        Ending::Fenced
    }

    /// As in Kafka, an expired classic member is unknown at once, although only the next generation records its removal.
    /// Each leader begins the session anew.
    fn may_classic_session_have_expired(&self) -> bool {
        let led_ns = self.world().lock().model.term_age_ns(now_ns()).unwrap_or(0);
        let silence = Duration::from_nanos(led_ns.min(now_ns() - self.renewed_ns));
        self.protocol == Protocol::Classic && silence >= SESSION_TIMEOUT * 3 / 4
    }
}
