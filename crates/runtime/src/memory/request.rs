//! [`Request`]: the body of a request. Passes a large gRPC message on only when it has a reservation.

use super::{Account, Charge, NoMemory, RESERVED_FROM_BYTES, Rank, Reservation, Transport, reservations};
use crate::rpc::MESSAGE_BYTES_MAX;
use crate::spawn::Task;
use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use std::pin::Pin;
use std::sync::{Arc, OnceLock, Weak};
use std::task::{Context, Poll, ready};
use tonic::Status;

/// In gRPC, a byte of flags and the length of the message come before each message.
const HEAD_BYTES: usize = 5;

/// Reports what its handler reads to the [`Transport`] of its connection.
pub struct Request {
    body: tonic::body::Body,
    transport: Transport,
    is_behind: bool,
    /// `None` for HTTP/JSON, whose handler makes the reservation.
    grpc: Option<Messages>,
}

/// The reservation of a call's first large message. The call keeps it until its response begins.
pub type FirstReservation = OnceLock<Arc<Reservation>>;

struct Messages {
    framing: Framing,
    /// Bytes that have arrived and are not passed on yet.
    rest: Bytes,
    /// A task waits for the memory, because a handler that stops reading must not block the queue.
    waiting: Option<Task<Result<Reservation, NoMemory>>>,
    /// Ends when the handler asks for the next message.
    reservation: Option<Arc<Reservation>>,
    first: Weak<FirstReservation>,
    /// tonic keeps a buffer as large as the largest message.
    buffer: Charge,
    refuse: fn(NoMemory) -> Status,
    /// The call has one message. tonic would ignore further ones, so they are an error.
    is_single: bool,
    /// The last byte of the only message waits for the end of the body. Otherwise tonic would hold the decoded message,
    /// which nothing counts, for as long as the client withholds the end.
    last_byte: Option<u8>,
}

impl Request {
    pub fn new(body: tonic::body::Body, transport: Transport) -> Request {
        transport.read(None, false, true);
        Request { body, transport, is_behind: true, grpc: None }
    }

    /// The body has gRPC messages. One without memory ends it with the status of `refuse`.
    pub(crate) fn of_messages(
        mut self,
        account: &Account,
        first: &Arc<FirstReservation>,
        refuse: fn(NoMemory) -> Status,
        is_single: bool,
    ) -> Request {
        self.grpc = Some(Messages {
            framing: Framing::default(),
            rest: Bytes::new(),
            waiting: None,
            reservation: None,
            first: Arc::downgrade(first),
            buffer: account.charge(0),
            refuse,
            is_single,
            last_byte: None,
        });
        self
    }
}

impl Drop for Request {
    fn drop(&mut self) {
        self.transport.read(None, self.is_behind, false);
    }
}

impl Body for Request {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Request { body, transport, is_behind, grpc } = self.get_mut();
        if grpc.as_ref().is_some_and(Messages::is_complete) {
            return Poll::Ready(None);
        }

        loop {
            if let Some(messages) = grpc
                && let Some(part) = ready!(messages.poll_part(context))?
            {
                return Poll::Ready(Some(Ok(Frame::data(part))));
            }

            let frame = Pin::new(&mut *body).poll_frame(context);
            let data = if let Poll::Ready(Some(Ok(frame))) = &frame { frame.data_ref() } else { None };
            transport.read(data.map(Bytes::len), *is_behind, data.is_some());
            *is_behind = data.is_some();

            match (&mut *grpc, data) {
                (Some(messages), Some(data)) => messages.rest = data.clone(),
                (Some(messages), None) if matches!(frame, Poll::Ready(None | Some(Ok(_)))) => {
                    let Some(last_byte) = messages.end() else { return frame };
                    return Poll::Ready(Some(Ok(Frame::data(last_byte))));
                }
                _ => return frame,
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.grpc.is_none() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        if self.grpc.is_none() { self.body.size_hint() } else { SizeHint::new() }
    }
}

impl Messages {
    /// Whether the decoder has the whole message of a call that allows only one.
    fn is_complete(&self) -> bool {
        self.is_single && self.framing.has_passed_one && self.last_byte.is_none()
    }

