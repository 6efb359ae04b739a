//! openraft's calls to other nodes: votes, appends, snapshots and leadership transfers.

use super::ack_timeout::InFlight;
use super::budget;
use super::connection::{Client, Connection};
use super::contact::{Contact, LeaderHints};
use super::peers::Peers;
use crate::peer::wire;
use crate::storage::shared::{SharedLog, SharedState};
use crate::telemetry::journal::Action;
use crate::types::{Peer, Snapshot, TypeConfig, Vote, entry_id};
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream, Stream, StreamExt};
use openraft::OptionalSend;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{RPCOption, RPCTypes, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use prost::Message;
use seedlog_api::raft_v1 as v1;
use seedlog_runtime::rpc::node_wire as as_encoded;
use seedlog_runtime::{clock, select};
use seedlog_state::checkpoint::Checkpoint;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tonic::{Code, Status, Streaming};

/// How long new entries gather into one append request while the follower has not responded to the last one. Fewer
/// requests wake fewer tasks. The limit is short, so that a network with a long delay does not delay the entries even
/// more.
const GATHER_MAX: Duration = Duration::from_millis(2);

/// The follower decodes and stores a snapshot before it responds to the last piece.
const INSTALL_PER_MIB: Duration = Duration::from_secs(1);

type Failure = RPCError<TypeConfig>;

/// Opens openraft's connections.
pub struct Network {
    pub peers: Peers,
    pub log: Arc<SharedLog>,
    pub state: SharedState,
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Link;

    async fn new_client(&mut self, target: u64, peer: &Peer) -> Link {
        let Network { peers, log, state } = self;
        Link {
            peers: peers.clone(),
            log: log.clone(),
            state: state.clone(),
            target,
            known: peer.rpc_addr.clone(),
            connection: None,
        }
    }
}

/// openraft's connection to one node. openraft opens several, so that votes and heartbeats do not wait behind records.
pub struct Link {
    peers: Peers,
    log: Arc<SharedLog>,
    state: SharedState,
    target: u64,
    known: String,
    connection: Option<Connection>,
}

impl Link {
    fn client(&mut self) -> Result<Client, Failure> {
        let address = self.peers.addresses.of(self.target, &self.known);
        if let Some(connection) = self.connection.as_ref().filter(|it| it.is_fit_for(&address)) {
            return Ok(connection.client());
        }
        let connection = Connection::new(&self.peers.dialer, address).map_err(|status| self.unreachable(&status))?;
        Ok(self.connection.insert(connection).client())
    }

    /// A call has ended with `status` before its first response.
    fn failed(&self, status: &Status) -> Failure {
        if let Some(connection) = &self.connection {
            connection.note_failure();
        }
        self.unreachable(status)
    }

    fn route(&self) -> Option<v1::Route> {
        self.peers.route(self.target)
    }

    fn unreachable(&self, status: &Status) -> Failure {
        let address = self.peers.addresses.of(self.target, &self.known);
        let what = format!("node {:016x} at {address}: {:?}: {}", self.target, status.code(), status.message());
        Unreachable::from_string(what).into()
    }

    fn malformed(&self, malformed: wire::Malformed) -> Failure {
        self.unreachable(&malformed.into())
    }

    fn late(&self, action: RPCTypes, timeout: Duration) -> Failure {
        Timeout { action, id: self.peers.me.node_id, target: self.target, timeout }.into()
    }

    async fn call<M: Message + Default>(
        &self,
        action: RPCTypes,
        longest: Duration,
        call: impl Future<Output = Result<tonic::Response<M>, Status>>,
    ) -> Result<M, Failure> {
        match clock::timeout(longest, call).await {
            Err(_) => Err(self.late(action, longest)),
            Ok(Err(status)) => Err(self.failed(&status)),
            Ok(Ok(response)) => {
                self.peers.contact().note_response(self.target);
                as_encoded(response.into_inner()).map_err(|status| self.unreachable(&status))
            }
        }
    }

    /// Sends the pieces one after the other, and returns the response to the last one. Each piece may take `longest`.
    async fn send_snapshot(
        &mut self,
        vote: &Vote,
        checkpoint: Checkpoint,
        longest: Duration,
    ) -> Result<v1::InstallSnapshotResponse, Failure> {
        let mut client = self.client()?;
        // openraft keeps retrying a node that is down, and a large checkpoint takes long to encode.
        self.call(RPCTypes::InstallSnapshot, longest, client.ping(v1::PingRequest { route: self.route() })).await?;

        let pieces = budget::pieces(checkpoint).await;
        let mut response = v1::InstallSnapshotResponse::default();
        let mut left = pieces.iter();
        let mut sent_bytes = 0;
        while let Some(piece) = left.next() {
            let piece_bytes = piece.len();
            sent_bytes += piece_bytes;
            let request = v1::InstallSnapshotRequest {
                route: self.route(),
                leader: Some(wire::ballot(vote)),
                checkpoint_crc: piece.crc(),
                checkpoint: piece.into_bytes(),
                acknowledged: self.peers.acknowledged.to(vote, self.target).map(wire::log_id),
            };
            let installing = if left.len() == 0 { INSTALL_PER_MIB * (sent_bytes >> 20) as u32 } else { Duration::ZERO };
            response =
                self.call(RPCTypes::InstallSnapshot, longest + installing, client.install_snapshot(request)).await?;
            self.peers.contact().note_copied(self.target, piece_bytes);
        }
        Ok(response)
    }

    fn check_may_stand(&self) -> Result<(), Failure> {
        if self.peers.may_stand.load(Ordering::Relaxed) {
            return Ok(());
        }
        Err(Unreachable::from_string("this node has lost the end of its log, and does not stand for election").into())
    }

    /// Encodes the first request of an append stream. Only this one carries the route, the acknowledged entry and the
    /// bookmark.
    fn opening_request(&self, request: &AppendEntriesRequest<TypeConfig>) -> v1::AppendRequest {
        let route = self.route();
        let acknowledged = self.peers.acknowledged.to(&request.vote, self.target).map(wire::log_id);
        let bookmark = self.state.lock().state.history.bookmark().map(wire::bookmark);
        v1::AppendRequest { route, acknowledged, bookmark, ..wire::append(request) }
    }

    /// Decodes the responses of an append stream. The first rejection, error or timeout ends the stream.
    fn append_results(
        &self,
        responses: Streaming<v1::AppendResponse>,
        in_flight: InFlight,
        leader: Vote,
    ) -> BoxStream<'_, Result<AppendResult<TypeConfig>, Failure>> {
        let patience = self.peers.patience;
        let open = Some((responses, in_flight));
        let results = stream::unfold(open, move |open| async move {
            let (mut responses, in_flight) = open?;
            let response = select! {
                response = responses.next() => response?,
                () = in_flight.overdue(patience) => {
                    return Some((Err(self.late(RPCTypes::AppendEntries, patience)), None));
                }
                failure = self.overtaken_by_purge(&in_flight) => return Some((Err(failure), None)),
            };

            let sent = in_flight.note_response();
            let response = self.receive_appended(response);
            if let Ok(Ok(Some(last))) = &response {
                if let Some(with_entries) = sent.filter(|request| request.first_index.is_some()) {
                    self.peers.contact().note_copied(self.target, with_entries.bytes);
                }
                let began = sent.map_or_else(clock::now, |request| request.at);
                let replicate = (Action::Replicate { peer: self.target }, began, clock::now());
                self.log.journal.note(Some(entry_id(last)), [replicate]);
                self.peers.acknowledged.note(self.target, &leader, *last);
            }

            let open = matches!(response, Ok(Ok(_))).then_some((responses, in_flight));
            Some((response, open))
        });
        results.boxed()
    }

    /// Returns when the stream holds up a purge: see [`Peers::stop_sending_before`].
    async fn overtaken_by_purge(&self, in_flight: &InFlight) -> Failure {
        // The channel cannot close, because this link has the sender.
        _ = self.peers.first_sent_index.subscribe().wait_for(|index| in_flight.has_entry_before(*index)).await;
        self.unreachable(&Status::aborted("the node is too slow for the entries that are being purged"))
    }

    /// Decodes a follower's response to an append, and notes what the follower reports about itself.
    fn receive_appended(
        &self,
        response: Result<v1::AppendResponse, Status>,
    ) -> Result<AppendResult<TypeConfig>, Failure> {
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
                return Err(self.unreachable(&status));
            }
        };
        self.peers.clocks().note(self.target, response.clock_ms);
        wire::from_appended(response).map_err(|malformed| self.malformed(malformed))
    }

    async fn ask_for_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        longest: Duration,
        pre: bool,
    ) -> Result<VoteResponse<TypeConfig>, Failure> {
        self.check_may_stand()?;
        let mut client = self.client()?;
        let voted = if pre {
            let request = v1::PreVoteRequest { route: self.route(), ..wire::pre_vote(&request) };
            wire::from_pre_voted(self.call(RPCTypes::Vote, longest, client.pre_vote(request)).await?)
        } else {
            let request = v1::VoteRequest { route: self.route(), ..wire::vote(&request) };
            let response = self.call(RPCTypes::Vote, longest, client.vote(request)).await?;
            self.peers.clocks().note(self.target, response.clock_ms);
            wire::from_voted(response)
        };
        self.check_may_stand()?;
        voted.map_err(|malformed| self.malformed(malformed))
    }
}

