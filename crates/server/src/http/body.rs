//! Request bodies: reads them within limits, parses their JSON, and says where exactly an invalid body is wrong.

use super::failure::{BadBody, HttpError};
use super::integer::Integer;
use crate::limits::MESSAGE_BYTES_MAX;
use crate::service::Service;
use axum::body::{Body, HttpBody};
use axum::http::{HeaderMap, header};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{Bytes, BytesMut};
use futures_util::StreamExt as _;
use seedlog_api::ApiError;
use seedlog_runtime::clock;
use seedlog_runtime::memory::{RESERVED_FROM_BYTES, Reservation, reservations};
use seedlog_runtime::text::without_bom;
use serde::de::value::MapAccessDeserializer;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use std::fmt;
use std::marker::PhantomData;
use std::time::Duration;

/// The body must arrive within this time.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);

pub const NO_BODY: Bytes = Bytes::new();

/// Reads the whole body. A large one holds a memory reservation until its bytes are dropped. A stopping node does not
/// wait for the rest of a body.
pub async fn read(body: Body, headers: &HeaderMap, service: &Service) -> Result<Bytes, HttpError> {
    let content_length = headers.get(header::CONTENT_LENGTH).and_then(|value| value.to_str().ok()?.parse().ok());
    if let Some(bytes) = content_length.filter(|bytes: &u64| *bytes > MESSAGE_BYTES_MAX as u64) {
        return Err(HttpError::BodyTooLarge { bytes });
    }

    let arrived = clock::timeout(BODY_TIMEOUT, async {
        seedlog_runtime::select! {
            arrived = collect(body, content_length, service) => arrived,
            () = service.stopping().wait() => Err(ApiError::ShuttingDown.into()),
        }
    });
    arrived.await.unwrap_or(Err(HttpError::BodyTimeout { after: BODY_TIMEOUT }))
}

async fn collect(body: Body, content_length: Option<u64>, service: &Service) -> Result<Bytes, HttpError> {
    let mut chunks = body.into_data_stream();
    let mut buffer = BodyBuffer { bytes: BytesMut::new(), reservation: None };
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk.map_err(|error| HttpError::IncompleteBody { error: error.to_string() })?;
        let bytes = buffer.bytes.len() + chunk.len();
        if bytes > MESSAGE_BYTES_MAX {
            return Err(HttpError::BodyTooLarge { bytes: bytes as u64 });
        }

        if bytes >= RESERVED_FROM_BYTES && buffer.reservation.is_none() {
            let length = content_length.map_or(MESSAGE_BYTES_MAX, |bytes| bytes as usize);
            let caller = service.caller();
            match reservations().reserve(caller.account.clone(), caller.owner(), length).await {
                Ok(reservation) => buffer.reservation = Some(reservation),
                Err(refused) => {
                    drop((buffer, chunk));
                    // Most clients read the response only after they have sent the whole request.
                    while let Some(Ok(_)) = chunks.next().await {}
                    return Err(ApiError::NotReady { what: refused.to_string() }.into());
                }
            }
            buffer.bytes.reserve(length.saturating_sub(buffer.bytes.len()));
        }

        buffer.bytes.extend_from_slice(&chunk);
    }

    if let Some(reservation) = &buffer.reservation {
        reservation.mark_request_received();
    }
    Ok(Bytes::from_owner(buffer))
}

/// The bytes of a body, together with the memory reservation that must live as long as they do.
struct BodyBuffer {
    bytes: BytesMut,
    reservation: Option<Reservation>,
}

impl AsRef<[u8]> for BodyBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Whether the request has no body, by its headers. Reads nothing.
pub fn is_empty(body: &Body) -> bool {
    body.is_end_stream() || body.size_hint().exact() == Some(0)
}

