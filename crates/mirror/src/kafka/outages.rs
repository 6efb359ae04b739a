//! [`Outages`]: limits how long the other topics of a mirror wait for one that fails.
//!
//! A transient error makes the mirror repeat its whole round, which is right for an election. An error that persists
//! becomes a failure of its topic.

use crate::MirrorError;
use crate::kafka::brokers::refused;
use crate::source::ReadRequest;
use seedlog_runtime::clock::{self, Instant};
use std::collections::BTreeMap;
use std::time::Duration;

/// A continuous mirror tries a failed topic again, so it can give up soon.
const CONTINUOUS_PATIENCE: Duration = Duration::from_secs(10);
/// Longer than Kafka needs to replace a dead leader.
const ONE_SHOT_PATIENCE: Duration = Duration::from_secs(60);
/// An operation that has not been tried for this long starts afresh. It exceeds the timeout of a call.
const FORGET_AFTER: Duration = Duration::from_secs(45);
/// The whole round waits for a read, so one that keeps failing waits for the quota only this often.
const QUOTA_WAIT_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Operation {
    ListGroups,
    ListOffsets { topic_id: u128 },
    Read { topic_id: u128, partition: u32, offset: u64 },
}

impl Operation {
    pub fn read(ReadRequest { topic, partition, offset, .. }: ReadRequest<'_>) -> Operation {
        Operation::Read { topic_id: topic.id, partition, offset }
    }
}

#[derive(Debug)]
struct Outage {
    began_at: Instant,
    seen_at: Instant,
    is_transient: bool,
    waited_at: Instant,
}

/// The operations whose last attempt has failed.
#[derive(Debug, Default)]
pub(crate) struct Outages {
    is_one_shot: bool,
    failing: BTreeMap<Operation, Outage>,
}

impl Outages {
    /// Chooses how long errors may persist, and forgets the operations that are no longer tried.
    pub fn begin_round(&mut self, is_one_shot: bool) {
        self.is_one_shot = is_one_shot;
        self.failing.retain(|_, outage| outage.seen_at.elapsed() < FORGET_AFTER);
    }

    /// Whether this attempt of a read may wait while Kafka throttles it. After a lasting error, only one attempt in
    /// each [`QUOTA_WAIT_INTERVAL`] may.
    pub fn may_wait_for_quota(&mut self, operation: Operation) -> bool {
        let Some(outage) = self.failing.get_mut(&operation).filter(|outage| !outage.is_transient) else { return true };
        let is_due = outage.waited_at.elapsed() >= QUOTA_WAIT_INTERVAL;
        if is_due {
            outage.waited_at = clock::now();
        }
        is_due
    }

    /// Notes the result of an attempt, which may concern one `topic`. A transient error that has persisted becomes a
    /// lasting one.
    pub fn note<T>(
        &mut self,
        operation: Operation,
        topic: Option<&str>,
        result: Result<T, MirrorError>,
    ) -> Result<T, MirrorError> {
        let Err(error) = result else {
            self.failing.remove(&operation);
            return result;
        };
        let now = clock::now();
        let (began_at, waited_at) = self.failing.get(&operation).map_or((now, now), |it| (it.began_at, it.waited_at));
        self.failing
            .insert(operation, Outage { began_at, seen_at: now, is_transient: error.is_transient(), waited_at });

        let patience = if self.is_one_shot { ONE_SHOT_PATIENCE } else { CONTINUOUS_PATIENCE };
        Err(match (error, topic) {
            (error, _) if !error.is_transient() || now - began_at < patience => error,
            (error, Some(topic)) => MirrorError::TopicUnavailable { topic: topic.to_owned(), cause: error.into() },
            (MirrorError::SourceUnavailable { what }, None) => refused(what),
            (error, None) => error,
        })
    }
}
