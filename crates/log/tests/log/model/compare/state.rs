//! Compares the state after an entry.

use crate::model::reference::partition::{Partition, covered_offsets};
use crate::model::reference::{Model, Totals};
use seedlog_state::State;
use seedlog_state::access::{Effect, Mechanism, Principal, ResourceType};
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::history::Bookmark;
use seedlog_state::producers::SequenceVerdict;
use seedlog_state::topics::Isolation;

pub fn compare_checkpoint(checkpoint: &Checkpoint, model: &Model) {
    let state = &checkpoint.state;
    state.check_invariants().unwrap();
    assert_eq!(checkpoint.last, Some(model.last));
    assert_eq!(checkpoint.membership, model.membership);
    assert_eq!(checkpoint.membership_id, model.membership_id);
    assert_eq!(state.time_ms, model.time_ms, "append time");
    let State { appended_records, appended_end, deleted_end, relocated_end, relocated_bytes, .. } = *state;
    assert_eq!(Totals { appended_records, appended_end, deleted_end, relocated_end, relocated_bytes }, model.totals);

    assert_eq!(state.history.bookmark(), model.bookmark);
    if let Some(last) = model.bookmark {
        assert!(!state.history.contains(Bookmark { index: last.index + 1, ..last }));
        assert!(!state.history.contains(Bookmark { term: last.term + 1, ..last }));
        assert!(!state.history.contains(Bookmark { run_id: !last.run_id, ..last }));
    }

    assert_eq!(state.ages.counted_ms(), model.counted_ms, "counted time");
    for age_ms in [0, 1, 2, 3, 41, 82] {
        let allowed = model.aged_index(age_ms + age_ms / 16)..=model.aged_index(age_ms);
        assert!(allowed.contains(&state.ages.aged_index(age_ms)), "entries with an age of {age_ms} ms");
    }

    compare_topics(state, model);
    compare_producers(state, model);
    compare_groups(state, model);
    compare_access(state, model);
}

fn compare_topics(state: &State, model: &Model) {
    assert_eq!(state.topics.next_id(), model.next_partition_id, "next partition id");
    for (id, expected) in &model.topics {
        let found = state.topics.info(*id).unwrap();
        assert_eq!(found, model.topic_info(*id));
        assert_eq!(found.settings.compaction(), expected.compaction());
        assert_eq!(found.settings.effective_retention(), expected.retention());
    }
    for partition in model.partitions.values() {
        compare_partition(state, partition);
    }
}

fn compare_partition(state: &State, expected: &Partition) {
    let id = expected.state.id;
    assert_eq!(expected.state.readable_end(Isolation::Committed), expected.stable_end(), "stable end");
    let mut aborted: Vec<_> = state.topics.ranges_of(id).iter().flat_map(|it| it.aborted()).collect();
    aborted.sort_by_key(|it| it.start);
    assert_eq!(aborted, expected.aborted_ranges, "aborted ranges");

    let mut spans = state.topics.extents_of(id).into_iter().flat_map(|it| it.spans());
    for frames in expected.extents() {
        let span = spans.next().expect("an extent is missing");
        let offsets = covered_offsets(frames);
        assert_eq!(span.offsets, offsets, "offsets of an extent");
        assert_eq!(span.extent.index(), frames[0].storing_index(), "entry of an extent");
        let positions = expected.byte_position(offsets.start)..expected.byte_position(offsets.end);
        assert_eq!(span.bytes, positions, "byte positions of an extent");
    }
}

fn compare_producers(state: &State, model: &Model) {
    assert_eq!(state.producers.len(), model.producers.len(), "producers");
    assert_eq!(state.transactions.len(), model.transactional_ids.len(), "transactional ids");
    for (name, expected) in &model.transactional_ids {
        let found = state.transactions.get(name).unwrap();
        assert_eq!(found.producer, expected.producer);
        assert_eq!(found.status, expected.status);
        assert_eq!(found.timeout_ms, expected.timeout_ms, "transaction timeout");
    }

    for id in model.producers.keys().copied().chain(model.transactional_ids.values().map(|it| it.producer.id)) {
        let found = state.sequences_of(id);
        let expected = model.sequences_of(id).unwrap();
        let newest = model.next_partition_id - 1;
        assert_eq!(found.is_next_sequence_unknown(id, newest), !expected.is_tracked_in(newest), "unknown sequence");
        for (&partition, batches) in &expected.batches {
            assert_eq!(found.position(id, partition), expected.position(id, partition));
            // The newest batch, the oldest remembered one, and the one before it.
            for retry in [0, 4, 5].into_iter().filter_map(|back| batches.iter().nth_back(back)) {
                let verdict = match expected.find_duplicate(retry.sent, partition, retry.count) {
                    Ok(None) => SequenceVerdict::Next,
                    Ok(Some(first_offset)) => SequenceVerdict::Repeated { first_offset },
                    Err(refusal) => SequenceVerdict::Refused(refusal),
                };
                assert_eq!(
                    found.check_sequence(retry.sent, partition, retry.count),
                    verdict,
                    "retry of {:?}",
                    retry.sent
                );
            }
        }
    }
}

fn compare_groups(state: &State, model: &Model) {
    for (name, expected) in &model.groups {
        let found = state.groups.get(name).expect("a group is missing");
        assert_eq!(found.members.generation().map(|it| &**it), Some(&expected.generation));
        assert_eq!(found.offsets, expected.offsets);
        assert_eq!(found.reserved_bytes, expected.reserved_bytes, "reserved bytes");
        assert_eq!(found.topics_end, expected.topics_end, "first topic after the assignment");
        assert_eq!(found.rebalances_ms, expected.rebalances_ms.rchunks(10).next().unwrap_or_default(), "rebalances");
        assert!(found.pending_partitions().eq(expected.pending.iter().map(|it| it.partition)), "pending offsets");
        assert_eq!(found.is_pending(1), expected.pending.iter().any(|it| it.partition == 1), "pending offset");
        let is_expired = state.groups.expired(model.counted_ms, 2, 1).any(|it| it == name);
        assert_eq!(is_expired, expected.is_expired(model.counted_ms, 2, 1), "expiry of a group");
    }
}

fn compare_access(state: &State, model: &Model) {
    let found = &state.access;
    let expected = &model.access;
    assert_eq!(found.revision(), expected.revision, "revision of users and ACLs");
    let Some(decoy_key) = &expected.decoy_key else { return };
    assert_eq!(found.decoy_key(), decoy_key);
    assert_eq!(found.users().len(), expected.users.len(), "users");
    for (name, credentials) in &expected.users {
        let user = found.user(name).unwrap();
        assert_eq!(Mechanism::ALL.map(|it| user.get(it)), Mechanism::ALL.map(|it| credentials.get(&it)));
        assert_eq!(user.newest(), credentials.values().max_by_key(|it| it.serial));
    }

    assert!(found.bindings(Effect::Allow).iter().eq(&expected.bindings), "bindings");
    assert!(found.bindings(Effect::Deny).iter().eq(&expected.denials), "denials");
    let matching = expected.bindings.iter().filter(|it| {
        let covers = if it.is_prefix { "ab".starts_with(&it.name) } else { it.name == "ab" || it.name == "*" };
        covers && it.principal == Principal::Everyone && it.resource_type == ResourceType::Group
    });
    let mut applying = found.bindings(Effect::Allow).covering(&Principal::Everyone, ResourceType::Group, "ab");
    applying.sort();
    assert_eq!(applying, matching.collect::<Vec<_>>());
}