/// A JSON object. Without this type, serde also accepts an array for a struct.
pub struct Object<T>(pub T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Object<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct ObjectVisitor<T>(PhantomData<T>);
        impl<'de, T: Deserialize<'de>> Visitor<'de> for ObjectVisitor<T> {
            type Value = T;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }
            fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<T, A::Error> {
                T::deserialize(MapAccessDeserializer::new(fields))
            }
        }
        deserializer.deserialize_map(ObjectVisitor(PhantomData)).map(Object)
    }
}

/// A field that may be missing, but not null. It needs `#[serde(default)]`.
pub struct Optional<T>(pub Option<T>);

impl<T> Default for Optional<T> {
    fn default() -> Self {
        Optional(None)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Optional<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        T::deserialize(deserializer).map(|given| Optional(Some(given)))
    }
}

impl<N> Optional<Integer<N>> {
    pub fn number(self) -> Option<N> {
        self.0.map(|Integer(number)| number)
    }
}

/// Parses the body, which must be one JSON object. `expected` shows the correct syntax in error messages.
///
/// # Errors
/// What is wrong, and at which line and column.
pub fn json<'a, T: Deserialize<'a>>(body: &'a [u8], expected: &'static str) -> Result<T, BadBody> {
    let body = without_bom(body);
    if body.iter().all(u8::is_ascii_whitespace) {
        return Err(BadBody::Empty { expected });
    }

    serde_json::from_slice(body).map(|Object(found)| found).map_err(|error| {
        let line = error.line();
        let column = error.column();
        // serde_json appends the position to its message, but here it has fields of its own.
        let what = error.to_string();
        let what = what.strip_suffix(&format!(" at line {line} column {column}")).unwrap_or(&what).to_owned();
        BadBody::Json { what, line, column, expected }
    })
}

/// Decodes the base64 of a field. `field` returns its name for the error.
///
/// # Errors
/// What is wrong, and at which position of the string.
pub fn decode_base64(text: &str, field: impl FnOnce() -> String) -> Result<Bytes, BadBody> {
    STANDARD.decode(text).map(Bytes::from).map_err(|error| {
        use base64::DecodeError::{InvalidByte, InvalidLastSymbol, InvalidLength, InvalidPadding};
        let end = text.len();
        let (what, position) = match error {
            InvalidByte(position, byte) => (format!("{:?}", byte as char), position),
            InvalidLastSymbol { offset, symbol, .. } => {
                (format!("{:?} has non-zero trailing bits", symbol as char), offset)
            }
            InvalidLength(_) => ("the string has an invalid length".to_owned(), end),
            InvalidPadding => ("padding is wrong or missing".to_owned(), end),
        };
        BadBody::Base64 { field: field(), what, position }
    })
}

#[cfg(test)]
pub mod tests {
    use super::BadBody;
    use proptest::prelude::*;
    use proptest::sample::Index;

    /// A valid body in which some bytes are replaced, removed or inserted.
    pub fn edited(valid: &'static str) -> impl Strategy<Value = Vec<u8>> {
        let edits = proptest::collection::vec((any::<Index>(), 0..3_u8, any::<u8>()), 1..4);
        edits.prop_map(move |edits| {
            let mut body = valid.as_bytes().to_vec();
            for (index, edit, byte) in edits {
                let at = index.index(body.len());
                match edit {
                    0 => body[at] = byte,
                    1 => drop(body.remove(at)),
                    _ => body.insert(at, byte),
                }
            }
            body
        })
    }

    /// Whether the error names the position of the mistake, in its fields and in its message.
    pub fn names_the_position(error: &BadBody) -> bool {
        let message = error.to_string();
        match error {
            BadBody::Empty { expected } => message.contains(expected),
            BadBody::Json { what, line, column, .. } => {
                !what.is_empty() && *line > 0 && message.contains(&format!("at line {line}, column {column}"))
            }
            BadBody::Base64 { field, position, .. } => {
                message.starts_with(field.as_str()) && message.contains(&format!("at position {position}"))
            }
            BadBody::Field { field, .. } => !field.is_empty() && message.starts_with(field.as_str()),
        }
    }
}
