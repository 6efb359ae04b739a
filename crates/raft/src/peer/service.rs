//! The gRPC service `raft.v1.RaftService`, which handles the calls of other nodes.
//!
//! Each handler first checks the request's route, which names the intended cluster and node. During a start-up repair,
//! Raft is not running yet, and the service answers only pings and requests for entries.

use super::entries::{self, EncodedCheckpointCache, EntryQuery};
use super::{CoordinatorHandler, append, serve_forward};
use crate::node::Node;
use crate::peer::wire;
use crate::repair::context::StartupRepairStatus;
use crate::repair::counters::RepairCounters;
use crate::types::{self, TypeConfig};
use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, TryStreamExt as _};
use openraft::errors::{Fatal, RaftError};
use openraft::raft::TransferLeaderRequest;
use prost::Message;
use seedlog_api::raft_v1 as v1;
use seedlog_api::raft_v1::raft_server::{Raft, RaftServer};
use seedlog_log::{EntrySource, Identity, RAFT_GROUP};
use seedlog_runtime::ids::NodeId;
use seedlog_runtime::rpc::{MESSAGE_BYTES_MAX, Services, node_wire as as_encoded};
use seedlog_runtime::{Mutex, blocking, clock, select};
use seedlog_state::checkpoint::{Checkpoint, ReceivedPieces};
use std::sync::Arc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

/// The name of the service that only nodes may call.
pub const PEER_SERVICE: &str = "raft.v1.RaftService";

/// Adds `raft.v1.RaftService` to the services of a listener.
pub fn add_peer_service(services: Services, node: Node, coordinator: CoordinatorHandler) -> Services {
    let me = Identity { cluster_id: node.config().cluster_id, node_id: node.config().node_id };
    let counters = node.monitor().repair_counters().clone();
    add(services, me, Backend::Node { node, coordinator }, counters)
}

/// Adds the part of `raft.v1.RaftService` that a node offers during its start-up repair: it serves entries.
pub fn add_entries_service(services: Services, repairing: &StartupRepairStatus) -> Services {
    let StartupRepairStatus { me, source, counters, .. } = repairing.clone();
    add(services, me, Backend::EntrySource(source), counters)
}

fn add(services: Services, me: Identity, backend: Backend, counters: RepairCounters) -> Services {
    let service = PeerService {
        me,
        backend,
        counters,
        snapshot: Arc::default(),
        checkpoint_cache: EncodedCheckpointCache::default(),
    };
    let server = RaftServer::new(service);
    services.add(server.max_decoding_message_size(MESSAGE_BYTES_MAX).max_encoding_message_size(MESSAGE_BYTES_MAX))
}

#[derive(Clone)]
struct PeerService {
    me: Identity,
    backend: Backend,
    counters: RepairCounters,
    /// The snapshot that a leader is sending.
    snapshot: Arc<Mutex<ReceivedPieces>>,
    checkpoint_cache: EncodedCheckpointCache,
}

#[derive(Clone)]
enum Backend {
    Node { node: Node, coordinator: CoordinatorHandler },
    EntrySource(Arc<EntrySource>),
}

impl PeerService {
    /// Checks the route, and returns the running node.
    ///
    /// # Errors
    /// As [`PeerService::check_route`], or if the node still repairs its log.
    fn node(&self, route: Option<&v1::Route>) -> Result<&Node, Status> {
        self.check_route(route)?;
        match &self.backend {
            Backend::Node { node, .. } => Ok(node),
            Backend::EntrySource(_) => Err(still_repairing()),
        }
    }

    /// Checks that the call is addressed to this node.
    ///
    /// # Errors
    /// If the call is for another node or another cluster, which had this address before.
    fn check_route(&self, route: Option<&v1::Route>) -> Result<(), Status> {
        let (destination, group) = wire::destination(route)?;
        if destination != self.me {
            let me = self.me;
            return Err(Status::failed_precondition(format!("this is {me}, and the call is for {destination}")));
        }
        if group != RAFT_GROUP {
            return Err(Status::unimplemented(format!("there is no Raft group {group} here")));
        }
        Ok(())
    }
}

fn still_repairing() -> Status {
    Status::unavailable("this node is repairing its log")
}

fn stopped_status(node: &Node, fatal: &Fatal<TypeConfig>) -> Status {
    Status::unavailable(node.stopped_by(fatal).to_string())
}

/// # Errors
/// If the node cannot save a vote now. openraft would wait for the disk, and the caller for openraft.
fn check_can_save_vote(node: &Node) -> Result<(), Status> {
    node.monitor().check_disk().map_err(|stalled| Status::unavailable(stalled.to_string()))
}

fn error_status(node: &Node, error: &RaftError<TypeConfig>) -> Status {
    match error {
        RaftError::Fatal(fatal) => stopped_status(node, fatal),
        RaftError::APIError(never) => match *never {},
    }
}

type Messages<M> = BoxStream<'static, Result<M, Status>>;

fn received<M: Message + Default>(request: Request<M>) -> Result<M, Status> {
    as_encoded(request.into_inner())
}

