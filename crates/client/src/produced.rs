//! The result of a produce, and the request and response handling that single calls and streams share.

use crate::error::Error;
use prost::Message as _;
use seedlog_api::v1::{ProduceRequest, ProduceResponse};
use seedlog_runtime::rpc::{MESSAGE_BYTES_MAX, wire};

/// The offsets of produced records: `first_offset..first_offset + count`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Produced {
    pub first_offset: u64,
    pub count: u32,
    /// The log already had the records: the same producer sent them before with the same sequence.
    pub repeated: bool,
    pub partition: u32,
    pub topic_id: u32,
}

/// Prepares the request for sending. Fails if it exceeds the size limit of a message.
pub(crate) fn checked_request(request: ProduceRequest) -> Result<ProduceRequest, Error> {
    let bytes = request.encoded_len();
    if bytes > MESSAGE_BYTES_MAX {
        return Err(Error::RequestTooLarge { bytes, max: MESSAGE_BYTES_MAX });
    }
    Ok(wire(request)?)
}

/// Converts a response to a result. In a stream, a response can carry an error instead of offsets.
pub(crate) fn result_of_response(response: ProduceResponse) -> Result<Produced, Error> {
    match response.error {
        Some(error) => Err(error.into()),
        None => Ok(Produced {
            first_offset: response.offset,
            count: response.count,
            repeated: response.repeated,
            partition: response.partition,
            topic_id: response.topic_id,
        }),
    }
}
