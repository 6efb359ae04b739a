//! A group that is deployed from the classic protocol to the consumer protocol (KIP-848) and back.
//!
//! Its members restart, die, stall, lose responses and repeat old requests, while an administrator adds partitions and
//! recreates a topic. Some members, and that topic, may go for good. The topics need no records: a member processes a
//! partition by advancing its position. The checks use what the members believe ([`Beliefs`]), because the group's own
//! table cannot show two owners.

mod beliefs;
mod classic;
mod heartbeats;
mod offsets;
mod operator;
mod process;

use crate::client::kafka::*;
use crate::client::*;
use crate::workload::compaction::admin::create_topic;
use beliefs::Beliefs;
use process::{Protocol, Slot};
use std::ops::Range;

// The numbers of the clients.
const FEED_ADMIN: u32 = 2_900;
const OPERATOR: u32 = 2_901;
pub const SUBSCRIBERS: Range<u32> = 2_910..2_920;
/// This subject may read only the two topics of this workload.
pub const SUBSCRIBER_SUBJECT: &str = "subscriber";

/// The `group-session-timeout` of all nodes, and the session timeout of the classic members.
pub const SESSION_TIMEOUT: Duration = Duration::from_secs(2);
const REBALANCE_TIMEOUT: Duration = Duration::from_millis(2_500);

const GROUP: &str = "subscribers";
/// Every member reads this topic.
const FEED: &str = "feed";
/// This topic is recreated. Classic members do not read it, because their protocol has no topic ids.
const VOLATILE_FEED: &str = "feed-volatile";
const FEED_PARTITIONS_MAX: u32 = 8;
const ABANDONED_UPDATE_POINT: &str = "abandoned_member_update";

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ConsumerProtocol {
    pub members: u32,
    /// How many of them have an instance id.
    pub static_members: u32,
    /// Whether the members begin with the classic protocol, and may return to it.
    pub is_deployed: bool,
    /// Whether classic members keep their partitions while they rejoin.
    pub is_cooperative: bool,
    /// Whether members with the consumer protocol ask for the assignor `range`.
    pub uses_range: bool,
    /// Whether they subscribe to a pattern that also matches forbidden topics.
    pub uses_pattern: bool,
    /// Whether the topics grow and are recreated.
    pub changes_topics: bool,
    /// Whether an operator describes the group, and tries to delete its offsets.
    pub has_operator: bool,
    /// How many of the first members may stop without a successor. At least one member stays.
    pub retiring_members: u32,
    /// Whether processes die, stall, lose responses and repeat old requests.
    pub has_mishaps: bool,
}

impl Workload for ConsumerProtocol {
    const NAME: &str = "consumer_protocol";
    const SUMMARY: &str = "a group moves to the protocol of KIP-848 and back, while its members and topics change";
    const WORK: &[&str] = &["partition_released", "position_committed"];
    const RARE_STATES: &[&str] = &[
        "group_converted",
        "classic_member_translated",
        "static_successor_joined",
        "heartbeat_response_lost",
        "old_heartbeat_repeated",
        "old_epoch_commit_refused",
        "deleted_partition_revoked",
        "stuck_member_removed",
        "member_retired",
        "consumer_group_described",
        "subscribed_topic_retired",
    ];
    const WEIGHT: u32 = 5;
    const CREATES_GROUPS: bool = true;
    const CREATES_TOPICS: bool = true;

    fn draw(plan: &mut Plan, rng: &mut ChaCha12Rng) -> Option<ConsumerProtocol> {
        // The members need their committed offsets.
        if plan.config.group_retention_ms < 60_000 {
            return None;
        }
        let settings = ConsumerProtocol {
            members: rng.random_range(2..=4),
            static_members: pick(&[0, 0, 1, 2], rng),
            is_deployed: rng.random_bool(0.6),
            is_cooperative: rng.random_bool(0.6),
            uses_range: rng.random_bool(0.3),
            uses_pattern: rng.random_bool(0.4),
            // A mirror stops when a topic of its source is recreated.
            changes_topics: plan.mirror.is_none() && rng.random_bool(0.6),
            has_mishaps: rng.random_bool(0.8),
            retiring_members: pick(&[0, 1, 2], rng),
            has_operator: rng.random_bool(0.5),
        };
        if rng.random_bool(0.25) {
            plan.set_buggify_point(ABANDONED_UPDATE_POINT, 300);
        }
        Some(settings)
    }

    fn start(self, clients: &mut Clients) {
        let beliefs = Beliefs::default();
        let admin = clients.context(FEED_ADMIN);
        clients.spawn_writer(FEED_ADMIN, manage_topics(admin, self));
        if self.has_operator {
            clients.spawn_reader(OPERATOR, operator::work(clients.context(OPERATOR), self));
        }
        for (nth, client) in (0..self.members).zip(SUBSCRIBERS) {
            let slot = Slot::new(clients.context(client), self, nth < self.static_members, beliefs.clone());
            clients.spawn_reader(client, slot.run(nth < self.retiring_members && nth + 1 < self.members));
        }
        clients.check_at_end(wait_until_balanced(clients.context(READER), self, beliefs));
    }

    fn progress(&self, _: &Plan) -> Vec<&'static str> {
        if self.members == 0 { Vec::new() } else { vec!["position_committed"] }
    }
}

/// The id and the number of partitions of the topic that has this name now.
fn topic_now(world: &World, name: &str) -> Option<(u32, u32)> {
    world.lock().model.topic(name).now().as_ref().map(|topic| (topic.id, topic.partitions))
}

async fn manage_topics(mut context: ClientContext, settings: ConsumerProtocol) {
    let with_partitions = |count| TopicChange { partitions: Some(count), ..TopicChange::default() };
    create_topic(context.caller(), FEED, with_partitions(4)).await;
    create_topic(context.caller(), VOLATILE_FEED, with_partitions(2)).await;

    while settings.changes_topics && !context.is_over() {
        clock::sleep(draw_pause(1_000, &mut context.rng)).await;
        let node = context.rng.random_range(1..=context.plan.nodes);
        let client = Caller::pinned_to(&context.plan, node).fresh_client();
        let (_, partitions) = topic_now(&context.world, FEED).expect("the topic stays");
        if partitions < FEED_PARTITIONS_MAX && context.rng.random_bool(0.3) {
            _ = topics::with_short_timeout(client.topic(FEED).set_topic(with_partitions(partitions + 1))).await;
        } else if let Some((id, _)) = topic_now(&context.world, VOLATILE_FEED) {
            _ = topics::with_short_timeout(client.topic(VOLATILE_FEED).topic_id(id).delete_topic()).await;
            if context.rng.random_bool(0.25) && topic_now(&context.world, VOLATILE_FEED).is_none() {
                return context.count("subscribed_topic_retired");
            }
            create_topic(context.caller(), VOLATILE_FEED, with_partitions(2)).await;
        }
    }
}

/// The check *live*: after heal, the remaining members read all partitions, and have equal shares.
async fn wait_until_balanced(context: ClientContext, settings: ConsumerProtocol, beliefs: Beliefs) {
    let began = clock::now();
    while let Err(what) = beliefs.check_balanced(&context.world, settings.members as usize) {
        if began.elapsed() > RECOVERY_TIMEOUT {
            return context.fail("live", format!("long after heal, {what} in group {GROUP}"));
        }
        clock::sleep(Duration::from_millis(100)).await;
    }
}
