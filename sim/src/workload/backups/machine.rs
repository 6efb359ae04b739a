//! The machine that takes backups. Some of its backups end with a crash, and the next one continues where that one
//! stopped. At the end of a run, the last backup is restored, and must have the records of the log.

use super::*;
use crate::bucket::SimBucket;
use crate::history::{Replica, ReplicaRecord};
use rand::Rng as _;
use seedlog_backup::{BackupSummary, Error as BackupError, Target};
use seedlog_runtime::blocking;
use seedlog_runtime::disk::SimDisk;
use seedlog_runtime::disk::sim::CrashAt;
use seedlog_runtime::rng::keyed;
use seedlog_state::State;
use seedlog_state::topics::{PartitionState, TopicInfo};
use seedlog_tier::{Folder, VerifyDepth};
use std::path::Path;
use std::sync::Arc;
use tokio::sync::Notify;
use tokio::task::JoinHandle;

const DIR: &str = "/backup";
const RESTORED: &str = "/restored";
/// After this time, the operator interrupts a backup.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub struct BackupMachine {
    machine: ClientMachine,
    disk: SimDisk,
    /// The target, unless that is on the disk.
    bucket: Option<SimBucket>,
    /// A planned crash at a disk operation has happened.
    down: Arc<Notify>,
}

impl BackupMachine {
    pub fn build(plan: &Plan, machine: ClientMachine, has_bucket: bool) -> BackupMachine {
        let disk = SimDisk::new(keyed(plan.seed, &["backup disk".into(), u64::from(plan.site).into()]).next_u64());
        let down = Arc::new(Notify::new());
        let notify = down.clone();
        disk.on_down(Box::new(move || {
            machine.halt();
            notify.notify_one();
        }));
        BackupMachine { machine, disk, bucket: has_bucket.then(|| SimBucket::new("sim://backup", plan.seed)), down }
    }

    fn target(&self, world: &World) -> Target {
        match &self.bucket {
            Some(bucket) => Target::bucket(bucket.client(world)),
            None => Target::directory(Arc::new(self.disk.clone()), Path::new(DIR)),
        }
    }

    fn set_bucket_faults(&self, faults: Option<BucketFaults>) {
        if let Some((bucket, faults)) = self.bucket.as_ref().zip(faults) {
            bucket.lock().faults = faults;
        }
    }

    /// Takes backups until the clients stop.
    pub async fn work(self, plan: Plan, world: World, settings: Backups) {
        let mut rng = keyed(plan.seed, &["backups".into(), u64::from(plan.site).into()]);
        self.set_bucket_faults(settings.bucket);
        while !world.is_stopping() {
            madsim::time::sleep(draw_pause(settings.pause_ms_mean, &mut rng)).await;
            if rng.random_bool(0.4) {
                let at = [CrashAt::Before, CrashAt::Inside, CrashAt::After][rng.random_range(0..3usize)];
                self.disk.arm_crash(rng.random_range(0..16), at);
            }

            let acked = acked_ends(&world);
            let mut backup =
                self.spawn(take(self.target(&world), Caller::pinned_to(&plan, rng.random_range(1..=plan.nodes))));
            let ended = seedlog_runtime::select! {
                taken = &mut backup => Some(taken.expect("the machine is up")),
                () = self.down.notified() => None,
                () = madsim::time::sleep(BACKUP_TIMEOUT) => None,
            };
            self.disk.disarm_crash();
            match ended {
                Some(taken) => self.check_backup(&world, &acked, &taken),
                None => {
                    world.event("the machine of the backups crashes");
                    world.count("backup_interrupted");
                    self.crash(rng.next_u64());
                }
            }
        }
        self.set_bucket_faults(settings.bucket.map(BucketFaults::healed));
    }

    fn check_backup(&self, world: &World, acked: &[(TopicPartition, u64)], taken: &Result<BackupSummary, BackupError>) {
        match taken {
            // A late request of an earlier backup can replace the manifest.
            Err(error @ (BackupError::File { .. } | BackupError::Busy { .. })) if self.bucket.is_some() => {
                world.event(format!("the backup meets a fault of its bucket: {error}"));
            }
            _ => check_backup(world, acked, taken),
        }
    }

    fn crash(&self, power_seed: u64) {
        self.machine.reboot();
        self.disk.power_loss(power_seed);
    }

