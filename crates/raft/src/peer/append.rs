//! A follower's side of replication. Each request on the leader's append stream goes through four steps:
//!
//! 1. [`receive`] decodes and checks it.
//! 2. [`admit`] reserves disk space and memory for its entries.
//! 3. openraft appends the entries.
//! 4. [`respond`] encodes openraft's result, and adds this node's report about itself.

use super::append_window::AppendWindow;
use super::history;
use crate::node::Node;
use crate::peer::wire;
use crate::propose::ENTRY_OVERHEAD_BYTES;
use crate::propose::admission::EntryRequirements;
use crate::storage::disk_space::{DiskFullError, DiskReservation};
use crate::storage::entry_reservation::EntryReservation;
use crate::storage::reserve::WritePurpose;
use crate::types::{Payload, RaftEntry, TypeConfig, entry_id};
use futures_util::stream::{self, Stream, StreamExt};
use openraft::errors::Fatal;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use seedlog_api::raft_v1 as v1;
use seedlog_runtime::ids::NodeId;
use seedlog_runtime::{Mutex, buggify, clock};
use seedlog_state::entry::EntryId;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tonic::Status;

type Requests = stream::BoxStream<'static, Result<v1::AppendRequest, Status>>;

/// The error that has ended the requests. openraft's input cannot carry errors, so it waits here until the earlier
/// requests have their responses.
type FinalError = Arc<Mutex<Option<Status>>>;

/// A decoded request whose entries this node can read.
struct CheckedAppend {
    request: AppendEntriesRequest<TypeConfig>,
    /// One for each entry of the request.
    requirements: Vec<EntryRequirements>,
    /// See [`LeaderHints::use_reserve`](super::contact::LeaderHints::use_reserve).
    leader_allows_reserve: bool,
}

/// Responds to the requests in order, until one does not match the log, or one side ends the stream.
pub fn serve(node: Node, requests: Requests) -> impl Stream<Item = Result<v1::AppendResponse, Status>> + Send {
    let window = AppendWindow::new();
    let final_error = FinalError::default();
    let admitted = admit_until_error(node.clone(), requests, window.clone(), final_error.clone());
    let responses = append_to_log(&node, admitted).map(move |result| {
        window.release();
        let result = result.map_err(|fatal| Status::unavailable(node.stopped_by(&fatal).to_string()))?;
        respond(&node, &result)
    });

    let error_if_any = stream::once(async move { final_error.lock().take().map(Err) }).filter_map(std::future::ready);
    responses.chain(error_if_any)
}

/// Yields the admitted requests. The first error goes to `final_error`, and ends the stream.
fn admit_until_error(
    node: Node,
    requests: Requests,
    window: AppendWindow,
    final_error: FinalError,
) -> impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + 'static {
    stream::unfold((node, requests), move |(node, mut requests)| {
        let window = window.clone();
        let final_error = final_error.clone();
        async move {
            let admitted = match requests.next().await?.and_then(|request| receive(&node, request)) {
                Ok(checked) => admit(&node, checked, &window).await,
                Err(status) => Err(status),
            };
            match admitted {
                Ok(request) => Some((request, (node, requests))),
                Err(status) => {
                    *final_error.lock() = Some(status);
                    None
                }
            }
        }
    })
}

/// Decodes and checks a request, and notes what it says about the leader and the cluster.
fn receive(node: &Node, mut encoded: v1::AppendRequest) -> Result<CheckedAppend, Status> {
    // openraft's type of request has no place for these fields.
    let missing_voters = std::mem::take(&mut encoded.missing).into_iter().map(NodeId).collect();
    let stuck_members = std::mem::take(&mut encoded.stuck).into_iter().map(NodeId).collect();
    let leader_allows_reserve = encoded.use_reserve;
    let bookmark = encoded.bookmark.map(wire::decode_bookmark);
    let clock_ahead_ms = match encoded.clock_ms {
        // The leader does not know the clocks of a majority.
        0 => None,
        majority_clock_ms => clock::wall_ms().checked_signed_diff(majority_clock_ms),
    };

    let leader_id = NodeId(encoded.leader.map_or(0, |leader| leader.node_id));
    let request = wire::decode_append_request(encoded).map_err(|malformed| {
        let leader = node.name_of(leader_id);
        tracing::warn!(leader, "refused entries from the leader, which sends them again: {malformed}");
        Status::from(malformed)
    })?;
    let requirements = node.check_entries(&request.entries).map_err(|unreadable| {
        tracing::error!(leader = node.name_of(leader_id), "refused entries from the leader: {unreadable}");
        Status::failed_precondition(unreadable.to_string())
    })?;
    history::check(node, &request, bookmark)?;

    // The request of a former leader must not make this node look connected to the cluster.
    if !history::is_of_an_earlier_term(node, &request) {
        let applied_index = node.progress().now().last.map(|it| it.index);
        let committed_index = request.leader_commit.map(|it| it.index);
        let contact = node.peers().contact();
        contact.note_leader(request.vote, missing_voters, stuck_members, clock_ahead_ms);
        contact.note_committed(committed_index, applied_index, node.config().leader_wait_max);
    }
    Ok(CheckedAppend { request, requirements, leader_allows_reserve })
}

