//! Reads one length-prefixed request from a connection, piece by piece.
//!
//! Memory is reserved before a large piece is read, so a client cannot make the node buffer more than its memory budget
//! allows. Produce requests are read one batch at a time; all others are read whole with [`Frame::read_message`].

use crate::limits::MESSAGE_BYTES_MAX;
use crate::service::Service;
use bytes::Bytes;
use seedlog_api::ApiError;
use seedlog_kafka::{BadMessage, Decoder, ELEMENTS_MAX, Length, RequestHeader, Varint, Version, Wire};
use seedlog_runtime::memory::{Budget, Charge, RESERVED_FROM_BYTES, Reservation, reservations};
use seedlog_runtime::rpc::ByteReader;
use std::io;

/// The size limit of a request. One node leads all partitions, so some clients put a batch for each of them into one
/// Produce request.
const FRAME_BYTES_MAX: usize = 100 << 20;
/// The memory charged for each array element of a request. It covers the decoded element, the handler's state for it,
/// and its part of the response.
pub const ELEMENT_BYTES: usize = 512;

/// The unread part of a request.
pub struct Frame<'a> {
    reader: &'a mut ByteReader,
    bytes_left: usize,
    version: Version,
    /// The array elements and tagged fields so far.
    elements: usize,
    pub header: RequestHeader,
}

/// An error that ends the connection, and that the node logs.
pub fn protocol_error(what: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what.to_string())
}

fn elements_max() -> usize {
    Budget::current().per_gib(ELEMENTS_MAX)
}

impl<'a> Frame<'a> {
    /// Reads the length and the header of the next request, up to its tagged fields.
    pub async fn begin(reader: &'a mut ByteReader) -> io::Result<Frame<'a>> {
        let mut frame = Frame::read_length_prefix(reader, FRAME_BYTES_MAX).await?;
        frame.header = frame.read_field().await?;
        Ok(frame)
    }

    /// Reads a SASL message that has no request around it.
    pub async fn read_unwrapped(reader: &'a mut ByteReader) -> io::Result<Bytes> {
        let mut frame = Frame::read_length_prefix(reader, RESERVED_FROM_BYTES - 1).await?;
        frame.read_bytes(frame.bytes_left).await
    }

    /// Reads the length prefix, and returns a frame for the bytes that follow it.
    async fn read_length_prefix(reader: &'a mut ByteReader, bytes_max: usize) -> io::Result<Frame<'a>> {
        let mut frame = Frame {
            reader,
            bytes_left: size_of::<i32>(),
            version: RequestHeader::VERSION,
            elements: 0,
            header: RequestHeader::default(),
        };
        frame.bytes_left = frame.read_length("length of the request", bytes_max).await?;
        Ok(frame)
    }

    /// Reads the rest of the header, whose encoding depends on the API.
    pub async fn finish_header(&mut self, version: Version) -> io::Result<()> {
        self.version = version;
        self.skip_tags().await
    }

    /// Reads a value that has only numbers and strings. The decoder says how many bytes it needs next.
    pub async fn read_field<T: Wire>(&mut self) -> io::Result<T> {
        let mut bytes = Vec::new();
        loop {
            let missing = match T::decode(&mut Decoder::of_request(&bytes, self.version)) {
                Err(BadMessage::Short { missing }) => missing,
                decoded => return decoded.map_err(protocol_error),
            };
            bytes.extend_from_slice(&self.read_bytes(missing).await?);
        }
    }

    /// Reads a length. Null counts as 0.
    pub async fn read_length(&mut self, name: &str, max: usize) -> io::Result<usize> {
        let Length(length) = self.read_field().await?;
        match length.unwrap_or(0) {
            length if length > max => Err(protocol_error(format!("the {name} is {length}, expected 0 to {max}"))),
            length => Ok(length),
        }
    }

    /// Reads the length of an array. Null counts as 0.
    pub async fn read_count(&mut self) -> io::Result<usize> {
        let Length(count) = self.read_field().await?;
        self.add_elements(count.unwrap_or(0))
    }

    /// Skips the tagged fields at the end of a struct, if the version has them.
    pub async fn skip_tags(&mut self) -> io::Result<()> {
        if !self.version.is_flexible {
            return Ok(());
        }
        let Varint(count) = self.read_field().await?;
        for _ in 0..self.add_elements(count)? {
            let _tag: Varint = self.read_field().await?;
            let Varint(length) = self.read_field().await?;
            self.skip(length).await?;
        }
        Ok(())
    }

    fn add_elements(&mut self, count: usize) -> io::Result<usize> {
        self.elements += count;
        if self.elements > elements_max() {
            return Err(protocol_error(BadMessage::Elements { found: self.elements, max: elements_max() }));
        }
        Ok(count)
    }

    /// The number of unread bytes.
    pub fn bytes_left(&self) -> usize {
        self.bytes_left
    }

    /// Reads the next `length` bytes. If `length` is large, the caller must hold a reservation from [`reserve`].
    pub async fn read_bytes(&mut self, length: usize) -> io::Result<Bytes> {
        let short = || protocol_error(BadMessage::Short { missing: length - self.bytes_left });
        self.bytes_left = self.bytes_left.checked_sub(length).ok_or_else(short)?;
        self.reader.read(length).await
    }

    /// Waits until the client sends another request or closes the connection. This frame must have been read
    /// completely. Returns whether there is a request.
    pub async fn wait_for_input(&mut self) -> bool {
        self.reader.readable().await
    }

    /// Waits until the client closes the connection, and never returns if another request arrives first. This frame
    /// must have been read completely.
    pub async fn wait_until_closed(&mut self) {
        if self.reader.readable().await {
            std::future::pending().await
        }
    }

    pub async fn skip(&mut self, mut length: usize) -> io::Result<()> {
        while length > 0 {
            let skipped = self.read_bytes(length.min(RESERVED_FROM_BYTES)).await?;
            length -= skipped.len();
        }
        Ok(())
    }

    /// Reads and decodes the body of the request. The returned charge accounts for the memory of the message.
    pub async fn read_message<M: Wire>(&mut self, service: &Service) -> io::Result<(M, Charge)> {
        let length = self.bytes_left;
        let account = &service.caller().account;
        let is_unauthorized = length >= RESERVED_FROM_BYTES && service.open_status().is_err();
        let max = if is_unauthorized { RESERVED_FROM_BYTES - 1 } else { MESSAGE_BYTES_MAX };
        if length > max {
            return Err(protocol_error(format!("the request has {length} bytes, the limit for this client is {max}")));
        }

        let _reservation = reserve(service, length).await.map_err(io::Error::other)?;
        let bytes = self.read_bytes(length).await?;
        let mut decoder = Decoder::of_request(&bytes, self.version).with_limit(elements_max());
        let message = M::decode_tagged(&mut decoder).map_err(protocol_error)?;

        // The length counts twice, because the response repeats the names in the request.
        let charge = account.charge(2 * length + decoder.elements() * ELEMENT_BYTES);
        if account.is_closed() { Err(io::ErrorKind::OutOfMemory.into()) } else { Ok((message, charge)) }
    }
}

/// Waits until `bytes` bytes of memory are reserved for a request. Returns `None` for a size that is too small to need
/// a reservation.
pub async fn reserve(service: &Service, bytes: usize) -> Result<Option<Reservation>, ApiError> {
    if bytes < RESERVED_FROM_BYTES {
        return Ok(None);
    }
    let caller = service.caller();
    let reserved = reservations().reserve(caller.account.clone(), caller.owner(), bytes).await;
    reserved.map(Some).map_err(|error| ApiError::NotReady { what: error.to_string() })
}
