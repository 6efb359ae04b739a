//! Explains why the leader cannot free disk space, and what an operator can do.
//!
//! All topics share the log, so a segment can be purged only after its live records have been relocated. While an
//! obstacle prevents that, the space of deleted records is "held back".

use crate::service::Service;
use seedlog_api::v1::HeldBack;
use seedlog_broker::CleanerObstacle;

/// Describes the current obstacle, if there is one. Only topics that the caller may see are named.
pub fn held_back(service: &Service) -> Option<HeldBack> {
    let held = service.broker_status().held_back()?;
    let topics: Vec<String> = held.topics.into_iter().filter(|topic| service.may_see_topic(topic)).collect();
    let names = if topics.is_empty() { "topics that you may not use".to_owned() } else { topics.join(", ") };
    let mib = |bytes: u64| format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20));
    let dead = format!("deleted records still take {}", mib(held.dead_bytes));
    let without_topics = |what: String, advice: &str| HeldBack {
        bytes: held.dead_bytes,
        topics: Vec::new(),
        what,
        advice: advice.to_owned(),
    };
    let (what, remedy) = match held.obstacle {
        CleanerObstacle::Member { node_id } => {
            let name = service.monitor().status().members.into_iter().find(|it| it.node_id == node_id)?.name;
            let what = format!("relocation and compaction are waiting for {name} ({node_id}) to catch up");
            let advice = "wait; they resume when the node has caught up or proves too slow, or when space runs low";
            return Some(without_topics(what, advice));
        }
        CleanerObstacle::TooSlow { log_bytes, bound_bytes } => {
            let what = format!(
                "the log takes {}, but its live records should need at most {}",
                mib(log_bytes),
                mib(bound_bytes)
            );
            let advice = "after a large deletion, wait for relocation; otherwise reduce the load or use faster disks";
            return Some(without_topics(what, advice));
        }
        CleanerObstacle::AllLive => (
            format!(
                "the disk is full, and the log has only {} of dead bytes; the largest topics: {names}",
                mib(held.dead_bytes)
            ),
            "enlarge the disks, or remove the files of other programs",
        ),
        CleanerObstacle::NoRoom { needed_bytes, room_bytes } => {
            let needed = mib(needed_bytes);
            let room = mib(room_bytes);
            let why =
                format!("a disk has room for {room}, and the oldest segment has {needed} of live records of: {names}");
            (format!("{dead}, because {why}"), "free that much on each node's disk, and the leader does the rest")
        }
        CleanerObstacle::Damage => (
            format!("{dead}, because the oldest segment is damaged, and has live records of: {names}"),
            "wait for the repair, which needs another node with these records",
        ),
        CleanerObstacle::Extents => {
            let max = service.monitor().limits().extents;
            let why =
                format!("the relocated records have reached the limit of {max} extents; the largest topics: {names}");
            (format!("{dead}, because {why}"), "give all nodes more `memory`")
        }
    };

    let mut compacted = service.monitor().topics();
    compacted.retain(|topic| topic.settings.cleanup().compacts);
    let shrink = how_to_shrink(&topics, |name| compacted.iter().any(|topic| *topic.name == *name));
    Some(HeldBack { bytes: held.dead_bytes, topics, what, advice: format!("{remedy}; or {shrink}") })
}

/// Returns advice on making `topics` smaller. It never suggests trimming a compacted topic, whose oldest records can be
/// the only values of their keys.
fn how_to_shrink(topics: &[String], is_compacted: impl Fn(&str) -> bool) -> String {
    let trim = |names: &str| {
        format!("delete records of {names} with `seedlog topic trim`, and limit them with `seedlog topic set`")
    };
    let (compacted, others): (Vec<&str>, Vec<&str>) =
        topics.iter().map(String::as_str).partition(|name| is_compacted(name));
    if compacted.is_empty() {
        return trim("these topics");
    }

    let compact = format!(
        "compact {} sooner with a lower min.cleanable.dirty.ratio or min.compaction.lag.ms, and delete unused keys with \
         tombstones when writes are possible (do not trim a compacted topic: it would lose the keys that rarely change)",
        compacted.join(", ")
    );
    if others.is_empty() { compact } else { format!("{}; or {compact}", trim(&others.join(", "))) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trim_is_advised_only_for_topics_that_are_not_compacted() {
        let topics = ["events".to_owned(), "prices".to_owned()];

        let plain = how_to_shrink(&topics, |_| false);
        assert!(plain.contains("topic trim") && !plain.contains("compact"), "{plain}");

        let mixed = how_to_shrink(&topics, |name| name == "prices");
        assert!(
            mixed.contains("of events with `seedlog topic trim`") && mixed.contains("compact prices sooner"),
            "{mixed}"
        );

        let compacted = how_to_shrink(&topics, |_| true);
        assert!(compacted.starts_with("compact events, prices") && !compacted.contains("topic trim"), "{compacted}");
    }
}
