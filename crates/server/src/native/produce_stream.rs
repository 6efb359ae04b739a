//! `log.v1.ProduceStream`: proposes requests as they arrive, and responds to them in order.
//!
//! A request does not wait for the responses to earlier ones, so the requests of one stream share writes and syncs with
//! each other and with those of other clients. At most `in_flight_max` requests are outstanding.
//!
//! **Errors.** If a request set `errors_in_answers`, its response carries the `error`, and the stream continues. The
//! clients of the book do not know this field and would read such a response as success at offset 0. For them the
//! stream ends with the error as its status, after the responses to all earlier requests. Requests after a refused one
//! are not proposed. Requests that were already in flight when an earlier one failed get no response: the client does
//! not know their outcome.
//!
//! **Topics.** For the whole stream, a name means the topic that had it at its first use. A second try with another
//! topic would change the order of the records. So the leader confirms the name at its first use.

use crate::call::{Call, Method};
use crate::native::produce::produce_response;
use crate::open::Target;
use crate::service::Service;
use crate::write::{ProposedWrite, Write};
use futures_util::{Stream, StreamExt as _};
use seedlog_api::v1::{ProduceRequest, ProduceResponse};
use seedlog_api::{ApiError, DEFAULT_TOPIC};
use seedlog_auth::Permission;
use seedlog_state::topics::TopicId;
use seedlog_trace::TRACEPARENT;
use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::Poll;
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;
use tonic::Status;

/// The memory of an outstanding request, without its records.
const QUEUED_BYTES: usize = 1 << 10;

type StreamItem = Result<ProduceResponse, Status>;

/// A request whose response is due. Most are outcomes, and a box for each would cost more than the space.
#[allow(clippy::large_enum_variant)]
enum Due {
    /// Raft has the request.
    Outcome { proposed: Proposed, topic: String, errors_in_answers: bool, call: Call },
    /// The response is known already, because the request was refused.
    Refused(StreamItem),
}

struct Proposed {
    write: ProposedWrite,
    target: Target,
}

impl Due {
    fn ends_stream(&self) -> bool {
        matches!(self, Due::Refused(Err(_)))
    }
}

/// Proposes requests until the stream of requests ends, the node stops, or a request fails and ends the stream. Then
/// responds to what is in flight. Returns early if the client no longer listens.
///
/// This runs as a task of its own and not as a stream that the transport polls. A client that does not read its
/// responses must not stop the progress of its proposals, since they may hold a place in a queue that all clients
/// share.
///
/// Proposed requests make progress by themselves. So the task waits only for the first one in flight: when that one is
/// complete, most of the later ones are complete too, and they did not wake the task.
pub(crate) async fn pump<S>(service: Service, requests: S, responses: mpsc::Sender<StreamItem>)
where
    S: Stream<Item = Result<ProduceRequest, Status>> + Send,
{
    let mut requests = pin!(requests);
    // One proposal at a time keeps the order of the records even when a proposal has to wait for space in the queue.
    let mut proposing = pin!(none_from(|(request, call)| service.propose(request, call)));
    let mut first = pin!(none_from(|due| service.respond(due)));
    let mut behind: VecDeque<Due> = VecDeque::new();
    let mut unsent: VecDeque<StreamItem> = VecDeque::new();
    let mut topic_ids: BTreeMap<String, TopicId> = BTreeMap::new();
    // Whether the request in `proposing` is the first one for its name.
    let mut is_new_name = false;
    let mut taking = true;
    let mut queues = service.caller().account.charge(0);

    loop {
        queues.set((behind.capacity() + unsent.capacity() + topic_ids.len()) * QUEUED_BYTES);
        while let Some(response) = unsent.pop_front() {
            let last = response.is_err();
            match responses.try_send(response) {
                Ok(()) if !last => {}
                Ok(()) | Err(TrySendError::Closed(_)) => return,
                Err(TrySendError::Full(response)) => {
                    unsent.push_front(response);
                    break;
                }
            }
        }

        if first.is_none()
            && let Some(due) = behind.pop_front()
        {
            first.set(Some(service.respond(due)));
        }
        if taking && proposing.is_none() && service.stopping().is_set() {
            taking = false;
            behind.push_back(Due::Refused(Err(ApiError::ShuttingDown.into())));
            continue;
        }
        if !taking && proposing.is_none() && first.is_none() && unsent.is_empty() {
            return;
        }

        let in_flight = behind.len() + unsent.len() + usize::from(first.is_some());
        let has_capacity = in_flight < service.limits().in_flight_max;
        seedlog_runtime::select! {
            due = in_place(&mut proposing), if proposing.is_some() => {
                proposing.set(None);
                // The refusal ends the stream: propose nothing after it.
                taking &= !due.ends_stream();
                if is_new_name && let Due::Outcome { proposed, topic, .. } = &due {
                    topic_ids.insert(topic.clone(), proposed.target.topic_id);
                }
                behind.push_back(due);
            }
            request = requests.next(), if taking && proposing.is_none() && has_capacity => match request {
                Some(Ok(mut request)) => {
                    let header = |name| Some(if name == TRACEPARENT { &*request.traceparent } else { &request.tracestate });
                    let call = service.begin_call(Method::ProduceStream, header);
                    request.topic_id = request.topic_id.or_else(|| topic_ids.get(&request.topic).copied());
                    is_new_name = request.topic_id.is_none();
                    proposing.set(Some(service.propose(request, call)));
                }
                Some(Err(status)) => {
                    // The request was malformed, unless the connection broke off.
                    if let Some(error) = ApiError::from_status(&status) {
                        service.begin_call(Method::ProduceStream, |_| None).end(Some(&error));
                    }
                    taking = false;
                    behind.push_back(Due::Refused(Err(status)));
                }
                None => taking = false,
            },
            response = in_place(&mut first), if first.is_some() => {
                first.set(None);
                taking &= response.is_ok();
                unsent.push_back(response);
            }
            permit = responses.reserve(), if !unsent.is_empty() => {
                let Ok(permit) = permit else { return };
                let Some(response) = unsent.pop_front() else { return };
                let last = response.is_err();
                permit.send(response);
                if last {
                    return;
                }
            }
            () = service.stopping().wait(), if taking && proposing.is_none() => {}
            () = responses.closed() => return,
        }
    }
}

