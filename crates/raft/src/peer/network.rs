//! openraft's calls to other nodes: votes, appends, snapshots and leadership transfers.

use super::ack_timeout::InFlightRequests;
use super::budget;
use super::connection::{Client, Connection};
use super::contact::{ContactTracker, LeaderHints};
use super::peers::Peers;
use crate::peer::wire;
use crate::storage::shared::{SharedLog, SharedState};
use crate::telemetry::trace_events::TraceEventKind;
use crate::types::{Peer, Snapshot, TypeConfig, Vote, entry_id};
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream, Stream, StreamExt};
use openraft::OptionalSend;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{RPCOption, RPCTypes, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use prost::Message;
use seedlog_api::raft_v1 as v1;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::ids::NodeId;
use seedlog_runtime::rpc::node_wire as as_encoded;
use seedlog_runtime::select;
use seedlog_state::checkpoint::LazyCheckpoint;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tonic::{Code, Status, Streaming};

/// How long new entries gather into one append request while the follower has not acknowledged earlier ones. Fewer
/// requests wake fewer tasks. The limit is short, so that a network with a long delay does not delay the entries even
/// more.
const BATCHING_DELAY_MAX: Duration = Duration::from_millis(2);

/// The follower decodes and stores a snapshot before it responds to the last piece.
const INSTALL_PER_MIB: Duration = Duration::from_secs(1);

type RpcError = RPCError<TypeConfig>;

/// Opens openraft's connections.
pub struct Network {
    pub peers: Peers,
    pub log: Arc<SharedLog>,
    pub state: SharedState,
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = PeerLink;

    async fn new_client(&mut self, target: NodeId, peer: &Peer) -> PeerLink {
        let Network { peers, log, state } = self;
        PeerLink {
            peers: peers.clone(),
            log: log.clone(),
            state: state.clone(),
            target,
            fallback_addr: peer.rpc_addr.clone(),
            connection: None,
        }
    }
}

/// openraft's connection to one node. openraft opens several, so that votes and heartbeats do not wait behind records.
pub struct PeerLink {
    peers: Peers,
    log: Arc<SharedLog>,
    state: SharedState,
    target: NodeId,
    /// The address in the membership, which is used unless gossip has reported one.
    fallback_addr: String,
    connection: Option<Connection>,
}

impl PeerLink {
    fn client(&mut self) -> Result<Client, RpcError> {
        let address = self.peers.addresses.latest_or(self.target, &self.fallback_addr);
        if let Some(connection) = self.connection.as_ref().filter(|it| it.is_reusable_for(&address)) {
            return Ok(connection.client());
        }
        let connection =
            Connection::new(&self.peers.dialer, address).map_err(|status| self.unreachable_error(&status))?;
        Ok(self.connection.insert(connection).client())
    }

    /// Marks the connection for replacement after a failed call, and converts `status` to openraft's error.
    fn note_failure(&self, status: &Status) -> RpcError {
        if let Some(connection) = &self.connection {
            connection.note_failure();
        }
        self.unreachable_error(status)
    }

    fn route(&self) -> Option<v1::Route> {
        self.peers.route(self.target)
    }

    fn unreachable_error(&self, status: &Status) -> RpcError {
        let address = self.peers.addresses.latest_or(self.target, &self.fallback_addr);
        let what = format!("node {} at {address}: {:?}: {}", self.target, status.code(), status.message());
        Unreachable::from_string(what).into()
    }

    fn malformed_error(&self, malformed: wire::MalformedMessage) -> RpcError {
        self.unreachable_error(&malformed.into())
    }

    fn timeout_error(&self, action: RPCTypes, timeout: Duration) -> RpcError {
        Timeout { action, id: self.peers.me.node_id, target: self.target, timeout }.into()
    }

    /// Makes a single call, and notes that the node has responded.
    async fn call<M: Message + Default>(
        &self,
        action: RPCTypes,
        timeout: Duration,
        call: impl Future<Output = Result<tonic::Response<M>, Status>>,
    ) -> Result<M, RpcError> {
        match clock::timeout(timeout, call).await {
            Err(_) => Err(self.timeout_error(action, timeout)),
            Ok(Err(status)) => Err(self.note_failure(&status)),
            Ok(Ok(response)) => {
                self.peers.contact().note_response(self.target);
                as_encoded(response.into_inner()).map_err(|status| self.unreachable_error(&status))
            }
        }
    }

    /// Sends the pieces one after the other, and returns the response to the last one. Each piece may take `timeout`.
    async fn send_snapshot(
        &mut self,
        vote: &Vote,
        checkpoint: LazyCheckpoint,
        timeout: Duration,
    ) -> Result<v1::InstallSnapshotResponse, RpcError> {
        let mut client = self.client()?;
        // openraft keeps retrying a node that is down, and a large checkpoint takes long to encode.
        self.call(RPCTypes::InstallSnapshot, timeout, client.ping(v1::PingRequest { route: self.route() })).await?;

        let pieces = budget::encode_checkpoint(checkpoint).await;
        let mut response = v1::InstallSnapshotResponse::default();
        let mut remaining = pieces.iter();
        let mut sent_bytes = 0;
        while let Some(piece) = remaining.next() {
            let piece_bytes = piece.len();
            sent_bytes += piece_bytes;
            let request = v1::InstallSnapshotRequest {
                route: self.route(),
                leader: Some(wire::encode_ballot(vote)),
                checkpoint_crc: piece.crc(),
                checkpoint: piece.into_bytes(),
                acknowledged: self.peers.acknowledged.last_acknowledged(vote, self.target).map(wire::encode_log_id),
            };
            let is_last = remaining.len() == 0;
            let install_time = if is_last { INSTALL_PER_MIB * (sent_bytes >> 20) as u32 } else { Duration::ZERO };
            response =
                self.call(RPCTypes::InstallSnapshot, timeout + install_time, client.install_snapshot(request)).await?;
            self.peers.contact().note_copied(self.target, piece_bytes);
        }
        Ok(response)
    }

    /// Runs before and after each request for a vote, because openraft does not stop an election that it has begun.
    fn check_may_campaign(&self) -> Result<(), RpcError> {
        if self.peers.may_campaign.load(Ordering::Relaxed) {
            return Ok(());
        }
        Err(Unreachable::from_string("this node has lost the end of its log, and does not stand for election").into())
    }

    /// Encodes the first request of an append stream. Only this one carries the route, the acknowledged entry and the
    /// bookmark.
    fn opening_request(&self, request: &AppendEntriesRequest<TypeConfig>) -> v1::AppendRequest {
        let route = self.route();
        let acknowledged =
            self.peers.acknowledged.last_acknowledged(&request.vote, self.target).map(wire::encode_log_id);
        let bookmark = self.state.read().state.history.bookmark().map(wire::encode_bookmark);
        v1::AppendRequest { route, acknowledged, bookmark, ..wire::encode_append_request(request) }
    }

    /// Decodes the responses of an append stream. The first rejection, error or timeout ends the stream.
    fn append_results(
        &self,
        responses: Streaming<v1::AppendResponse>,
        in_flight: InFlightRequests,
        leader: Vote,
    ) -> BoxStream<'_, Result<AppendResult<TypeConfig>, RpcError>> {
        let peer_timeout = self.peers.peer_timeout;
        // `None` after the last result.
        let open = Some((responses, in_flight));
        let results = stream::unfold(open, move |open| async move {
            let (mut responses, in_flight) = open?;
            let response = select! {
                response = responses.next() => response?,
                () = in_flight.wait_until_overdue(peer_timeout) => {
                    return Some((Err(self.timeout_error(RPCTypes::AppendEntries, peer_timeout)), None));
                }
                failure = self.overtaken_by_purge(&in_flight) => return Some((Err(failure), None)),
            };

            let sent = in_flight.note_response();
            let sent_at = sent.map_or_else(clock::now, |request| request.at);
            let result =
                self.receive_append_response(response).and_then(|result| self.unless_outdated(result, sent_at));
            // The call has failed, or the follower has rejected the request.
            let Ok(Ok(matched)) = result else { return Some((result, None)) };

            if let Some(last) = matched {
                if let Some(with_entries) = sent.filter(|request| request.first_index.is_some()) {
                    self.peers.contact().note_copied(self.target, with_entries.bytes);
                }
                let replicate = (TraceEventKind::Replicate { peer: self.target }, sent_at, clock::now());
                self.log.trace_events.note(Some(entry_id(&last)), [replicate]);
                self.peers.acknowledged.note(self.target, &leader, last);
            }
            Some((result, Some((responses, in_flight))))
        });
        results.boxed()
    }

    /// Turns a conflict that a snapshot may have resolved into a failed call: see [`super::snapshot_transfers`].
    fn unless_outdated(
        &self,
        result: AppendResult<TypeConfig>,
        sent_at: Instant,
    ) -> Result<AppendResult<TypeConfig>, RpcError> {
        let is_conflict = matches!(result, Err(AppendError::Conflict { .. }));
        if is_conflict && self.peers.snapshot_transfers.has_run_since(self.target, sent_at) {
            return Err(self.unreachable_error(&Status::aborted("the node is receiving a snapshot")));
        }
        Ok(result)
    }

    /// Returns when the stream holds up a purge: see [`Peers::stop_sending_before`].
    async fn overtaken_by_purge(&self, in_flight: &InFlightRequests) -> RpcError {
        // The channel cannot close, because this link has the sender.
        _ = self.peers.first_sent_index.subscribe().wait_for(|index| in_flight.has_entry_before(*index)).await;
        self.unreachable_error(&Status::aborted("the node is too slow for the entries that are being purged"))
    }

    /// Decodes a follower's response to an append, and notes what the follower reports about itself.
    fn receive_append_response(
        &self,
        response: Result<v1::AppendResponse, Status>,
    ) -> Result<AppendResult<TypeConfig>, RpcError> {
        if let Ok(response) = &response {
            self.peers.contact().note_report(self.target, response);
            self.peers.call_limit.note_response(self.target);
        }

        let response = match response.and_then(as_encoded) {
            Ok(response) => response,
            Err(status) => {
                if status.code() == Code::DataLoss {
                    // The damage may have happened in this node's memory. The next request reads the disk, which
                    // checks the entries.
                    self.log.recent().forget_durable();
                }
                return Err(self.unreachable_error(&status));
            }
        };
        self.peers.clocks().note(self.target, response.clock_ms);
        wire::decode_append_response(response).map_err(|malformed| self.malformed_error(malformed))
    }
}

