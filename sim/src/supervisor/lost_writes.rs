//! `Fault::LostWrites`: a follower's disk silently drops the writes of a while. The log on it is valid, but ends too
//! early. The leader has the follower's acknowledgement for the lost entries, and must report the loss: otherwise the
//! follower could vote for a candidate that lacks them, too. In a variant, the newest segment is damaged, which can
//! look like a torn tail.
//!
//! No node can prevent a vote that the follower gives before the leader tells it. So the fault happens only while
//! enough other nodes have all lost entries and know that they are committed.

use super::damage::{POLL_REPAIR_MS, RAFT_DIR, first_store, is_store, newest_store};
use super::{Action, Supervisor};
use crate::machine::Machine;
use crate::plan::Damage;
use crate::world::now_ns;
use rand::RngExt as _;
use seedlog_runtime::disk::sim::{FaultKind, SimDisk};
use seedlog_runtime::rng::keyed;
use seedlog_state::entry::EntryId;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// How often the conditions for the fault are checked.
const POLL_EVERY_MS: u64 = 5;
const SYNCED_TO: &str = "synced_to";
const SILENT_LOSS_COUNTER: &str = "writes_silently_lost";

/// A fault that waits for its preconditions. `files` and `last` are the follower's files and its last entry when the
/// fault began.
pub(super) struct LostWritesFault {
    node_index: usize,
    life: u64,
    files: BTreeMap<PathBuf, Vec<u8>>,
    last: Option<EntryId>,
    until_ns: u64,
    down_ms: u64,
    seed: u64,
    what: Option<Damage>,
}

/// The loss that the leader must notice.
pub(super) struct UnreportedLoss {
    node_index: usize,
    leader: u32,
    term: u64,
    /// The node's last entry before the loss.
    last: EntryId,
    /// The damage may have hit no entry.
    may_be_harmless: bool,
    /// The node's own disk shows that it had synced `last`.
    is_evident: bool,
}

impl Supervisor {
    pub(super) fn begin_lost_writes(&mut self, for_ms: u64, down_ms: u64, seed: u64, what: Option<Damage>) {
        let Some((leader, _)) = self.world.leader() else { return };
        let followers: Vec<usize> =
            (0..self.nodes.len()).filter(|node_index| *node_index + 1 != leader as usize).collect();
        if followers.is_empty() {
            return;
        }

        let node_index = followers[keyed(seed, &["lost_writes".into()]).random_range(0..followers.len())];
        let machine = &self.nodes[node_index].machine;
        let Some(agent) = self.world.agent(machine.number) else { return };
        self.world.count("lost_writes");
        let files = read_files(&machine.disk);
        let life = machine.life();
        let last = agent.node().monitor().observe().last;
        let until_ns = now_ns() + for_ms * 1_000_000;
        self.lose_writes(LostWritesFault { node_index, life, files, last, until_ns, down_ms, seed, what });
    }

    pub(super) fn lose_writes(&mut self, fault: LostWritesFault) {
        let machine = &self.nodes[fault.node_index].machine;
        if now_ns() >= fault.until_ns || !machine.is_up() || machine.life() != fault.life {
            return;
        }

        let Some((leader, term, last)) = self.may_lose(&fault) else {
            return self.schedule_after_ms(POLL_EVERY_MS, Action::LoseWrites(fault));
        };
        let LostWritesFault { node_index, files, down_ms, seed, what, .. } = fault;
        self.crash(node_index, None);
        self.schedule_after_ms(down_ms, Action::Restart { node_index });
        let Machine { disk, number, .. } = &self.nodes[node_index].machine;
        if let Some(what) = what {
            let Some(newest) = newest_store(disk) else { return };
            if !self.damage_segment(
                node_index,
                &newest,
                what,
                &mut keyed(seed, &["lost_writes".into(), "damage".into()]),
            ) {
                return;
            }
            self.world.count("end_damaged");
        } else {
            restore_log_files(disk, files);
            self.world.event(format!("node {number} has silently lost its latest writes; its last entry was {last}"));
            self.world.count(SILENT_LOSS_COUNTER);
            self.damaged_node = Some(node_index);
        }
        let is_evident = what.is_some() && persist_synced_to(&self.nodes[node_index].machine.disk) > Some(last.index);
        self.lost_writes =
            Some(UnreportedLoss { node_index, leader, term, last, may_be_harmless: what.is_some(), is_evident });
    }

