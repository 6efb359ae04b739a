//! Incremental backups from a machine that sometimes loses power, to its disk or to a bucket that fails.
//!
//! At the end, a new cluster starts from a backup that lacks the last records, and must not repeat a producer id. The
//! last backup is restored completely, up to an offset and a time, and to the middle of a compaction pass and of a
//! transaction.

mod machine;
mod point_in_time;
#[cfg(madsim)]
pub mod restored;

use super::native::Native;
use super::{compaction, transactions};
use crate::bucket::BucketFaults;
use crate::client::*;
use machine::BackupMachine;
use seedlog_runtime::clock;

// The numbers of the clients.
const BACKUP: u32 = 850;

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Backups {
    /// The mean pause between two backups.
    pub pause_ms_mean: u64,
    /// If set, the target is a bucket with these faults. Otherwise it is a directory.
    pub bucket: Option<BucketFaults>,
}

impl Default for Backups {
    fn default() -> Backups {
        Backups { pause_ms_mean: 3_000, bucket: None }
    }
}

impl Workload for Backups {
    const NAME: &str = "backups";
    const SUMMARY: &str = "interrupted backups, and restores to a point in time";
    const WORK: &[&str] = &["backup_restored", "restored_to_a_point_in_time"];
    const RARE_STATES: &[&str] = &[
        "backup_interrupted",
        "restored_inside_a_transaction",
        "restored_inside_a_pass",
        "restored_cluster_served",
        "sequence_wrapped",
    ];

    fn draw(plan: &mut Plan, rng: &mut ChaCha12Rng) -> Option<Backups> {
        Native::ensure_producer(plan);
        let pause_ms_mean = rng.random_range(200..=plan.trouble_ms / 5);
        Some(Backups { pause_ms_mean, bucket: rng.random_bool(0.3).then(|| BucketFaults::draw(rng)) })
    }

    fn start(self, clients: &mut Clients) {
        let plan = clients.plan().clone();
        let world = clients.world().clone();
        let machine = BackupMachine::build(&plan, *clients.machine(BACKUP), self.bucket.is_some());
        // The task that crashes the machine must run on another one.
        clients.spawn_writer(READER, machine.clone().work(plan.clone(), world.clone(), self));
        #[cfg(madsim)]
        if plan.site == 0 {
            clients.after_writers(restored::start_in_time(machine.clone(), plan.clone(), world.clone()));
        }
        clients.check_at_end(async move {
            if clock::timeout(RECOVERY_TIMEOUT, machine.restore(&plan, &world)).await.is_err() {
                world.fail("liveness", "after heal, a backup could not be taken and restored in time");
            }
        });
    }
}
