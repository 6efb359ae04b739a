//! Deletes the plan's last topic and creates it again, many times, while the clients of all workloads use it. No record
//! may come back after a deletion, or reach another topic with the same name.

mod by_id;

use super::native::Native;
use crate::client::kafka::*;
use crate::client::*;

// The numbers of the clients.
const COPIER: u32 = 570;
const BY_ID: u32 = 651;

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TopicChurn {
    /// Whether a client that knows only names reads and writes all topics, which also creates them.
    pub has_client_by_name: bool,
    /// Whether a Kafka consumer keeps fetching by the id of a deleted topic.
    pub has_reader_by_id: bool,
    /// Whether a client copies another topic into the busy partition.
    pub has_copier: bool,
}

impl Workload for TopicChurn {
    const NAME: &str = "topics";
    const SUMMARY: &str = "deletes and recreates a topic that is in use";
    const WORK: &[&str] = &["topic_deleted", "created_by_a_write"];
    const RARE_STATES: &[&str] =
        &["read_by_name", "copied", "kafka_topic_id_unknown", "refused_by_a_deleted_topic", "tail_ended_by_a_deletion"];
    const RUNS_ON_PROCESSES: bool = true;

    fn draw(plan: &mut Plan, rng: &mut ChaCha12Rng) -> Option<TopicChurn> {
        plan.topics.delete_last_topic(rng);
        plan.workloads.update(|native: &mut Native| native.producers = native.producers.max(2));
        Some(TopicChurn { has_client_by_name: true, has_reader_by_id: true, has_copier: rng.random_bool(0.3) })
    }

    fn start(self, clients: &mut Clients) {
        let plan = clients.plan().clone();
        let world = clients.world().clone();
        let Some((other, _)) = plan.topics().into_iter().rfind(|(topic, _)| *topic != plan.busy_partition().0) else {
            return;
        };
        if self.has_client_by_name {
            clients.spawn_writer(BY_NAME, by_name::work(plan.clone(), world.clone()));
        }
        if self.has_reader_by_id && plan.deletes(other) {
            clients.read_from((other, 0), BY_ID, by_id::fetch);
        }
        if self.has_copier {
            let (read, write) =
                resumer::copier(clients.post((other, 0), COPIER), clients.post(plan.busy_partition(), COPIER));
            clients.spawn_reader(COPIER, read);
            clients.spawn_writer(COPIER, write);
        }
    }
}