/// An empty slot for the future that `make` returns, whose type has no name.
fn none_from<T, F>(_make: impl FnOnce(T) -> F) -> Option<F> {
    None
}

/// Polls the future in the slot, which must not be empty, and leaves it there.
async fn in_place<F: Future>(slot: &mut Pin<&mut Option<F>>) -> F::Output {
    poll_fn(|context| match slot.as_mut().as_pin_mut() {
        Some(future) => future.poll(context),
        None => Poll::Pending,
    })
    .await
}

impl Service {
    /// Proposes the batch. Returns the response that is due.
    async fn propose(&self, mut request: ProduceRequest, call: Call) -> Due {
        let mut topic = std::mem::take(&mut request.topic);
        let errors_in_answers = request.errors_in_answers;
        // The name outlives the request's reservation. If the message has the field twice, the name has the capacity of
        // the longer value.
        topic.shrink_to_fit();

        match self.validate_and_propose(&topic, request, &call).await {
            Ok(proposed) => Due::Outcome { proposed, topic, errors_in_answers, call },
            Err(refused) => Due::Refused(failure(refused, errors_in_answers, call)),
        }
    }

    async fn validate_and_propose(
        &self,
        topic: &str,
        request: ProduceRequest,
        call: &Call,
    ) -> Result<Proposed, ApiError> {
        let opened = call.log_span().in_scope(|| self.open(Permission::WRITE, topic))?;
        let is_certain = request.topic_id.is_some() || opened.name() == DEFAULT_TOPIC;
        let request = self.validate(opened, request).await?;
        let target = if is_certain { request.target().await? } else { Box::pin(request.confirmed_target()).await? };

        let write = Write::new(self, topic, request.append).propose(&target.partition, call.trace()).await?;
        Ok(Proposed { write, target })
    }

    async fn respond(&self, due: Due) -> StreamItem {
        match due {
            Due::Refused(response) => response,
            Due::Outcome { proposed, topic, errors_in_answers, call } => {
                match proposed.write.outcome(self, &topic).await {
                    Ok(produced) => {
                        call.end(None::<&ApiError>);
                        Ok(produce_response(produced, &proposed.target))
                    }
                    Err(error) => failure(error, errors_in_answers, call),
                }
            }
        }
    }
}

/// Ends the call, and returns its response.
fn failure(error: ApiError, errors_in_answers: bool, call: Call) -> StreamItem {
    call.end(Some(&error));
    if errors_in_answers {
        Ok(ProduceResponse { error: Some(error.to_stream_error()), ..ProduceResponse::default() })
    } else {
        Err(error.into())
    }
}
