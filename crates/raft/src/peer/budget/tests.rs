//! Everything that a node sends fits into a message, whatever the sizes of the entries are.

use super::*;
use crate::types::{self, Membership, Peer, Vote};
use crate::wire;
use bytes::Bytes;
use openraft::raft::AppendEntriesRequest;
use proptest::prelude::*;
use prost::Message;
use seedlog_api::raft_v1 as v1;
use seedlog_log::{
    Append, CONFIG_BYTES_MAX, Checkpoint, Command, ConfigKey, EntryId, FeatureLevel, Identity, Kind, PARTITIONS_MAX,
    ProducerSequence, TOPICS_MAX, TopicChange,
};
use seedlog_runtime::rpc::MESSAGE_BYTES_MAX;
use std::collections::BTreeMap;

/// All numbers are as long as they can be in a message.
const LAST: EntryId = EntryId { term: u64::MAX, index: u64::MAX };

fn route() -> Option<v1::Route> {
    Some(wire::route(Identity { cluster_id: u128::MAX, node_id: u64::MAX }, u64::MAX))
}

fn entry(payload: Bytes) -> Entry {
    Entry { id: LAST, kind: Kind::Command, time_ms: u64::MAX, payload: payload.into() }
}

/// The larger one of the two messages that can carry these entries.
fn encoded_len(entries: Vec<Entry>) -> usize {
    let last = types::log_id(LAST);
    let answer = v1::EntriesResponse {
        entries: entries.iter().cloned().map(wire::entry_from_log).collect(),
        ..v1::EntriesResponse::default()
    };
    let request = wire::append(&AppendEntriesRequest {
        vote: Vote::new_committed(u64::MAX, u64::MAX),
        prev_log_id: Some(last),
        entries: entries.into_iter().map(|entry| types::from_log(entry).unwrap()).collect(),
        leader_commit: Some(last),
    });
    let request = v1::AppendRequest { route: route(), acknowledged: Some(wire::log_id(last)), ..request };
    answer.encoded_len().max(request.encoded_len())
}

/// A payload: most are tiny or around a limit.
fn size() -> impl Strategy<Value = usize> {
    let around = |bytes: usize| bytes.saturating_sub(100)..(bytes + 100).min(payload_bytes_max() + 1);
    prop_oneof![
        0..100_usize,
        around(entries_bytes_max()),
        around(entries_bytes_max() / 2),
        around(payload_bytes_max()),
        0..payload_bytes_max(),
    ]
}

proptest! {
    #[test]
    fn any_entries_fit_into_a_message_after_the_cut(
        groups in prop::collection::vec((size(), prop_oneof![Just(1_usize), 1..100_000_usize]), 1..6)
    ) {
        let all = Bytes::from(vec![0; payload_bytes_max()]);
        let mut entries = Vec::new();
        for (size, times) in groups {
            // No more than a cut of this size can reach.
            let times = times.min(2 + entries_bytes_max() / (size + 1));
            entries.extend(std::iter::repeat_n(entry(all.slice(..size)), times));
        }
        fit(&mut entries, entries_bytes_max());
        prop_assert!(!entries.is_empty());
        let bytes = encoded_len(entries);
        prop_assert!(bytes <= MESSAGE_BYTES_MAX, "{bytes}");
    }
}

#[test]
fn the_largest_forwarded_call_fits_into_a_message() {
    let payload = Bytes::from(vec![0; payload_bytes_max()]);
    // A call of this size goes without its trace.
    let (payload_crc, trace) = (Some(u32::MAX), None);
    let request = v1::ForwardRequest { route: route(), id: u64::MAX, command: true, payload, payload_crc, trace };
    assert!(request.encoded_len() <= MESSAGE_BYTES_MAX);
}

#[test]
fn the_largest_checkpoint_fits_into_a_message() {
    let peer = |number| {
        (u64::MAX - number, Peer { name: "n".repeat(255), rpc_addr: "a".repeat(261), level: FeatureLevel(u32::MAX) })
    };
    let membership = types::encode_membership(&Membership::from((0..100).map(peer).collect::<BTreeMap<_, _>>()));
    let mut checkpoint = Checkpoint { membership, ..Checkpoint::default() };
    let mut apply = |kind, payload: Bytes| {
        let id = EntryId { term: 1, index: checkpoint.next_index().max(1 << 60) };
        checkpoint.apply(&Entry { id, kind, time_ms: u64::MAX, payload: payload.into() }).unwrap()
    };
    for number in 0..TOPICS_MAX {
        let (partitions, mirror_of) = (Some((PARTITIONS_MAX / TOPICS_MAX) as u32), Some("m".repeat(64)));
        let settings = TopicChange { partitions, mirror_of, ..TopicChange::default() };
        let value = "x".repeat(CONFIG_BYTES_MAX / ConfigKey::ALL.len());
        let settings = ConfigKey::ALL.iter().fold(settings, |change, key| change.with(*key, &value));
        apply(Kind::Command, Command::CreateTopic { name: format!("{number:0249}"), settings }.encode());
    }
    for number in 0..2 * PARTITIONS_MAX as u32 {
        let (id, partition) = ((1 << 62) + u64::from(number), 1 + number / 2);
        apply(Kind::Command, Command::RegisterProducer { id }.encode());
        apply(
            Kind::Command,
            Command::ContinueAt { partition, offset: 1 << 60, expected_offset: None, fencing_token: None }.encode(),
        );
        for sequence in 0..5 {
            let mut append = Append { partition, ..vec![Bytes::new()].into() };
            append.conditions.mirror = true;
            append.batch = append.batch.with_producer(Some(ProducerSequence { id, epoch: 0, sequence }));
            apply(Kind::Records, append.encode());
        }
    }
    assert_eq!(checkpoint.state.appended_records, 10 * PARTITIONS_MAX as u64);
    assert!(checkpoint.state.producers.len() < 2 * PARTITIONS_MAX, "the producers have filled their budget");
    let request = v1::InstallSnapshotRequest {
        route: route(),
        leader: Some(v1::Ballot { term: u64::MAX, node_id: u64::MAX, committed: true }),
        checkpoint: checkpoint.encode(),
        checkpoint_crc: Some(u32::MAX),
        acknowledged: Some(wire::log_id(types::log_id(LAST))),
    };
    assert!(request.encoded_len() <= MESSAGE_BYTES_MAX, "{}", request.encoded_len());
}
