//! Says why the leader cannot free disk space, and what an operator can do.

use crate::service::Service;
use seedlog_api::v1::HeldBack;
use seedlog_raft::Obstacle;

const DELETE: &str =
    "delete records of these topics with `seedlog topic trim`, and limit them with `seedlog topic set`";

impl Service {
    /// Names only the topics that the caller may see.
    pub(crate) fn held_back(&self) -> Option<HeldBack> {
        let held = self.monitor().held_back()?;
        let topics: Vec<String> = held.topics.into_iter().filter(|topic| self.may_see(topic)).collect();
        let names = if topics.is_empty() { "topics that you may not use".to_owned() } else { topics.join(", ") };
        let mib = |bytes: u64| format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20));
        let dead = format!("deleted records still take {}", mib(held.dead_bytes));
        let (what, other_way) = match held.obstacle {
            Obstacle::AllLive => (
                format!(
                    "the disk is full, and the log has only {} of dead bytes; the largest topics: {names}",
                    mib(held.dead_bytes)
                ),
                "enlarge the disks, or remove the files of other programs",
            ),
            Obstacle::NoRoom { needed_bytes, room_bytes } => {
                let needed = mib(needed_bytes);
                let room = mib(room_bytes);
                let why = format!(
                    "a disk has room for {room}, and the oldest segment has {needed} of live records of: {names}"
                );
                (format!("{dead}, because {why}"), "free that much on each node's disk, and the leader does the rest")
            }
            Obstacle::Damage => (
                format!("{dead}, because the oldest segment is damaged, and has live records of: {names}"),
                "wait for the repair, which needs another node with these records",
            ),
            Obstacle::Extents => {
                let max = self.monitor().limits().extents;
                let why = format!(
                    "the relocated records have reached the limit of {max} extents; the largest topics: {names}"
                );
                (format!("{dead}, because {why}"), "give all nodes more `memory`")
            }
        };
        Some(HeldBack { bytes: held.dead_bytes, topics, what, advice: format!("{other_way}; or {DELETE}") })
    }
}
