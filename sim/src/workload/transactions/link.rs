//! The connection of a transactional producer, on which the network delays some requests.
//!
//! The client gives up such a request and its connection, and continues on a new one. The request arrives when it can
//! do the most harm: in the middle of a later transaction.

use super::*;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

/// How long the client lets a delayed request work before it continues.
const EFFECT_MAX: Duration = Duration::from_millis(300);

pub struct DelayingConnection {
    pub context: ClientContext,
    pub session: KafkaSession,
    pub late_per_mille: u32,
    /// Each of these sends a request on an abandoned connection.
    delayed: Vec<BoxFuture<'static, ()>>,
}

impl DelayingConnection {
    pub fn new(context: ClientContext) -> DelayingConnection {
        let late_per_mille = context.plan.workloads.get::<Transactions>().map_or(0, |it| it.late_per_mille);
        DelayingConnection { late_per_mille, session: new_session(&context), context, delayed: Vec::new() }
    }

    /// `None` if the client has left the connection without a response.
    pub async fn call<R>(&mut self, request: R) -> Option<R::Response>
    where
        R: Request<Response: Send> + Send + Sync + 'static,
    {
        if !self.is_delayed(R::API) {
            return self.session.call(request).await;
        }

        let connection = match self.session.connection.take() {
            Some(connection) => Some(connection),
            None => clock::timeout(RESPONSE_TIMEOUT, self.session.connect()).await.ok().and_then(Result::ok),
        };
        self.session.switch_node();

        let mut connection = connection?;
        let client = self.context.client;
        let world = self.context.world.clone();
        world.event(format!("client {client} gives up a delayed {:?}", R::API));
        let arrival = async move {
            world.event(format!("client {client} has a delayed {:?} that arrives now", R::API));
            if let Ok(Ok(_)) = clock::timeout(RESPONSE_TIMEOUT, connection.call(&request)).await {
                world.count("transaction_request_arrived_late");
            }
        };
        self.delayed.push(arrival.boxed());
        None
    }

    /// The requests that the nodes must number are delayed more often than the others.
    fn is_delayed(&mut self, api: Api) -> bool {
        let per_mille = self.late_per_mille;
        let is_numbered = matches!(api, Api::InitProducerId | Api::TxnOffsetCommit | Api::EndTxn);
        let per_mille = if is_numbered { 2 * per_mille } else { per_mille / 4 };
        !self.context.world.is_stopping() && self.context.rng.random_range(0..1_000) < per_mille
    }

    /// Lets each delayed request arrive with this probability.
    pub async fn deliver_delayed(&mut self, probability: f64) {
        for arrival in std::mem::take(&mut self.delayed) {
            if !self.context.world.is_stopping() && self.context.rng.random_bool(probability) {
                _ = clock::timeout(EFFECT_MAX, seedlog_runtime::spawn(arrival)).await;
            } else {
                self.delayed.push(arrival);
            }
        }
    }
}
