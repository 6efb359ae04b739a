//! Chooses the node that a client asks. The client stays with one node for a while, and changes after an error or
//! after a random number of calls.

use super::{bound, client_of};
use crate::histories::Place;
use crate::plan::Plan;
use rand::RngExt;
use rand_chacha::ChaCha12Rng;
use seedlog_client::{Client, Error};
use seedlog_runtime::rng::keyed;
use std::time::Duration;

/// The most calls that a client makes before it changes the node.
const STAY_MAX: u32 = 60;

pub struct Caller {
    site: u32,
    nodes: u32,
    at: u32,
    place: Place,
    /// The number of calls until the client changes the node.
    stay: u32,
    rng: ChaCha12Rng,
    tail_records_max: u32,
    client: Option<Client>,
}

impl Caller {
    pub fn new(plan: &Plan, number: u32) -> Caller {
        let mut rng = keyed(plan.seed, &["route".into(), u64::from(number).into()]);
        let at = rng.random_range(1..=plan.nodes);
        let stay = rng.random_range(1..=STAY_MAX);
        Caller {
            site: plan.site,
            nodes: plan.nodes,
            at,
            place: Place::DEFAULT,
            stay,
            rng,
            tail_records_max: 64,
            client: None,
        }
    }

    /// A caller that always asks `node`.
    pub fn of(plan: &Plan, node: u32) -> Caller {
        Caller { nodes: 1, at: node, ..Caller::new(plan, node) }
    }

    /// The calls go to this partition.
    pub fn at(self, place: Place) -> Caller {
        Caller { place, ..self }
    }

    /// Repeats a call at changing servers until it succeeds.
    pub async fn insist<T, F: Future<Output = Result<T, Error>>>(&mut self, call: impl Fn(Client) -> F) -> T {
        loop {
            if let Ok(answer) = call(self.client().clone()).await {
                return answer;
            }
            self.failed();
            madsim::time::sleep(Duration::from_millis(100)).await;
        }
    }

    pub fn with_tail(self, tail_records_max: u32) -> Caller {
        Caller { tail_records_max, ..self }
    }

    /// Returns the client for the next call. The client connects at its first call.
    pub fn client(&mut self) -> &Client {
        match self.stay.checked_sub(1) {
            Some(left) => self.stay = left,
            None => {
                self.stay = self.rng.random_range(1..=STAY_MAX);
                self.move_on();
            }
        }
        self.client.get_or_insert_with(|| bound(client_of(self.site, self.at, self.tail_records_max), self.place))
    }

    /// A client with its own connection, for a stream.
    pub fn fresh(&mut self) -> Client {
        self.client = None;
        self.client().clone()
    }

    /// Call this when a call or stream has failed. It chooses the node for the next call at random; this may be the
    /// same one.
    pub fn failed(&mut self) {
        self.client = None;
        self.move_on();
    }

    pub fn move_to(&mut self, node: u32) {
        self.at = node;
        self.client = None;
    }

    /// The node of the last call.
    pub fn node(&self) -> u32 {
        self.at
    }

    /// The number of records to read from a stream before the client changes the node.
    pub fn patience(&mut self) -> u64 {
        if self.nodes == 1 { u64::MAX } else { self.rng.random_range(1..=2_000) }
    }

    fn move_on(&mut self) {
        if self.nodes > 1 {
            // Usually another node, sometimes the same one again.
            self.at = self.rng.random_range(1..=self.nodes);
            self.client = None;
        }
    }
}
