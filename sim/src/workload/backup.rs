//! The machine that takes backups. Some of its backups end with a crash, and the next one goes on where that one
//! stopped. At the end of a run, the last backup is restored, and must have the records of the log.

use super::*;
use crate::history::{Copied, Replica};
use rand::Rng as _;
use seedlog_backup::{Error as BackupError, Taken, Target};
use seedlog_runtime::disk::{SimDisk, sim::CrashAt};
use seedlog_runtime::rng::keyed;
use seedlog_runtime::{blocking, sim};
use std::path::Path;
use std::sync::Arc;
use tokio::sync::Notify;

const DIR: &str = "/backup";
const RESTORED: &str = "/restored";
/// After this time, the operator interrupts a backup.
const BACKUP_MAX: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub struct BackupMachine {
    pub id: NodeId,
    disk: SimDisk,
    /// A planned crash at a disk operation has happened.
    down: Arc<Notify>,
}

impl BackupMachine {
    pub fn build(plan: &Plan, node: &NodeHandle) -> BackupMachine {
        let disk = SimDisk::new(keyed(plan.seed, &["backup disk".into(), u64::from(plan.site).into()]).next_u64());
        let (id, down) = (node.id(), Arc::new(Notify::new()));
        let notify = down.clone();
        disk.on_down(Box::new(move || {
            sim::halt(id);
            notify.notify_one();
        }));
        BackupMachine { id, disk, down }
    }

    /// Takes backups until the clients stop.
    pub async fn work(self, plan: Plan, world: World) {
        let mut rng = keyed(plan.seed, &["backups".into(), u64::from(plan.site).into()]);
        while !world.stopping() {
            madsim::time::sleep(pause(plan.workload.backup_ms_mean, &mut rng)).await;
            if rng.random_bool(0.4) {
                let at = [CrashAt::Before, CrashAt::Inside, CrashAt::After][rng.random_range(0..3usize)];
                self.disk.arm_crash(rng.random_range(0..16), at);
            }
            let acked = world.lock().history.acked_next_offset();
            let mut backup = self.spawn(take(self.disk.clone(), Caller::of(&plan, rng.random_range(1..=plan.nodes))));
            let ended = seedlog_runtime::select! {
                taken = &mut backup => Some(taken.expect("the machine is up")),
                () = self.down.notified() => None,
                () = madsim::time::sleep(BACKUP_MAX) => None,
            };
            self.disk.disarm_crash();
            match ended {
                Some(taken) => judge(&world, acked, &taken),
                None => {
                    world.event("the machine of the backups crashes");
                    world.fired("backup_interrupted");
                    self.crash(rng.next_u64());
                }
            }
        }
    }

    fn crash(&self, power_seed: u64) {
        sim::halt(self.id);
        Handle::current().kill(self.id);
        self.disk.power_loss(power_seed);
        sim::unhalt(self.id);
        Handle::current().restart(self.id);
    }

    /// Takes the last backup, to which no client appends any more, and restores it. The restored log is compared with
    /// the nodes' own logs.
    pub async fn restore(&self, plan: &Plan, world: &World) {
        let mut caller = Caller::new(plan, BACKUP);
        loop {
            let node = caller.node();
            let taken = self.spawn(take(self.disk.clone(), Caller::of(plan, node))).await.expect("the machine is up");
            judge(world, 0, &taken);
            if world.complained() {
                return;
            }
            if taken.is_ok_and(|taken| taken.is_confirmed) {
                break;
            }
            caller.failed();
            madsim::time::sleep(Duration::from_millis(100)).await;
        }
        match self.spawn(restore(self.disk.clone())).await.expect("the machine is up") {
            Ok(replica) => world.lock().history.replicas.push(replica),
            Err(error) => world.complain("backup", format!("the last backup cannot be restored: {error}")),
        }
        world.fired("backup_restored");
    }

    fn spawn<F: Future<Output: Send> + Send + 'static>(&self, future: F) -> JoinHandle<F::Output> {
        Handle::current().get_node(self.id).expect("the machine is up").spawn(future)
    }
}

fn target(disk: SimDisk) -> Target {
    Target::directory(Arc::new(disk), Path::new(DIR))
}

async fn take(disk: SimDisk, mut caller: Caller) -> Result<Taken, BackupError> {
    seedlog_backup::take(&mut target(disk), caller.client(), |_, _| {}).await
}

/// `acked`: the log had all records before this offset when the backup began.
fn judge(world: &World, acked: u64, taken: &Result<Taken, BackupError>) {
    world.event(format!("the backup: {taken:?}"));
    match taken {
        Ok(taken) if taken.is_confirmed && taken.next_offset < acked => {
            let what =
                format!("a backup ends at offset {}, and the log had {acked} records before it", taken.next_offset);
            world.complain("backup", what);
        }
        Ok(_) => {}
        // The next backup asks another server.
        Err(BackupError::Call(_) | BackupError::Behind { .. } | BackupError::NoCluster) => {}
        Err(error) => world.complain("backup", format!("a backup failed: {error}")),
    }
}

async fn restore(disk: SimDisk) -> Result<Replica, String> {
    let mut target = target(disk.clone());
    seedlog_backup::verify(&mut target).await.map_err(|error| error.to_string())?;
    let plan = seedlog_backup::plan(&mut target, None).await.map_err(|error| error.to_string())?;
    let disk: Arc<dyn seedlog_runtime::disk::Disk> = Arc::new(disk);
    let restored = plan.write(&disk, Path::new(RESTORED)).await.map_err(|error| error.to_string())?;
    blocking(move || {
        let log = seedlog_log::open(disk, Path::new(RESTORED), seedlog_log::Config::default());
        let reader = log.map_err(|error| error.to_string())?.reader;
        let std::ops::Range { start: first_offset, end } = restored.records;
        let mut records: Vec<Copied> = Vec::new();
        while first_offset + (records.len() as u64) < end {
            let read = reader.values(first_offset + records.len() as u64, end, 256, 1 << 20);
            for record in read.map_err(|error| error.to_string())? {
                records.push(Copied::new(record));
            }
        }
        Ok(Replica { owner: "the restored backup".to_owned(), first_offset, records })
    })
    .await
}
