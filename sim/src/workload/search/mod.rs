//! Searches by key, text and time, in both directions, in the topics of all workloads. Each small step goes to any
//! node, and the check [`search`](crate::checks::search) compares it with the model.

mod searcher;

use super::compaction;
use super::native::Native;
use crate::client::*;

// The numbers of the clients.
const SEARCHERS: u32 = 450;

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Search {
    /// The number of clients.
    pub searchers: u32,
}

impl Workload for Search {
    const NAME: &str = "search";
    const SUMMARY: &str = "searches by key, text and time in the topics of all workloads";
    const WORK: &[&str] = &["search_finished"];
    const RARE_STATES: &[&str] =
        &["search_step_without_records", "search_overtaken_by_a_trim", "search_continued_at_another_node"];
    const WEIGHT: u32 = 3;

    fn draw(plan: &mut Plan, rng: &mut ChaCha12Rng) -> Option<Search> {
        Native::ensure_producer(plan);
        plan.traffic.varied_records = true;
        Some(Search { searchers: rng.random_range(2..=3) })
    }

    fn start(self, clients: &mut Clients) {
        let plan = clients.plan().clone();
        let world = clients.world().clone();
        for client in SEARCHERS..SEARCHERS + self.searchers {
            clients.spawn_reader(client, searcher::work(client, plan.clone(), world.clone()));
        }
    }
}
