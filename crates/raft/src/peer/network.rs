//! Calls to other nodes.

use super::ack_timeout::InFlight;
use super::acknowledged::Acknowledged;
use super::append_requests::AppendRequests;
use super::clocks::PeerClocks;
use super::contact::{Contact, LeaderHints};
use super::entries::EntryQuery;
use super::unanswered::Unanswered;
use crate::error::LeaderHint;
use crate::journal::Action;
use crate::peer::addresses::Addresses;
use crate::storage::shared::SharedLog;
use crate::types::{LogId, Peer, Snapshot, TypeConfig, Vote, entry_id};
use crate::wire;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream, Stream, StreamExt};
use openraft::OptionalSend;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{RPCOption, RPCTypes, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendResult, TransferLeaderError,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use prost::Message;
use seedlog_api::raft_v1 as v1;
use seedlog_api::raft_v1::raft_client::RaftClient;
use seedlog_groups as groups;
use seedlog_log::{CheckedBytes, Checkpoint, Identity};
use seedlog_runtime::rpc::{Dialer, MESSAGE_BYTES_MAX, node_wire as as_encoded};
use seedlog_runtime::{clock, select};
use std::collections::BTreeMap;
use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{Semaphore, oneshot};
use tonic::transport::Channel;
use tonic::{Code, Status};

/// How long new entries gather into one append request while the follower has not answered the last one. Fewer requests
/// wake fewer tasks. The limit is short, so that a network with a long delay does not delay the entries even more.
const GATHER_MAX: Duration = Duration::from_millis(2);

/// A node takes 1,024 calls on a connection.
const GROUP_CALLS_PER_CONNECTION: usize = 512;

/// The bytes of the large requests of groups that this node has open at the leader. The leader's limits for clients do
/// not apply to other nodes.
const GROUP_CALL_BYTES_MAX: usize = 4 << 20;
/// The leader limits the number of smaller ones.
const LARGE_GROUP_CALL_BYTES: usize = 2 << 10;

/// A client with its address. The number of references tells how many calls use it.
type SharedClient = Arc<(String, Client)>;
type Client = RaftClient<Channel>;
type Failure = RPCError<TypeConfig>;

/// Calls other nodes: for openraft, and for this node's own questions.
#[derive(Clone)]
pub struct Peers {
    me: Identity,
    dialer: Dialer,
    addresses: Addresses,
    /// How long an answer may take.
    patience: Duration,
    /// Clients for single calls, by node, with the address of each.
    clients: Arc<Mutex<BTreeMap<u64, (String, Client)>>>,
    /// Clients for the calls of consumer groups. Thousands of these calls may wait, and must not delay other calls.
    group_clients: Arc<Mutex<Vec<SharedClient>>>,
    group_call_bytes: Arc<Semaphore>,
    unanswered: Unanswered,
    acknowledged: Acknowledged,
    clocks: PeerClocks,
    contact: Contact,
    /// Whether this node may stand for election.
    may_stand: Arc<AtomicBool>,
}

impl Peers {
    pub fn new(me: Identity, dialer: Dialer, addresses: Addresses, patience: Duration) -> Peers {
        Peers {
            me,
            dialer,
            addresses,
            patience,
            clients: Arc::default(),
            group_clients: Arc::default(),
            group_call_bytes: Arc::new(Semaphore::new(GROUP_CALL_BYTES_MAX)),
            unanswered: Unanswered::default(),
            acknowledged: Acknowledged::default(),
            clocks: PeerClocks::default(),
            contact: Contact::new(),
            may_stand: Arc::default(),
        }
    }

    /// Allows or forbids elections. openraft does not stop an election that it has begun, so [`Link`] checks this value
    /// before and after each request for a vote.
    pub fn set_may_stand(&self, may_stand: bool) {
        self.may_stand.store(may_stand, Ordering::Relaxed);
    }

    pub fn clocks(&self) -> &PeerClocks {
        &self.clocks
    }

    pub fn contact(&self) -> &Contact {
        &self.contact
    }

    pub fn route(&self, to: u64) -> Option<v1::Route> {
        Some(wire::route(self.me, to))
    }

    /// # Errors
    /// If the address is invalid.
    pub fn client(&self, node_id: u64, known: &str) -> Result<Client, Status> {
        let address = self.addresses.of(node_id, known);
        let mut clients = self.clients.lock().expect("no holder panics");
        if let Some((dialled, client)) = clients.get(&node_id)
            && *dialled == address
        {
            return Ok(client.clone());
        }
        let client = self.dial(&address)?;
        clients.insert(node_id, (address, client.clone()));
        Ok(client)
    }

    /// Asks the leader for the last entry that must be applied before a read. The leader asks a majority first.
    ///
    /// # Errors
    /// If the node does not lead, or does not answer in time.
    pub async fn read_index(&self, leader: &LeaderHint) -> Result<LogId, Status> {
        let mut client = self.client(leader.node_id, &leader.rpc_addr)?;
        let request = v1::ReadIndexRequest { route: self.route(leader.node_id) };
        self.unanswered.begin(leader.node_id)?;
        let answer = as_encoded(with_timeout(self.patience, client.read_index(request)).await?.into_inner())?;
        self.unanswered.note_answer(leader.node_id);
        answer.read.map(wire::from_log_id).ok_or_else(|| Status::internal("the answer has no log id"))
    }

    /// Gives the request of a group's member to the leader.
    ///
    /// # Errors
    /// If the node does not lead, or does not answer in time. A join and a sync have no time limit.
    pub async fn coordinate(&self, leader: &LeaderHint, request: &groups::Request) -> Result<groups::Response, Status> {
        let bytes = Some(request.bytes()).filter(|bytes| *bytes >= LARGE_GROUP_CALL_BYTES).unwrap_or(0);
        let _counted =
            self.group_call_bytes.try_acquire_many(bytes.min(GROUP_CALL_BYTES_MAX) as u32).map_err(|_| {
                Status::unavailable(format!(
                    "the open requests of groups take the limit of {GROUP_CALL_BYTES_MAX} bytes"
                ))
            })?;
        let shared = self.group_client(self.addresses.of(leader.node_id, &leader.rpc_addr))?;
        let longest = if request.waits() { Duration::MAX } else { 2 * self.patience };
        let request = v1::CoordinateRequest { route: self.route(leader.node_id), request: request.encode().into() };
        self.unanswered.begin(leader.node_id)?;
        let answer = as_encoded(with_timeout(longest, shared.1.clone().coordinate(request)).await?.into_inner())?;
        self.unanswered.note_answer(leader.node_id);
        groups::Response::decode(&answer.response).ok_or_else(|| Status::internal("the answer does not decode"))
    }

    /// Each call holds a reference to its client.
    fn group_client(&self, address: String) -> Result<Arc<(String, Client)>, Status> {
        let mut clients = self.group_clients.lock().expect("no holder panics");
        clients.retain(|client| client.0 == address);
        if let Some(client) = clients.iter().find(|client| Arc::strong_count(client) <= GROUP_CALLS_PER_CONNECTION) {
            return Ok(client.clone());
        }
        let client = Arc::new((address.clone(), self.dial(&address)?));
        clients.push(client.clone());
        Ok(client)
    }

    /// Asks another node how many bytes of records still fit on its disk.
    ///
    /// # Errors
    /// If the node does not answer in time.
    pub async fn free_record_bytes(&self, node_id: u64, known: &str) -> Result<u64, Status> {
        let mut client = self.client(node_id, known)?;
        let request = v1::RoomRequest { route: self.route(node_id) };
        Ok(as_encoded(with_timeout(self.patience, client.room(request)).await?.into_inner())?.bytes)
    }

    /// # Errors
    /// If the node does not answer in time, on the connection that carries the writes and reads of clients.
    pub async fn ping(&self, node_id: u64, known: &str) -> Result<(), Status> {
        let mut client = self.client(node_id, known)?;
        match with_timeout(self.patience, client.ping(v1::PingRequest { route: self.route(node_id) })).await {
            // A connection keeps its certificate. The next one may show a corrected file.
            Err(status) if status.code() == Code::PermissionDenied => {
                self.clients.lock().expect("no holder panics").remove(&node_id);
                self.group_clients.lock().expect("no holder panics").clear();
                Err(status)
            }
            // A node of an older version has answered, too.
            Err(status) if status.code() != Code::Unimplemented => Err(status),
            _ => Ok(()),
        }
    }

    /// Asks another node for entries that this node has lost.
    ///
    /// # Errors
    /// If the node does not answer in time.
    pub async fn entries(&self, node_id: u64, known: &str, query: &EntryQuery) -> Result<v1::EntriesResponse, Status> {
        let mut client = self.client(node_id, known)?;
        let request = query.request(self.route(node_id));
        as_encoded(with_timeout(self.patience, client.entries(request)).await?.into_inner())
    }

    /// Tells a leader that this node has lost acknowledged entries, or has them again. Returns the term in which the
    /// other node leads.
    ///
    /// # Errors
    /// If the node does not answer in time.
    pub async fn lost(&self, node_id: u64, known: &str, lost: bool) -> Result<u64, Status> {
        let mut client = self.client(node_id, known)?;
        let request = v1::LostRequest { route: self.route(node_id), lost };
        Ok(as_encoded(with_timeout(self.patience, client.lost(request)).await?.into_inner())?.term)
    }

    /// Asks a voter for the end of its log, as a candidate does before an election. The question changes nothing there.
    ///
    /// # Errors
    /// If the voter does not answer in time, or cannot vote: it has lost the end of its log, or its disk is stalled.
    pub async fn pre_vote(&self, node_id: u64, known: &str, term: u64) -> Result<v1::PreVoteResponse, Status> {
        let mut client = self.client(node_id, known)?;
        let candidate = Some(v1::Ballot { term, node_id: self.me.node_id, committed: false });
        let request = v1::PreVoteRequest { route: self.route(node_id), candidate, last: None };
        let answer = with_timeout(self.patience, client.pre_vote(request)).await?.into_inner();
        self.contact.note_answer(node_id);
        as_encoded(answer)
    }

    /// # Errors
    /// What the leader answers, or that it does not answer in time.
    pub async fn change(&self, leader: &LeaderHint, change: v1::change_request::Change) -> Result<(), v1::Failure> {
        // The leader may take this long for a change.
        const CHANGE_MAX: Duration = Duration::from_secs(15);
        let unknown = |status: Status| v1::Failure { reason: status.to_string(), ..v1::Failure::default() };
        let mut client = self.client(leader.node_id, &leader.rpc_addr).map_err(unknown)?;
        let request = v1::ChangeRequest { route: self.route(leader.node_id), change: Some(change) };
        let answer = with_timeout(CHANGE_MAX, client.change(request)).await.map_err(unknown)?;
        answer.into_inner().failure.map_or(Ok(()), Err)
    }

    fn dial(&self, address: &str) -> Result<Client, Status> {
        let channel = self.dialer.channel(address).map_err(|bad| Status::unavailable(bad.to_string()))?;
        let client = RaftClient::new(channel);
        Ok(client.max_decoding_message_size(MESSAGE_BYTES_MAX).max_encoding_message_size(MESSAGE_BYTES_MAX))
    }
}

async fn with_timeout<T>(longest: Duration, call: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    let late = |_| Err(Status::deadline_exceeded(format!("no answer within {longest:?}")));
    clock::timeout(longest, call).await.unwrap_or_else(late)
}

/// The text of a failed call, for people. A node of an older version does not know some calls, and gives no text.
pub fn status_reason(status: &Status) -> String {
    match status.code() {
        Code::Unimplemented => "its version does not know this call".to_owned(),
        _ => status.message().to_owned(),
    }
}

/// Opens openraft's connections.
pub struct Network {
    pub peers: Peers,
    pub log: Arc<SharedLog>,
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Link;

    async fn new_client(&mut self, target: u64, peer: &Peer) -> Link {
        let Network { peers, log } = self;
        Link { peers: peers.clone(), log: log.clone(), target, known: peer.rpc_addr.clone(), dialled: None }
    }
}

/// openraft's connection to one node. openraft opens several, so that votes and heartbeats do not wait behind records.
pub struct Link {
    peers: Peers,
    log: Arc<SharedLog>,
    target: u64,
    known: String,
    dialled: Option<(String, Client)>,
}

impl Link {
    fn client(&mut self) -> Result<Client, Failure> {
        let address = self.peers.addresses.of(self.target, &self.known);
        if let Some((dialled, client)) = &self.dialled
            && *dialled == address
        {
            return Ok(client.clone());
        }
        let client = self.peers.dial(&address).map_err(|status| self.unreachable(&status))?;
        self.dialled = Some((address, client.clone()));
        Ok(client)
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
            Ok(Err(status)) => Err(self.unreachable(&status)),
            Ok(Ok(answer)) => {
                self.peers.contact.note_answer(self.target);
                as_encoded(answer.into_inner()).map_err(|status| self.unreachable(&status))
            }
        }
    }

    fn check_may_stand(&self) -> Result<(), Failure> {
        match self.peers.may_stand.load(Ordering::Relaxed) {
            true => Ok(()),
            false => {
                Err(Unreachable::from_string("this node has lost the end of its log, and does not stand for election")
                    .into())
            }
        }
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
            let answer = self.call(RPCTypes::Vote, longest, client.vote(request)).await?;
            self.peers.clocks.note(self.target, answer.clock_ms);
            wire::from_voted(answer)
        };
        self.check_may_stand()?;
        voted.map_err(|malformed| self.malformed(malformed))
    }
}

