//! Says why the leader cannot free disk space, and what an operator can do.

use crate::service::Service;
use seedlog_api::v1::HeldBack;
use seedlog_log::EXTENTS_MAX;
use seedlog_raft::Obstacle;

const DELETE: &str = "delete records of these topics with `seedlog topic trim` or `seedlog topic set --max-age`";

impl Service {
    /// Names only the topics that the caller may see.
    pub(crate) fn held_back(&self) -> Option<HeldBack> {
        let held = self.monitor().held_back()?;
        let topics: Vec<String> = held.topics.into_iter().filter(|topic| self.may_see(topic)).collect();
        let names = if topics.is_empty() { "topics that you may not use".to_owned() } else { topics.join(", ") };
        let mib = |bytes: u64| format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20));
        let dead = format!("deleted records still take {}", mib(held.dead_bytes));
        let (what, other_way) = match held.obstacle {
            Obstacle::AllLive => {
                (format!("the disk is full of live records, most of them of: {names}"), "enlarge the disks")
            }
            Obstacle::NoRoom { needed_bytes, room_bytes } => {
                let (needed, room) = (mib(needed_bytes), mib(room_bytes));
                let why = format!(
                    "a disk has room for {room}, and the oldest segment has {needed} of live records of: {names}"
                );
                (format!("{dead}, because {why}"), "free that much on each node's disk, and the leader does the rest")
            }
            Obstacle::Extents => {
                let why = format!(
                    "the relocated records have reached the limit of {EXTENTS_MAX} extents, most of them of: {names}"
                );
                (format!("{dead}, because {why}"), "move these topics to another cluster")
            }
        };
        Some(HeldBack { bytes: held.dead_bytes, topics, what, advice: format!("{DELETE}, or {other_way}") })
    }
}
