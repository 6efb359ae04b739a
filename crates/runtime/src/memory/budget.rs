//! [`Budget`]: derives a node's limits, such as its cache sizes and its concurrency, from the one setting for its
//! memory. This file also determines the default for that setting.

use crate::buggify::Threshold;
use std::sync::OnceLock;

const MIB: usize = 1 << 20;
/// The bytes that the program, Raft and the work in progress on the threads take in the smallest node.
const BASE_BYTES: usize = 128 * MIB;
const RECENT_BYTES_MAX: Threshold = Threshold::new(16 * MIB, "small_caches", 8 << 10);
/// At least 3, because a third as many batches may be decompressed at once.
const CONCURRENT_READS_MAX: Threshold = Threshold::new(16, "low_concurrency", 3);

static CURRENT: OnceLock<Budget> = OnceLock::new();

/// The memory of a node in bytes, at least [`Budget::MIN`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Budget(usize);

impl Budget {
    pub const MIN: Budget = Budget(192 * MIB);

    /// `None` below [`Budget::MIN`].
    pub fn new(bytes: u64) -> Option<Budget> {
        let bytes = usize::try_from(bytes.min(1 << 40)).unwrap_or(usize::MAX);
        (bytes >= Budget::MIN.0).then_some(Budget(bytes))
    }

    /// Makes this the budget of the process. Call it once, before the node starts.
    pub fn install(self) {
        CURRENT.get_or_init(|| self);
    }

    /// The installed budget, or 1 GiB.
    pub fn current() -> Budget {
        CURRENT.get().copied().unwrap_or(Budget(1024 * MIB))
    }

    pub fn bytes(self) -> usize {
        self.0
    }

    /// The memory on which the limits of the state machine are based. It is capped at 32 GiB, because each segment
    /// stores a checkpoint of the whole state.
    pub fn for_state(self) -> usize {
        (self.0 as u64).min(32 << 30) as usize
    }

    /// `count` for each GiB of [`Budget::for_state`], and at least `count`.
    pub fn per_gib(self, count: usize) -> usize {
        let mib = (self.for_state() / MIB) as u64;
        let scaled = count as u64 * mib / 1024;
        count.max(scaled as usize)
    }

    /// The limit for all charges together.
    pub fn charged_bytes_max(self) -> usize {
        (self.0 - BASE_BYTES) / 2
    }

    /// The limit for all reservations together. More would only make requests wait longer for Raft.
    pub fn reserved_bytes(self) -> usize {
        ((self.0 - BASE_BYTES) / 4).min(256 * MIB)
    }

    /// The limit for entries that Raft has not committed or written yet.
    pub fn in_flight_bytes(self) -> usize {
        (self.0 / 16).min(32 * MIB)
    }

    /// The size of each of two caches: the newest entries, and decompressed batches.
    pub fn recent_bytes(self) -> usize {
        (self.in_flight_bytes() / 2).min(RECENT_BYTES_MAX.get())
    }

    /// How many client reads use the disk at once. Each may load the largest batch. More than 16 would delay the
    /// writes on a slow disk.
    pub fn concurrent_reads_max(self) -> usize {
        (self.0 / (64 * MIB)).min(CONCURRENT_READS_MAX.get())
    }

    /// The maximum record bytes in a Kafka fetch response, unless its first batch is larger.
    pub fn fetch_bytes(self) -> usize {
        (self.0 / 256).min(4 * MIB)
    }

    /// The limit for the objects of tiered storage that are cached or being uploaded.
    pub fn tier_bytes(self) -> usize {
        (self.0 / 16).min(256 * MIB)
    }

    /// The largest segment that a repair can hold in memory twice, in whole MiB.
    pub fn segment_bytes(self) -> u64 {
        (self.0 / 16 / MIB * MIB) as u64
    }

    /// How many nodes a cluster with this leader may have. For each of the others, the leader holds up to 16 MiB of
    /// entries to send, and the large writes that this node forwards. The smallest budget allows three voters, and one
    /// that replaces a voter.
    pub fn nodes_max(self) -> usize {
        self.0 / (40 * MIB)
    }

    /// How many threads may run tasks. Each may decode or encode the largest message.
    pub fn threads_max(self) -> usize {
        (self.0 / (128 * MIB)).max(2)
    }

    /// How many bytes of a call a client may send before the node reads them: the stream window of HTTP/2.
    pub fn window_bytes(self) -> usize {
        (self.0 / 1024).min(MIB)
    }
}

/// The default for the memory of a node, in bytes: the limit of its container or service. Without such a limit, a
/// quarter of the machine's memory, and at least 256 MiB.
#[cfg(all(target_os = "linux", not(madsim)))]
pub fn available() -> u64 {
    use procfs::Current as _;
    let machine = procfs::Meminfo::current().map_or(4 << 30, |memory| memory.mem_total);
    let limit = container_limit().filter(|limit| *limit < machine);
    let bytes = limit.unwrap_or((machine / 4).max(256 << 20));
    bytes - bytes % MIB as u64
}

/// Only Linux reports the limit of a process.
#[cfg(not(all(target_os = "linux", not(madsim))))]
pub fn available() -> u64 {
    1 << 30
}

/// The memory limit of this process's container or service, in bytes.
pub fn container_limit() -> Option<u64> {
    let groups = std::fs::read_to_string("/proc/self/cgroup").ok()?;
    cgroup_limit("/sys/fs/cgroup".as_ref(), &groups)
}

/// The lowest memory limit of the control groups in `groups`, a text as in `/proc/self/cgroup`, and of their parents.
/// A container sees its own group as `root`. Source: cgroups(7).
fn cgroup_limit(root: &std::path::Path, groups: &str) -> Option<u64> {
    let limit_of = |line: &str| {
        let (_hierarchy, rest) = line.split_once(':')?;
        let (controllers, group) = rest.split_once(":/")?;
        let (root, file) = match controllers {
            "" => (root.to_owned(), "memory.max"),
            "memory" => (root.join("memory"), "memory.limit_in_bytes"),
            _ => return None,
        };
        let read = |group| std::fs::read_to_string(root.join(group).join(file)).ok()?.trim().parse::<u64>().ok();
        std::path::Path::new(group).ancestors().filter_map(read).min()
    };
    groups.lines().filter_map(limit_of).min()
}

#[cfg(all(test, target_os = "linux", not(madsim)))]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_of_a_control_group_and_its_parents_counts() {
        let root = tempfile::tempdir().unwrap();
        let files = [("pod/memory.max", "500"), ("pod/app/memory.max", "max"), ("memory/memory.limit_in_bytes", "700")];
        for (file, limit) in files.map(|(file, limit)| (root.path().join(file), limit)) {
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, format!("{limit}\n")).unwrap();
        }
        let cases = [("0::/pod/app", Some(500)), ("4:memory:/docker/1\n0::/", Some(700)), ("1:cpu:/pod\n0::/", None)];
        for (groups, limit) in cases {
            assert_eq!(cgroup_limit(root.path(), groups), limit, "{groups}");
        }
    }
}
