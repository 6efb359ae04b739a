//! Trims and retention limits on the plan's topics. They reach all partitions at about the same time, because a segment
//! is removed only if no partition needs it. Some plans also have an *old* topic, which gets few records and is never
//! trimmed, so that the leader must relocate them.

mod operator;
mod trimming_writer;

use super::native::Native;
use crate::client::*;
use crate::plan::{Fault, FaultTarget, PlannedFault};

// The numbers of the clients.
const TRIMMING_WRITERS: u32 = 840;
const TRIMMER: u32 = 901;

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Trimming {
    /// The mean pause between two trims; 0: no trims.
    pub trim_ms_mean: u64,
    /// The mean pause between two changes of the retention; 0: no retention.
    pub retention_ms_mean: u64,
    /// If not 0: each retention has this age limit, and no other.
    pub retention_age_ms: u64,
    /// If not 0: each retention has this size limit, and no other.
    pub retention_bytes: u64,
    /// Clients that trim their records, and then set a size limit that the remaining ones just keep.
    pub trimming_writers: u32,
}

impl Workload for Trimming {
    const NAME: &str = "retention";
    const SUMMARY: &str = "trims, limits for size and age, and the relocation of old records";
    const WORK: &[&str] = &["trim", "retention", "relocated"];
    const RARE_STATES: &[&str] = &["retention_by_age", "old_topic_relocated"];
    const WEIGHT: u32 = 3;
    const RUNS_ON_PROCESSES: bool = true;

    fn draw(plan: &mut Plan, rng: &mut ChaCha12Rng) -> Option<Trimming> {
        Native::ensure_producer(plan);
        plan.topics.has_old = rng.random_bool(0.4);

        let mut workload = Trimming::default();
        if rng.random_bool(0.6) {
            workload.trim_ms_mean = rng.random_range(200..=plan.trouble_ms / 4);
        }
        if workload.trim_ms_mean == 0 || rng.random_bool(0.3) {
            workload.retention_ms_mean = rng.random_range(100..=plan.trouble_ms / 8);
            if rng.random_bool(0.5) {
                move_leader_clock_ahead(plan, rng);
            }
        }
        Some(workload)
    }

    fn start(self, clients: &mut Clients) {
        let plan = clients.plan().clone();
        let world = clients.world().clone();
        clients.spawn_writer(TRIMMER, operator::trim_repeatedly(plan.clone(), world.clone(), self));
        for (topic, _) in plan.topics() {
            clients.write_to((topic, 0), ADMIN, move |context| operator::vary_retention(context, self));
        }
        for client in TRIMMING_WRITERS..TRIMMING_WRITERS + self.trimming_writers {
            clients.write_to(plan.busy_partition(), client, trimming_writer::work);
        }
    }
}

/// The leader applies the retention, and the time of its wall clock must not matter.
fn move_leader_clock_ahead(plan: &mut Plan, rng: &mut ChaCha12Rng) {
    let fault = Fault::LongSkew { by_ms: 30 * 86_400_000, for_ms: Some(rng.random_range(1_000..5_000)) };
    plan.faults.push(PlannedFault { at_ms: rng.random_range(500..plan.trouble_ms), node: FaultTarget::Leader, fault });
}
