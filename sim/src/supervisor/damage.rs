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
const SECTOR: usize = 512;
pub(super) const SEE_SOUND_MS: u64 = 300;

/// A closed segment whose entries are all committed.
pub(super) struct Settled {
    pub entries: Range<u64>,
    pub store: PathBuf,
}

impl Supervisor {
    /// With `down_ms`, the node is down while its disk is damaged; otherwise it keeps running.
    pub(super) fn damage(
        &mut self,
        at: usize,
        what: Damage,
        stores: u32,
        seed: u64,
        down_ms: Option<u64>,
        kind: &'static str,
    ) {
        if self.untouched().is_none() || !self.nodes[at].machine.is_up() {
            return;
        }
        if let Some(down_ms) = down_ms {
            self.crash(at, None);
            self.after_ms(down_ms, Action::Restart { at });
        }

        let mut rng = keyed(seed, &["damage".into()]);
        let mut settled = self.settled(at);
        for _ in 0..stores {
            if settled.is_empty() {
                break;
            }

            let Settled { mut store, .. } = settled.swap_remove(rng.random_range(0..settled.len()));
            // The next start reads the whole index. A running node would be killed when it touches the sector.
            if what == Damage::Unreadable && down_ms.is_some() && rng.random_bool(0.25) {
                store.set_extension("index");
            } else if matches!(what, Damage::Rot | Damage::Unreadable) && rng.random_bool(0.2) {
                store.set_extension("state");
                self.world.fired("state_damaged");
            }

            // The disk counts flipped bits and unreadable sectors itself.
            if self.lose(at, &store, what, &mut rng) && !matches!(what, Damage::Rot | Damage::Unreadable) {
                self.world.fired(kind);
            }
        }

        if self.damaged == Some(at) {
            self.after_ms(SEE_SOUND_MS, Action::SeeSound { at, was_sound: false });
        }
    }

    /// The closed segments of which the node's own log says that all entries are committed.
    pub(super) fn settled(&self, at: usize) -> Vec<Settled> {
        settled_stores(&self.nodes[at].machine.disk)
    }

    /// Damages a segment. Returns whether the damage changed anything.
    pub(super) fn lose(&mut self, at: usize, store: &Path, what: Damage, rng: &mut ChaCha12Rng) -> bool {
        let Machine { disk, number, .. } = &self.nodes[at].machine;
        let is_damaged = damage(disk, store, what, rng);
        if is_damaged {
            self.world.event(format!("node {number} has damage, {what:?}, in {}", store.display()));
            self.damaged = Some(at);
        }
        is_damaged
    }

    /// Waits until the disk has no damage left and the node serves. Looks twice, so that the node has time to report a
    /// problem.
    pub(super) fn see_sound(&mut self, at: usize, was_sound: bool) {
        let node = &self.nodes[at];
        let has_no_damage = || report(&node.machine.disk).is_some_and(|report| !report.damaged);
        let is_sound = node.ready && !node.tail_lost && has_no_damage();
        if is_sound && was_sound {
            let number = node.machine.number;
            self.world.event(format!("node {number} has repaired its log"));
            self.damaged = None;
        } else {
            self.after_ms(SEE_SOUND_MS, Action::SeeSound { at, was_sound: is_sound });
        }
    }

    /// Counts the entries that a start fetched for its repair.
    pub(super) fn see_repaired(&mut self, at: usize) {
        let agent = self.world.agent(self.nodes[at].machine.number);
        if let Some(entries) = agent.and_then(|agent| agent.node().monitor().startup_repaired_entries()) {
            self.world.fired("repaired");
            let excused = self.nodes[at].is_excused();
            self.check_repair_was_needed(at, excused, entries as u64);
        }
    }

    /// Counts the repairs of running nodes, and nodes whose tail is lost.
    pub(super) fn see_live_repairs(&mut self) {
        for at in 0..self.nodes.len() {
            let number = self.nodes[at].machine.number;
            let Some(agent) = self.world.agent(number) else { continue };
            let is_lost = agent.node().monitor().is_tail_lost();
            let was_lost = std::mem::replace(&mut self.nodes[at].tail_lost, is_lost);
            if is_lost != was_lost {
                let change = if is_lost { "lost" } else { "recovered" };
                self.world.event(format!("node {number} has {change} the tail of its log"));
                self.world.fired(if is_lost { "tail_lost" } else { "tail_recovered" });
            }

            let repairs = agent.node().monitor().live_repairs();
            let before = std::mem::replace(&mut self.nodes[at].repairs, repairs);
            if repairs.segments > before.segments {
                self.world.fired("live_repaired");
                // A failed read counts as damage.
                let excused = self.nodes[at].disk_errors() > 0;
                self.check_repair_was_needed(at, excused, repairs.entries - before.entries);
            }
        }
    }

    /// A node must not repair entries that its disk kept. Otherwise its peers would hide a missing sync.
    fn check_repair_was_needed(&self, at: usize, excused: bool, entries: u64) {
        let had_damage = self.damaged == Some(at) || self.rotten == Some(at);
        if !had_damage && !excused {
            let number = self.nodes[at].machine.number;
            let what = format!("node {number} fetched {entries} entries to repair a log that had no damage");
            self.world.complain("recovery", what);
        }
    }
}

/// Works on a copy, so that the node is not disturbed.
fn report(disk: &SimDisk) -> Option<DamageReport> {
    let copy = SimDisk::new(0);
    disk.copy_to(&copy, Path::new("/")).ok()?;
    diagnose(&copy, Path::new(RAFT_DIR), &seedlog_log::Config::default()).ok()
}

fn settled_stores(disk: &SimDisk) -> Vec<Settled> {
    let dir = Path::new(RAFT_DIR);
    let Some(report) = report(disk).filter(|report| !report.damaged) else { return Vec::new() };
    let first_index = |path: &Path| path.file_stem().and_then(|stem| stem.to_str()?.parse::<u64>().ok());
    let stores = disk.paths().into_iter().filter(|path| is_store(path, dir));
    let stores: Vec<(u64, PathBuf)> = stores.filter_map(|path| Some((first_index(&path)?, path))).collect();

    let next = report.committed.map_or(0, |index| index + 1);
    let closed = stores.windows(2).filter(|pair| pair[1].0 <= next);
    closed.map(|pair| Settled { entries: pair[0].0..pair[1].0, store: pair[0].1.clone() }).collect()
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
            let sectors = bytes.len() / SECTOR;
            if sectors < 2 {
                return false;
            }
            let from = rng.random_range(0..sectors);
            let to = (from + rng.random_range(1..sectors)) % sectors;
            let count = rng.random_range(1..=sectors - from.max(to));
            bytes.copy_within(from * SECTOR..(from + count) * SECTOR, to * SECTOR);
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
