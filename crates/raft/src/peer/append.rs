//! A follower's side of replication: passes the leader's entries to openraft, as long as there is memory and disk
//! space.

use super::append_window::AppendWindow;
use super::history;
use crate::admission::Admission;
use crate::node::Node;
use crate::produce::ENTRY_OVERHEAD_BYTES;
use crate::storage::disk_space::{Full, Reservation};
use crate::storage::reserve::Purpose;
use crate::storage::reserved::Reserved;
use crate::types::{Payload, RaftEntry, TypeConfig, entry_id};
use crate::wire;
use futures_util::stream::{self, Stream, StreamExt};
use openraft::errors::Fatal;
use openraft::raft::{AppendEntriesRequest, StreamAppendResult};
use seedlog_api::raft_v1 as v1;
use seedlog_log::EntryId;
use seedlog_runtime::{buggify, clock};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use tonic::Status;

type Requests = stream::BoxStream<'static, Result<v1::AppendRequest, Status>>;

/// The reason why the follower ends the stream.
#[derive(Clone, Default)]
struct EndStatus {
    status: Arc<Mutex<Option<Status>>>,
}

impl EndStatus {
    fn set(&self, status: Status) {
        self.status.lock().expect("no holder panics").get_or_insert(status);
    }

    fn take(&self) -> Option<Status> {
        self.status.lock().expect("no holder panics").take()
    }
}

/// Answers the requests in order, until one does not match the log, or one side ends the stream.
pub fn serve(node: Node, requests: Requests) -> impl Stream<Item = Result<v1::AppendResponse, Status>> + Send {
    let window = AppendWindow::new();
    let ended = EndStatus::default();
    let stopped = node.clone();
    let accepted = accept(node.clone(), requests, window.clone(), ended.clone());
    let results = results(&node, accepted);
    let answers = results.map(move |result| {
        window.release();
        let no_space = stopped.disk_space().shortage().map(|(Full { wanted_bytes, free_bytes, reserve_bytes }, _)| {
            let reader = stopped.log_store().reader();
            let log_bytes = reader.bytes_before(reader.next_index().saturating_sub(1));
            v1::NoSpace { wanted_bytes, free_bytes, reserve_bytes, log_bytes }
        });
        let cannot_call = stopped.peers().contact().is_leader_unreachable();
        let disk_stalled = stopped.group.is_disk_stalled.load(Ordering::Relaxed);
        let appended =
            wire::appended(&result.map_err(|fatal| Status::unavailable(stopped.stopped_by(&fatal).to_string()))?);
        Ok(v1::AppendResponse { clock_ms: clock::wall_ms(), no_space, cannot_call, disk_stalled, ..appended })
    });
    answers.chain(stream::once(async move { ended.take().map(Err) }).filter_map(std::future::ready))
}

fn results(
    node: &Node,
    accepted: impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + 'static,
) -> stream::BoxStream<'static, Result<StreamAppendResult<TypeConfig>, Fatal<TypeConfig>>> {
    node.raft().stream_append(accepted).boxed()
}

