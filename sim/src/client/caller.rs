//! Chooses the node that a client asks. The client stays with one node for a while, and changes after an error or
//! after a random number of calls.

use super::{bind_to_partition, connect_to_node};
use crate::histories::TopicPartition;
use crate::plan::Plan;
use rand::RngExt;
use rand_chacha::ChaCha12Rng;
use seedlog_client::{Client, Error};
use seedlog_runtime::rng::keyed;
use std::time::Duration;

/// The most calls that a client makes before it changes the node.
const CALLS_PER_NODE_MAX: u32 = 60;

/// A gRPC connection to one node at a time.
pub struct Caller {
    site: u32,
    nodes: u32,
    node: u32,
    place: TopicPartition,
    /// The number of calls until the client changes the node.
    calls_left: u32,
    rng: ChaCha12Rng,
    tail_records_max: u32,
    client: Option<Client>,
}

impl Caller {
    pub fn new(plan: &Plan, number: u32) -> Caller {
        let mut rng = keyed(plan.seed, &["route".into(), u64::from(number).into()]);
        let node = rng.random_range(1..=plan.nodes);
        let calls_left = rng.random_range(1..=CALLS_PER_NODE_MAX);
        Caller {
            site: plan.site,
            nodes: plan.nodes,
            node,
            place: TopicPartition::DEFAULT,
            calls_left,
            rng,
            tail_records_max: 64,
            client: None,
        }
    }

    /// A caller that always asks `node`.
    pub fn pinned_to(plan: &Plan, node: u32) -> Caller {
        Caller { nodes: 1, node, ..Caller::new(plan, node) }
    }

    /// Directs the calls to this partition.
    pub fn at(self, place: TopicPartition) -> Caller {
        Caller { place, ..self }
    }

    /// Repeats a call until it succeeds, and chooses a random node after each failure.
    pub async fn retry_until_ok<T, F: Future<Output = Result<T, Error>>>(&mut self, call: impl Fn(Client) -> F) -> T {
        loop {
            if let Ok(answer) = call(self.client().clone()).await {
                return answer;
            }
            self.fail_over();
            madsim::time::sleep(Duration::from_millis(100)).await;
        }
    }

    pub fn with_tail_records_max(self, tail_records_max: u32) -> Caller {
        Caller { tail_records_max, ..self }
    }

    /// Returns the client for the next call. The client connects at its first call.
    pub fn client(&mut self) -> &Client {
        match self.calls_left.checked_sub(1) {
            Some(left) => self.calls_left = left,
            None => {
                self.calls_left = self.rng.random_range(1..=CALLS_PER_NODE_MAX);
                self.switch_node();
            }
        }
        self.client.get_or_insert_with(|| {
            bind_to_partition(connect_to_node(self.site, self.node, self.tail_records_max), self.place)
        })
    }

    /// Opens a new connection and returns its client.
    pub fn fresh_client(&mut self) -> Client {
        self.client = None;
        self.client().clone()
    }

    /// Call this when a call or stream has failed. It chooses the node for the next call at random; this may be the
    /// same one.
    pub fn fail_over(&mut self) {
        self.client = None;
        self.switch_node();
    }

    pub fn move_to(&mut self, node: u32) {
        self.node = node;
        self.client = None;
    }

    /// The node of the last call.
    pub fn node(&self) -> u32 {
        self.node
    }

    /// The number of records to read from a stream before the client changes the node.
    pub fn draw_records_until_switch(&mut self) -> u64 {
        if self.nodes == 1 { u64::MAX } else { self.rng.random_range(1..=2_000) }
    }

    fn switch_node(&mut self) {
        if self.nodes > 1 {
            // Usually another node, sometimes the same one again.
            self.node = self.rng.random_range(1..=self.nodes);
            self.client = None;
        }
    }
}
