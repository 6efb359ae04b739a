//! The size limit of messages, and their encoding in the simulation.

use futures_util::Stream;
use prost::Message;
use tonic::Status;

/// The largest message in both directions. In production the generated clients and servers check it
/// (`max_decoding_message_size`, `max_encoding_message_size`), in the simulation [`wire`] does.
pub const MESSAGE_BYTES_MAX: usize = 8 << 20;

/// The largest message between two nodes. The simulation can make it smaller, so that its small entries come as near to
/// the limit as large ones do in production.
#[cfg(not(madsim))]
pub const fn node_message_bytes_max() -> usize {
    MESSAGE_BYTES_MAX
}

#[cfg(madsim)]
pub fn node_message_bytes_max() -> usize {
    crate::sim::node_message_bytes_max()
}

/// Returns `message` as its receiver gets it. The simulation passes messages in memory, so both ends call this function
/// on what they send or receive. A message that is too large or loses data in its encoding fails there as in
/// production, where this function does nothing.
///
/// # Errors
/// The status with which production refuses the message.
pub fn wire<M: Message + Default>(message: M) -> Result<M, Status> {
    round_trip(message, MESSAGE_BYTES_MAX)
}

/// As [`wire`], for a message between two nodes.
///
/// # Errors
/// As [`wire`].
pub fn node_wire<M: Message + Default>(message: M) -> Result<M, Status> {
    round_trip(message, node_message_bytes_max())
}

#[cfg(not(madsim))]
fn round_trip<M>(message: M, _max: usize) -> Result<M, Status> {
    Ok(message)
}

#[cfg(madsim)]
#[allow(clippy::result_large_err)]
fn round_trip<M: Message + Default>(message: M, max: usize) -> Result<M, Status> {
    let bytes = message.encode_to_vec();
    if bytes.len() > max {
        crate::sim::note_oversized(bytes.len());
        return Err(Status::out_of_range(format!(
            "Error, decoded message length too large: found {} bytes, the limit is: {max} bytes",
            bytes.len()
        )));
    }
    if bytes.len() > max / 2 {
        crate::sim::count_large_message();
    }
    M::decode(bytes::Bytes::from(bytes)).map_err(|error| Status::internal(error.to_string()))
}

/// Applies [`wire`] to each message of a stream.
pub fn wire_stream<M: Message + Default>(
    messages: impl Stream<Item = Result<M, Status>>,
) -> impl Stream<Item = Result<M, Status>> {
    #[cfg(madsim)]
    let messages = futures_util::StreamExt::map(messages, |message| message.and_then(wire));
    messages
}

#[cfg(all(test, madsim))]
mod tests {
    use super::*;
    use tonic::Code;

    /// A message whose encoding loses data, as with a wrong tag or type.
    #[derive(Clone, Copy, PartialEq, Debug, Default)]
    struct Forgetful(u64);

    impl Message for Forgetful {
        fn encode_raw(&self, _: &mut impl bytes::BufMut) {}
        fn merge_field(
            &mut self,
            _: u32,
            _: prost::encoding::WireType,
            _: &mut impl bytes::Buf,
            _: prost::encoding::DecodeContext,
        ) -> Result<(), prost::DecodeError> {
            Ok(())
        }
        fn encoded_len(&self) -> usize {
            0
        }
        fn clear(&mut self) {}
    }

    #[test]
    fn a_message_arrives_as_its_encoding_says() {
        assert_eq!(wire("text".to_owned()).unwrap(), "text");
        assert_eq!(wire(Forgetful(7)).unwrap(), Forgetful(0));
    }

    #[test]
    fn a_message_over_the_limit_is_refused_and_one_at_the_limit_is_not() {
        // The overhead is a tag and a length of four bytes.
        let largest = "x".repeat(MESSAGE_BYTES_MAX - 5);
        assert!(wire(largest.clone()).is_ok());
        assert_eq!(wire(largest + "x").unwrap_err().code(), Code::OutOfRange);
    }
}
