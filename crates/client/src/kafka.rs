//! One connection in Kafka's protocol, for diagnoses and tests. Programs use Kafka's own clients.

use prost::bytes::Buf as _;
pub use seedlog_kafka::{Batches, ErrorCode, Request, consumer, messages};
use seedlog_kafka::{Decoder, Wire, request_frame};
use seedlog_runtime::rpc::{ByteReader, ByteWriter, Dialer, MESSAGE_BYTES_MAX};
use std::io;

/// Uses the newest version of each API that seedlog has. No method has a timeout. After an error or a cancelled call,
/// the connection is unusable.
pub struct Connection {
    reader: ByteReader,
    writer: ByteWriter,
    /// The correlation ids of the last request and of the last response.
    sent: i32,
    received: i32,
}

impl Connection {
    /// # Errors
    /// If no node accepts the connection at `address` (`host:port`).
    pub async fn open(dialer: &Dialer, address: &str) -> io::Result<Connection> {
        let (reader, writer) = dialer.connect(address).await?;
        Ok(Connection { reader, writer, sent: 0, received: 0 })
    }

    /// [`Connection::send`], then [`Connection::receive`].
    ///
    /// # Errors
    /// Those of the two.
    pub async fn call<R: Request>(&mut self, request: &R) -> io::Result<R::Response> {
        self.send(request).await?;
        self.receive::<R>().await
    }

    /// Sends a request that gets a response, and does not wait for it.
    ///
    /// # Errors
    /// If the connection has ended.
    pub async fn send<R: Request>(&mut self, request: &R) -> io::Result<()> {
        self.sent = self.sent.wrapping_add(1);
        self.writer.write(&request_frame(request, *R::API.versions().end(), self.sent, "seedlog")).await?;
        self.writer.flush().await
    }

    /// The response to the oldest unanswered request, which must be an `R`.
    ///
    /// # Errors
    /// If the connection ends, or if the bytes are not this response.
    pub async fn receive<R: Request>(&mut self) -> io::Result<R::Response> {
        let invalid = |what: String| io::Error::new(io::ErrorKind::InvalidData, what);
        let length = self.reader.read(size_of::<u32>()).await?.get_u32() as usize;
        if length > MESSAGE_BYTES_MAX {
            return Err(invalid(format!("the response has {length} bytes, the limit is {MESSAGE_BYTES_MAX}")));
        }
        let bytes = self.reader.read(length).await?;
        let mut decoder = Decoder::of_response(&bytes, *R::API.versions().end());
        self.received = self.received.wrapping_add(1);
        if i32::decode(&mut decoder) != Ok(self.received) {
            return Err(invalid(format!("the response does not belong to request {}", self.received)));
        }
        R::Response::decode(&mut decoder).map_err(|bad| invalid(bad.to_string()))
    }
}