/// The requests that are passed to openraft.
fn accept(
    node: Node,
    requests: Requests,
    window: AppendWindow,
    ended: EndStatus,
) -> impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + 'static {
    stream::unfold((node, requests), move |(node, mut requests)| {
        let (window, ended) = (window.clone(), ended.clone());
        async move {
            let request = requests.next().await?;
            let use_reserve = request.as_ref().is_ok_and(|request| request.use_reserve);
            let request = match request {
                Ok(mut request) => {
                    let missing = std::mem::take(&mut request.missing);
                    let stuck = std::mem::take(&mut request.stuck).into_iter().collect();
                    let known = Some(request.clock_ms).filter(|clock_ms| *clock_ms > 0);
                    let ahead_ms = known.and_then(|clock_ms| clock::wall_ms().checked_signed_diff(clock_ms));
                    let leader = request.leader.map_or(0, |leader| leader.node_id);
                    let request = wire::from_append(request).map_err(|malformed| {
                        let leader = node.name_of(leader);
                        tracing::warn!(leader, "refused entries of the leader, which sends them again: {malformed}");
                        Status::from(malformed)
                    });
                    let request = request.and_then(|request| match node.check_entries(&request.entries) {
                        Ok(admissions) => history::check(&node, &request).map(|()| (request, admissions)),
                        Err(reason) => {
                            tracing::error!(leader = node.name_of(leader), "refused entries of the leader: {reason}");
                            Err(Status::failed_precondition(reason))
                        }
                    });
                    request.inspect(|(request, _)| {
                        if history::is_of_an_earlier_term(&node, request) {
                            return;
                        }
                        let (contact, applied) =
                            (node.peers().contact(), node.progress().now().last.map(|it| it.index));
                        contact.note_leader(request.vote, missing, stuck, ahead_ms);
                        let committed = request.leader_commit.map(|it| it.index);
                        contact.note_committed(committed, applied, node.config().leader_wait_max);
                    })
                }
                Err(status) => Err(status),
            };
            let (mut request, admissions) = match request {
                Ok(checked) => checked,
                Err(status) => {
                    ended.set(status);
                    return None;
                }
            };
            if buggify!("append_ended") {
                ended.set(Status::unavailable("this node ends the stream"));
                return None;
            }
            // The log store must never meet a full disk, because a failed write stops the node.
            let bytes = request.entries.iter().map(bytes_of).sum();
            let lacking = lacking(&node, &request.entries);
            let admissions = &admissions[admissions.len() - lacking.len()..];
            let reserved = match reserve_space(&node, lacking, admissions, use_reserve).await {
                Ok(reserved) => reserved,
                Err(full) => {
                    let Full { wanted_bytes, free_bytes, reserve_bytes } = full;
                    let what = format!(
                        "the follower's disk is full: {wanted_bytes} bytes are needed, {free_bytes} are free, and \
                         {reserve_bytes} must stay free"
                    );
                    ended.set(Status::resource_exhausted(what));
                    return None;
                }
            };
            // The entries may still wait for this node's disk when the leader has ended the stream.
            let reserved = Reserved::new(None, reserved);
            for entry in &mut request.entries {
                if let Payload::Normal(proposal) = &mut entry.payload {
                    proposal.reserved = reserved.clone();
                }
            }
            window.acquire(bytes, reserved).await;
            Some((request, (node, requests)))
        }
    })
}

/// The entries that this node may have to write. A new leader looks for the end of a follower's log with entries that the
/// follower has, and a full disk must not refuse these.
fn lacking<'a>(node: &Node, entries: &'a [RaftEntry]) -> &'a [RaftEntry] {
    let shared = node.log_store().shared();
    let (last, committed) = (shared.recent().last(), shared.committed().map(|it| it.index));
    // Two logs with an entry of one term are equal up to that entry (the Log Matching Property of Raft).
    let is_here = |entry: &RaftEntry| {
        let EntryId { term, index } = entry_id(&entry.log_id);
        last.is_some_and(|last| index <= last.index && (term == last.term || Some(index) <= committed))
    };
    &entries[entries.iter().rposition(is_here).map_or(0, |at| at + 1)..]
}

/// Reserves disk space. A heartbeat needs none. Entries without records may use the reserve.
async fn reserve_space(
    node: &Node,
    entries: &[RaftEntry],
    admissions: &[Admission],
    use_reserve: bool,
) -> Result<Option<Reservation>, Full> {
    if entries.is_empty() {
        return Ok(None);
    }
    let all = (entries.iter().map(bytes_of).sum::<usize>() + entries.len() * ENTRY_OVERHEAD_BYTES) as u64;
    let use_reserve = use_reserve || admissions.iter().all(|entry| entry.purpose != Some(Purpose::Records));
    let reserved = match admissions.iter().any(|entry| !entry.may_use_reserve()) {
        true => node.disk_space().reserve_replicated(all, use_reserve).await,
        false => node.disk_space().reserve_small(all).await,
    };
    reserved.map(Some)
}

fn bytes_of(entry: &RaftEntry) -> usize {
    match &entry.payload {
        Payload::Normal(proposal) => proposal.payload.len(),
        Payload::Blank | Payload::Membership(_) => 0,
    }
}
