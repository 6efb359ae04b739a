//! [`ResponseBody`]: the body of a response. Counts its bytes until the socket has taken them.

use super::transport::FRAME_BYTES;
use super::{Charge, count_head};
use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

pub struct ResponseBody<B> {
    /// `None` once the connection must close.
    body: Option<B>,
    /// The call, and the largest frame if the body keeps a buffer.
    call: Charge,
    /// `None` if the body keeps no buffer.
    buffer_bytes: Option<usize>,
    /// The bytes that the body has already. HTTP/2 asks for no frame while the client's window is closed.
    waiting: Charge,
}

/// The bytes of a frame, which the connection drops when it has sent them.
struct Unsent {
    bytes: Bytes,
    charge: Charge,
}

impl Drop for Unsent {
    fn drop(&mut self) {
        self.charge.account().add_unsent(-self.bytes.len().cast_signed());
    }
}

impl AsRef<[u8]> for Unsent {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl<B: Body> ResponseBody<B> {
    /// `call` ends with the response. tonic keeps a buffer as large as the largest message of a gRPC response.
    pub fn new(body: B, call: Charge, is_grpc: bool) -> ResponseBody<B> {
        let waiting = call.account().charge(body.size_hint().lower() as usize);
        ResponseBody { body: Some(body), call, buffer_bytes: is_grpc.then_some(0), waiting }
    }
}

impl<B: Body<Data = Bytes> + Unpin> Body for ResponseBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let ResponseBody { body, call, buffer_bytes, waiting } = self.get_mut();
        let polled = match body {
            Some(body) if !call.account().is_closed() => Pin::new(body).poll_frame(context),
            _ => Poll::Pending,
        };
        // Further frames would not count. The connection drops this response only after the steps of many other tasks.
        if call.account().is_closed() {
            *body = None;
            return Poll::Pending;
        }

        let Some(mut frame) = ready!(polled).transpose()? else { return Poll::Ready(None) };
        if let Some(trailers) = frame.trailers_mut() {
            count_head(trailers, call.account());
        }

        let counted = frame.map_data(|bytes| {
            waiting.set(waiting.bytes().saturating_sub(bytes.len()));
            if let Some(largest) = buffer_bytes
                && *largest < bytes.len()
            {
                call.set(call.bytes() + bytes.len() - *largest);
                *largest = bytes.len();
            }

            call.account().add_unsent(bytes.len().cast_signed());
            let charge = call.account().charge(FRAME_BYTES + bytes.len());
            Bytes::from_owner(Unsent { bytes, charge })
        });
        Poll::Ready(Some(Ok(counted)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.as_ref().is_some_and(B::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.as_ref().map(B::size_hint).unwrap_or_default()
    }
}
