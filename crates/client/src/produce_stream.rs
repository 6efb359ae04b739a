//! A stream of produce requests to one node, with many requests in flight at the same time.
//!
//! [`ProduceSender`] takes a permit from a semaphore for each request, and passes it to [`ProduceResults`], which
//! releases it with the response. The permits thus limit the requests in flight, and tell the receiving half how many
//! responses to expect.

use crate::bookmarks::CallBookmarks;
use crate::client::Client;
use crate::conditions::Conditions;
use crate::error::Error;
use crate::options::Options;
use crate::produced::{Produced, checked_request, result_of_response};
use crate::target::Target;
use seedlog_api::v1::{Bookmark, ProduceRequest, ProduceResponse, Record};
use seedlog_records::Compression;
use seedlog_runtime::clock;
use seedlog_runtime::rpc::wire;
use seedlog_trace::Context;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

/// How many requests of a stream belong to the client's span.
const TRACED_REQUESTS_MAX: u32 = 100;

/// Sends the requests of a produce stream.
#[derive(Debug)]
pub struct ProduceSender {
    requests: mpsc::Sender<ProduceRequest>,
    /// Has a permit for each further request that may be in flight. Closed when the stream has failed.
    free_permits: Arc<Semaphore>,
    /// The permit of each request sent, in order.
    sent_permits: mpsc::UnboundedSender<OwnedSemaphorePermit>,
    /// See [`Options::continue_on_error`].
    continue_on_error: bool,
    compression: Compression,
    target: Target,
    /// The bookmarks from before the stream. Each request has them, because the stream may continue after a refusal.
    bookmarks: Vec<Bookmark>,
    parent_span: Option<Context>,
    traced_requests_left: u32,
}

/// The results of a produce stream: one for each request, in the same order.
#[derive(Debug)]
pub struct ProduceResults {
    node_address: Arc<str>,
    responses: Streaming<ProduceResponse>,
    bookmarks: CallBookmarks,
    free_permits: Arc<Semaphore>,
    sent_permits: mpsc::UnboundedReceiver<OwnedSemaphorePermit>,
    response_timeout: Duration,
    /// Kept here, so that a cancelled [`ProduceResults::next`] loses neither the request nor its deadline.
    awaited_request: Option<AwaitedRequest>,
    /// What arrived for the awaited request before its permit did.
    early_response: Option<Result<ProduceResponse, Error>>,
    /// Once the stream has failed, the result of all remaining requests.
    stream_error: Option<Error>,
    /// Why the stream ended while no request was outstanding.
    idle_error: Option<Error>,
}

/// The request whose response is next.
#[derive(Debug)]
struct AwaitedRequest {
    _permit: OwnedSemaphorePermit,
    deadline: clock::Instant,
}

impl Client {
    /// Opens a stream of produce requests, which need not wait for each other's responses. Drop the sender after the
    /// last request; the results then end after the last response.
    pub async fn produce_stream(&self) -> Result<(ProduceSender, ProduceResults), Error> {
        let Options { response_timeout, continue_on_error, compression, in_flight_max, .. } = self.options;
        let in_flight_max = in_flight_max.clamp(1, u32::MAX as usize);
        let bookmarks = self.call_bookmarks();

        // The channel has space for all requests in flight, so that the transport can write several at once.
        let (requests, request_receiver) = mpsc::channel(in_flight_max);
        let request = self.request(ReceiverStream::new(request_receiver))?;
        let mut log = self.log.clone();
        let call = self.watch_for_leader_hint(log.produce_stream(request));
        let responses = self.with_timeout(response_timeout, call).await?;

        let free_permits = Arc::new(Semaphore::new(in_flight_max));
        let (permit_sender, permit_receiver) = mpsc::unbounded_channel();
        let sender = ProduceSender {
            requests,
            free_permits: free_permits.clone(),
            sent_permits: permit_sender,
            continue_on_error,
            compression,
            target: self.target.clone(),
            bookmarks: bookmarks.for_request(),
            parent_span: self.trace.clone(),
            traced_requests_left: TRACED_REQUESTS_MAX,
        };
        let results = ProduceResults {
            node_address: self.address.clone(),
            responses,
            bookmarks,
            free_permits,
            sent_permits: permit_receiver,
            response_timeout,
            awaited_request: None,
            early_response: None,
            stream_error: None,
            idle_error: None,
        };
        Ok((sender, results))
    }
}

impl ProduceSender {
    /// Sends `records` as one atomic batch, as soon as fewer than [`Options::in_flight_max`] requests are in flight.
    /// [`ProduceResults::next`] returns the result.
    ///
    /// # Errors
    /// If the batch was not sent. There is no result for it then.
    pub async fn send(&mut self, records: Vec<Record>) -> Result<(), Error> {
        self.send_if(records, &Conditions::default()).await
    }

    /// Like [`ProduceSender::send`], but the records are appended only if the conditions hold.
    ///
    /// # Errors
    /// Those of [`ProduceSender::send`].
    pub async fn send_if(&mut self, records: Vec<Record>, conditions: &Conditions) -> Result<(), Error> {
        self.send_request(conditions.request(&records, self.compression)?).await
    }

