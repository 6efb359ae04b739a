//! A connection that carries plain bytes, in production. The Kafka protocol uses it.

use bytes::{BufMut as _, Bytes};
use futures_util::FutureExt as _;
use std::io::{self, IoSlice};
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader, BufWriter,
};

/// The receiving half of a connection.
pub struct ByteReader(BufReader<Box<dyn AsyncRead + Send + Sync + Unpin>>);

/// The sending half of a connection.
pub struct ByteWriter(BufWriter<Box<dyn AsyncWrite + Send + Sync + Unpin>>);

pub(super) fn split(socket: impl AsyncRead + AsyncWrite + Send + Sync + 'static) -> (ByteReader, ByteWriter) {
    let (reader, writer) = tokio::io::split(socket);
    (ByteReader(BufReader::new(Box::new(reader))), ByteWriter(BufWriter::new(Box::new(writer))))
}

impl ByteReader {
    /// Returns true when a byte has arrived, and false when the connection has ended. Takes no byte.
    pub async fn readable(&mut self) -> bool {
        // The next read gets the error.
        self.0.fill_buf().await.is_ok_and(|arrived| !arrived.is_empty())
    }

    /// Whether a byte has arrived that was not read yet.
    pub fn has_input(&mut self) -> bool {
        tokio::task::unconstrained(self.readable()).now_or_never() == Some(true)
    }

    /// Returns exactly `length` bytes, and takes their memory at once. A cancelled call loses bytes.
    ///
    /// # Errors
    /// If the connection ends first.
    pub async fn read(&mut self, length: usize) -> io::Result<Bytes> {
        let mut bytes = Vec::with_capacity(length).limit(length);
        while bytes.has_remaining_mut() {
            if self.0.read_buf(&mut bytes).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(bytes.into_inner().into())
    }
}

impl ByteWriter {
    /// The last bytes may wait for [`ByteWriter::flush`].
    ///
    /// # Errors
    /// If the connection has ended.
    pub async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all(bytes).await
    }

    /// As [`ByteWriter::write`], for the bytes of all `parts` in their order. Does not copy large parts together.
    ///
    /// # Errors
    /// If the connection has ended.
    pub async fn write_parts(&mut self, parts: &[Bytes]) -> io::Result<()> {
        let mut slices: Vec<_> = parts.iter().filter(|part| !part.is_empty()).map(|part| IoSlice::new(part)).collect();
        let mut rest = &mut slices[..];
        while !rest.is_empty() {
            match self.0.write_vectored(rest).await? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                written => IoSlice::advance_slices(&mut rest, written),
            }
        }
        Ok(())
    }

    /// # Errors
    /// If the connection has ended.
    pub async fn flush(&mut self) -> io::Result<()> {
        self.0.flush().await
    }

    /// Sends the last bytes, and ends this direction.
    ///
    /// # Errors
    /// If the connection has ended.
    pub async fn close(mut self) -> io::Result<()> {
        self.0.shutdown().await
    }
}