fn respond<M: Message + Default>(message: M) -> Result<Response<M>, Status> {
    Ok(Response::new(as_encoded(message)?))
}

/// The first message of a stream, which has the route, and the rest of the stream.
async fn first_message<M: Message + Default + Send + 'static>(
    request: Request<Streaming<M>>,
) -> Result<(M, Messages<M>), Status> {
    let mut requests = request.into_inner().map(|message| message.and_then(as_encoded)).boxed();
    let first = requests.try_next().await?.ok_or_else(|| Status::invalid_argument("the stream has no request"))?;
    Ok((first, requests))
}

fn with_first<M: Clone + Send + 'static>(first: M, rest: Messages<M>) -> Messages<M> {
    futures_util::stream::iter([Ok(first)]).chain(rest).boxed()
}

#[tonic::async_trait]
impl Raft for PeerService {
    type AppendStream = Messages<v1::AppendResponse>;
    type ForwardStream = Messages<v1::ForwardResponse>;

    async fn append(
        &self,
        request: Request<Streaming<v1::AppendRequest>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        let (first, rest) = first_message(request).await?;
        let node = self.node(first.route.as_ref())?;
        let leader = wire::decode_ballot(first.leader)?;
        node.check_may_append(&leader, first.acknowledged)?;
        let responses =
            append::serve(node.clone(), with_first(first, rest)).take_until(node.clone().peer_streams_ended());
        Ok(Response::new(responses.map(|response| response.and_then(as_encoded)).boxed()))
    }

    async fn vote(&self, request: Request<v1::VoteRequest>) -> Result<Response<v1::VoteResponse>, Status> {
        let request = received(request)?;
        let node = self.node(request.route.as_ref())?;
        node.tail_lost().check_may_vote()?;
        let request = wire::decode_vote_request(request, node.log_store().vote())?;
        let voted = node.raft().vote(request).await;
        let voted = wire::encode_vote_response(&voted.map_err(|error| error_status(node, &error))?);
        respond(v1::VoteResponse { clock_ms: clock::wall_ms(), ..voted })
    }

    async fn pre_vote(&self, request: Request<v1::PreVoteRequest>) -> Result<Response<v1::PreVoteResponse>, Status> {
        let request = received(request)?;
        let node = self.node(request.route.as_ref())?;
        node.tail_lost().check_may_vote()?;
        check_can_save_vote(node)?;
        let caller = request.route.as_ref().map(|route| route.from).unwrap_or_default();
        let voted = node.raft().pre_vote(wire::decode_pre_vote_request(request)?).await;
        let voted = wire::encode_pre_vote_response(&voted.map_err(|error| error_status(node, &error))?);
        respond(v1::PreVoteResponse {
            without_caller: node.monitor().membership_without(NodeId(caller)).map(wire::encode_log_id),
            ..voted
        })
    }

    async fn install_snapshot(
        &self,
        request: Request<v1::InstallSnapshotRequest>,
    ) -> Result<Response<v1::InstallSnapshotResponse>, Status> {
        let request = received(request)?;
        let node = self.node(request.route.as_ref())?;
        let leader = wire::decode_ballot(request.leader)?;
        node.check_may_append(&leader, request.acknowledged)?;
        let piece = wire::verify_checksum(request.checkpoint, request.checkpoint_crc)?;
        let added = self.snapshot.lock().add(&piece);
        let Some(checkpoint) = added.map_err(|bad| Status::aborted(bad.to_string()))? else {
            return respond(v1::InstallSnapshotResponse::default());
        };

        let level = Checkpoint::level(&checkpoint).unwrap_or_default();
        node.membership().supports_level(level).map_err(|too_old| Status::failed_precondition(too_old.to_string()))?;
        let checkpoint = blocking(move || Checkpoint::decode(&checkpoint)).await;
        let snapshot = checkpoint.and_then(|checkpoint| types::snapshot_of(checkpoint.into()));
        let snapshot =
            snapshot.map_err(|bad| Status::invalid_argument(format!("cannot decode the snapshot: {bad}")))?;
        let installed = node.raft().install_full_snapshot(leader, snapshot).await;
        let installed = installed.map_err(|fatal| stopped_status(node, &fatal))?;
        respond(v1::InstallSnapshotResponse { ballot: Some(wire::encode_ballot(&installed.vote)) })
    }

    async fn transfer_leader(
        &self,
        request: Request<v1::TransferLeaderRequest>,
    ) -> Result<Response<v1::TransferLeaderResponse>, Status> {
        let request = received(request)?;
        let node = self.node(request.route.as_ref())?;
        let leader = wire::decode_ballot(request.leader)?;
        // The successor begins an election, so it must be able to vote for itself.
        let to = NodeId(request.to);
        if to == self.me.node_id {
            node.tail_lost().check_may_vote()?;
            check_can_save_vote(node)?;
        }

        let request = TransferLeaderRequest::new(leader, to, request.last.map(wire::decode_log_id));
        let taken = node.raft().handle_transfer_leader(request).await;
        let taken = taken.map_err(|fatal| stopped_status(node, &fatal))?;
        let refused = taken.err().map_or_else(String::new, |refused| refused.to_string());
        respond(v1::TransferLeaderResponse { refused })
    }

