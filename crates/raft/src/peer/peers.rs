//! [`Peers`]: this node's connections to the other nodes, and its own calls to them.

use super::CoordinatorCall;
use super::acknowledged::FollowerAcks;
use super::call_limit::CallLimit;
use super::clocks::PeerClocks;
use super::connection::Connection;
use super::contact::ContactTracker;
use super::entries::EntryQuery;
use super::snapshot_transfers::SnapshotTransfers;
use crate::error::{ChangeError, LeaderHint};
use crate::peer::addresses::Addresses;
use crate::peer::wire;
use crate::types::LogId;
use bytes::Bytes;
use seedlog_api::raft_v1 as v1;
use seedlog_log::Identity;
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::ids::NodeId;
use seedlog_runtime::memory::Budget;
use seedlog_runtime::rpc::{Dialer, node_wire as as_encoded};
use seedlog_runtime::{Mutex, watch};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::Semaphore;
use tonic::{Code, Status};

/// How many consumer group calls share a connection. This is half of the 1,024 concurrent calls that a node accepts.
const GROUP_CALLS_PER_CONNECTION: Threshold = Threshold::new(512, "low_concurrency", 2);

/// Limits the total size of the large consumer group requests that this node has open at the leader, per GiB of memory.
/// The sender enforces this, because the leader's limits for clients do not apply to other nodes.
const GROUP_CALL_BYTES_MAX: usize = 4 << 20;
/// The size from which a request counts as large. The leader limits smaller requests by their number.
const LARGE_GROUP_CALL_BYTES: usize = 2 << 10;

/// Calls other nodes: for openraft, and for this node's own questions.
#[derive(Clone)]
pub struct Peers {
    pub(super) me: Identity,
    pub(super) dialer: Dialer,
    pub(super) addresses: Addresses,
    /// How long a response may take.
    pub(super) peer_timeout: Duration,
    /// For single calls, by node.
    connections: Arc<Mutex<BTreeMap<NodeId, Arc<Connection>>>>,
    /// For the calls of consumer groups. Thousands of these calls may wait, and must not delay other calls.
    group_connections: Arc<Mutex<Vec<Arc<Connection>>>>,
    group_call_bytes: Arc<Semaphore>,
    pub(super) call_limit: CallLimit,
    pub(super) acknowledged: FollowerAcks,
    pub(super) snapshot_transfers: SnapshotTransfers,
    /// See [`Peers::stop_sending_before`].
    pub(super) first_sent_index: Arc<watch::Sender<u64>>,
    clocks: PeerClocks,
    contact: ContactTracker,
    /// Whether this node may stand for election.
    pub(super) may_campaign: Arc<AtomicBool>,
}

impl Peers {
    pub fn new(me: Identity, dialer: Dialer, addresses: Addresses, peer_timeout: Duration) -> Peers {
        Peers {
            me,
            dialer,
            addresses,
            peer_timeout,
            connections: Arc::default(),
            group_connections: Arc::default(),
            group_call_bytes: Arc::new(Semaphore::new(Budget::current().per_gib(GROUP_CALL_BYTES_MAX))),
            call_limit: CallLimit::default(),
            acknowledged: FollowerAcks::default(),
            snapshot_transfers: SnapshotTransfers::default(),
            first_sent_index: Arc::new(watch::channel(0).0),
            clocks: PeerClocks::default(),
            contact: ContactTracker::new(),
            may_campaign: Arc::default(),
        }
    }

    /// Allows or forbids elections. openraft does not stop an election that it has begun, so `network.rs` checks this
    /// value before and after each request for a vote.
    pub fn set_may_campaign(&self, may_campaign: bool) {
        self.may_campaign.store(may_campaign, Ordering::Relaxed);
    }

    /// Fails the append streams that are sending entries before `index`. Their followers get a snapshot instead.
    pub fn stop_sending_before(&self, index: u64) {
        self.first_sent_index.send(index);
    }

    pub fn clocks(&self) -> &PeerClocks {
        &self.clocks
    }

    pub fn contact(&self) -> &ContactTracker {
        &self.contact
    }

    pub fn route(&self, to: NodeId) -> Option<v1::Route> {
        Some(wire::route(self.me, to))
    }