/// Encodes the requests after the first one. Each waits until the earlier entries are acknowledged, for at most
/// [`BATCHING_DELAY_MAX`].
fn paced_requests<S>(requests: S, in_flight: InFlightRequests) -> impl Stream<Item = v1::AppendRequest> + Send + 'static
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
{
    stream::unfold((requests, in_flight), |(mut requests, in_flight)| async move {
        in_flight.wait_for_responses(BATCHING_DELAY_MAX).await;
        requests.next().await.map(|request| (wire::encode_append_request(&request), (requests, in_flight)))
    })
}

/// Adds the leader's current [`LeaderHints`] to a request.
fn with_hints(request: v1::AppendRequest, contact: &ContactTracker) -> v1::AppendRequest {
    let LeaderHints { missing, stuck, majority_ahead_ms, use_reserve } = contact.hints();
    let clock_ms = majority_ahead_ms.map_or(0, |ahead| clock::wall_ms().saturating_add_signed(ahead));
    let missing = missing.into_iter().map(|node_id| node_id.0).collect();
    let stuck = stuck.into_iter().map(|node_id| node_id.0).collect();
    v1::AppendRequest { missing, stuck, clock_ms, use_reserve, ..request }
}

impl RaftNetworkV2<TypeConfig> for PeerLink {
    type SnapshotData = LazyCheckpoint;

