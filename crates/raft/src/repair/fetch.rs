//! Asks one peer after another for missing entries, for both the start-up repair and the live repair.

use crate::peer::{EntryQuery, Peers, status_reason, wire};
use seedlog_api::raft_v1 as v1;
use seedlog_runtime::blocking;
use seedlog_runtime::ids::NodeId;
use seedlog_state::checkpoint::{Checkpoint, ReceivedPieces};
use std::collections::BTreeMap;

/// Sends one query to each peer in turn. The caller takes a response from [`FetchRound::next_response`], and calls
/// [`FetchRound::skip_peer`] if it does not help.
pub struct FetchRound<'a> {
    peers: &'a Peers,
    /// Node ids and addresses.
    addresses: &'a BTreeMap<NodeId, String>,
    query: &'a EntryQuery,
    /// Selects the current peer, modulo the number of peers. It outlives the round, so that the next round continues
    /// with the same peer if that one has helped.
    peer_cursor: &'a mut usize,
    peers_left: usize,
    refusals: String,
}

impl<'a> FetchRound<'a> {
    pub fn new(
        peers: &'a Peers,
        addresses: &'a BTreeMap<NodeId, String>,
        query: &'a EntryQuery,
        peer_cursor: &'a mut usize,
    ) -> FetchRound<'a> {
        FetchRound { peers, addresses, query, peer_cursor, peers_left: addresses.len(), refusals: String::new() }
    }

    /// The response of the next peer that responds; `None` if every peer was asked.
    pub async fn next_response(&mut self) -> Option<v1::EntriesResponse> {
        while self.peers_left > 0 {
            let (node_id, address) = self.current_peer();
            match self.peers.entries(node_id, address, self.query).await {
                Ok(response) => return Some(response),
                Err(status) => self.skip_peer(&status_reason(&status)),
            }
        }
        None
    }

    /// Fetches the rest of the checkpoint whose first piece is in `response`, the last response.
    ///
    /// # Errors
    /// If the peer stops responding, or its log begins at another checkpoint meanwhile.
    pub async fn checkpoint(&self, mut response: v1::EntriesResponse) -> Result<Checkpoint, String> {
        let (node_id, address) = self.current_peer();
        let mut received = ReceivedPieces::default();
        loop {
            let asked = received.position();
            let piece =
                wire::verify_checksum(response.checkpoint, response.checkpoint_crc).map_err(|bad| bad.to_string())?;
            if let Some(whole) = received.add(&piece).map_err(|bad| bad.to_string())? {
                return blocking(move || Checkpoint::decode(&whole)).await.map_err(|bad| bad.to_string());
            }
            if received.position() <= asked {
                return Err(format!("the response is not the piece of the checkpoint at byte {asked}"));
            }
            let next = EntryQuery { checkpoint_position: received.position(), ..self.query.clone() };
            response = self.peers.entries(node_id, address, &next).await.map_err(|status| status_reason(&status))?;
        }
    }

    /// The last response did not help: notes the reason, and moves to the next peer.
    pub fn skip_peer(&mut self, why: &str) {
        let (node_id, _) = self.current_peer();
        self.refusals.push_str(&format!("; node {node_id} responds: {why}"));
        *self.peer_cursor += 1;
        self.peers_left -= 1;
    }

    /// Why no peer helped.
    pub fn refusals(self) -> String {
        self.refusals
    }

    fn current_peer(&self) -> (NodeId, &'a str) {
        let (node_id, address) =
            self.addresses.iter().nth(*self.peer_cursor % self.addresses.len()).expect("within the length");
        (*node_id, address)
    }
}