impl RaftNetworkV2<TypeConfig> for Link {
    type SnapshotData = Checkpoint;

    /// Sends one request. openraft itself uses the stream.
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<TypeConfig>, Failure> {
        let answer = self.stream_append(stream::iter([request]), option).await?.next().await;
        let answer = answer.unwrap_or_else(|| Err(self.unreachable(&Status::unavailable("the node gave no answer"))));
        answer.map(AppendEntriesResponse::from)
    }

    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<StreamAppendResult<TypeConfig>, Failure>>, Failure>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let mut requests = AppendRequests::new(requests, self.log.clone());
        Box::pin(async move {
            // openraft's pause after a failure happens before the first request. So the connection is opened only after
            // that request arrives, and a node that is down is not called without pause.
            let Some(first) = requests.next().await else { return Ok(stream::empty().boxed()) };
            // A leader also opens a stream for each read that it confirms.
            self.peers.unanswered.begin(self.target).map_err(|status| self.unreachable(&status))?;
            let mut client = self.client()?;
            let in_flight = InFlight::default();
            let route = self.route();
            let leader = first.vote;
            let acknowledged = self.peers.acknowledged.to(&leader, self.target).map(wire::log_id);
            let first = v1::AppendRequest { route, acknowledged, ..wire::append(&first) };
            let rest = stream::unfold((requests, in_flight.clone()), |(mut requests, in_flight)| async move {
                in_flight.settled(GATHER_MAX).await;
                requests.next().await.map(|request| (wire::append(&request), (requests, in_flight)))
            });
            let (counted, contact) = (in_flight.clone(), self.peers.contact.clone());
            let requests = stream::iter([first]).chain(rest).map(move |request| {
                let LeaderHints { missing, stuck, majority_ahead_ms, use_reserve } = contact.hints();
                let clock_ms = majority_ahead_ms.map_or(0, |ahead| clock::wall_ms().saturating_add_signed(ahead));
                let stuck = stuck.into_iter().collect();
                let request = v1::AppendRequest { missing, stuck, clock_ms, use_reserve, ..request };
                counted.sent(request.encoded_len());
                request
            });
            let (session, requests) = cancellable(requests);

            let patience = self.peers.patience;
            let answers = select! {
                answers = client.append(requests) => answers,
                () = in_flight.overdue(patience) => return Err(self.late(RPCTypes::AppendEntries, patience)),
            };
            let answers = answers.map_err(|status| self.unreachable(&status))?.into_inner();
            let link: &'s Link = self;
            let open = Some((answers, in_flight, session));
            let answers = stream::unfold(open, move |open| async move {
                let (mut answers, in_flight, session) = open?;
                let answer = select! {
                    answer = answers.next() => answer?,
                    () = in_flight.overdue(patience) => {
                        return Some((Err(link.late(RPCTypes::AppendEntries, patience)), None));
                    }
                };
                let sent = in_flight.answered();
                if let Ok(answer) = &answer {
                    link.peers.contact.note_report(link.target, answer);
                    link.peers.unanswered.note_answer(link.target);
                }
                let answer = answer.and_then(as_encoded).map_err(|status| {
                    if status.code() == Code::DataLoss {
                        // The damage may have happened in this node's memory. The next request reads the disk, which
                        // checks the entries.
                        link.log.recent().forget_durable();
                    }
                    link.unreachable(&status)
                });
                let answer = answer.inspect(|answer| link.peers.clocks.note(link.target, answer.clock_ms));
                let answer = answer.and_then(|answer| wire::from_appended(answer).map_err(|bad| link.malformed(bad)));
                if let Ok(Ok(Some(last))) = &answer {
                    let replicate =
                        (Action::Replicate { peer: link.target }, sent.unwrap_or_else(clock::now), clock::now());
                    link.log.journal.note(Some(entry_id(last)), [replicate]);
                    link.peers.acknowledged.note(link.target, &leader, *last);
                }
                let open = matches!(answer, Ok(Ok(_))).then_some((answers, in_flight, session));
                Some((answer, open))
            });
            Ok(answers.boxed())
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
        let mut client = self.client()?;
        let checkpoint = CheckedBytes::from(snapshot.snapshot.encode());
        let request = v1::InstallSnapshotRequest {
            route: self.route(),
            leader: Some(wire::ballot(&vote)),
            checkpoint_crc: Some(checkpoint.crc()),
            checkpoint: checkpoint.into_bytes(),
            acknowledged: self.peers.acknowledged.to(&vote, self.target).map(wire::log_id),
        };
        let call = self.call(RPCTypes::InstallSnapshot, option.hard_ttl(), client.install_snapshot(request));
        let answer = select! {
            closed = cancel => return Err(closed.into()),
            answer = call => answer?,
        };
        let vote = wire::from_ballot(answer.ballot).map_err(|malformed| self.malformed(malformed))?;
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
        let answer = self.call(RPCTypes::TransferLeader, option.hard_ttl(), call).await?;
        if answer.refused.is_empty() {
            return Ok(Ok(()));
        }
        let target = format!("{:016x}", self.target);
        tracing::info!(target, reason = answer.refused, "the node refused the leadership");
        Ok(Err(TransferLeaderError::VoteChanged { expected: leader, actual: leader }))
    }
}

/// Ends a stream of requests when it is dropped, even if the transport still holds the stream. So an old session does
/// not take requests that belong to the next one.
pub struct Session {
    _open: oneshot::Sender<std::convert::Infallible>,
}

pub fn cancellable<S>(requests: S) -> (Session, impl Stream<Item = S::Item> + Send + 'static)
where
    S: Stream + Send + 'static,
    S::Item: Send,
{
    let (open, closed) = oneshot::channel();
    let state = Some((Box::pin(requests), closed));
    let requests = stream::unfold(state, |state| async move {
        let (mut requests, mut closed) = state?;
        let next = select! {
            _ = &mut closed => None,
            next = requests.next() => next,
        };
        next.map(|next| (next, Some((requests, closed))))
    });
    (Session { _open: open }, requests)
}
