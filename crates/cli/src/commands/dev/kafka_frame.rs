//! Whole Kafka requests and responses, as the proxy forwards them.

use seedlog_kafka::messages::ProduceOptions;
use seedlog_kafka::{Api, Request, RequestHeader, Wire, decode_request_header, response_frame};
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt as _};

/// The size limit of a node's requests. Its responses are smaller.
const FRAME_BYTES_MAX: u32 = 100 << 20;
pub const LENGTH_BYTES: usize = size_of::<u32>();

/// Reads a request or a response, including its length. The memory grows with the bytes that arrive.
pub async fn read_frame(reader: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let length = reader.read_u32().await?;
    if length > FRAME_BYTES_MAX {
        let what = format!("a message has {length} bytes, the limit is {FRAME_BYTES_MAX}");
        return Err(io::Error::new(io::ErrorKind::InvalidData, what));
    }

    let mut frame = length.to_be_bytes().to_vec();
    let read = reader.take(length.into()).read_to_end(&mut frame).await?;
    if read < length as usize { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(frame) }
}

/// A request in a version that the nodes support.
pub struct KafkaRequest<'a> {
    pub api: Api,
    pub header: RequestHeader,
    frame: &'a [u8],
}

impl<'a> KafkaRequest<'a> {
    /// Returns `None` for a request that only a node can refuse properly.
    pub fn parse(frame: &'a [u8]) -> Option<KafkaRequest<'a>> {
        let (header, _) = decode_request_header(&frame[LENGTH_BYTES..]).ok()?;
        let api = Api::with_key(header.api_key).filter(|api| api.versions().contains(&header.version))?;
        Some(KafkaRequest { api, header, frame })
    }

    pub fn client_id(&self) -> &str {
        self.header.client_id.as_deref().unwrap_or_default()
    }

    /// The whole request, including its length.
    pub fn frame(&self) -> &[u8] {
        self.frame
    }

    /// Returns the message, if it is a valid `R`.
    pub fn decode<R: Request>(&self) -> Option<R> {
        self.decode_start(R::API)
    }

    /// Decodes the first fields of the message, if it belongs to `api`.
    fn decode_start<T: Wire>(&self, api: Api) -> Option<T> {
        let (_, mut decoder) = decode_request_header(&self.frame[LENGTH_BYTES..]).ok().filter(|_| self.api == api)?;
        T::decode(&mut decoder).ok()
    }

    /// Only a producer with acks=0 gets no response.
    pub fn expects_response(&self) -> bool {
        self.decode_start(Api::Produce).is_none_or(|options: ProduceOptions| options.acks != 0)
    }

    /// Encodes a response to this request.
    pub fn response(&self, message: &impl Wire) -> Vec<u8> {
        response_frame(self.api, message, self.header.version, self.header.correlation_id).concat()
    }
}
