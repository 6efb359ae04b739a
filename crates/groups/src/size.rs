//! Forecasts the space that a group will need in the log.
//!
//! A join is the last moment at which a refusal is harmless. Later, it would stop the assignments or the commits of all
//! members. So a new member is admitted only if these are expected to fit, and its first generation reserves their
//! space.

use crate::action::Context;
use crate::session::Session;
use seedlog_kafka::consumer::{self, Subscription};
use seedlog_state::groups::OFFSET_BYTES;
use seedlog_state::topics::{TopicId, Topics};
use std::collections::BTreeSet;
use std::time::Duration;

/// What a topic besides its name, and a partition, take in an assignment.
const TOPIC_BYTES: usize = 6;
const PARTITION_BYTES: usize = 4;
/// A group without members remembers its oversized assignments for this time.
const REMEMBERED_FOR: Duration = Duration::from_secs(60);

#[derive(Clone, Default)]
pub(crate) struct Forecast {
    /// The topics to which members have subscribed.
    topics: BTreeSet<TopicId>,
    /// The average of the last assignments that did not fit, and when they came. 0 if all have fitted.
    assignment_bytes: usize,
    assigned_at: Duration,
}

impl Forecast {
    /// The forecast if `session` joins.
    pub fn with<R>(&self, session: &Session<R>, protocol_type: &str, topics: &Topics) -> Forecast {
        let own = session.subscriptions.first().filter(|_| protocol_type == consumer::PROTOCOL_TYPE);
        let own = own.and_then(|bytes| consumer::decode::<Subscription>(bytes)).unwrap_or_default();
        let earlier = self.topics.iter().copied().filter(|id| topics.get(*id).is_some());
        let subscribed = own.topics.iter().filter_map(|name| topics.find(name));
        Forecast { topics: subscribed.chain(earlier).collect(), ..*self }
    }

    /// The space for these members, their assignments, and the offsets that they have not committed yet.
    pub fn bytes<'a, R: 'a>(
        &self,
        sessions: impl Iterator<Item = &'a Session<R>>,
        protocol_type: &str,
        context: &Context<'_, R>,
    ) -> usize {
        let mut expected = 0;
        let mut present = 0;
        let mut sticky_members = 0;
        for session in sessions {
            // An assignment names at most the topics of its subscription, unless the strategy adds data of its own.
            expected += 2 * session.sticky_bytes.unwrap_or(session.stored_bytes()) + self.assignment_bytes;
            present += session.stored_bytes() + session.member.bytes() + self.assignment_bytes;
            sticky_members += usize::from(session.sticky_bytes.is_some());
        }

        let stored = context.log.get(context.name);
        let lacks_offset = |id: &&u32| stored.is_none_or(|group| !group.offsets.contains_key(id));
        let mut offsets = 0;
        for topic in self.topics.iter().filter_map(|id| context.topics.get(*id)) {
            let partitions = topic.partitions.len();
            expected += partitions * PARTITION_BYTES;
            if sticky_members > 0 {
                // Their next subscriptions repeat their assignments twice: as owned partitions, and as user data.
                let names = partitions.min(sticky_members) * (topic.name.len() + TOPIC_BYTES);
                expected += 2 * (names + partitions * PARTITION_BYTES);
            }
            offsets += topic.partitions.iter().filter(lacks_offset).count();
        }
        protocol_type.len() + expected.max(present) + offsets * OFFSET_BYTES
    }

    /// Notes that assignments of `bytes` for each member did not fit.
    pub fn note_assignments(&mut self, bytes: usize, now: Duration) {
        self.assignment_bytes = bytes;
        self.assigned_at = now;
    }

    pub fn knows_assignments(&self) -> bool {
        self.assignment_bytes > 0
    }

    /// Call this while the group has no members.
    pub fn expire(&mut self, now: Duration) {
        if now >= self.assigned_at + REMEMBERED_FOR {
            self.assignment_bytes = 0;
        }
    }
}
