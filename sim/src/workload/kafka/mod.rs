//! Clients that speak Kafka's protocol, and react to its error codes as librdkafka and Java's client do. The protocol has
//! no topic ids, so these clients work only in topics that stay.

#[cfg(madsim)]
pub mod intruder;
#[cfg(madsim)]
pub mod member;
pub mod producer;
pub mod reader;

use super::*;
use seedlog_client::kafka::messages::ByTopic;
use seedlog_client::kafka::{Connection, ErrorCode, Request};
use seedlog_runtime::clock;
use seedlog_runtime::rpc::Dialer;
use std::io;

/// The connection to one node after another.
struct Session {
    site: u32,
    caller: Caller,
    connection: Option<Connection>,
}

impl Session {
    fn new(maker: &Maker) -> Session {
        Session { site: maker.plan.site, caller: maker.caller(), connection: None }
    }

    /// Sends all requests, and then waits for their responses. The last responses are missing if the connection ends
    /// or stays silent.
    async fn exchange<R: Request>(&mut self, requests: &[R]) -> Vec<R::Response> {
        let mut responses = Vec::new();
        let exchanged = clock::timeout(PATIENCE, async {
            let mut connection = match self.connection.take() {
                Some(connection) => connection,
                None => Connection::open(&Dialer::default(), &address(self.site, self.caller.node())).await?,
            };
            for request in requests {
                connection.send(request).await?;
            }
            for _ in requests {
                responses.push(connection.receive::<R>().await?);
            }
            Ok::<_, io::Error>(connection)
        });
        match exchanged.await {
            Ok(Ok(connection)) => self.connection = Some(connection),
            _ => self.move_on(),
        }
        responses
    }

    async fn call<R: Request>(&mut self, request: R) -> Option<R::Response> {
        self.exchange(&[request]).await.pop()
    }

    /// The next request opens a new connection, probably to another node.
    fn move_on(&mut self) {
        self.connection = None;
        self.caller.failed();
    }
}

fn by_topic<P>(place: Place, partitions: Vec<P>) -> Vec<ByTopic<P>> {
    vec![ByTopic { name: place.topic.to_owned(), partitions }]
}

/// Complains unless the client can try again. The topic and the client's permissions never go away.
fn expect_retriable(maker: &Maker, request: &str, error: ErrorCode) {
    let what = format!("client {} got {error:?} for {request} in {}", maker.client, maker.place);
    match error {
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => maker.world.complain("topics", what),
        error if !error.is_retriable() => maker.world.complain("kafka", what),
        _ => maker.world.event(what),
    }
}
