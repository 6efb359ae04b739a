//! Sends the responses of a connection in the order of its requests.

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
    frame: Vec<u8>,
    _charge: Charge,
}

impl Response {
    pub fn new(api: Api, message: &impl Wire, version: i16, correlation_id: i32, account: &Account) -> Response {
        let frame = response_frame(api, message, version, correlation_id);
        Response { _charge: account.charge(frame.len()), frame }
    }
}

/// The queue of the responses that are due.
pub struct Responses(mpsc::Sender<BoxFuture<'static, Response>>);

impl Responses {
    /// The future sends the responses. When the queue is dropped and empty, the future closes the connection.
    pub fn new(mut writer: ByteWriter, due_max: usize) -> (Responses, impl Future<Output = io::Result<()>>) {
        let (queue, mut due) = mpsc::channel::<BoxFuture<'static, Response>>(due_max);
        let sending = async move {
            loop {
                // One sync completes many requests, and their responses share a packet.
                let mut next = pin!(async { Some(due.recv().await?.await) });
                let response = match poll_immediate(&mut next).await {
                    Some(response) => response,
                    None => {
                        writer.flush().await?;
                        next.await
                    }
                };
                let Some(response) = response else { return writer.close().await };
                writer.write(&response.frame).await?;
            }
        };
        (Responses(queue), sending)
    }

    /// `response` is not polled while the client reads nothing. So it must hold nothing that other clients wait for.
    pub async fn push(&self, response: impl Future<Output = Response> + Send + 'static) {
        // After a failed write, the node still takes the requests that have arrived: with acks=0, their client is gone.
        let _ = self.0.send(response.boxed()).await;
    }

    /// Returns when all earlier requests have their responses.
    ///
    /// # Errors
    /// If the client is gone.
    pub async fn drained(&self) -> io::Result<()> {
        let (done, is_done) = oneshot::channel();
        self.push(async move { done.send(()) }.map(|_| Response::default())).await;
        is_done.await.map_err(io::Error::other)
    }
}
