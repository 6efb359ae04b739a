//! Reads a request in parts. A large part gets its memory before the node reads it.

use crate::limits::MESSAGE_BYTES_MAX;
use crate::service::Service;
use bytes::Bytes;
use seedlog_api::ApiError;
use seedlog_kafka::{BadMessage, Decoder, RequestHeader, Wire};
use seedlog_runtime::memory::{Charge, RESERVED_FROM_BYTES, Reservation, reservations};
use seedlog_runtime::rpc::ByteReader;
use std::io;

/// One node leads all partitions, so some clients put a batch for each of them into one Produce request.
const FRAME_BYTES_MAX: usize = 100 << 20;
/// The memory for one element of an array: in the request, in the handler and in the response.
pub const ELEMENT_BYTES: usize = 512;

/// The unread part of a request.
pub struct Frame<'a> {
    reader: &'a mut ByteReader,
    left: usize,
    pub header: RequestHeader,
}

/// An error that ends the connection, and that the node logs.
pub fn invalid(what: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what.to_string())
}

impl<'a> Frame<'a> {
    /// Reads the length and the header of the next request.
    pub async fn begin(reader: &'a mut ByteReader) -> io::Result<Frame<'a>> {
        let mut frame = Frame { reader, left: size_of::<i32>(), header: RequestHeader::default() };
        frame.left = frame.length("length of the request", FRAME_BYTES_MAX).await?;
        frame.header = frame.field().await?;
        Ok(frame)
    }

    /// Reads a value that has only numbers and strings. The decoder says how many bytes it needs next.
    pub async fn field<T: Wire>(&mut self) -> io::Result<T> {
        let mut bytes = Vec::new();
        loop {
            let missing = match T::decode(&mut Decoder::of_request(&bytes, self.header.version)) {
                Err(BadMessage::Short { missing }) => missing,
                decoded => return decoded.map_err(invalid),
            };
            bytes.extend_from_slice(&self.bytes(missing).await?);
        }
    }

    /// Reads a length or a count. Null counts as 0.
    pub async fn length(&mut self, name: &str, max: usize) -> io::Result<usize> {
        let found: i32 = self.field().await?;
        let length = if found == -1 { Some(0) } else { usize::try_from(found).ok().filter(|length| *length <= max) };
        length.ok_or_else(|| invalid(format!("the {name} is {found}, expected 0 to {max}")))
    }

    /// The number of unread bytes.
    pub fn left(&self) -> usize {
        self.left
    }

    /// The caller has the result of [`reserve`] for a large `length`.
    pub async fn bytes(&mut self, length: usize) -> io::Result<Bytes> {
        let short = || invalid(BadMessage::Short { missing: length - self.left });
        self.left = self.left.checked_sub(length).ok_or_else(short)?;
        self.reader.read(length).await
    }

    /// Returns when the client has sent a further request, or has closed the connection. This frame must be read whole.
    pub async fn followed(&mut self) {
        self.reader.readable().await;
    }

    /// Returns when the client has closed the connection without a further request. This frame must be read whole.
    pub async fn closed(&mut self) {
        if self.reader.readable().await {
            std::future::pending().await
        }
    }

    pub async fn skip(&mut self, mut length: usize) -> io::Result<()> {
        while length > 0 {
            length -= self.bytes(length.min(RESERVED_FROM_BYTES)).await?.len();
        }
        Ok(())
    }

    /// Reads all that follows the header. The charge counts the memory of the result.
    pub async fn message<M: Wire>(&mut self, service: &Service) -> io::Result<(M, Charge)> {
        let (length, account) = (self.left, &service.caller().account);
        let has_no_rights = length >= RESERVED_FROM_BYTES && service.open_status().is_err();
        let max = if has_no_rights { RESERVED_FROM_BYTES - 1 } else { MESSAGE_BYTES_MAX };
        if length > max {
            return Err(invalid(format!("the request has {length} bytes, the limit for this client is {max}")));
        }
        let _reservation = reserve(service, length).await.map_err(io::Error::other)?;
        let bytes = self.bytes(length).await?;
        let mut decoder = Decoder::of_request(&bytes, self.header.version);
        let message = M::decode(&mut decoder).map_err(invalid)?;
        // The response repeats the names of the request.
        let charge = account.charge(2 * length + decoder.elements() * ELEMENT_BYTES);
        if account.is_closed() { Err(io::ErrorKind::OutOfMemory.into()) } else { Ok((message, charge)) }
    }
}

/// Waits for the memory of `bytes` bytes of a request. Few bytes need no reservation.
pub async fn reserve(service: &Service, bytes: usize) -> Result<Option<Reservation>, ApiError> {
    if bytes < RESERVED_FROM_BYTES {
        return Ok(None);
    }
    let account = &service.caller().account;
    let reserved = match reservations().try_reserve(account, bytes) {
        Some(reservation) => Ok(reservation),
        None => reservations().reserve(account.clone(), bytes).await,
    };
    reserved.map(Some).map_err(|error| ApiError::NotReady { what: error.to_string() })
}
