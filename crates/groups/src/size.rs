//! Estimates how much space a consumer group will need in the replicated state.
//!
//! Refusing a join affects only one member, whereas hitting a limit later would block the assignments or offset commits
//! of the whole group. A new member is therefore admitted only if those are expected to fit, and its first generation
//! reserves space for them.

use crate::action::EventContext;
use crate::session::Session;
use seedlog_kafka::consumer::{self, Subscription};
use seedlog_state::groups::OFFSET_BYTES;
use seedlog_state::topics::{TopicId, Topics};
use std::collections::BTreeSet;
use std::time::Duration;

/// The encoded size of a topic in an assignment, excluding its name and partitions.
const TOPIC_BYTES: usize = 6;
const PARTITION_BYTES: usize = 4;
/// A group without members remembers its oversized assignments for this time.
const OVERSIZE_RETENTION: Duration = Duration::from_secs(60);

#[derive(Clone, Default)]
pub(crate) struct SizeForecast {
    /// The topics to which members have subscribed.
    topics: BTreeSet<TopicId>,
    /// The average size per member of the last assignments that were refused as too large, or 0 if there were none.
    assignment_bytes: usize,
    /// When those assignments were refused.
    assigned_at: Duration,
}

impl SizeForecast {
    /// Returns a forecast that also covers the topics to which `session` subscribes.
    pub fn with_session<R>(&self, session: &Session<R>, protocol_type: &str, topics: &Topics) -> SizeForecast {
        let own = session.subscriptions.first().filter(|_| protocol_type == consumer::PROTOCOL_TYPE);
        let own = own.and_then(|bytes| consumer::decode::<Subscription>(bytes)).unwrap_or_default();
        let earlier = self.topics.iter().copied().filter(|id| topics.get(*id).is_some());
        let subscribed = own.topics.iter().filter_map(|name| topics.find(name));
        SizeForecast { topics: subscribed.chain(earlier).collect(), ..*self }
    }

    /// The space for these members, their assignments, and the offsets that they have not committed yet.
    pub fn bytes<'a, R: 'a>(
        &self,
        sessions: impl Iterator<Item = &'a Session<R>>,
        protocol_type: &str,
        context: &EventContext<'_, R>,
    ) -> usize {
        // Compute two estimates and use the larger one: `expected` predicts the subscriptions after the next rebalance,
        // and `present` takes them as they are now.
        let mut expected = 0;
        let mut present = 0;
        let mut sticky_members = 0;
        for session in sessions {
            // An assignment names at most the topics of its subscription, unless the strategy adds data of its own.
            expected += 2 * session.sticky_bytes.unwrap_or(session.stored_bytes()) + self.assignment_bytes;
            present += session.stored_bytes() + session.member.bytes() + self.assignment_bytes;
            sticky_members += usize::from(session.sticky_bytes.is_some());
        }

        let stored = context.state.groups.get(context.name);
        let lacks_offset = |id: &&u32| stored.is_none_or(|group| !group.offsets.contains_key(id));
        let mut offsets = 0;
        for topic in self.topics.iter().filter_map(|id| context.state.topics.get(*id)) {
            let partitions = topic.partitions.len();
            expected += partitions * PARTITION_BYTES;
            if sticky_members > 0 {
                // A sticky member's next subscription contains its assignment twice: as owned partitions and as user
                // data.
                let names = partitions.min(sticky_members) * (topic.name.len() + TOPIC_BYTES);
                expected += 2 * (names + partitions * PARTITION_BYTES);
            }
            offsets += topic.partitions.iter().filter(lacks_offset).count();
        }
        protocol_type.len() + expected.max(present) + offsets * OFFSET_BYTES
    }

    /// Notes that assignments of `bytes` for each member did not fit.
    pub fn note_oversized_assignments(&mut self, bytes: usize, now: Duration) {
        self.assignment_bytes = bytes;
        self.assigned_at = now;
    }

    pub fn has_oversized_assignments(&self) -> bool {
        self.assignment_bytes > 0
    }

    /// Forgets the oversized assignments after [`OVERSIZE_RETENTION`]. Call this only while the group has no members.
    pub fn expire(&mut self, now: Duration) {
        if now >= self.assigned_at + OVERSIZE_RETENTION {
            self.assignment_bytes = 0;
        }
    }
}