    /// Returns the leader, its term and the node's last entry if the fault may happen now: only the end of the log
    /// would be lost, the leader has the acknowledgement for part of it, and enough other nodes have all of it.
    fn may_lose(&self, fault: &LostWritesFault) -> Option<(u32, u64, EntryId)> {
        self.intact_since()?;
        let (leader, leading) = self.world.leader()?;
        let leading = leading.node().monitor().observe();
        let Machine { disk, number, .. } = &self.nodes[fault.node_index].machine;
        let observation = self.world.agent(*number)?.node().monitor().observe();
        let matched = leading.matched.get(&observation.node_id).copied()?;
        let is_acknowledged = if fault.what.is_some() { matched >= observation.last } else { matched > fault.last };
        if leader == *number || !is_acknowledged || !only_the_log_grew(disk, &fault.files) {
            return None;
        }

        let last = observation.last?;
        let others = self.world.agents().into_iter().filter(|(other, _)| other != number);
        let seen_of_others = others.map(|(_, agent)| agent.node().monitor().observe());
        let has_all = seen_of_others.filter(|other| other.durable_end > last.index && other.committed >= Some(last));
        // The node would not start without any segment.
        if fault.what == Some(Damage::Lost) && newest_store(disk)? == first_store(disk)? {
            return None;
        }
        (has_all.count() > self.nodes.len() / 2).then_some((leader, leading.leads?, last))
    }

    /// Checks whether the node or its leader noticed the loss.
    pub(super) fn check_lost_writes_noticed(&mut self) {
        let Some(UnreportedLoss { node_index, leader, term, last, may_be_harmless, is_evident }) = self.lost_writes
        else {
            return;
        };
        let number = self.nodes[node_index].machine.number;
        let Some(agent) = self.world.agent(number) else { return };
        let node = agent.node();
        let observation = node.monitor().observe();
        if node.monitor().silently_lost_entries() > 0 {
            if is_evident && !self.nodes[node_index].machine.disk.fired().contains_key(FaultKind::ReadError.name()) {
                let what = format!("node {number} could vote without its synced entry {last} until a leader told it");
                return self.world.fail("recovery", what);
            }
            self.world.count("lost_writes_noticed");
        } else if node.monitor().is_tail_lost() || node.monitor().startup_repaired_entries().is_some() {
            self.world.count("end_repaired");
        } else if observation.last < Some(last) || observation.durable_end <= last.index {
            return;
        } else if !may_be_harmless && observation.vote.is_some_and(|vote| vote.term == term) {
            // The vote shows that only the leader of that term has appended entries since.
            let what = format!(
                "the disk of node {number} lost entries up to {last} that it had acknowledged to node {leader}, and neither reports the loss"
            );
            return self.world.fail("recovery", what);
        }

        // The leader that knew about the loss may no longer lead.
        self.lost_writes = None;
        self.schedule_after_ms(POLL_REPAIR_MS, Action::PollRepair { node_index, was_sound: false });
    }
}

fn read_files(disk: &SimDisk) -> BTreeMap<PathBuf, Vec<u8>> {
    let bytes = |path: PathBuf| Some((path.clone(), disk.cached_bytes(&path)?));
    disk.paths().into_iter().filter_map(bytes).collect()
}

/// Makes the file `synced_to` durable, as the kernel does after a while, and returns the first of its two indexes.
fn persist_synced_to(disk: &SimDisk) -> Option<u64> {
    let path = Path::new(RAFT_DIR).join(SYNCED_TO);
    // A power loss could still remove a name that is not durable.
    let bytes = disk.durable_bytes(&path).and(disk.cached_bytes(&path))?;
    disk.tamper(&path, bytes.clone());

    let first_half = &bytes[..bytes.len() / 2];
    let index = seedlog_log::atomic_file::decode(None, first_half).ok()?;
    Some(u64::from_le_bytes(index.try_into().ok()?))
}

fn is_log_file(path: &Path) -> bool {
    ["state", "index", "store", "closed"].iter().any(|extension| path.extension().is_some_and(|it| it == *extension))
        && is_store(&path.with_extension("store"), Path::new(RAFT_DIR))
        || path.ends_with(SYNCED_TO)
}

/// Whether only the log's files have changed: the node has not voted or trimmed meanwhile.
fn only_the_log_grew(disk: &SimDisk, earlier: &BTreeMap<PathBuf, Vec<u8>>) -> bool {
    let now = read_files(disk);
    let same = |path: &PathBuf| now.get(path) == earlier.get(path);
    earlier.keys().all(|path| now.contains_key(path)) && now.keys().all(|path| is_log_file(path) || same(path))
}

fn restore_log_files(disk: &SimDisk, earlier: BTreeMap<PathBuf, Vec<u8>>) {
    for path in disk.paths().into_iter().filter(|path| !earlier.contains_key(path)) {
        disk.lose(&path);
    }
    for (path, bytes) in earlier.into_iter().filter(|(path, _)| is_log_file(path)) {
        disk.tamper(&path, bytes);
    }
}