    /// Sends one request. openraft itself uses the stream.
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RpcError> {
        let response = self.stream_append(stream::iter([request]), option).await?.next().await;
        response.unwrap_or_else(|| Err(self.unreachable_error(&Status::unavailable("the node sent no response"))))
    }

    fn stream_append<'s, S>(
        &'s mut self,
        mut requests: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult<TypeConfig>, RpcError>>, RpcError>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            // openraft's pause after a failure happens before the first request. So the connection is opened only after
            // that request arrives, and a node that is down is not called without pause.
            let Some(first) = requests.next().await else { return Ok(stream::empty().boxed()) };
            // A leader also opens a stream for each read that it confirms.
            self.peers.call_limit.begin(self.target).map_err(|status| self.unreachable_error(&status))?;
            let mut client = self.client()?;

            let in_flight = InFlightRequests::default();
            let leader = first.vote;
            let first = self.opening_request(&first);
            let rest = paced_requests(requests, in_flight.clone());

            let counted = in_flight.clone();
            let contact = self.peers.contact().clone();
            let requests = stream::iter([first]).chain(rest).map(move |request| {
                let request = with_hints(request, &contact);
                let first_index = request.previous.map_or(0, |previous| previous.index + 1);
                counted.note_sent_entries(request.encoded_len(), (!request.entries.is_empty()).then_some(first_index));
                request
            });