    /// Returns the cached connection to a node, or a new one if it has failed or the address has changed.
    ///
    /// # Errors
    /// If the address is invalid.
    pub(super) fn connection(&self, node_id: NodeId, fallback_addr: &str) -> Result<Arc<Connection>, Status> {
        let address = self.addresses.latest_or(node_id, fallback_addr);
        let mut all = self.connections.lock();
        if !all.get(&node_id).is_some_and(|connection| connection.is_reusable_for(&address)) {
            all.insert(node_id, Connection::new(&self.dialer, address)?.into());
        }
        Ok(all[&node_id].clone())
    }

    /// Asks the leader for the last entry that must be applied before a read. The leader asks a majority first.
    ///
    /// # Errors
    /// If the node does not lead, or does not respond in time.
    pub async fn read_index(&self, leader: &LeaderHint) -> Result<LogId, Status> {
        let peer = self.connection(leader.node_id, &leader.rpc_addr)?;
        let request = v1::ReadIndexRequest { route: self.route(leader.node_id), include_log_ends: false };
        self.call_limit.begin(leader.node_id)?;
        let response = as_encoded(peer.response(self.peer_timeout, peer.client().read_index(request)).await?)?;
        self.call_limit.note_response(leader.node_id);
        response.read.map(wire::decode_log_id).ok_or_else(|| Status::internal("the response has no log id"))
    }

    /// Asks the leader where the log of each member ends.
    ///
    /// # Errors
    /// As [`Peers::read_index`].
    pub async fn log_ends(&self, leader: &LeaderHint) -> Result<BTreeMap<NodeId, u64>, Status> {
        let peer = self.connection(leader.node_id, &leader.rpc_addr)?;
        let request = v1::ReadIndexRequest { route: self.route(leader.node_id), include_log_ends: true };
        let response = as_encoded(peer.response(self.peer_timeout, peer.client().read_index(request)).await?)?;
        Ok(response.log_ends.into_iter().map(|end| (NodeId(end.node_id), end.end_index)).collect())
    }

    /// Gives the request of a group's member to the leader.
    ///
    /// # Errors
    /// If the node does not lead, or does not respond in time. A join and a sync have no time limit.
    pub async fn coordinate(&self, leader: &LeaderHint, call: CoordinatorCall) -> Result<Bytes, Status> {
        let is_large = call.memory_bytes >= LARGE_GROUP_CALL_BYTES;
        let counted_bytes = if is_large { call.memory_bytes.min(GROUP_CALL_BYTES_MAX) } else { 0 };
        let _permit = self.group_call_bytes.try_acquire_many(counted_bytes as u32).map_err(|_| {
            let max = Budget::current().per_gib(GROUP_CALL_BYTES_MAX);
            Status::unavailable(format!("pending consumer group requests have reached the limit of {max} bytes"))
        })?;

        let peer = self.group_connection(self.addresses.latest_or(leader.node_id, &leader.rpc_addr))?;
        let timeout = if call.may_wait { Duration::MAX } else { 2 * self.peer_timeout };
        let request = v1::CoordinateRequest { route: self.route(leader.node_id), request: call.request };
        self.call_limit.begin(leader.node_id)?;
        let response = as_encoded(peer.response(timeout, peer.client().coordinate(request)).await?)?;
        self.call_limit.note_response(leader.node_id);
        Ok(response.response)
    }

    /// Returns a connection with room for another consumer group call. Each call holds a reference to its connection,
    /// so the reference count shows the load.
    fn group_connection(&self, address: String) -> Result<Arc<Connection>, Status> {
        let mut all = self.group_connections.lock();
        all.retain(|connection| connection.is_reusable_for(&address));
        if let Some(connection) = all.iter().find(|it| Arc::strong_count(it) <= GROUP_CALLS_PER_CONNECTION.get()) {
            return Ok(connection.clone());
        }
        let connection = Arc::new(Connection::new(&self.dialer, address)?);
        all.push(connection.clone());
        Ok(connection)
    }

