//! Sends the responses of a connection in the order of its requests.

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, poll_immediate};
use seedlog_kafka::{Api, Wire, response_frame};
use seedlog_runtime::memory::{Account, Charge};
use seedlog_runtime::rpc::ByteWriter;
use std::io;
use std::pin::pin;
use tokio::sync::{mpsc, oneshot};

/// An encoded response. It is empty if the client expects none.
#[derive(Default)]
pub struct Response {
    frame: Vec<Bytes>,
    _charge: Charge,
}

impl Response {
    pub fn new(api: Api, message: &impl Wire, version: i16, correlation_id: i32, account: &Account) -> Response {
        let frame = response_frame(api, message, version, correlation_id);
        Response { _charge: account.charge(frame.iter().map(Bytes::len).sum()), frame }
    }

    /// A SASL message after version 0 of the handshake: only its length precedes it.
    pub fn unwrapped(message: &[u8], account: &Account) -> Response {
        let frame = [&(message.len() as u32).to_be_bytes(), message].concat();
        Response { _charge: account.charge(frame.len()), frame: vec![frame.into()] }
    }
}

type PendingResponse = BoxFuture<'static, Response>;

/// The responses that a connection has yet to send. Each is a future, because its request may still be in progress.
pub struct ResponseQueue(mpsc::Sender<PendingResponse>);

impl ResponseQueue {
    /// Returns the queue and the future that sends its responses. After the queue is dropped, the future sends the
    /// remaining responses and closes the connection.
    pub fn new(writer: ByteWriter, pending_max: usize) -> (ResponseQueue, impl Future<Output = io::Result<()>>) {
        let (queue, pending) = mpsc::channel(pending_max);
        (ResponseQueue(queue), send_all(pending, writer))
    }

    /// Queues a response, waiting if the queue is full. A client that stops reading can keep `response` from being
    /// polled, so it must not hold anything that other clients wait for.
    pub async fn push(&self, response: impl Future<Output = Response> + Send + 'static) {
        // Sending fails if the client is gone. Requests that have already arrived must still be processed, because a
        // producer with acks=0 may disconnect right after sending them.
        let _ = self.0.send(response.boxed()).await;
    }

    /// Returns when all earlier requests have their responses.
    ///
    /// # Errors
    /// If the client is gone.
    pub async fn wait_until_drained(&self) -> io::Result<()> {
        let (done, is_done) = oneshot::channel();
        let marker = async move {
            let _ = done.send(());
            Response::default()
        };
        self.push(marker).await;
        is_done.await.map_err(io::Error::other)
    }
}

async fn send_all(mut pending: mpsc::Receiver<PendingResponse>, mut writer: ByteWriter) -> io::Result<()> {
    loop {
        // One disk sync completes many requests. Flushing only when no response is ready lets theirs share a packet.
        let mut next = pin!(next_response(&mut pending));
        let response = match poll_immediate(&mut next).await {
            Some(response) => response,
            None => {
                writer.flush().await?;
                next.await
            }
        };
        let Some(response) = response else { return writer.close().await };
        writer.write_parts(&response.frame).await?;
    }
}

async fn next_response(pending: &mut mpsc::Receiver<PendingResponse>) -> Option<Response> {
    let response = pending.recv().await?;
    Some(response.await)
}
