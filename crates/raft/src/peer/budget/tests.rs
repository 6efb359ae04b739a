//! Everything that a node sends fits into a message, whatever the sizes of the entries are.

use super::*;
use crate::peer::wire;
use crate::types::{self, Vote};
use bytes::Bytes;
use openraft::raft::AppendEntriesRequest;
use proptest::prelude::*;
use prost::Message;
use seedlog_api::raft_v1 as v1;
use seedlog_log::Identity;
use seedlog_runtime::ids::{ClusterId, NodeId};
use seedlog_runtime::rpc::MESSAGE_BYTES_MAX;
use seedlog_state::entry::{EntryId, EntryKind};
use seedlog_state::limits::GROUP_BYTES_MAX;

/// All numbers are as long as they can be in a message.
const LAST: EntryId = EntryId { term: u64::MAX, index: u64::MAX };

fn route() -> Option<v1::Route> {
    Some(wire::route(Identity { cluster_id: ClusterId(u128::MAX), node_id: NodeId(u64::MAX) }, NodeId(u64::MAX)))
}

fn entry(payload: Bytes) -> Entry {
    Entry { id: LAST, kind: EntryKind::Command, time_ms: u64::MAX, payload: payload.into() }
}

/// The larger one of the two messages that can carry these entries.
fn encoded_len(entries: Vec<Entry>) -> usize {
    let last = types::log_id(LAST);
    let response = v1::EntriesResponse {
        entries: entries.iter().cloned().map(wire::entry_from_log).collect(),
        ..v1::EntriesResponse::default()
    };
    let request = wire::encode_append_request(&AppendEntriesRequest {
        vote: Vote::new_committed(u64::MAX, NodeId(u64::MAX)),
        prev_log_id: Some(last),
        entries: entries.into_iter().map(|entry| types::from_log(entry).unwrap()).collect(),
        leader_commit: Some(last),
    });
    let request = v1::AppendRequest { route: route(), acknowledged: Some(wire::encode_log_id(last)), ..request };
    response.encoded_len().max(request.encoded_len())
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
        truncate_to_fit(&mut entries, entries_bytes_max());
        prop_assert!(!entries.is_empty());
        let bytes = encoded_len(entries);
        prop_assert!(bytes <= MESSAGE_BYTES_MAX, "{bytes}");
    }
}

#[test]
fn the_largest_forwarded_call_fits_into_a_message() {
    let payload = Bytes::from(vec![0; payload_bytes_max()]);
    // A call of this size goes without its trace.
    let payload_crc = u32::MAX;
    let trace = None;
    let request = v1::ForwardRequest { route: route(), id: u64::MAX, command: true, payload, payload_crc, trace };
    assert!(request.encoded_len() <= MESSAGE_BYTES_MAX);
}

#[test]
fn the_largest_group_fits_into_a_message() {
    assert!(GROUP_BYTES_MAX <= payload_bytes_max());
}
