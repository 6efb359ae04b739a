//! Frames Kafka requests and responses with their length and header. Responses are sent in the order of the requests.
//!
//! ```text
//! request:  | length i32 | API key i16 | version i16 | correlation id i32 | client id | tagged fields | message |
//! response: | length i32 | correlation id i32 | tagged fields | message |
//! ```
//!
//! Only flexible versions have the tagged fields. The client id always has the classic encoding.

use crate::api::{Api, Request};
use crate::output::FrameParts;
use crate::wire::{BadMessage, Decoder, Version, Wire, encode_no_tags, messages};
use bytes::Bytes;

messages! {
    RequestHeader {
        api_key: i16,
        version: i16,
        /// The response repeats this number.
        correlation_id: i32,
        client_id: Option<String>,
    }
}

impl RequestHeader {
    /// The encoding of the frame's length and of these fields.
    pub const VERSION: Version = Version::classic(0);
}

/// Encodes a request, including its length and header.
pub fn request_frame<R: Request>(request: &R, version: i16, correlation_id: i32, client_id: &str) -> Vec<u8> {
    let client_id = Some(client_id.to_owned());
    let header = RequestHeader { api_key: R::API as i16, version, correlation_id, client_id };
    let version = R::API.version(version);
    build_frame(|out| {
        header.encode(RequestHeader::VERSION, out);
        encode_no_tags(version, out);
        request.encode_tagged(version, out);
    })
    .concat()
}

/// Decodes the header of a request, which follows its length. Also returns a decoder at the start of the message.
///
/// # Errors
/// If the header is truncated or invalid.
pub fn decode_request_header(bytes: &[u8]) -> Result<(RequestHeader, Decoder<'_>), BadMessage> {
    let mut decoder = Decoder::of_request(bytes, RequestHeader::VERSION);
    let header = RequestHeader::decode(&mut decoder)?;
    if let Some(api) = Api::with_key(header.api_key) {
        decoder.version = api.version(header.version);
        decoder.skip_tags()?;
    }
    Ok((header, decoder))
}

/// Encodes a response, including its length and header, as buffers for a vectored write. Large record batches are not
/// copied.
pub fn response_frame(api: Api, response: &impl Wire, version: i16, correlation_id: i32) -> Vec<Bytes> {
    let version = api.version(version);
    build_frame(|out| {
        correlation_id.encode(version, out);
        if has_response_tags(api) {
            encode_no_tags(version, out);
        }
        response.encode_tagged(version, out);
    })
}

/// Decodes the bytes that follow the correlation id in the response to an `R`.
///
/// # Errors
/// If the bytes are truncated or invalid, or exceed a limit.
pub fn decode_response<R: Request>(bytes: &[u8], version: i16) -> Result<R::Response, BadMessage> {
    let mut decoder = Decoder::of_response(bytes, R::API.version(version));
    if has_response_tags(R::API) {
        decoder.skip_tags()?;
    }
    R::Response::decode_tagged(&mut decoder)
}

/// Whether the response header has tagged fields in flexible versions. That of ApiVersions never does, because a client
/// must read it before it knows which versions the node supports.
fn has_response_tags(api: Api) -> bool {
    api != Api::ApiVersions
}

fn build_frame(write: impl FnOnce(&mut FrameParts)) -> Vec<Bytes> {
    let mut out = FrameParts::new();
    write(&mut out);
    out.finish()
}
