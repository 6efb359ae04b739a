//! [`RequestBody`]: a wrapper for the body of an HTTP request that applies the memory budget.
//!
//! For gRPC, the wrapper follows the length prefixes of the messages, and holds back a large message from tonic's
//! decoder until it has a [`Reservation`]. Meanwhile, HTTP/2 flow control stops the client from sending more.

use super::{Account, CallerRank, Charge, NoMemory, RESERVED_FROM_BYTES, Reservation, TransportMemory, reservations};
use crate::ResourceOwner;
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

/// Reports what its handler reads to the [`TransportMemory`] of its connection.
pub struct RequestBody {
    body: tonic::body::Body,
    transport: TransportMemory,
    /// Whether the HTTP library may hold bytes of this body that the handler has not read.
    may_have_unread_bytes: bool,
    /// `None` for HTTP/JSON, whose handler makes the reservation.
    gate: Option<MessageGate>,
}

/// The reservation of a call's first large message. The call keeps it until its response begins.
pub type FirstReservation = OnceLock<Arc<Reservation>>;

/// Decides when the bytes of gRPC messages may pass to the decoder.
struct MessageGate {
    owner: ResourceOwner,
    framing: MessageFraming,
    /// Bytes that have arrived and are not passed on yet.
    arrived: Bytes,
    /// Waits for the reservation. It is a separate task, so that a handler that stops polling does not block the queue.
    reservation_task: Option<Task<Result<Reservation, NoMemory>>>,
    /// The reservation of the current message, released when the handler asks for the next one.
    reservation: Option<Arc<Reservation>>,
    first_reservation: Weak<FirstReservation>,
    /// tonic keeps a buffer as large as the largest message.
    buffer_charge: Charge,
    no_memory_status: fn(NoMemory) -> Status,
    /// The call has one message. tonic would ignore further ones, so they are an error.
    has_single_message: bool,
    /// The last byte of the only message waits for the end of the body. Otherwise tonic would hold the decoded message,
    /// which nothing counts, for as long as the client withholds the end.
    last_byte: Option<u8>,
}

impl RequestBody {
    pub fn new(body: tonic::body::Body, transport: TransportMemory) -> RequestBody {
        transport.record_body_start();
        RequestBody { body, transport, may_have_unread_bytes: true, gate: None }
    }

    /// Treats the body as a stream of gRPC messages. If one gets no reservation, the body ends with the status that
    /// `no_memory_status` returns.
    pub(crate) fn with_grpc_messages(
        mut self,
        account: &Account,
        owner: ResourceOwner,
        first_reservation: &Arc<FirstReservation>,
        no_memory_status: fn(NoMemory) -> Status,
        has_single_message: bool,
    ) -> RequestBody {
        self.gate = Some(MessageGate {
            owner,
            framing: MessageFraming::default(),
            arrived: Bytes::new(),
            reservation_task: None,
            reservation: None,
            first_reservation: Arc::downgrade(first_reservation),
            buffer_charge: account.charge(0),
            no_memory_status,
            has_single_message,
            last_byte: None,
        });
        self
    }
}

