//! Damages files on the disks, and waits for the nodes to repair them.

use super::{Action, Supervisor};
use crate::machine::Machine;
use crate::plan::Damage;
use rand::RngExt as _;
use rand_chacha::ChaCha12Rng;
use seedlog_log::{DamageReport, diagnose};
use seedlog_runtime::disk::SimDisk;
use seedlog_runtime::rng::keyed;
use std::ops::Range;
use std::path::{Path, PathBuf};

pub(super) const RAFT_DIR: &str = "/data/raft/0";
const SECTOR_BYTES: usize = 512;
pub(super) const POLL_REPAIR_MS: u64 = 300;

/// A closed segment whose entries are all committed.
pub(super) struct CommittedSegment {
    pub entries: Range<u64>,
    pub store: PathBuf,
}

impl Supervisor {
    /// Damages up to `stores` committed segments. With `down_ms`, the node is down meanwhile; otherwise it keeps
    /// running.
    pub(super) fn damage(
        &mut self,
        node_index: usize,
        what: Damage,
        stores: u32,
        seed: u64,
        down_ms: Option<u64>,
        kind: &'static str,
    ) {
        if self.intact_since().is_none() || !self.nodes[node_index].machine.is_up() {
            return;
        }
        if let Some(down_ms) = down_ms {
            self.crash(node_index, None);
            self.schedule_after_ms(down_ms, Action::Restart { node_index });
        }

        let mut rng = keyed(seed, &["damage".into()]);
        let mut segments = self.committed_segments(node_index);
        for _ in 0..stores {
            if segments.is_empty() {
                break;
            }

            let CommittedSegment { mut store, .. } = segments.swap_remove(rng.random_range(0..segments.len()));
            // The next start reads the whole index. A running node would be killed when it touches the sector.
            if what == Damage::Unreadable && down_ms.is_some() && rng.random_bool(0.25) {
                store.set_extension("index");
            } else if matches!(what, Damage::Rot | Damage::Unreadable) && rng.random_bool(0.2) {
                store.set_extension("state");
                self.world.count("state_damaged");
            }

            // The disk counts flipped bits and unreadable sectors itself.
            if self.damage_segment(node_index, &store, what, &mut rng)
                && !matches!(what, Damage::Rot | Damage::Unreadable)
            {
                self.world.count(kind);
            }
        }

        if self.damaged_node == Some(node_index) {
            self.schedule_after_ms(POLL_REPAIR_MS, Action::PollRepair { node_index, was_sound: false });
        }
    }

    /// The closed segments whose entries are all committed, according to the node's own log.
    pub(super) fn committed_segments(&self, node_index: usize) -> Vec<CommittedSegment> {
        committed_segments_on(&self.nodes[node_index].machine.disk)
    }

    /// Damages a segment. Returns whether the damage changed anything.
    pub(super) fn damage_segment(
        &mut self,
        node_index: usize,
        store: &Path,
        what: Damage,
        rng: &mut ChaCha12Rng,
    ) -> bool {
        let Machine { disk, number, .. } = &self.nodes[node_index].machine;
        let is_damaged = damage(disk, store, what, rng);
        if is_damaged {
            self.world.event(format!("node {number} has damage, {what:?}, in {}", store.display()));
            self.damaged_node = Some(node_index);
        }
        is_damaged
    }

    /// Polls until the disk has no damage left and the node is ready. This must hold in two consecutive polls, so that
    /// the node has time to report a problem.
    pub(super) fn poll_repair(&mut self, node_index: usize, was_sound: bool) {
        let node = &self.nodes[node_index];
        let has_no_damage = || diagnose_copy(&node.machine.disk).is_some_and(|report| !report.damaged);
        let is_sound = node.ready && !node.tail_lost && has_no_damage();
        if is_sound && was_sound {
            let number = node.machine.number;
            self.world.event(format!("node {number} has repaired its log"));
            self.damaged_node = None;
        } else {
            self.schedule_after_ms(POLL_REPAIR_MS, Action::PollRepair { node_index, was_sound: is_sound });
        }
    }

    /// If the node repaired its log during its start, counts the repair and checks that it had a cause.
    pub(super) fn check_startup_repair(&mut self, node_index: usize) {
        let agent = self.world.agent(self.nodes[node_index].machine.number);
        if let Some(entries) = agent.and_then(|agent| agent.node().monitor().startup_repaired_entries()) {
            self.world.count("repaired");
            let had_disk_error = self.nodes[node_index].take_new_disk_errors();
            self.check_repair_was_needed(node_index, had_disk_error, entries as u64);
        }
    }

