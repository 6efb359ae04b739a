//! A follower's side of replication: passes the leader's entries to openraft, as long as there is memory and disk
//! space.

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
use seedlog_runtime::{Mutex, buggify, clock};
use seedlog_state::entry::EntryId;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tonic::Status;

type Requests = stream::BoxStream<'static, Result<v1::AppendRequest, Status>>;

/// The reason why the follower ends the stream.
#[derive(Clone, Default)]
struct EndStatus {
    status: Arc<Mutex<Option<Status>>>,
}

impl EndStatus {
    fn set(&self, status: Status) {
        self.status.lock().get_or_insert(status);
    }

    fn take(&self) -> Option<Status> {
        self.status.lock().take()
    }
}

/// Responds to the requests in order, until one does not match the log, or one side ends the stream.
pub fn serve(node: Node, requests: Requests) -> impl Stream<Item = Result<v1::AppendResponse, Status>> + Send {
    let window = AppendWindow::new();
    let ended = EndStatus::default();
    let accepted = accept_all(node.clone(), requests, window.clone(), ended.clone());
    let responses = append_results(&node, accepted).map(move |result| {
        window.release();
        let result = result.map_err(|fatal| Status::unavailable(node.stopped_by(&fatal).to_string()))?;
        check_stores_entries(&node)?;
        Ok(build_response(&node, &result))
    });

    let final_error = stream::once(async move { ended.take().map(Err) }).filter_map(std::future::ready);
    responses.chain(final_error)
}

/// Fails while entries wait for a stalled disk. openraft would still acknowledge heartbeats, but the leader relies on
/// every follower that does: it keeps old segments for it, and counts it for the majority of a new membership.
fn check_stores_entries(node: &Node) -> Result<(), Status> {
    if !node.group.readiness.is_disk_stalled.load(Ordering::Relaxed) {
        return Ok(());
    }
    let log = node.log_store().recent();
    if log.durable_end() < log.next_index() {
        return Err(Status::unavailable("this node's disk is stalled"));
    }
    Ok(())
}

/// openraft's result, and what this follower reports about itself.
fn build_response(node: &Node, result: &AppendResult<TypeConfig>) -> v1::AppendResponse {
    let no_space = node.disk_space().shortage().map(|shortage| {
        let DiskFullError { wanted_bytes, free_bytes, reserve_bytes } = shortage.full;
        let reader = node.log_reader();
        let log_bytes = reader.bytes_before(reader.next_index().saturating_sub(1));
        v1::NoSpace { wanted_bytes, free_bytes, reserve_bytes, log_bytes }
    });
    v1::AppendResponse {
        no_space,
        cannot_call: node.peers().contact().is_leader_unreachable(),
        disk_stalled: node.group.readiness.is_disk_stalled.load(Ordering::Relaxed),
        clock_ms: clock::wall_ms(),
        ..wire::encode_append_response(result)
    }
}

fn append_results(
    node: &Node,
    accepted: impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + 'static,
) -> stream::BoxStream<'static, Result<AppendResult<TypeConfig>, Fatal<TypeConfig>>> {
    node.raft().stream_append(accepted).boxed()
}

/// The requests that are passed to openraft.
fn accept_all(
    node: Node,
    requests: Requests,
    window: AppendWindow,
    ended: EndStatus,
) -> impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + 'static {
    stream::unfold((node, requests), move |(node, mut requests)| {
        let window = window.clone();
        let ended = ended.clone();
        async move {
            let accepted = match requests.next().await? {
                Ok(request) => accept(&node, request, &window).await,
                Err(status) => Err(status),
            };
            match accepted {
                Ok(request) => Some((request, (node, requests))),
                Err(status) => {
                    ended.set(status);
                    None
                }
            }
        }
    })
}

/// Checks a request, and reserves disk space and memory for its entries. An error ends the stream.
async fn accept(
    node: &Node,
    request: v1::AppendRequest,
    window: &AppendWindow,
) -> Result<AppendEntriesRequest<TypeConfig>, Status> {
    let use_reserve = request.use_reserve;
    let CheckedAppend { mut request, requirements } = receive(node, request)?;
    if buggify!("append_ended") {
        return Err(Status::unavailable("this node closed the stream"));
    }

    // The log store must never meet a full disk, because a failed write stops the node.
    let lacking = entries_to_write(node, &request.entries);
    let requirements = &requirements[requirements.len() - lacking.len()..];
    let disk_space = reserve_space(node, lacking, requirements, use_reserve).await.map_err(disk_full)?;

    // The entries may still wait for this node's disk when the leader has ended the stream.
    let reserved = EntryReservation::new(None, disk_space);
    for entry in &mut request.entries {
        if let Payload::Normal(proposal) = &mut entry.payload {
            proposal.reserved = reserved.clone();
        }
    }

    let bytes = request.entries.iter().map(payload_bytes).sum();
    window.acquire(bytes, reserved).await;
    Ok(request)
}