            let peer_timeout = self.peers.peer_timeout;
            let responses = select! {
                responses = client.append(requests) => responses,
                () = in_flight.wait_until_overdue(peer_timeout) => {
                    return Err(self.timeout_error(RPCTypes::AppendEntries, peer_timeout));
                }
                failure = self.overtaken_by_purge(&in_flight) => return Err(failure),
            };
            let responses = responses.map_err(|status| self.note_failure(&status))?.into_inner();

            let link: &'s PeerLink = self;
            Ok(link.append_results(responses, in_flight, leader))
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        self.check_may_campaign()?;
        let mut client = self.client()?;
        let request = v1::VoteRequest { route: self.route(), ..wire::encode_vote_request(&request) };
        let response = self.call(RPCTypes::Vote, option.hard_ttl(), client.vote(request)).await?;
        self.peers.clocks().note(self.target, response.clock_ms);
        self.check_may_campaign()?;
        wire::decode_vote_response(response).map_err(|malformed| self.malformed_error(malformed))
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        self.check_may_campaign()?;
        let mut client = self.client()?;
        let request = v1::PreVoteRequest { route: self.route(), ..wire::encode_pre_vote_request(&request) };
        let response = self.call(RPCTypes::Vote, option.hard_ttl(), client.pre_vote(request)).await?;
        self.check_may_campaign()?;
        wire::decode_pre_vote_response(response).map_err(|malformed| self.malformed_error(malformed))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let _transfer = self.peers.snapshot_transfers.begin(self.target);
        let response = select! {
            closed = cancel => return Err(closed.into()),
            response = self.send_snapshot(&vote, snapshot.snapshot, option.hard_ttl()) => response?,
        };
        let vote = wire::decode_ballot(response.ballot).map_err(|malformed| self.malformed_error(malformed))?;
        Ok(SnapshotResponse::new(vote))
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        let mut client = self.client()?;
        let leader = *request.from_leader();
        let message = v1::TransferLeaderRequest {
            route: self.route(),
            leader: Some(wire::encode_ballot(&leader)),
            last: request.last_log_id().copied().map(wire::encode_log_id),
            to: request.to_node_id().0,
        };

        let call = client.transfer_leader(message);
        let response = self.call(RPCTypes::TransferLeader, option.hard_ttl(), call).await?;
        if response.refused.is_empty() {
            return Ok(Ok(()));
        }
        let target = self.target.to_string();
        tracing::info!(target, reason = response.refused, "the node refused the leadership");
        Ok(Err(TransferLeaderError::VoteChanged { expected: leader, actual: leader }))
    }
}
