//! [`ResponseBody`]: a wrapper for the body of an HTTP response. It charges the bytes to the connection's memory
//! account until they are written to the socket, so that a client that does not read cannot exhaust the node's memory.

use super::transport::QUEUED_FRAME_OVERHEAD_BYTES;
use super::{Charge, charge_headers};
use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

pub struct ResponseBody<B> {
    /// `None` once the connection must close.
    body: Option<B>,
    /// The charge for the call itself, plus `buffer_bytes`.
    call_charge: Charge,
    /// The size of tonic's encoding buffer, estimated as the largest frame so far. `None` if the response is not gRPC.
    buffer_bytes: Option<usize>,
    /// The charge for bytes that are still inside the body. HTTP/2 polls no frame while the client's window is closed.
    unpolled_charge: Charge,
}

/// The bytes of a frame, which the connection drops when it has sent them.
struct UnsentFrame {
    bytes: Bytes,
    charge: Charge,
}

impl Drop for UnsentFrame {
    fn drop(&mut self) {
        self.charge.account().add_unsent(-self.bytes.len().cast_signed());
    }
}

impl AsRef<[u8]> for UnsentFrame {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl<B: Body> ResponseBody<B> {
    /// Wraps `body`, and keeps `call_charge` until the response is dropped.
    pub fn new(body: B, call_charge: Charge, is_grpc: bool) -> ResponseBody<B> {
        let unpolled_charge = call_charge.account().charge(body.size_hint().lower() as usize);
        ResponseBody { body: Some(body), call_charge, buffer_bytes: is_grpc.then_some(0), unpolled_charge }
    }
}

impl<B: Body<Data = Bytes> + Unpin> Body for ResponseBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let ResponseBody { body, call_charge, buffer_bytes, unpolled_charge } = self.get_mut();
        let polled = match body {
            Some(body) if !call_charge.account().is_closed() => Pin::new(body).poll_frame(context),
            _ => Poll::Pending,
        };
        // A closed account no longer counts its charges. Free the body now, because the connection may drop this
        // response only after many other tasks have run.
        if call_charge.account().is_closed() {
            *body = None;
            return Poll::Pending;
        }

        let Some(mut frame) = ready!(polled).transpose()? else { return Poll::Ready(None) };
        if let Some(trailers) = frame.trailers_mut() {
            charge_headers(trailers, call_charge.account());
        }

        let counted = frame.map_data(|bytes| {
            unpolled_charge.set(unpolled_charge.bytes().saturating_sub(bytes.len()));
            if let Some(largest) = buffer_bytes
                && *largest < bytes.len()
            {
                call_charge.set(call_charge.bytes() + bytes.len() - *largest);
                *largest = bytes.len();
            }

            call_charge.account().add_unsent(bytes.len().cast_signed());
            let charge = call_charge.account().charge(QUEUED_FRAME_OVERHEAD_BYTES + bytes.len());
            Bytes::from_owner(UnsentFrame { bytes, charge })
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