/// Encodes the requests after the first one. Each waits for the outstanding responses, for at most [`GATHER_MAX`].
fn paced_requests<S>(requests: S, in_flight: InFlight) -> impl Stream<Item = v1::AppendRequest> + Send + 'static
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
{
    stream::unfold((requests, in_flight), |(mut requests, in_flight)| async move {
        in_flight.settled(GATHER_MAX).await;
        requests.next().await.map(|request| (wire::append(&request), (requests, in_flight)))
    })
}

/// Adds the leader's current [`LeaderHints`] to a request.
fn with_hints(request: v1::AppendRequest, contact: &Contact) -> v1::AppendRequest {
    let LeaderHints { missing, stuck, majority_ahead_ms, use_reserve } = contact.hints();
    let clock_ms = majority_ahead_ms.map_or(0, |ahead| clock::wall_ms().saturating_add_signed(ahead));
    let stuck = stuck.into_iter().collect();
    v1::AppendRequest { missing, stuck, clock_ms, use_reserve, ..request }
}

impl RaftNetworkV2<TypeConfig> for Link {
    type SnapshotData = Checkpoint;

    /// Sends one request. openraft itself uses the stream.
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, Failure> {
        let response = self.stream_append(stream::iter([request]), option).await?.next().await;
        response.unwrap_or_else(|| Err(self.unreachable(&Status::unavailable("the node sent no response"))))
    }

