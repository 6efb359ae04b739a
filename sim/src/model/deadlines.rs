//! What a working leader must have done by now: deleted records beyond the limits of their topic, expired idle groups,
//! removed silent members, and aborted transactions that exceed their timeout.

use super::{Group, Mismatch, Model, Partition, Topic};
use seedlog_state::settings::Retention;

const MS: u64 = 1_000_000;
/// The leader applies the limits once a second.
const APPLIED_WITHIN_NS: u64 = 2_000 * MS;
/// The leader removes a member within this time after the end of its session.
const REMOVED_WITHIN_NS: u64 = 1_000 * MS;
/// A run does not wait for the end of longer sessions and retentions.
const AWAITED_MS_MAX: u64 = 5_000;

/// The longest time until the leader notices that an age of `age_ms` is reached. The leader commits a time count once a
/// second, the first count after a record does not apply to it, and some time is lost between counts.
fn noticed_within_ns(age_ms: u64) -> u64 {
    age_ms.saturating_mul(MS / 4 * 5).saturating_add(APPLIED_WITHIN_NS + 1_500 * MS)
}

/// An upper bound for the leader's rest between compaction passes. The leader charges each step ten times its duration
/// (`THROTTLE_FACTOR`), but at most a second.
#[derive(Default)]
pub struct CompactionRest {
    pub end_ns: u64,
    last_entry_ns: u64,
}

impl CompactionRest {
    const THROTTLE_FACTOR: u64 = 10;
    /// For the step that commits an entry, and one before it that only reads keys.
    const ENTRY_CHARGE_NS_MAX: u64 = 2_000 * MS;

    pub(super) fn charge_entry(&mut self, now_ns: u64) {
        let work_ns_max = now_ns - self.last_entry_ns;
        let charge_ns = (Self::THROTTLE_FACTOR * work_ns_max).min(Self::ENTRY_CHARGE_NS_MAX);
        self.end_ns = self.end_ns.max(now_ns) + charge_ns;
        self.last_entry_ns = now_ns;
    }
}

impl Model {
    /// Checks that no work is overdue. Nothing has hindered the leader since `working_ns`, and no segment was
    /// longer than `segment_bytes`.
    ///
    /// # Errors
    /// Names a record, a group or a transaction that is overdue.
    pub fn check_deadlines(&self, now_ns: u64, working_ns: u64, segment_bytes: u64) -> Result<(), Mismatch> {
        for partition in self.partitions.values() {
            let topic = &self.topics[&partition.topic];
            let Some(limits) = topic.now().as_ref().map(Topic::retention) else { continue };
            let set_ns = topic.holds_since(|it| it.as_ref().map(Topic::retention) == Some(limits)).unwrap_or(now_ns);
            let since_ns = set_ns.max(working_ns);
            let evicted_since_ns = self.bucket_works_since_ns.map_or(now_ns, |works_ns| works_ns.max(since_ns));
            check_limits(partition, limits, now_ns, since_ns, segment_bytes)
                .and_then(|()| check_evicted_age(partition, limits, now_ns, evicted_since_ns))
                .map_err(|what| Mismatch { check: "retention", what })?;
        }

        for (name, versions) in &self.groups {
            let Some(group) = versions.now().as_ref().filter(|group| group.is_unused()) else { continue };
            let idle_ns = now_ns - group.active_ns.max(working_ns);
            if idle_ns > noticed_within_ns(self.group_retention_ms) {
                let limit_ms = self.group_retention_ms;
                let what =
                    format!("group {name} has been idle for {} ms, and the limit is {limit_ms} ms", idle_ns / MS);
                return Err(Mismatch { check: "groups", what });
            }
        }
        self.check_transaction_timeouts(now_ns, working_ns)
    }

    /// The deadline and the description of the group that must change first, if no client has sent a request since
    /// `silent_ns`. A group must change within one session, until it has no members. Then it must expire.
    pub fn next_change_without_clients(&self, silent_ns: u64) -> Option<(u64, String)> {
        let next_change = |name: &String, group: &Group| {
            let since_ns = group.active_ns.max(silent_ns);
            if group.is_unused() && self.group_retention_ms <= AWAITED_MS_MAX {
                Some((since_ns + noticed_within_ns(self.group_retention_ms), format!("group {name} has not expired")))
            } else if !group.members.is_empty() && group.session_ms_max <= AWAITED_MS_MAX {
                let what = format!("group {name} still has the members {:?}", group.members.keys());
                Some((since_ns + group.session_ms_max * MS + REMOVED_WITHIN_NS, what))
            } else {
                None
            }
        };
        self.groups.iter().filter_map(|(name, versions)| next_change(name, versions.now().as_ref()?)).min()
    }
}

/// Retention trims whole objects, so only the last evicted record has a deadline.
fn check_evicted_age(partition: &Partition, limits: Retention, now_ns: u64, since_ns: u64) -> Result<(), String> {
    let evicted = partition.start()..partition.local_start();
    let Some((offset, last)) = partition.records.range(evicted).next_back() else { return Ok(()) };
    let waited_ns = now_ns.saturating_sub(last.at_ns.max(since_ns));
    if limits.age_ms_max > 0 && waited_ns > noticed_within_ns(limits.age_ms_max).saturating_add(APPLIED_WITHIN_NS) {
        return Err(format!(
            "a working leader still has the evicted offset {offset} of {}: {limits:?}",
            partition.name
        ));
    }
    Ok(())
}

/// Checks that the partition is within `limits`, which the leader has been able to apply since `since_ns`.
fn check_limits(
    partition: &Partition,
    limits: Retention,
    now_ns: u64,
    since_ns: u64,
    segment_bytes: u64,
) -> Result<(), String> {
    let local = || partition.live().filter(|it| !partition.is_evicted(it.record.offset));
    let Some(first) = local().next() else { return Ok(()) };
    let is_stable = |first_open: &Option<u64>| first_open.is_none_or(|offset| offset > first.record.offset);
    let Some(stable_ns) = partition.first_open.holds_since(is_stable) else { return Ok(()) };
    let waited_ns = |committed_ns: u64| now_ns - committed_ns.max(since_ns).max(stable_ns);
    let overdue = |why| {
        format!("a working leader still has offset {} of {}, although {why}", first.record.offset, partition.name)
    };

    if limits.age_ms_max > 0 && waited_ns(first.at_ns) > noticed_within_ns(limits.age_ms_max) {
        return Err(overdue(format!(
            "it is {} ms old and the limit is {} ms",
            (now_ns - first.at_ns) / MS,
            limits.age_ms_max
        )));
    }
    // Compaction shrinks batches, and puts the records of many segments into one extent.
    if limits.bytes_max > 0 && partition.layout.revision == 0 {
        // A size limit trims whole segments.
        let settled = local().take_while(|it| waited_ns(it.at_ns) > APPLIED_WITHIN_NS);
        let bytes: u64 = settled.map(|it| it.batch_bytes).sum();
        if bytes > limits.bytes_max + segment_bytes {
            return Err(overdue(format!("{bytes} bytes follow it and the limit is {}", limits.bytes_max)));
        }
    }
    Ok(())
}
