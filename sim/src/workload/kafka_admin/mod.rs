//! Kafka's admin requests for topics, settings and groups. Each change is made at one node and checked at another.

mod operator;
mod settings;

use super::kafka_groups::draw_group_retention;
use crate::client::kafka::*;
use crate::client::*;

// The numbers of the clients.
const SETTINGS_ADMIN: u32 = 650;
const OPERATOR: u32 = 654;

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KafkaAdmin {
    /// Whether a client changes the settings of a shared topic, and the offsets of a group.
    pub changes_settings: bool,
    /// Whether a client creates, uses and deletes a topic and groups of its own.
    pub has_operator: bool,
}

impl Workload for KafkaAdmin {
    const NAME: &str = "kafka_admin";
    const SUMMARY: &str = "Kafka's admin requests, acks=0, LogAppendTime, and batches out of order";
    const WORK: &[&str] = &["kafka_settings_read_back", "kafka_topic_created"];
    const RARE_STATES: &[&str] = &[
        "group_expired",
        "kafka_group_deleted",
        "kafka_written_without_acks",
        "kafka_old_epoch_refused",
        "kafka_batch_overtook",
        "kafka_damaged_batch_refused",
        "kafka_append_time_read",
        "topic_default_changed",
    ];
    const WEIGHT: u32 = 3;
    const CREATES_GROUPS: bool = true;
    const CREATES_TOPICS: bool = true;

    fn draw(plan: &mut Plan, rng: &mut ChaCha12Rng) -> Option<KafkaAdmin> {
        draw_group_retention(plan, rng);
        // The comparison with a mirror does not know the operator's topic.
        Some(KafkaAdmin { changes_settings: true, has_operator: plan.mirror.is_none() })
    }

    fn start(self, clients: &mut Clients) {
        let plan = clients.plan().clone();
        if self.changes_settings {
            clients.read_from(
                plan.lasting_partition(plan.partition_of(SETTINGS_ADMIN)),
                SETTINGS_ADMIN,
                settings::work,
            );
        }
        if self.has_operator {
            clients.write_to(plan.lasting_partition(plan.busy_partition()), OPERATOR, operator::work);
        }
    }
}
