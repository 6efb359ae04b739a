//! Forecasts the space that a group will need in the log.
//!
//! A join is the last moment at which a refusal is harmless. Later, it would stop the assignments or the commits of all
//! members. So a new member is admitted only if these are expected to fit, and its first generation reserves their space.

use crate::action::Context;
use crate::session::Session;
use seedlog_kafka::consumer::{self, Subscription};
use seedlog_log::{OFFSET_BYTES, TopicId, Topics};
use std::collections::BTreeSet;
use std::time::Duration;

/// The number of a partition in an assignment. Sticky strategies repeat it twice in the next subscription.
const PARTITION_BYTES: usize = 12;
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
        Forecast { topics: own.topics.iter().filter_map(|name| topics.find(name)).chain(earlier).collect(), ..*self }
    }

    /// The space for these members, their assignments, and the offsets that they have not committed yet.
    pub fn bytes<'a, R: 'a>(
        &self,
        sessions: impl Iterator<Item = &'a Session<R>>,
        protocol_type: &str,
        context: &Context<'_, R>,
    ) -> usize {
        // An assignment names at most the topics of its subscription, unless the strategy adds data of its own.
        let members: usize = sessions.map(|session| 2 * session.stored_bytes() + self.assignment_bytes).sum();

        let stored = context.log.get(context.name);
        let has_offset = |id| stored.is_some_and(|group| group.offsets.contains_key(id));
        let subscribed =
            self.topics.iter().filter_map(|id| context.topics.get(*id)).flat_map(|topic| &*topic.partitions);
        let partitions: usize =
            subscribed.map(|id| PARTITION_BYTES + if has_offset(id) { 0 } else { OFFSET_BYTES }).sum();
        protocol_type.len() + members + partitions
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