    async fn read_index(
        &self,
        request: Request<v1::ReadIndexRequest>,
    ) -> Result<Response<v1::ReadIndexResponse>, Status> {
        let request = received(request)?;
        let node = self.node(request.route.as_ref())?;
        let read = node.confirm_leadership().await.map_err(|error| Status::unavailable(error.to_string()))?;
        let log_ends = if request.include_log_ends { node.monitor().known_log_ends() } else { Default::default() };
        let log_ends =
            log_ends.into_iter().map(|(node_id, end_index)| v1::LogEnd { node_id: node_id.0, end_index }).collect();
        respond(v1::ReadIndexResponse { read: Some(wire::encode_log_id(read)), log_ends })
    }

    async fn coordinate(
        &self,
        request: Request<v1::CoordinateRequest>,
    ) -> Result<Response<v1::CoordinateResponse>, Status> {
        let v1::CoordinateRequest { route, request } = received(request)?;
        self.check_route(route.as_ref())?;
        let Backend::Node { node, coordinator } = &self.backend else { return Err(still_repairing()) };
        let response = select! {
            response = coordinator(request) => response?,
            () = node.clone().peer_streams_ended() => return Err(Status::unavailable("this node is stopping")),
        };
        respond(v1::CoordinateResponse { response })
    }

    async fn room(&self, request: Request<v1::RoomRequest>) -> Result<Response<v1::RoomResponse>, Status> {
        let request = received(request)?;
        let node = self.node(request.route.as_ref())?;
        respond(v1::RoomResponse { bytes: node.free_record_bytes().await })
    }

    async fn ping(&self, request: Request<v1::PingRequest>) -> Result<Response<v1::PingResponse>, Status> {
        self.check_route(received(request)?.route.as_ref())?;
        respond(v1::PingResponse {})
    }

    async fn traffic(&self, request: Request<v1::TrafficRequest>) -> Result<Response<v1::TrafficResponse>, Status> {
        respond(self.node(received(request)?.route.as_ref())?.monitor().own_traffic())
    }

    async fn report(&self, request: Request<v1::ReportRequest>) -> Result<Response<v1::ReportResponse>, Status> {
        let request = received(request)?;
        respond(self.node(request.route.as_ref())?.monitor().own_report(request.subject())?)
    }

    async fn announce(&self, request: Request<v1::AnnounceRequest>) -> Result<Response<v1::AnnounceResponse>, Status> {
        let request = received(request)?;
        self.node(request.route.as_ref())?.group.process.announcements.receive(request);
        respond(v1::AnnounceResponse {})
    }

    async fn log_start(&self, request: Request<v1::LogStartRequest>) -> Result<Response<v1::LogStartResponse>, Status> {
        let request = received(request)?;
        respond(self.node(request.route.as_ref())?.monitor().own_log_start(request.end_index))
    }

    async fn forward(
        &self,
        request: Request<Streaming<v1::ForwardRequest>>,
    ) -> Result<Response<Self::ForwardStream>, Status> {
        let (first, rest) = first_message(request).await?;
        let node = self.node(first.route.as_ref())?;
        let from = first.route.as_ref().map_or(0, |route| route.from);
        let responses = serve_forward::serve(node.clone(), NodeId(from), with_first(first, rest));
        Ok(Response::new(ReceiverStream::new(responses).boxed()))
    }

    async fn change(&self, request: Request<v1::ChangeRequest>) -> Result<Response<v1::ChangeResponse>, Status> {
        let request = received(request)?;
        let node = self.node(request.route.as_ref())?;
        let change = request.change.ok_or_else(|| Status::invalid_argument("the request has no change"))?;
        let changed = node.for_request(clock::now()).membership().change_here(change).await;
        respond(v1::ChangeResponse { failure: changed.err().map(|error| error.to_failure()) })
    }

    async fn lost(&self, request: Request<v1::LostRequest>) -> Result<Response<v1::LostResponse>, Status> {
        let request = received(request)?;
        let node = self.node(request.route.as_ref())?;
        let from = request.route.map(|route| route.from).unwrap_or_default();
        respond(v1::LostResponse { term: node.note_follower_loss(NodeId(from), request.lost).await })
    }

    async fn entries(&self, request: Request<v1::EntriesRequest>) -> Result<Response<v1::EntriesResponse>, Status> {
        let request = received(request)?;
        self.check_route(request.route.as_ref())?;
        let query = EntryQuery::of(&request)?;
        let served = match &self.backend {
            Backend::Node { node, .. } => entries::respond(node.log_store(), &query, &self.checkpoint_cache).await,
            Backend::EntrySource(source) => entries::respond(source, &query, &self.checkpoint_cache).await,
        };
        self.counters.lock().served_entries += served.entries.len() as u64;
        respond(served)
    }
}