    /// Takes a backup with all acknowledged records. `None` if a check has failed.
    pub async fn complete(&self, plan: &Plan, world: &World) -> Option<Target> {
        let mut caller = Caller::new(plan, BACKUP);
        loop {
            let node = caller.node();
            let acked = acked_ends(world);
            let taken =
                self.spawn(take(self.target(world), Caller::pinned_to(plan, node))).await.expect("the machine is up");
            self.check_backup(world, &acked, &taken);
            if world.has_failed() {
                return None;
            }
            if taken.is_ok_and(|taken| taken.is_confirmed) {
                return Some(self.target(world));
            }
            caller.fail_over();
            madsim::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Takes the last backup, to which no client appends any more, and restores it. The restored log is compared with
    /// the nodes' own logs.
    pub async fn restore(&self, plan: &Plan, world: &World) {
        let Some(target) = self.complete(plan, world).await else { return };
        if let Err(error) =
            self.spawn(restore(target, self.disk.clone(), world.clone(), plan.seed)).await.expect("the machine is up")
        {
            world.fail("backup", format!("the last backup cannot be restored: {error}"));
        }
        world.count("backup_restored");
    }

    pub fn spawn<F: Future<Output: Send> + Send + 'static>(&self, future: F) -> JoinHandle<F::Output> {
        self.machine.spawn(future)
    }
}

async fn take(mut target: Target, mut caller: Caller) -> Result<BackupSummary, BackupError> {
    seedlog_backup::take(&mut target, caller.client(), |_, _| {}).await
}

fn acked_ends(world: &World) -> Vec<(TopicPartition, u64)> {
    world
        .existing_partitions()
        .into_iter()
        .map(|place| (place, world.lock().history[place].acked_next_offset()))
        .collect()
}

fn find(topics: &[TopicInfo], place: TopicPartition) -> Option<&PartitionState> {
    topics.iter().find(|topic| topic.id == place.topic_id)?.partitions.get(place.partition as usize)
}

/// Checks the result of a backup. `acked` has the acknowledged end of each partition when the backup began, which a
/// confirmed backup must reach.
fn check_backup(world: &World, acked: &[(TopicPartition, u64)], taken: &Result<BackupSummary, BackupError>) {
    world.event(format!("the backup has new records: {:?}", taken.as_ref().map(|taken| taken.new_records)));
    match taken {
        Ok(taken) if taken.is_confirmed => {
            for (place, acked) in acked {
                let end = find(&taken.topics, *place).map(|partition| partition.next_offset);
                if end < Some(*acked) && world.lock().history.certainly_exists(*place) {
                    world.fail("backup", format!("a backup of {place} ends at {end:?}, and {acked} was acked before"));
                }
            }
        }
        Ok(_) => {}
        // The next backup asks another node.
        Err(BackupError::Call(_) | BackupError::Behind { .. } | BackupError::NoCluster) => {}
        Err(error) => world.fail("backup", format!("a backup failed: {error}")),
    }
}

async fn restore(mut target: Target, disk: SimDisk, world: World, seed: u64) -> Result<(), String> {
    seedlog_backup::verify(&mut target).await.map_err(|error| error.to_string())?;
    // The offsets of a mirror's destination may have gaps.
    if world.site() == 0 {
        point_in_time::restore(&mut target, &world, seed).await.map_err(|error| error.to_string())?;
    }

    let plan = seedlog_backup::plan(&mut target, None).await.map_err(|error| error.to_string())?;
    check_evicted_records(plan.state().clone(), &world).await?;
    let disk: Arc<dyn seedlog_runtime::disk::Disk> = Arc::new(disk);
    let restored = plan.write(&disk, Path::new(RESTORED)).await.map_err(|error| error.to_string())?;
    if !restored.lacking.is_empty() {
        return Err(format!("it lacks {:?}", restored.lacking));
    }

    let owner = "the restored backup";
    let list = restored.topics.iter().map(|topic| (topic.name.to_string(), topic.id, topic.partitions.len()));
    world.lock().history.lists.push((owner.to_owned(), list.collect()));
    blocking(move || {
        let log = seedlog_log::open(disk, Path::new(RESTORED), seedlog_log::Config::default());
        let seedlog_log::OpenedLog { reader, writer, .. } = log.map_err(|error| error.to_string())?;
        compaction::copies::check_restored(&world, &reader, &writer.state().topics);
        for place in world.existing_partitions() {
            let Some(partition) = find(&restored.topics, place) else { continue };
            let id = partition.id;
            let first_offset = partition.local_start();
            let end = partition.next_offset;
            let mut records: Vec<ReplicaRecord> = Vec::new();
            while first_offset + (records.len() as u64) < end {
                let location = writer.state().topics.location(id);
                let from = first_offset + records.len() as u64;
                let read = reader.values(location, from, end, 256, 1 << 20);
                for record in read.map_err(|error| error.to_string())? {
                    records.push(ReplicaRecord::new(record));
                }
            }
            world.lock().history[place].replicas.push(Replica { owner: owner.to_owned(), first_offset, records });
        }
        Ok(())
    })
    .await
}

/// The bucket must have the evicted records of a recent backup.
async fn check_evicted_records(state: State, world: &World) -> Result<(), String> {
    let Some(location) = &state.tier.folder else { return Ok(()) };
    let bucket = world.lock().bucket.clone();
    let folder = Folder::new(bucket.read_only_client(world), location.id);
    let verified = seedlog_tier::verify(folder, &state.topics, VerifyDepth::Content, |_| {}).await;
    let lost = verified.map_err(|error| error.to_string())?.lost;
    if lost.is_empty() { Ok(()) } else { Err(format!("tiered storage lacks {lost:?}")) }
}
