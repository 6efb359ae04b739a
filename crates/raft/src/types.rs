//! The types of openraft as seedlog uses them, and their conversion to and from entries of the log.

use crate::rt::NodeRuntime;
use crate::storage::entry_reservation::EntryReservation;
use bytes::Bytes;
use derive_more::Display;
use openraft::entry::RaftEntry as _;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::type_config::alias::{LogIdOf, SnapshotMetaOf, StoredMembershipOf};
use seedlog_runtime::ids::NodeId;
use seedlog_state::checkpoint::{Checkpoint, LazyCheckpoint};
use seedlog_state::entry::{BadPayload, CheckedBytes, Entry, EntryId, EntryKind};
use seedlog_state::{FeatureLevel, Outcome};
use serde::{Deserialize, Serialize};

/// Selects the types that openraft uses. As in standard Raft, a log id is (term, index), and a term has at most one
/// leader.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TypeConfig;

impl openraft::RaftTypeConfig for TypeConfig {
    type D = Proposal;
    type R = Outcome;
    type NodeId = NodeId;
    type Node = Peer;
    type Term = u64;
    type LeaderId = openraft::impls::leader_id_std::LeaderId<u64, NodeId>;
    type Vote = openraft::impls::Vote<Self::LeaderId>;
    type Membership = Membership;
    type MembershipEdit = openraft::ChangeMembers<NodeId, Peer>;
    type Payload = Payload;
    type Entry = openraft::Entry<<Self::LeaderId as openraft::vote::RaftLeaderId>::Committed, Self::Payload>;
    type AsyncRuntime = NodeRuntime;
    type Responder<T: Send + 'static> = crate::propose::responder::Responder<T>;
    type Batch<T: Send + 'static> = openraft::impls::InlineBatch<T>;
    type ErrorSource = openraft::impls::BoxedErrorSource;
}

pub type RaftEntry = openraft::type_config::alias::EntryOf<TypeConfig>;
pub type Payload = openraft::EntryPayload<Proposal, Membership>;
pub type LogId = LogIdOf<TypeConfig>;
pub type Membership = openraft::Membership<NodeId, Peer>;
pub type StoredMembership = StoredMembershipOf<TypeConfig>;
pub type SnapshotMeta = SnapshotMetaOf<TypeConfig>;
pub type Snapshot = openraft::type_config::alias::SnapshotOf<TypeConfig, LazyCheckpoint>;
pub type WriteError = RaftError<TypeConfig, ClientWriteError<TypeConfig>>;
pub type Vote = openraft::type_config::alias::VoteOf<TypeConfig>;
type CommittedLeaderId = openraft::type_config::alias::CommittedLeaderIdOf<TypeConfig>;

/// A node in the membership. The address is the one at which the node was added.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Peer {
    /// The node's name in messages for people.
    #[serde(default)]
    pub name: String,
    pub rpc_addr: String,
    /// The newest feature level that the node supports, as it last reported.
    pub level: FeatureLevel,
}

/// A proposed entry. Raft assigns its id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Display)]
#[display("{:?} of {} bytes", self.kind(), payload.len())]
pub struct Proposal {
    /// Whether the payload is a command rather than records.
    pub command: bool,
    /// The append time that the proposing leader chose, in milliseconds since 1970.
    pub time_ms: u64,
    #[serde(with = "serde_bytes_as_vec")]
    pub payload: CheckedBytes,
    /// What this node reserved for the entry. Other nodes do not get this field.
    #[serde(skip)]
    pub reserved: EntryReservation,
}

impl Proposal {
    /// A proposal for which nothing is reserved.
    pub fn new(command: bool, time_ms: u64, payload: CheckedBytes) -> Proposal {
        Proposal { command, time_ms, payload, reserved: EntryReservation::default() }
    }

    pub(crate) fn kind(&self) -> EntryKind {
        if self.command { EntryKind::Command } else { EntryKind::Records }
    }
}

mod serde_bytes_as_vec {
    use super::{Bytes, CheckedBytes, Deserialize, Serialize};

    pub fn serialize<S: serde::Serializer>(bytes: &CheckedBytes, to: S) -> Result<S::Ok, S::Error> {
        bytes.as_ref().serialize(to)
    }