impl Drop for RequestBody {
    fn drop(&mut self) {
        // The library discards the unread bytes.
        self.transport.record_body_poll(None, self.may_have_unread_bytes);
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let RequestBody { body, transport, may_have_unread_bytes, gate } = self.get_mut();
        if gate.as_ref().is_some_and(MessageGate::is_complete) {
            return Poll::Ready(None);
        }

        loop {
            if let Some(gate) = gate
                && let Some(part) = ready!(gate.poll_part(context))?
            {
                return Poll::Ready(Some(Ok(Frame::data(part))));
            }

            let frame = Pin::new(&mut *body).poll_frame(context);
            let data = if let Poll::Ready(Some(Ok(frame))) = &frame { frame.data_ref() } else { None };
            transport.record_body_poll(data.map(Bytes::len), *may_have_unread_bytes);
            *may_have_unread_bytes = data.is_some();

            match (&mut *gate, data) {
                (Some(gate), Some(data)) => gate.arrived = data.clone(),
                // The body has ended, with or without trailers.
                (Some(gate), None) if matches!(frame, Poll::Ready(None | Some(Ok(_)))) => {
                    let Some(last_byte) = gate.end() else { return frame };
                    return Poll::Ready(Some(Ok(Frame::data(last_byte))));
                }
                _ => return frame,
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.gate.is_none() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        if self.gate.is_none() { self.body.size_hint() } else { SizeHint::new() }
    }
}

impl MessageGate {
    /// Whether the decoder has the whole message of a call that allows only one.
    fn is_complete(&self) -> bool {
        self.has_single_message && self.framing.has_passed_first_message && self.last_byte.is_none()
    }

    /// The next bytes for the decoder. `None` if more must arrive first.
    fn poll_part(&mut self, context: &mut Context<'_>) -> Poll<Result<Option<Bytes>, Status>> {
        if self.last_byte.is_none() {
            ready!(self.poll_update_reservation(context))?;
        } else if !self.arrived.is_empty() {
            return Poll::Ready(Err(Status::invalid_argument("the call has a second message, and allows only one")));
        }

        if self.arrived.is_empty() {
            // Even an empty slice would keep the buffer of the whole frame alive.
            self.arrived = Bytes::new();
            return Poll::Ready(Ok(None));
        }

        let length = self.framing.advance(&self.arrived);
        let mut part = self.arrived.split_to(length);
        if self.has_single_message && self.framing.has_passed_first_message {
            self.last_byte = Some(part[length - 1]);
            part.truncate(length - 1);
        }

        let mut buffered_bytes = 2 * part.len();
        if let Some(reservation) = &self.reservation
            && !self.framing.is_in_large_message()
        {
            // This part completes a large message. If it is the only one, the request is complete only at `end`.
            if !self.has_single_message {
                reservation.mark_request_received();
            }
            buffered_bytes = self.framing.length();
        }
        self.buffer_charge.set(self.buffer_charge.bytes().max(buffered_bytes));
        Poll::Ready(Ok(Some(part)))
    }

    /// Notes the end of the body, and returns the byte that has waited for it.
    fn end(&mut self) -> Option<Bytes> {
        let last = self.last_byte.take()?;
        if let Some(reservation) = &self.reservation {
            reservation.mark_request_received();
        }
        Some(Bytes::from(vec![last]))
    }

    /// Takes a reservation at the start of a large message, and releases it after the end.
    fn poll_update_reservation(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Status>> {
        if !self.framing.is_in_large_message() {
            self.reservation = None;
        } else if self.reservation.is_none() {
            let reservation = Arc::new(ready!(self.poll_reserve(context))?);
            if let Some(first_reservation) = self.first_reservation.upgrade() {
                first_reservation.get_or_init(|| reservation.clone());
            }
            self.reservation = Some(reservation);
        }
        Poll::Ready(Ok(()))
    }

    fn poll_reserve(&mut self, context: &mut Context<'_>) -> Poll<Result<Reservation, Status>> {
        let account = self.buffer_charge.account();
        let bytes = self.framing.length();
        if account.rank() == CallerRank::Unauthenticated {
            let what = format!("the message has {bytes} bytes, and this call allows fewer than {RESERVED_FROM_BYTES}");
            return Poll::Ready(Err(Status::invalid_argument(what)));
        }

        let reservation_task = match &mut self.reservation_task {
            Some(reservation_task) => reservation_task,
            None => match reservations().try_reserve(account, &self.owner, bytes) {
                Some(reservation) => return Poll::Ready(Ok(reservation)),
                None => {
                    let reserving = reservations().reserve(account.clone(), self.owner.clone(), bytes);
                    self.reservation_task.insert(Task::spawn(reserving))
                }
            },
        };

        let reserved = ready!(Pin::new(reservation_task).poll(context));
        self.reservation_task = None;
        Poll::Ready(reserved.map_err(self.no_memory_status))
    }
}

/// The position in a stream of gRPC messages.
#[derive(Default)]
struct MessageFraming {
    head: [u8; HEAD_BYTES],
    /// How many bytes of the next head have passed.
    head_bytes: usize,
    /// How many bytes of the current message have not passed.
    remaining_bytes: usize,
    has_passed_first_message: bool,
}

impl MessageFraming {
    /// The length of the current message.
    fn length(&self) -> usize {
        let [_, length @ ..] = self.head;
        u32::from_be_bytes(length) as usize
    }

    /// Whether the position is inside a message that needs a reservation. An oversized message needs none, because the
    /// decoder refuses it as soon as it sees the length.
    fn is_in_large_message(&self) -> bool {
        self.remaining_bytes > 0 && (RESERVED_FROM_BYTES..=MESSAGE_BYTES_MAX).contains(&self.length())
    }

    /// Advances over `bytes`, and returns how many were consumed. Stops early where the payload of a large message
    /// begins or ends, and at the end of the first message.
    fn advance(&mut self, bytes: &[u8]) -> usize {
        let was_in_large = self.is_in_large_message();
        let had_passed_first_message = self.has_passed_first_message;

        let mut at = 0;
        while at < bytes.len()
            && self.is_in_large_message() == was_in_large
            && self.has_passed_first_message == had_passed_first_message
        {
            if self.remaining_bytes > 0 {
                let passed = self.remaining_bytes.min(bytes.len() - at);
                at += passed;
                self.remaining_bytes -= passed;
            } else {
                self.head[self.head_bytes] = bytes[at];
                at += 1;
                self.head_bytes = (self.head_bytes + 1) % HEAD_BYTES;
                if self.head_bytes == 0 {
                    self.remaining_bytes = self.length();
                }
            }
            if self.remaining_bytes == 0 && self.head_bytes == 0 {
                self.has_passed_first_message = true;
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
            let mut framing = MessageFraming::default();
            for mut rest in all.chunks(step) {
                while !rest.is_empty() {
                    let is_large = framing.is_in_large_message();
                    let part = rest.split_off(..framing.advance(rest)).unwrap();
                    assert!(part.iter().all(|byte| (*byte == 7) == is_large), "in steps of {step}");
                }
            }
        }
    }
}