    /// Sends the next requests to this partition.
    pub fn set_partition(&mut self, number: u32) {
        self.target.partition = Some(number);
    }

    /// Like [`ProduceSender::send`], with all fields of the request but its topic, partition and bookmarks.
    ///
    /// # Errors
    /// Those of [`ProduceSender::send`].
    pub async fn send_request(&mut self, request: ProduceRequest) -> Result<(), Error> {
        let mut request =
            ProduceRequest { errors_in_answers: self.continue_on_error, ..self.target.apply_to_produce(request) };
        request.bookmarks.clone_from(&self.bookmarks);
        if let Some(span) = &self.parent_span
            && self.traced_requests_left > 0
        {
            request.traceparent = span.traceparent();
            request.tracestate = span.tracestate().to_owned();
            self.traced_requests_left -= 1;
        }
        let request = checked_request(request)?;

        let permit = self.free_permits.clone().acquire_owned().await.map_err(|_| Error::StreamEnded)?;
        let slot = self.requests.reserve().await.map_err(|_| Error::StreamEnded)?;

        // The permit goes first, so that a response never comes before its permit. The send fails if the results were
        // dropped: then no caller waits for this one.
        _ = self.sent_permits.send(permit);
        slot.send(request);
        Ok(())
    }

    /// The next request belongs to `span`.
    pub(crate) fn set_next_span(&mut self, span: Context) {
        self.parent_span = Some(span);
        self.traced_requests_left = 1;
    }
}

impl ProduceResults {
    /// Waits for the result of the next request. Dropping the future loses no result.
    ///
    /// Returns `None` after the last result if the sender was dropped. Also returns `None` once if the stream ends
    /// while no request is outstanding: see [`ProduceResults::take_ended_idle`]. After the stream has failed, the
    /// outcome of the remaining requests is unknown ([`Error::outcome`]).
    pub async fn next(&mut self) -> Option<Result<Produced, Error>> {
        let deadline = match &self.awaited_request {
            Some(request) => request.deadline,
            None => {
                let permit = self.next_request().await?;
                let deadline = clock::now() + self.response_timeout;
                self.awaited_request = Some(AwaitedRequest { _permit: permit, deadline });
                deadline
            }
        };

        let result = self.receive(deadline).await;
        self.awaited_request = None;
        Some(result.map_err(|error| error.at_node(&self.node_address)))
    }

    /// Why the stream ended, if it ended while no request was outstanding. The sender accepts no more requests. A
    /// request that was sent at the same moment still gets a result.
    pub fn take_ended_idle(&mut self) -> Option<Error> {
        self.idle_error.take()
    }

    /// Waits for the next request. Also listens to the stream, because an idle sender would not notice that the node
    /// is gone.
    async fn next_request(&mut self) -> Option<OwnedSemaphorePermit> {
        if self.stream_error.is_some() {
            return self.sent_permits.recv().await;
        }

        let received = seedlog_runtime::select! {
            permit = self.sent_permits.recv() => return permit,
            received = next_response(&mut self.responses) => received,
        };
        // A request was sent at the same moment: this is its response.
        if let Ok(permit) = self.sent_permits.try_recv() {
            self.early_response = Some(received);
            return Some(permit);
        }

        let error = match received {
            Ok(_) => Error::BadResponse { what: "a response without a request" },
            Err(error) => error.at_node(&self.node_address),
        };
        self.free_permits.close();
        self.stream_error = Some(Error::StreamBroken { why: error.to_string() });
        self.idle_error = Some(error);
        None
    }

    /// Waits for the result of the awaited request.
    async fn receive(&mut self, deadline: clock::Instant) -> Result<Produced, Error> {
        if let Some(stream_error) = &self.stream_error {
            return Err(stream_error.clone());
        }

        let received = match self.early_response.take() {
            Some(received) => received,
            None => match clock::timeout(deadline - clock::now(), next_response(&mut self.responses)).await {
                Ok(received) => received,
                Err(_) => Err(Error::Deadline { after: self.response_timeout }),
            },
        };
        let error = match received {
            Ok(response) => {
                self.bookmarks.note_response(response.bookmark);
                return result_of_response(wire(response)?);
            }
            // An error of the transport does not show whether the node has handled this request.
            Err(error @ (Error::Status { .. } | Error::ConnectionBroken)) => {
                Error::StreamBroken { why: error.to_string() }
            }
            // A node sends its error after the responses to earlier requests, so it belongs to this request.
            Err(error) => error,
        };

        self.free_permits.close();
        // The error says nothing about later requests, which may already have reached the node.
        self.stream_error = Some(match &error {
            Error::Server(refused) => Error::StreamBroken { why: format!("an earlier request failed: {refused}") },
            error => error.clone(),
        });
        Err(error)
    }
}

/// Reads the next response. The end of the stream is an error.
async fn next_response(responses: &mut Streaming<ProduceResponse>) -> Result<ProduceResponse, Error> {
    responses.message().await?.ok_or_else(|| Error::StreamBroken { why: "the node closed the stream".to_owned() })
}

impl Drop for ProduceResults {
    /// Ends the sender, which would otherwise wait forever for a permit.
    fn drop(&mut self) {
        self.free_permits.close();
    }
}
