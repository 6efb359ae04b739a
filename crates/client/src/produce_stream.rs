//! A stream of produce requests to one node, with many requests in flight at the same time.
//!
//! [`ProduceSender`] takes a permit from a semaphore for each request, and passes it to [`ProduceResults`], which
//! releases it with the response. The permits thus limit the requests in flight, and tell the receiving half how many
//! responses to expect.

use crate::bookmarks::CallBookmarks;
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
use tonic::{Status, Streaming};

/// Sends the requests of a produce stream.
#[derive(Debug)]
pub struct ProduceSender {
    requests: mpsc::Sender<ProduceRequest>,
    /// One permit for each request sent, in order: [`ProduceResults`] returns a result for each.
    sent: mpsc::UnboundedSender<OwnedSemaphorePermit>,
    /// Has a permit for each request that may be in flight. Closed when the stream has failed.
    window: Arc<Semaphore>,
    /// See [`Options::continue_on_error`].
    continue_on_error: bool,
    compression: Compression,
    target: Target,
    /// The bookmarks from before the stream. Each request has them, because the stream may continue after a refusal.
    bookmarks: Vec<Bookmark>,
    /// The parent span, and the number of further requests to trace in it.
    trace: Option<(Context, u32)>,
}

/// How many requests of a stream belong to the client's span.
const TRACED_REQUESTS_MAX: u32 = 100;

/// The results of a produce stream: one for each request, in the same order.
#[derive(Debug)]
pub struct ProduceResults {
    /// The address of the node.
    address: Arc<str>,
    responses: Streaming<ProduceResponse>,
    bookmarks: CallBookmarks,
    sent: mpsc::UnboundedReceiver<OwnedSemaphorePermit>,
    window: Arc<Semaphore>,
    response_timeout: Duration,
    /// The request whose response is next, and the deadline of the response.
    awaited_request: Option<(OwnedSemaphorePermit, clock::Instant)>,
    /// A message that arrived before the request that it belongs to was read from `sent`.
    early_message: Option<StreamMessage>,
    /// Why no further response can come.
    stream_error: Option<Error>,
    /// Why the stream ended while no request was outstanding.
    ended_idle: Option<Error>,
}

type StreamMessage = Result<Option<ProduceResponse>, Status>;

/// Opens a stream. `call` gives the requests to the transport, and returns the responses.
pub(crate) async fn open<F: Future<Output = Result<Streaming<ProduceResponse>, Error>>>(
    address: Arc<str>,
    options: &Options,
    target: Target,
    trace: Option<Context>,
    bookmarks: CallBookmarks,
    call: impl FnOnce(ReceiverStream<ProduceRequest>) -> F,
) -> Result<(ProduceSender, ProduceResults), Error> {
    let in_flight_max = u32::try_from(options.in_flight_max.max(1)).unwrap_or(u32::MAX);
    // The channel has space for all requests in flight, so that the transport can write several to the socket at once.
    let (requests, request_receiver) = mpsc::channel(in_flight_max as usize);
    let (sent, sent_in_order) = mpsc::unbounded_channel();
    let window = Arc::new(Semaphore::new(in_flight_max as usize));
    let Options { response_timeout, continue_on_error, compression, .. } = *options;

    let results = ProduceResults {
        address,
        responses: call(ReceiverStream::new(request_receiver)).await?,
        bookmarks,
        sent: sent_in_order,
        window: window.clone(),
        response_timeout,
        awaited_request: None,
        early_message: None,
        stream_error: None,
        ended_idle: None,
    };

    let trace = trace.map(|span| (span, TRACED_REQUESTS_MAX));
    let bookmarks = results.bookmarks.for_request();
    Ok((ProduceSender { requests, sent, window, continue_on_error, compression, target, bookmarks, trace }, results))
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
        if let Some((span, left)) = &mut self.trace
            && *left > 0
        {
            request.traceparent = span.traceparent();
            request.tracestate = span.tracestate().to_owned();
            *left -= 1;
        }
        let request = checked_request(request)?;

        let permit = self.window.clone().acquire_owned().await.map_err(|_| Error::StreamEnded)?;
        let slot = self.requests.reserve().await.map_err(|_| Error::StreamEnded)?;

        // The permit goes first, so that a response never comes before its permit. The send fails if the results were
        // dropped: then no caller waits for this one.
        _ = self.sent.send(permit);
        slot.send(request);
        Ok(())
    }

    /// The next request belongs to `span`.
    pub(crate) fn set_next_span(&mut self, span: Context) {
        self.trace = Some((span, 1));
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
            Some((_, deadline)) => *deadline,
            None => {
                let permit = self.next_request().await?;
                let deadline = clock::now() + self.response_timeout;
                self.awaited_request = Some((permit, deadline));
                deadline
            }
        };

        let result = self.receive(deadline).await;
        self.awaited_request = None;
        Some(result.map_err(|error| error.at_node(&self.address)))
    }

    /// Why the stream ended, if it ended while no request was outstanding. The sender accepts no more requests. A
    /// request that was sent at the same moment still gets a result.
    pub fn take_ended_idle(&mut self) -> Option<Error> {
        self.ended_idle.take()
    }

    /// Waits for the next request. Also listens to the stream, because an idle sender would not notice that the node
    /// is gone.
    async fn next_request(&mut self) -> Option<OwnedSemaphorePermit> {
        if self.stream_error.is_some() || self.early_message.is_some() {
            return self.sent.recv().await;
        }

        seedlog_runtime::select! {
            permit = self.sent.recv() => return permit,
            received = self.responses.message() => self.early_message = Some(received),
        }
        // A request was sent at the same moment: the message is its response.
        if let Ok(permit) = self.sent.try_recv() {
            return Some(permit);
        }

        let why = match self.early_message.take() {
            Some(Ok(Some(_))) => Error::BadResponse { what: "a response without a request" },
            Some(Err(status)) => Error::from(status).at_node(&self.address),
            Some(Ok(None)) | None => Error::StreamBroken { why: "the node closed the stream".to_owned() },
        };
        self.window.close();
        self.stream_error = Some(Error::StreamBroken { why: why.to_string() });
        self.ended_idle = Some(why);
        None
    }

    async fn receive(&mut self, deadline: clock::Instant) -> Result<Produced, Error> {
        if let Some(stream_error) = &self.stream_error {
            return Err(stream_error.clone());
        }

        let received = match self.early_message.take() {
            Some(early_message) => Ok(early_message),
            None => clock::timeout(deadline - clock::now(), self.responses.message()).await,
        };
        let error = match received {
            Ok(Ok(Some(response))) => {
                self.bookmarks.note_response(response.bookmark);
                return result_of_response(wire(response)?);
            }
            Ok(Ok(None)) => Error::StreamBroken { why: "the node closed the stream".to_owned() },
            // The node sends the error after the responses to earlier requests, so it belongs to this request.
            Ok(Err(status)) => match Error::from(status) {
                error @ Error::Server(_) => error,
                error => Error::StreamBroken { why: error.to_string() },
            },
            Err(_) => Error::Deadline { after: self.response_timeout },
        };

        self.window.close();
        // The error says nothing about later requests, which may already have reached the node.
        self.stream_error = Some(match &error {
            Error::Server(refused) => Error::StreamBroken { why: format!("an earlier request failed: {refused}") },
            error => error.clone(),
        });
        Err(error)
    }
}

impl Drop for ProduceResults {
    /// Ends the sender, which would otherwise wait forever for a permit.
    fn drop(&mut self) {
        self.window.close();
    }
}
