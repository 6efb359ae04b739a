//! Compares the sizes that count against the leader's limits, and checks that no entry can grow past a limit.

use crate::model::driver::Version;
use crate::model::reference::Model;
use seedlog_state::entry::{DecodedPayload, Entry};
use seedlog_state::groups::GroupChange;
use seedlog_state::limits::StateLimits;
use seedlog_state::{Command, State};

const AMPLE: StateLimits = StateLimits {
    topics: 1 << 30,
    partitions: 1 << 30,
    producer_bytes: 1 << 30,
    producer_idle_ms: 1,
    groups: 1 << 30,
    group_bytes: 1 << 30,
    extents: 1 << 30,
    compaction_keys: 1 << 30,
    transaction_bytes: 1 << 30,
    transactional_id_idle_ms: 1,
    ranges: 1 << 30,
};

/// The limits that the state fills completely.
fn sizes(state: &State) -> StateLimits {
    StateLimits {
        topics: state.topics.created_topic_count(),
        partitions: state.topics.created_partition_count(),
        producer_bytes: state.producers.bytes(),
        groups: state.groups.len(),
        group_bytes: state.groups.bytes(),
        extents: state.topics.extent_count(),
        transaction_bytes: state.transactions.bytes(),
        ranges: state.topics.range_count(),
        ..AMPLE
    }
}

pub fn compare_sizes(state: &State, model: &Model) {
    let expected = StateLimits {
        topics: model.topics.len() - 1,
        partitions: model.partitions.len() - 1,
        producer_bytes: model.producers.values().map(|it| it.bytes()).sum(),
        groups: model.groups.len(),
        group_bytes: model.groups.values().map(|it| it.reserved_bytes).sum(),
        extents: model.partitions.values().map(|it| it.extents().count()).sum(),
        transaction_bytes: model.transactional_ids.iter().map(|(name, it)| it.bytes(name)).sum(),
        ranges: model.partitions.values().map(|it| it.open_transactions.len() + it.aborted_ranges.len()).sum(),
        ..AMPLE
    };
    assert_eq!(sizes(state), expected);

    let since_ms = model.counted_ms.saturating_sub(1);
    let active = model.producers.iter().filter(|(_, it)| it.active_ms >= since_ms);
    let active: Vec<_> = active.map(|(id, it)| (*id, it.bytes())).collect();
    assert_eq!(Vec::from_iter(state.producers.active(since_ms)), active, "active producers");
    let idle = model.transactional_ids.values().filter(|it| it.open().is_none() && it.changed_ms < since_ms);
    assert_eq!(AMPLE.idle_transactional_ids(state), idle.map(|it| it.producer.id).collect::<Vec<_>>(), "idle ids");
}

pub fn check_admission(before: &Version, entry: &Entry, after: &Version) {
    let mut old = sizes(&before.checkpoint.state);
    let mut new = sizes(&after.checkpoint.state);
    if old == new {
        return;
    }
    let payload = DecodedPayload::of(entry.kind, &entry.payload).unwrap();
    let admit = |limits: StateLimits| limits.admit(&before.checkpoint.state, &payload, &Default::default());
    // Whoever the owners are, each has a sufficient share of twice the sum.
    let StateLimits { topics, partitions, groups, ranges, .. } = new;
    admit(StateLimits { topics, partitions, groups: 2 * groups, ranges: 2 * ranges, ..AMPLE }).expect("the entry fits");

    // The limits never stop the last member from leaving a group.
    if let DecodedPayload::Command { command, .. } = &payload
        && let Command::Group { change: GroupChange::BeginGeneration(next), .. } = &**command
        && next.members.is_empty()
    {
        return;
    }
    let fields: [fn(&mut StateLimits) -> &mut usize; 7] = [
        |it| &mut it.topics,
        |it| &mut it.partitions,
        |it| &mut it.producer_bytes,
        |it| &mut it.groups,
        |it| &mut it.group_bytes,
        |it| &mut it.transaction_bytes,
        |it| &mut it.ranges,
    ];
    for field in fields {
        if field(&mut new) > field(&mut old) {
            let mut too_low = AMPLE;
            *field(&mut too_low) = *field(&mut new) - 1;
            assert!(admit(too_low).is_err(), "{payload:?} exceeds {too_low:?}");
        }
    }
}
