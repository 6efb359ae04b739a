//! Decodes arbitrary bytes as the messages between nodes. Nothing may panic, and a message that is accepted must survive
//! its encoding. Checkpoints have a fuzz target of their own.

use super::{forward_response, wire};
use prost::Message;
use seedlog_api::raft_v1 as v1;
use seedlog_state::entry::{CheckedBytes, DecodedPayload, Entry, EntryId, EntryKind};

/// The first byte selects the type of the message.
pub fn peer_messages(input: &[u8]) {
    let Some((kind, bytes)) = input.split_first() else { return };
    match kind % 6 {
        0 => with_decoded(bytes, check_append_request),
        1 => with_decoded(bytes, |response| {
            let Ok(result) = wire::decode_append_response(response) else { return };
            assert_eq!(wire::decode_append_response(wire::encode_append_response(&result)), Ok(result));
        }),
        2 => with_decoded(bytes, |request: v1::VoteRequest| {
            _ = wire::destination(request.route.as_ref());
            let own_vote = wire::decode_ballot(Some(v1::Ballot { term: 1, node_id: 2, committed: true })).ok();
            let Ok(request) = wire::decode_vote_request(request, own_vote) else { return };
            assert_eq!(wire::decode_vote_request(wire::encode_vote_request(&request), own_vote), Ok(request));
        }),
        3 => with_decoded(bytes, |response| {
            let Ok(response) = wire::decode_vote_response(response) else { return };
            assert_eq!(wire::decode_vote_response(wire::encode_vote_response(&response)), Ok(response));
        }),
        4 => with_decoded(bytes, |request: v1::ForwardRequest| {
            let kind = if request.command { EntryKind::Command } else { EntryKind::Records };
            _ = crate::propose::admission::EntryDraft::decode(kind, request.payload.into());
        }),
        _ => with_decoded(bytes, |response: v1::ForwardResponse| {
            _ = forward_response::decode(response.result).map_err(|error| error.to_string());
        }),
    }
}

fn with_decoded<M: Message + Default>(bytes: &[u8], check: impl FnOnce(M)) {
    if let Ok(message) = M::decode(bytes) {
        check(message);
    }
}

fn check_append_request(mut request: v1::AppendRequest) {
    request.entries.iter_mut().for_each(correct_checksums);
    let Ok(decoded) = wire::decode_append_request(request.clone()) else { return };
    for entry in request.entries {
        let entry = wire::entry_to_log(entry).expect("it was accepted");
        _ = DecodedPayload::of(entry.kind, &entry.payload).map(|payload| payload.level());
    }

    let encoded = wire::encode_append_request(&decoded);
    let again = wire::decode_append_request(encoded.clone()).expect("it was encoded here");
    assert_eq!(wire::encode_append_request(&again), encoded);
}

/// A fuzzer would not find the checksums.
fn correct_checksums(entry: &mut v1::Entry) {
    let kind = match entry.kind() {
        v1::Kind::Records | v1::Kind::Unspecified => EntryKind::Records,
        v1::Kind::Blank => EntryKind::Blank,
        v1::Kind::Membership => EntryKind::Membership,
        v1::Kind::Command => EntryKind::Command,
    };
    let v1::LogId { term, index } = entry.id.unwrap_or_default();
    let payload = CheckedBytes::from(entry.payload.clone());
    entry.payload_crc = payload.crc();
    entry.head_crc = wire::head_crc(&Entry { id: EntryId { term, index }, kind, time_ms: entry.time_ms, payload });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Membership, Peer, RaftEntry, log_id, to_log};
    use base64::prelude::{BASE64_STANDARD, Engine as _};
    use bytes::Bytes;
    use openraft::entry::RaftEntry as _;
    use seedlog_runtime::ids::NodeId;
    use seedlog_state::entry::Append;
    use std::collections::BTreeMap;

    #[test]
    fn the_samples_hold() {
        let id = EntryId { term: 2, index: 7 };
        let ballot = Some(v1::Ballot { term: 2, node_id: 3, committed: true });
        let last = Some(v1::LogId { term: 2, index: 6 });
        let records = Append::from(vec![Bytes::from("value")]).encode();
        let membership =
            Membership::new(vec![[NodeId(3)].into()], BTreeMap::from([(NodeId(3), Peer::default())])).unwrap();
        let entries = [
            Entry { id, kind: EntryKind::Records, time_ms: 9, payload: records.clone().into() },
            to_log(&RaftEntry::new_membership(log_id(id), membership)),
        ];
        let entries = entries.map(wire::entry_from_log).into();
        let outcome = serde_json::to_vec(&seedlog_state::Outcome::Nothing).unwrap().into();
        let applied = v1::forward_response::Result::Applied(v1::Applied { outcome, ..Default::default() });

        let samples = [
            v1::AppendRequest { leader: ballot, previous: last, entries, ..Default::default() }.encode_to_vec(),
            wire::encode_append_response(&Ok(Some(log_id(id)))).encode_to_vec(),
            v1::VoteRequest { candidate: ballot, last, leadership_transfer: true, route: None }.encode_to_vec(),
            v1::VoteResponse { ballot, granted: true, last, clock_ms: 1 }.encode_to_vec(),
            v1::ForwardRequest { payload: records, ..Default::default() }.encode_to_vec(),
            v1::ForwardResponse { id: 1, result: Some(applied) }.encode_to_vec(),
        ];
        for (kind, message) in (0..).zip(samples) {
            let input = [vec![kind], message].concat();
            println!("sample peer_messages {}", BASE64_STANDARD.encode(&input));
            peer_messages(&input);
        }
    }

    #[test]
    fn the_kept_inputs_still_pass() {
        for line in include_str!("../../../fuzz/corpus/peer_messages.base64").lines() {
            peer_messages(&BASE64_STANDARD.decode(line).unwrap());
        }
    }
}
