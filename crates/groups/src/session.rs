//! The state of a live member in the coordinator's memory.

use bytes::Bytes;
use seedlog_kafka::consumer::{self, Subscription};
use seedlog_state::groups::{Generation, GroupMember};
use std::time::Duration;

pub(crate) struct Session<R> {
    /// Without subscription and assignment.
    pub member: GroupMember,
    /// One for each protocol of the member.
    pub subscriptions: Vec<Bytes>,
    /// When the last request arrived or completed.
    pub last_seen: Duration,
    /// The requests that wait.
    pub joining: Option<R>,
    pub syncing: Option<R>,
    /// This static member has started again, and may keep its assignment.
    pub is_restarted: bool,
    /// For a member that prefers a sticky strategy: its size without the partitions that it owns.
    pub sticky_bytes: Option<usize>,
}

impl<R> Session<R> {
    /// The log has the subscription for only one protocol. The member sends all of them before its next generation.
    pub fn of(stored: &GroupMember, now: Duration) -> Session<R> {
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
            joining: None,
            syncing: None,
            is_restarted: false,
            sticky_bytes,
        }
    }

    /// A member cannot send heartbeats while its request waits.
    pub fn has_expired(&self, now: Duration) -> bool {
        let timeout = Duration::from_millis(self.member.session_timeout_ms.into());
        self.joining.is_none() && self.syncing.is_none() && now >= self.last_seen + timeout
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
    pub fn stored(&self, protocol: &str) -> GroupMember {
        let subscription = self.subscription(protocol).map(|bytes| bytes.to_vec()).unwrap_or_default();
        GroupMember { subscription, ..self.member.clone() }
    }

    /// Whether this member wants what `stored` wanted in the generation.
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
        // After a restart, a consumer owns no partitions, so the bytes differ.
        let by_topics = self.is_restarted && generation.protocol_type == consumer::PROTOCOL_TYPE;
        by_topics && topics(own).is_some_and(|own| Some(own) == topics(&stored.subscription))
    }

    /// The most bytes that the member needs in a generation without assignments.
    pub fn stored_bytes(&self) -> usize {
        self.member.bytes() + self.subscriptions.iter().map(Bytes::len).max().unwrap_or(0)
    }
}