    /// Asks another node how many bytes of records still fit on its disk.
    ///
    /// # Errors
    /// If the node does not respond in time.
    pub async fn free_record_bytes(&self, node_id: NodeId, fallback_addr: &str) -> Result<u64, Status> {
        let peer = self.connection(node_id, fallback_addr)?;
        let request = v1::RoomRequest { route: self.route(node_id) };
        Ok(as_encoded(peer.response(self.peer_timeout, peer.client().room(request)).await?)?.bytes)
    }

    /// Checks that this node's calls reach another node.
    ///
    /// # Errors
    /// If the node does not respond in time, on the connection that carries the writes and reads of clients.
    pub async fn ping(&self, node_id: NodeId, fallback_addr: &str) -> Result<(), Status> {
        let peer = self.connection(node_id, fallback_addr)?;
        let request = v1::PingRequest { route: self.route(node_id) };
        peer.response(self.peer_timeout, peer.client().ping(request)).await.map(drop)
    }

    /// Asks another node for entries that this node has lost.
    ///
    /// # Errors
    /// If the node does not respond in time.
    pub async fn entries(
        &self,
        node_id: NodeId,
        fallback_addr: &str,
        query: &EntryQuery,
    ) -> Result<v1::EntriesResponse, Status> {
        let peer = self.connection(node_id, fallback_addr)?;
        let request = query.request(self.route(node_id));
        as_encoded(peer.response(self.peer_timeout, peer.client().entries(request)).await?)
    }

    /// Tells a leader that this node has lost acknowledged entries, or has them again. Returns the term in which the
    /// other node leads.
    ///
    /// # Errors
    /// If the node does not respond in time.
    pub async fn report_loss(&self, node_id: NodeId, fallback_addr: &str, lost: bool) -> Result<u64, Status> {
        let peer = self.connection(node_id, fallback_addr)?;
        let request = v1::LostRequest { route: self.route(node_id), lost };
        Ok(as_encoded(peer.response(self.peer_timeout, peer.client().lost(request)).await?)?.term)
    }

    /// Asks a voter for the end of its log, as a candidate does before an election. The question changes nothing there.
    ///
    /// # Errors
    /// If the voter does not respond in time, or cannot vote: it has lost the end of its log, or its disk is stalled.
    pub async fn pre_vote(
        &self,
        node_id: NodeId,
        fallback_addr: &str,
        term: u64,
    ) -> Result<v1::PreVoteResponse, Status> {
        let peer = self.connection(node_id, fallback_addr)?;
        let candidate = Some(v1::Ballot { term, node_id: self.me.node_id.0, committed: false });
        let request = v1::PreVoteRequest { route: self.route(node_id), candidate, last: None };
        let response = peer.response(self.peer_timeout, peer.client().pre_vote(request)).await?;
        self.contact.note_response(node_id);
        as_encoded(response)
    }

    /// Asks the leader for a membership change.
    ///
    /// # Errors
    /// The leader's refusal, [`ChangeError::NotLeader`] if the leader is not reachable, or [`ChangeError::Unknown`] if
    /// the leader got the change and does not respond in time.
    pub async fn change(&self, leader: &LeaderHint, change: v1::change_request::Change) -> Result<(), ChangeError> {
        // The leader may take this long for a change.
        const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);
        // A change without a response has an unknown outcome. So a dead leader does not get the change, and the caller
        // can ask the next leader.
        if self.ping(leader.node_id, &leader.rpc_addr).await.is_err() {
            return Err(ChangeError::NotLeader { leader: None });
        }

        let unknown = |status: Status| ChangeError::Unknown { reason: status.to_string() };
        let peer = self.connection(leader.node_id, &leader.rpc_addr).map_err(unknown)?;
        let request = v1::ChangeRequest { route: self.route(leader.node_id), change: Some(change) };
        let response = peer.response(CHANGE_TIMEOUT, peer.client().change(request)).await.map_err(unknown)?;
        match response.failure {
            Some(failure) => Err(ChangeError::from_failure(failure)),
            None => Ok(()),
        }
    }
}

/// Describes a failed call for an error message. An older node that does not know the call sends no text of its own.
pub fn status_reason(status: &Status) -> String {
    match status.code() {
        Code::Unimplemented => "its version does not support this call".to_owned(),
        _ => status.message().to_owned(),
    }
}