    /// The next bytes for the decoder. `None` if more must arrive first.
    fn poll_part(&mut self, context: &mut Context<'_>) -> Poll<Result<Option<Bytes>, Status>> {
        if self.last_byte.is_some() {
            if !self.rest.is_empty() {
                return Poll::Ready(Err(Status::invalid_argument(
                    "the call has a second message, and allows only one",
                )));
            }
        } else if !self.framing.is_in_large() {
            self.reservation = None;
        } else if self.reservation.is_none() {
            let reservation = Arc::new(ready!(self.poll_reserve(context))?);
            if let Some(first) = self.first.upgrade() {
                first.get_or_init(|| reservation.clone());
            }
            self.reservation = Some(reservation);
        }

        if self.rest.is_empty() {
            // An empty part of a frame would keep the whole frame.
            self.rest = Bytes::new();
            return Poll::Ready(Ok(None));
        }

        let length = self.framing.advance(&self.rest);
        let mut part = self.rest.split_to(length);
        if self.is_single && self.framing.has_passed_one {
            self.last_byte = Some(part[length - 1]);
            part.truncate(length - 1);
        }

        let mut buffered = 2 * part.len();
        if let Some(reservation) = &self.reservation
            && !self.framing.is_in_large()
        {
            if !self.is_single {
                reservation.arrived();
            }
            buffered = self.framing.length();
        }
        self.buffer.set(self.buffer.bytes().max(buffered));
        Poll::Ready(Ok(Some(part)))
    }

    /// Notes the end of the body, and returns the byte that has waited for it.
    fn end(&mut self) -> Option<Bytes> {
        let last = self.last_byte.take()?;
        if let Some(reservation) = &self.reservation {
            reservation.arrived();
        }
        Some(Bytes::from(vec![last]))
    }

    fn poll_reserve(&mut self, context: &mut Context<'_>) -> Poll<Result<Reservation, Status>> {
        let account = self.buffer.account();
        let bytes = self.framing.length();
        if account.rank() == Rank::Unauthenticated {
            let what = format!("the message has {bytes} bytes, and this call allows fewer than {RESERVED_FROM_BYTES}");
            return Poll::Ready(Err(Status::invalid_argument(what)));
        }

        let waiting = match &mut self.waiting {
            Some(waiting) => waiting,
            None => match reservations().try_reserve(account, bytes) {
                Some(reservation) => return Poll::Ready(Ok(reservation)),
                None => self.waiting.insert(Task::spawn(reservations().reserve(account.clone(), bytes))),
            },
        };

        let reserved = ready!(Pin::new(waiting).poll(context));
        self.waiting = None;
        Poll::Ready(reserved.map_err(self.refuse))
    }
}

/// The position in a stream of gRPC messages.
#[derive(Default)]
struct Framing {
    head: [u8; HEAD_BYTES],
    /// How many bytes of the next head have passed.
    head_bytes: usize,
    /// How many bytes of the current message have not passed.
    missing: usize,
    has_passed_one: bool,
}

impl Framing {
    /// The length of the current message.
    fn length(&self) -> usize {
        let [_, length @ ..] = self.head;
        u32::from_be_bytes(length) as usize
    }

    /// The decoder itself refuses a message beyond the limit, as soon as it has the head.
    fn is_in_large(&self) -> bool {
        self.missing > 0 && (RESERVED_FROM_BYTES..=MESSAGE_BYTES_MAX).contains(&self.length())
    }

    /// Passes over `bytes`, but stops after the head and at the end of a large message, and at the end of the first
    /// message. Returns the passed length.
    fn advance(&mut self, bytes: &[u8]) -> usize {
        let was_in_large = self.is_in_large();
        let had_passed_one = self.has_passed_one;

        let mut at = 0;
        while at < bytes.len() && self.is_in_large() == was_in_large && self.has_passed_one == had_passed_one {
            if self.missing > 0 {
                let passed = self.missing.min(bytes.len() - at);
                at += passed;
                self.missing -= passed;
            } else {
                self.head[self.head_bytes] = bytes[at];
                at += 1;
                self.head_bytes = (self.head_bytes + 1) % HEAD_BYTES;
                if self.head_bytes == 0 {
                    self.missing = self.length();
                }
            }
            if self.missing == 0 && self.head_bytes == 0 {
                self.has_passed_one = true;
            }
        }
        at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_of_large_messages_pass_apart_from_all_others() {
        let message = |length: u32, byte| [&[0][..], &length.to_be_bytes(), &vec![byte; length as usize]].concat();
        let all = [message(3, 1), message(20_000, 7), message(30_000, 7), message(0, 1), message(300, 1)].concat();
        for step in (1..12).chain([1 << 14, 1 << 16]) {
            let mut framing = Framing::default();
            for mut rest in all.chunks(step) {
                while !rest.is_empty() {
                    let is_large = framing.is_in_large();
                    let part = rest.split_off(..framing.advance(rest)).unwrap();
                    assert!(part.iter().all(|byte| (*byte == 7) == is_large), "in steps of {step}");
                }
            }
        }
    }
}