/// Reserves disk space for the entries of a request, and waits until the window has memory for them.
async fn admit(
    node: &Node,
    checked: CheckedAppend,
    window: &AppendWindow,
) -> Result<AppendEntriesRequest<TypeConfig>, Status> {
    if buggify!("append_ended") {
        return Err(Status::unavailable("this node closed the stream"));
    }

    // The log store must never meet a full disk, because a failed write stops the node.
    let disk_space = reserve_disk_space(node, &checked).await.map_err(disk_full_status)?;

    // The entries share the reservation, because they may still wait for the disk when the leader has ended the stream.
    let reserved = EntryReservation::new(None, disk_space);
    let mut request = checked.request;
    for entry in &mut request.entries {
        if let Payload::Normal(proposal) = &mut entry.payload {
            proposal.reserved = reserved.clone();
        }
    }

    window.acquire(payload_bytes(&request.entries), reserved).await;
    Ok(request)
}

/// Reserves disk space for the entries that this node lacks. `None` if it lacks none, as with a heartbeat.
async fn reserve_disk_space(node: &Node, checked: &CheckedAppend) -> Result<Option<DiskReservation>, DiskFullError> {
    // A new leader looks for the end of this log with entries that the log has. A full disk must not refuse these.
    let stored_count = count_stored(node, &checked.request.entries);
    let entries = &checked.request.entries[stored_count..];
    let requirements = &checked.requirements[stored_count..];
    if entries.is_empty() {
        return Ok(None);
    }

    let bytes = (payload_bytes(entries) + entries.len() * ENTRY_OVERHEAD_BYTES) as u64;
    if requirements.iter().all(|entry| entry.is_small()) {
        return node.disk_space().reserve_small(bytes).await.map(Some);
    }

    // Relocations may always use the disk's reserve. Records may use it only if the leader allows that: it already
    // refuses new records then, and a trim would wait behind these.
    let has_records = requirements.iter().any(|entry| entry.purpose == Some(WritePurpose::Records));
    let use_reserve = checked.leader_allows_reserve || !has_records;
    node.disk_space().reserve_replicated(bytes, use_reserve).await.map(Some)
}

/// How many of `entries`, from the first one on, are certainly in this node's log.
fn count_stored(node: &Node, entries: &[RaftEntry]) -> usize {
    let shared = node.log_store().shared();
    let Some(last) = shared.recent().last() else { return 0 };
    let committed_index = shared.committed().map(|it| it.index);
    // Two logs with an entry of one term are equal up to that entry (the Log Matching Property of Raft).
    let is_stored = |entry: &RaftEntry| {
        let EntryId { term, index } = entry_id(&entry.log_id);
        index <= last.index && (term == last.term || Some(index) <= committed_index)
    };
    entries.iter().rposition(is_stored).map_or(0, |at| at + 1)
}

fn payload_bytes(entries: &[RaftEntry]) -> usize {
    let bytes_of = |entry: &RaftEntry| match &entry.payload {
        Payload::Normal(proposal) => proposal.payload.len(),
        Payload::Blank | Payload::Membership(_) => 0,
    };
    entries.iter().map(bytes_of).sum()
}

fn disk_full_status(DiskFullError { wanted_bytes, free_bytes, reserve_bytes }: DiskFullError) -> Status {
    Status::resource_exhausted(format!(
        "the follower's disk is full: {wanted_bytes} bytes are needed, {free_bytes} are free, and \
         {reserve_bytes} must stay free"
    ))
}

/// Passes the requests to openraft, and yields one result for each.
fn append_to_log(
    node: &Node,
    requests: impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + 'static,
) -> stream::BoxStream<'static, Result<AppendResult<TypeConfig>, Fatal<TypeConfig>>> {
    node.raft().stream_append(requests).boxed()
}

/// Encodes openraft's result, and adds what this follower reports about itself.
///
/// # Errors
/// While entries wait for a stalled disk. openraft would still acknowledge heartbeats, but the leader relies on every
/// follower that does: it keeps old segments for it, and counts it for the majority of a new membership.
fn respond(node: &Node, result: &AppendResult<TypeConfig>) -> Result<v1::AppendResponse, Status> {
    let disk_stalled = node.group.readiness.is_disk_stalled.load(Ordering::Relaxed);
    if disk_stalled && has_unsynced_entries(node) {
        return Err(Status::unavailable("this node's disk is stalled"));
    }

    let no_space = node.disk_space().shortage().map(|shortage| {
        let DiskFullError { wanted_bytes, free_bytes, reserve_bytes } = shortage.full;
        let reader = node.log_reader();
        let log_bytes = reader.bytes_before(reader.next_index().saturating_sub(1));
        v1::NoSpace { wanted_bytes, free_bytes, reserve_bytes, log_bytes }
    });
    Ok(v1::AppendResponse {
        no_space,
        cannot_call: node.peers().contact().is_leader_unreachable(),
        disk_stalled,
        clock_ms: clock::wall_ms(),
        ..wire::encode_append_response(result)
    })
}

fn has_unsynced_entries(node: &Node) -> bool {
    let recent = node.log_store().recent();
    recent.durable_end() < recent.next_index()
}
