//! Forwards one Kafka connection. Requests and responses flow concurrently, and keep their order.

use super::addresses::{AddressBook, ClientRoute};
use crate::commands::dev::chaos::{Chaos, Verdict};
use crate::commands::dev::kafka_frame::{KafkaRequest, read_frame};
use seedlog_kafka::RequestHeader;
use seedlog_kafka::messages::SaslHandshakeRequest;
use seedlog_runtime::{clock, select};
use std::future::pending;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::sync::mpsc;

/// How many requests of a connection may wait for their responses.
const PENDING_MAX: usize = 128;
/// kafka-python discards a response that arrives together with the end of the connection.
const OPEN_AFTER_LAST_RESPONSE: Duration = Duration::from_millis(50);
/// How long the proxy discards the input of a connection that it closes. Unread input would reset the connection, and
/// the client could lose responses that it has not read yet.
const LINGER_MAX: Duration = Duration::from_secs(1);

/// What the client gets next.
enum PendingResponse {
    /// The node's response. `header` is `None` if the proxy does not understand the request.
    Forwarded { header: Option<RequestHeader>, delay: Duration },
    /// Nothing: the connection ends when the node's response has arrived.
    Lost,
    /// A response that the node has not sent.
    Injected { response: Vec<u8>, delay: Duration },
}

pub async fn forward(
    addresses: &AddressBook,
    chaos: Option<&Chaos>,
    mut client: TcpStream,
    mut node: TcpStream,
) -> io::Result<()> {
    let route = ClientRoute::new(client.peer_addr()?, client.local_addr()?);
    let (from_client, to_client) = client.split();
    let (from_node, to_node) = node.split();
    let (pending_sender, pending_responses) = mpsc::channel(PENDING_MAX);

    let requests = async {
        if let Err(error) = forward_requests(from_client, to_node, pending_sender, chaos).await
            && error.kind() == io::ErrorKind::InvalidData
        {
            tracing::warn!("closed a Kafka connection: {error}");
        }
        // The responses to earlier requests are still delivered.
        pending().await
    };
    let responses = forward_responses(from_node, to_client, pending_responses, addresses, route);
    // Requests come first, so that a fault which has killed this node is recorded before the connection ends.
    let ended = select! {
        never = requests => never,
        ended = responses => ended,
    };

    client.shutdown().await?;
    let _ = clock::timeout(LINGER_MAX, tokio::io::copy(&mut client, &mut tokio::io::sink())).await;
    ended
}

/// Returns when the client closes the connection, or when a fault ends it.
async fn forward_requests(
    client: ReadHalf<'_>,
    mut node: WriteHalf<'_>,
    pending: mpsc::Sender<PendingResponse>,
    chaos: Option<&Chaos>,
) -> io::Result<()> {
    let node_addr = node.peer_addr()?;
    let mut client = BufReader::new(client);
    let mut bare_sasl_messages = 0;
    let expect = async |response| pending.send(response).await.map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe));
    loop {
        let frame = match read_frame(&mut client).await {
            Ok(frame) => frame,
            // A node ends a waiting fetch or join when it sees that the client is gone.
            Err(error) => return node.shutdown().await.and(Err(error)),
        };
        let Some(request) = KafkaRequest::parse(&frame).filter(|_| bare_sasl_messages == 0) else {
            bare_sasl_messages = u8::saturating_sub(bare_sasl_messages, 1);
            expect(PendingResponse::Forwarded { header: None, delay: Duration::ZERO }).await?;
            node.write_all(&frame).await?;
            continue;
        };
        bare_sasl_messages = bare_sasl_messages_after(&request);

        let verdict = match chaos {
            Some(chaos) => chaos.intercept(&request, node_addr).await,
            None => Verdict::FORWARD,
        };
        match verdict {
            Verdict::Forward { delay } => {
                if request.expects_response() {
                    expect(PendingResponse::Forwarded { header: Some(request.header), delay }).await?;
                }
                node.write_all(&frame).await?;
            }
            Verdict::LoseResponse => {
                expect(PendingResponse::Lost).await?;
                return node.write_all(&frame).await;
            }
            Verdict::Disconnect => return Ok(()),
            Verdict::Respond { response, delay } => expect(PendingResponse::Injected { response, delay }).await?,
            Verdict::RespondAndDisconnect(response) => {
                expect(PendingResponse::Injected { response, delay: Duration::ZERO }).await?;
                clock::sleep(OPEN_AFTER_LAST_RESPONSE).await;
                return Ok(());
            }
        }
    }
}

/// After version 0 of SaslHandshake, the messages of the login have no request header.
fn bare_sasl_messages_after(request: &KafkaRequest<'_>) -> u8 {
    match request.decode::<SaslHandshakeRequest>().filter(|_| request.header.version == 0) {
        Some(handshake) if handshake.mechanism == "PLAIN" => 1,
        Some(_) => 2,
        None => 0,
    }
}

/// Returns when no more responses will follow.
async fn forward_responses(
    mut node: ReadHalf<'_>,
    mut client: WriteHalf<'_>,
    mut pending: mpsc::Receiver<PendingResponse>,
    addresses: &AddressBook,
    route: ClientRoute,
) -> io::Result<()> {
    loop {
        // A response is expected before its request is forwarded, so unexpected input is the end of the connection.
        let mut first_byte = [0];
        let next = select! {
            next = pending.recv() => next,
            _ = node.peek(&mut first_byte) => None,
        };
        let response = match next {
            Some(PendingResponse::Forwarded { header: None, .. }) => read_frame(&mut node).await?,
            Some(PendingResponse::Forwarded { header: Some(header), delay }) => {
                let response = read_frame(&mut node).await?;
                hold_back(delay).await;
                addresses.rewrite(route, &header, response).map_err(io::Error::other)?
            }
            Some(PendingResponse::Injected { response, delay }) => {
                hold_back(delay).await;
                response
            }
            Some(PendingResponse::Lost) => return read_frame(&mut node).await.map(drop),
            None => return Ok(()),
        };
        client.write_all(&response).await?;
    }
}

/// Even a sleep of zero waits for the next tick of the timer.
async fn hold_back(delay: Duration) {
    if !delay.is_zero() {
        clock::sleep(delay).await;
    }
}