struct CheckedAppend {
    request: AppendEntriesRequest<TypeConfig>,
    /// One for each entry of the request.
    requirements: Vec<EntryRequirements>,
}

/// Decodes and checks a request, and notes what it says about the leader and the cluster.
fn receive(node: &Node, mut request: v1::AppendRequest) -> Result<CheckedAppend, Status> {
    let missing = std::mem::take(&mut request.missing);
    let stuck = std::mem::take(&mut request.stuck).into_iter().collect();
    let ahead_ms = if request.clock_ms > 0 { clock::wall_ms().checked_signed_diff(request.clock_ms) } else { None };
    let leader = request.leader.map_or(0, |leader| leader.node_id);
    let bookmark = request.bookmark.map(wire::decode_bookmark);

    let request = wire::decode_append_request(request).map_err(|malformed| {
        let leader = node.name_of(leader);
        tracing::warn!(leader, "refused entries from the leader, which sends them again: {malformed}");
        Status::from(malformed)
    })?;

    let requirements = node.check_entries(&request.entries).map_err(|reason| {
        tracing::error!(leader = node.name_of(leader), "refused entries from the leader: {reason}");
        Status::failed_precondition(reason)
    })?;
    history::check(node, &request, bookmark)?;

    if !history::is_of_an_earlier_term(node, &request) {
        let applied = node.progress().now().last.map(|it| it.index);
        let committed = request.leader_commit.map(|it| it.index);
        let contact = node.peers().contact();
        contact.note_leader(request.vote, missing, stuck, ahead_ms);
        contact.note_committed(committed, applied, node.config().leader_wait_max);
    }
    Ok(CheckedAppend { request, requirements })
}

fn disk_full(DiskFullError { wanted_bytes, free_bytes, reserve_bytes }: DiskFullError) -> Status {
    Status::resource_exhausted(format!(
        "the follower's disk is full: {wanted_bytes} bytes are needed, {free_bytes} are free, and \
         {reserve_bytes} must stay free"
    ))
}

/// The entries that this node may have to write. A new leader looks for the end of a follower's log with entries that
/// the follower has, and a full disk must not refuse these.
fn entries_to_write<'a>(node: &Node, entries: &'a [RaftEntry]) -> &'a [RaftEntry] {
    let shared = node.log_store().shared();
    let last = shared.recent().last();
    let committed = shared.committed().map(|it| it.index);
    // Two logs with an entry of one term are equal up to that entry (the Log Matching Property of Raft).
    let is_stored = |entry: &RaftEntry| {
        let EntryId { term, index } = entry_id(&entry.log_id);
        last.is_some_and(|last| index <= last.index && (term == last.term || Some(index) <= committed))
    };
    let first_lacking = entries.iter().rposition(is_stored).map_or(0, |at| at + 1);
    &entries[first_lacking..]
}

/// Reserves disk space. A heartbeat needs none. Entries without records may use the reserve.
async fn reserve_space(
    node: &Node,
    entries: &[RaftEntry],
    requirements: &[EntryRequirements],
    use_reserve: bool,
) -> Result<Option<DiskReservation>, DiskFullError> {
    if entries.is_empty() {
        return Ok(None);
    }
    let all = (entries.iter().map(payload_bytes).sum::<usize>() + entries.len() * ENTRY_OVERHEAD_BYTES) as u64;
    let use_reserve = use_reserve || requirements.iter().all(|entry| entry.purpose != Some(WritePurpose::Records));
    let reserved = if requirements.iter().all(|entry| entry.may_use_reserve()) {
        node.disk_space().reserve_small(all).await
    } else {
        node.disk_space().reserve_replicated(all, use_reserve).await
    };
    reserved.map(Some)
}

fn payload_bytes(entry: &RaftEntry) -> usize {
    match &entry.payload {
        Payload::Normal(proposal) => proposal.payload.len(),
        Payload::Blank | Payload::Membership(_) => 0,
    }
}
