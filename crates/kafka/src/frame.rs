//! The frames on a connection. A node answers in the order of the requests.
//!
//! ```text
//! request:  | length i32 | API key i16 | version i16 | correlation id i32 | client id | message |
//! response: | length i32 | correlation id i32 | message |
//! ```

use crate::api::Request;
use crate::wire::{Wire, messages};

messages! {
    RequestHeader {
        api_key: i16,
        version: i16,
        /// The response repeats this number.
        correlation_id: i32,
        client_id: Option<String>,
    }
}

/// A whole frame, with its length.
pub fn request_frame<R: Request>(request: &R, version: i16, correlation_id: i32, client_id: &str) -> Vec<u8> {
    let client_id = Some(client_id.to_owned());
    frame(&RequestHeader { api_key: R::API as i16, version, correlation_id, client_id }, request, version)
}

/// A whole frame, with its length.
pub fn response_frame(response: &impl Wire, version: i16, correlation_id: i32) -> Vec<u8> {
    frame(&correlation_id, response, version)
}

fn frame(header: &impl Wire, message: &impl Wire, version: i16) -> Vec<u8> {
    let mut out = Vec::with_capacity(128);
    0_i32.encode(version, &mut out);
    header.encode(version, &mut out);
    message.encode(version, &mut out);
    let (length, rest) = out.split_at_mut(size_of::<i32>());
    length.copy_from_slice(&(rest.len() as i32).to_be_bytes());
    out
}