    pub fn deserialize<'de, D: serde::Deserializer<'de>>(from: D) -> Result<CheckedBytes, D::Error> {
        Vec::<u8>::deserialize(from).map(|bytes| Bytes::from(bytes).into())
    }
}

pub fn log_id(id: EntryId) -> LogId {
    LogId::new(CommittedLeaderId::new(id.term), id.index)
}

pub fn entry_id(id: &LogId) -> EntryId {
    EntryId { term: id.leader_id.term, index: id.index }
}

/// Converts openraft's entry to the form that the log stores. [`from_log`] is the inverse.
pub fn to_log(entry: &RaftEntry) -> Entry {
    let (kind, time_ms, payload) = match &entry.payload {
        Payload::Blank => (EntryKind::Blank, 0, CheckedBytes::default()),
        Payload::Normal(proposal) => (proposal.kind(), proposal.time_ms, proposal.payload.clone()),
        // Each node encodes the membership again, so it gets a new checksum.
        Payload::Membership(membership) => (EntryKind::Membership, 0, encode_membership(membership).into()),
    };
    Entry { id: entry_id(&entry.log_id), kind, time_ms, payload }
}

/// # Errors
/// If the payload of a membership entry does not decode.
pub fn from_log(entry: Entry) -> Result<RaftEntry, BadPayload> {
    let Entry { id, kind, time_ms, payload } = entry;
    let payload = match kind {
        EntryKind::Blank => Payload::Blank,
        EntryKind::Membership => Payload::Membership(decode_membership(&payload)?),
        EntryKind::Records | EntryKind::Command => {
            Payload::Normal(Proposal::new(kind == EntryKind::Command, time_ms, payload))
        }
    };
    Ok(RaftEntry::new(log_id(id), payload))
}

/// The encoding is JSON: memberships are rare and small, and JSON is readable in a hex dump.
pub fn encode_membership(membership: &Membership) -> Bytes {
    serde_json::to_vec(membership).expect("numbers and strings always encode").into()
}

/// # Errors
/// If the payload does not decode.
pub fn decode_membership(payload: &[u8]) -> Result<Membership, BadPayload> {
    serde_json::from_slice(payload).map_err(|_| BadPayload { what: "membership", length: payload.len() })
}

/// The membership in a checkpoint.
///
/// # Errors
/// If the checkpoint's membership does not decode.
pub fn stored_membership(checkpoint: &Checkpoint) -> Result<StoredMembership, BadPayload> {
    match checkpoint.membership_id {
        None => Ok(StoredMembership::default()),
        Some(id) => Ok(StoredMembership::new(Some(log_id(id)), decode_membership(&checkpoint.membership)?)),
    }
}

/// # Errors
/// If the checkpoint's membership does not decode.
pub fn snapshot_of(checkpoint: LazyCheckpoint) -> Result<Snapshot, BadPayload> {
    let outline = checkpoint.outline();
    let meta = SnapshotMeta { last_log_id: outline.last.map(log_id), last_membership: stored_membership(outline)? };
    Ok(Snapshot { meta, snapshot: checkpoint })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn every_kind_of_entry_comes_back_from_the_log_as_it_went_in() {
        let id = log_id(EntryId { term: 3, index: 7 });
        let proposal = |command| Proposal::new(command, 5, Bytes::from_static(b"payload").into());
        let membership = Membership::from(BTreeMap::from([(
            NodeId(u64::MAX),
            Peer { name: "a".into(), rpc_addr: "a:1".into(), level: FeatureLevel(2) },
        )]));
        let payloads = [
            Payload::Blank,
            Payload::Normal(proposal(false)),
            Payload::Normal(proposal(true)),
            Payload::Membership(membership),
        ];
        for payload in payloads {
            let entry = RaftEntry::new(id, payload);
            assert_eq!(from_log(to_log(&entry)), Ok(entry));
        }
    }

    #[test]
    fn a_membership_that_does_not_decode_is_an_error_not_a_panic() {
        let entry = Entry {
            id: EntryId::default(),
            kind: EntryKind::Membership,
            time_ms: 0,
            payload: Bytes::from_static(b"{").into(),
        };
        assert!(from_log(entry).is_err());
    }
}