    /// Counts the repairs of running nodes, and nodes whose tail is lost.
    pub(super) fn poll_live_repairs(&mut self) {
        for node_index in 0..self.nodes.len() {
            let number = self.nodes[node_index].machine.number;
            let Some(agent) = self.world.agent(number) else { continue };
            let is_lost = agent.node().monitor().is_tail_lost();
            let was_lost = std::mem::replace(&mut self.nodes[node_index].tail_lost, is_lost);
            if is_lost != was_lost {
                let change = if is_lost { "lost" } else { "recovered" };
                self.world.event(format!("node {number} has {change} the tail of its log"));
                self.world.count(if is_lost { "tail_lost" } else { "tail_recovered" });
            }

            let repairs = agent.node().monitor().live_repairs();
            let before = std::mem::replace(&mut self.nodes[node_index].repairs, repairs);
            if repairs.segments > before.segments {
                self.world.count("live_repaired");
                // A failed read counts as damage.
                let had_disk_error = self.nodes[node_index].take_read_error();
                self.check_repair_was_needed(node_index, had_disk_error, repairs.entries - before.entries);
            }
        }
    }

    /// A node must not repair entries that its disk kept. Otherwise its peers would hide a missing sync.
    fn check_repair_was_needed(&self, node_index: usize, had_disk_error: bool, entries: u64) {
        let had_damage = self.damaged_node == Some(node_index) || self.bit_rot_node == Some(node_index);
        if !had_damage && !had_disk_error {
            let number = self.nodes[node_index].machine.number;
            let what = format!("node {number} fetched {entries} entries to repair a log that had no damage");
            self.world.fail("recovery", what);
        }
    }
}

/// Looks for damage in a copy of the disk, so that the node is not disturbed.
fn diagnose_copy(disk: &SimDisk) -> Option<DamageReport> {
    let copy = SimDisk::new(0);
    disk.copy_to(&copy, Path::new("/")).ok()?;
    diagnose(&copy, Path::new(RAFT_DIR), &seedlog_log::Config::default()).ok()
}

fn committed_segments_on(disk: &SimDisk) -> Vec<CommittedSegment> {
    let dir = Path::new(RAFT_DIR);
    let Some(report) = diagnose_copy(disk).filter(|report| !report.damaged) else { return Vec::new() };
    let first_index = |path: &Path| path.file_stem().and_then(|stem| stem.to_str()?.parse::<u64>().ok());
    let stores = disk.paths().into_iter().filter(|path| is_store(path, dir));
    let stores: Vec<(u64, PathBuf)> = stores.filter_map(|path| Some((first_index(&path)?, path))).collect();

    let next = report.committed.map_or(0, |index| index + 1);
    let closed = stores.windows(2).filter(|pair| pair[1].0 <= next);
    closed.map(|pair| CommittedSegment { entries: pair[0].0..pair[1].0, store: pair[0].1.clone() }).collect()
}

pub(super) fn is_store(path: &Path, dir: &Path) -> bool {
    path.parent() == Some(dir) && path.extension().is_some_and(|extension| extension == "store")
}

/// Damages a file. Returns whether the damage changed anything.
fn damage(disk: &SimDisk, store: &Path, what: Damage, rng: &mut ChaCha12Rng) -> bool {
    let mut bytes = disk.cached_bytes(store).unwrap_or_default();
    if bytes.is_empty() {
        return false;
    }

    match what {
        Damage::Rot => disk.rot(store, rng.random()).is_some(),
        Damage::Unreadable => disk.break_sector(store, rng.random_range(0..bytes.len() as u64)),
        Damage::Misdirected => {
            let sectors = bytes.len() / SECTOR_BYTES;
            if sectors < 2 {
                return false;
            }
            let from = rng.random_range(0..sectors);
            let to = (from + rng.random_range(1..sectors)) % sectors;
            let count = rng.random_range(1..=sectors - from.max(to));
            bytes.copy_within(from * SECTOR_BYTES..(from + count) * SECTOR_BYTES, to * SECTOR_BYTES);
            disk.tamper(store, bytes)
        }
        Damage::Cut => {
            bytes.truncate(rng.random_range(0..bytes.len()));
            disk.tamper(store, bytes)
        }
        Damage::Lost => {
            for extension in ["store", "state", "index", "closed"] {
                disk.lose(&store.with_extension(extension));
            }
            true
        }
    }
}

pub(super) fn first_store(disk: &SimDisk) -> Option<PathBuf> {
    disk.paths().into_iter().find(|path| is_store(path, Path::new(RAFT_DIR)))
}

pub(super) fn newest_store(disk: &SimDisk) -> Option<PathBuf> {
    // The names are numbers with the same number of digits.
    disk.paths().into_iter().rfind(|path| is_store(path, Path::new(RAFT_DIR)))
}
