//! [`Session`]: the coordinator's in-memory state of one live group member. Sessions are not replicated; a new leader
//! rebuilds them from the stored generation.

use bytes::Bytes;
use seedlog_kafka::consumer::{self, Subscription};
use seedlog_state::groups::{Generation, GroupMember};
use std::time::Duration;

pub(crate) struct Session<R> {
    /// The member's identity and settings. Its `subscription` and `assignment` fields are empty.
    pub member: GroupMember,
    /// One for each protocol of the member.
    pub subscriptions: Vec<Bytes>,
    /// When the last request arrived or completed.
    pub last_seen: Duration,
    /// The reply handles of the member's unanswered JoinGroup and SyncGroup requests.
    pub pending_join: Option<R>,
    pub pending_sync: Option<R>,
    /// Whether this is a static member that has restarted, and may keep its assignment.
    pub is_restarted: bool,
    /// If the member prefers a sticky strategy, its size excluding the owned partitions that its subscription lists.
    /// `size.rs` estimates those separately.
    pub sticky_bytes: Option<usize>,
}

impl<R> Session<R> {
    /// Rebuilds the session of a stored member. Only the subscription for the chosen protocol is stored, so it stands
    /// in for the others until the member rejoins.
    pub fn from_stored(stored: &GroupMember, now: Duration) -> Session<R> {
        let subscriptions = vec![Bytes::copy_from_slice(&stored.subscription); stored.protocols.len()];
        let member = GroupMember { subscription: Vec::new(), assignment: Vec::new(), ..stored.clone() };
        Session::new(member, subscriptions, now)
    }

    pub fn new(member: GroupMember, subscriptions: Vec<Bytes>, now: Duration) -> Session<R> {
        let is_sticky = member.protocols.first().is_some_and(|name| name.to_ascii_lowercase().contains("sticky"));
        let sticky = subscriptions.first().filter(|_| is_sticky).and_then(|it| consumer::decode::<Subscription>(it));
        let sticky_bytes = sticky.map(|it| member.bytes() + it.topics.iter().map(|name| name.len() + 6).sum::<usize>());
        Session {
            member,
            subscriptions,
            last_seen: now,
            pending_join: None,
            pending_sync: None,
            is_restarted: false,
            sticky_bytes,
        }
    }

    /// Whether the session has timed out. It never does while a request is pending, because the member cannot send
    /// heartbeats then.
    pub fn has_expired(&self, now: Duration) -> bool {
        let timeout = Duration::from_millis(self.member.session_timeout_ms.into());
        self.pending_join.is_none() && self.pending_sync.is_none() && now >= self.last_seen + timeout
    }

    pub fn supports(&self, protocol: &str) -> bool {
        self.member.protocols.iter().any(|own| own == protocol)
    }

    /// The protocol that the member prefers among `candidates`.
    pub fn preferred(&self, candidates: &[&String]) -> Option<&String> {
        self.member.protocols.iter().find(|own| candidates.contains(own))
    }

    fn subscription(&self, protocol: &str) -> Option<&Bytes> {
        let at = self.member.protocols.iter().position(|own| own == protocol)?;
        self.subscriptions.get(at)
    }

    /// The member as the log stores it.
    pub fn to_stored_member(&self, protocol: &str) -> GroupMember {
        let subscription = self.subscription(protocol).map(|bytes| bytes.to_vec()).unwrap_or_default();
        GroupMember { subscription, ..self.member.clone() }
    }

    /// Whether this session has the same subscription as `stored` had in `generation`.
    pub fn has_subscription_of(&self, stored: &GroupMember, generation: &Generation) -> bool {
        let Some(own) = self.subscription(&generation.protocol) else { return false };
        if *own == stored.subscription {
            return true;
        }

        let topics = |bytes: &[u8]| {
            let mut topics = consumer::decode::<Subscription>(bytes)?.topics;
            topics.sort();
            Some(topics)
        };
        // A restarted consumer owns no partitions, which changes its encoded subscription. Compare only the topics
        // then.
        let by_topics = self.is_restarted && generation.protocol_type == consumer::PROTOCOL_TYPE;
        by_topics && topics(own).is_some_and(|own| Some(own) == topics(&stored.subscription))
    }

    /// An upper bound for the member's size in a stored generation, excluding its assignment.
    pub fn stored_bytes(&self) -> usize {
        self.member.bytes() + self.subscriptions.iter().map(Bytes::len).max().unwrap_or(0)
    }
}
