//! Asks one peer after another for missing entries. Both kinds of repair use it.

use crate::peer::{EntryQuery, Peers, status_reason, wire};
use seedlog_api::raft_v1 as v1;
use seedlog_runtime::blocking;
use seedlog_state::checkpoint::{Checkpoint, ReceivedPieces};
use std::collections::BTreeMap;

/// One question to each of several peers, until one of them has the entries.
pub struct Round<'a> {
    peers: &'a Peers,
    /// Node ids and addresses.
    addresses: &'a BTreeMap<u64, String>,
    query: &'a EntryQuery,
    /// Counts the refusals of all rounds, so that the next round begins with another peer.
    turn: &'a mut usize,
    left: usize,
    refusals: String,
}

impl<'a> Round<'a> {
    pub fn new(
        peers: &'a Peers,
        addresses: &'a BTreeMap<u64, String>,
        query: &'a EntryQuery,
        turn: &'a mut usize,
    ) -> Round<'a> {
        Round { peers, addresses, query, turn, left: addresses.len(), refusals: String::new() }
    }

    /// The response of the next peer that responds; `None` if every peer was asked.
    pub async fn next_response(&mut self) -> Option<v1::EntriesResponse> {
        while self.left > 0 {
            let (node_id, address) = self.peer();
            match self.peers.entries(node_id, address, self.query).await {
                Ok(response) => return Some(response),
                Err(status) => self.refuse(&status_reason(&status)),
            }
        }
        None
    }

    /// Fetches the rest of the checkpoint whose first piece is in `response`, the last response.
    ///
    /// # Errors
    /// If the peer stops responding, or its log begins at another checkpoint meanwhile.
    pub async fn checkpoint(&self, mut response: v1::EntriesResponse) -> Result<Checkpoint, String> {
        let (node_id, address) = self.peer();
        let mut received = ReceivedPieces::default();
        loop {
            let asked = received.position();
            let piece = wire::intact(response.checkpoint, response.checkpoint_crc).map_err(|bad| bad.to_string())?;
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
    pub fn refuse(&mut self, why: &str) {
        let (node_id, _) = self.peer();
        self.refusals.push_str(&format!("; node {node_id:016x} responds: {why}"));
        *self.turn += 1;
        self.left -= 1;
    }

    /// Why no peer helped.
    pub fn refusals(self) -> String {
        self.refusals
    }

    fn peer(&self) -> (u64, &'a str) {
        let (node_id, address) =
            self.addresses.iter().nth(*self.turn % self.addresses.len()).expect("within the length");
        (*node_id, address)
    }
}