    fn stream_append<'s, S>(
        &'s mut self,
        mut requests: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult<TypeConfig>, Failure>>, Failure>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            // openraft's pause after a failure happens before the first request. So the connection is opened only after
            // that request arrives, and a node that is down is not called without pause.
            let Some(first) = requests.next().await else { return Ok(stream::empty().boxed()) };
            // A leader also opens a stream for each read that it confirms.
            self.peers.call_limit.begin(self.target).map_err(|status| self.unreachable(&status))?;
            let mut client = self.client()?;

            let in_flight = InFlight::default();
            let leader = first.vote;
            let first = self.opening_request(&first);
            let rest = paced_requests(requests, in_flight.clone());

            let counted = in_flight.clone();
            let contact = self.peers.contact().clone();
            let requests = stream::iter([first]).chain(rest).map(move |request| {
                let request = with_hints(request, &contact);
                let first_index = request.previous.map_or(0, |previous| previous.index + 1);
                counted.sent_entries(request.encoded_len(), (!request.entries.is_empty()).then_some(first_index));
                request
            });

            let patience = self.peers.patience;
            let responses = select! {
                responses = client.append(requests) => responses,
                () = in_flight.overdue(patience) => return Err(self.late(RPCTypes::AppendEntries, patience)),
                failure = self.overtaken_by_purge(&in_flight) => return Err(failure),
            };
            let responses = responses.map_err(|status| self.failed(&status))?.into_inner();

            let link: &'s Link = self;
            Ok(link.append_results(responses, in_flight, leader))
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, Failure> {
        self.ask_for_vote(request, option.hard_ttl(), false).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, Failure> {
        self.ask_for_vote(request, option.hard_ttl(), true).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let response = select! {
            closed = cancel => return Err(closed.into()),
            response = self.send_snapshot(&vote, snapshot.snapshot, option.hard_ttl()) => response?,
        };
        let vote = wire::from_ballot(response.ballot).map_err(|malformed| self.malformed(malformed))?;
        Ok(SnapshotResponse::new(vote))
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, Failure> {
        let mut client = self.client()?;
        let leader = *request.from_leader();
        let message = v1::TransferLeaderRequest {
            route: self.route(),
            leader: Some(wire::ballot(&leader)),
            last: request.last_log_id().copied().map(wire::log_id),
            to: *request.to_node_id(),
        };

        let call = client.transfer_leader(message);
        let response = self.call(RPCTypes::TransferLeader, option.hard_ttl(), call).await?;
        if response.refused.is_empty() {
            return Ok(Ok(()));
        }
        let target = format!("{:016x}", self.target);
        tracing::info!(target, reason = response.refused, "the node refused the leadership");
        Ok(Err(TransferLeaderError::VoteChanged { expected: leader, actual: leader }))
    }
}
