//! Metrics, traces and the request log for client calls, over gRPC, HTTP or the Kafka protocol. Each call is
//! represented by a [`Call`], which records itself when it is dropped.
//!
//! A call begins when its request arrives, and ends with the response. Each request of a produce stream is one call. A
//! tail, scrub or backup is one call until its stream ends. A call that is dropped without a response was cancelled.
//!
//! When a call ends, the tracer decides whether to keep its trace. If so, this module exports the span of the call, and
//! the `raft` crate adds the spans of any entry that the call proposed.

use futures_util::Stream;
use seedlog_api::ApiError;
use seedlog_kafka::Api;
use seedlog_runtime::Mutex;
use seedlog_runtime::clock::{self, Instant};
#[cfg(feature = "http")]
use seedlog_runtime::histogram::Distribution;
use seedlog_runtime::histogram::Histogram;
use seedlog_runtime::rpc::Caller;
use seedlog_trace::{self as trace, Context, SpanKind, TRACEPARENT, TRACESTATE, Tracer};
use std::array;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{self, Poll};
use tonic::Code;

/// The target of the request log, which has a line for each call. `--log info,requests=debug` switches it on.
const REQUEST_LOG_TARGET: &str = "requests";

/// The names of the gRPC codes, by number.
const CODE_NAMES: [&str; 17] = [
    "OK",
    "CANCELLED",
    "UNKNOWN",
    "INVALID_ARGUMENT",
    "DEADLINE_EXCEEDED",
    "NOT_FOUND",
    "ALREADY_EXISTS",
    "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED",
    "FAILED_PRECONDITION",
    "ABORTED",
    "OUT_OF_RANGE",
    "UNIMPLEMENTED",
    "INTERNAL",
    "UNAVAILABLE",
    "DATA_LOSS",
    "UNAUTHENTICATED",
];

pub fn code_name(code: Code) -> &'static str {
    CODE_NAMES[code as usize]
}

macro_rules! methods {
    ($($method:ident),* $(,)?) => {
        /// The methods of `log.v1`, and Kafka's APIs. An HTTP request counts as the method that does the same.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Method {
            $($method,)*
            Kafka(Api),
        }

        const GRPC_METHODS: &[Method] = &[$(Method::$method),*];

        impl Method {
            fn name(self) -> &'static str {
                match self {
                    $(Method::$method => stringify!($method),)*
                    Method::Kafka(api) => api.method(),
                }
            }
        }
    };
}

methods!(
    Produce,
    ProduceStream,
    Consume,
    ConsumeStream,
    Search,
    GetServers,
    RegisterProducer,
    CreateTopic,
    ListTopics,
    DescribeTopic,
    SetTopic,
    GetTopicDefaults,
    SetTopicDefaults,
    DeleteTopic,
    Trim,
    ContinueAt,
    ListTransactions,
    AbortTransaction,
    GetOffsets,
    CommitOffsets,
    ListGroups,
    DescribeGroup,
    DeleteGroup,
    SetShareGroup,
    SetUser,
    ListUsers,
    DeleteUser,
    CreateAcls,
    ListAcls,
    DeleteAcls,
    CheckAccess,
    SetQuota,
    ListQuotas,
    ListClients,
    SurveyServers,
    RemoveServer,
    ReplaceServer,
    TransferLeader,
    RaiseFeatureLevel,
    CompactDeleted,
    EraseDeleted,
    GetErasure,
    SetErasureDelay,
    VerifyTier,
    ClaimTier,
    SetLogLevels,
    Diagnose,
    Scrub,
    Backup,
    ReportBackup,
);

impl Method {
    /// The method of `log.v1` at this path, `/SERVICE/METHOD`.
    pub fn from_path(path: &str) -> Option<Method> {
        let (_, name) = path.strip_prefix("/log.v1.")?.split_once('/')?;
        GRPC_METHODS.iter().copied().find(|method| method.name() == name)
    }

    fn all() -> impl Iterator<Item = Method> {
        GRPC_METHODS.iter().copied().chain(Api::ALL.iter().copied().map(Method::Kafka))
    }

    /// The position in [`Method::all`].
    fn index(self) -> usize {
        Method::all().take_while(|method| *method != self).count()
    }

    /// Whether the response is a long stream, whose duration says nothing about the node's latency.
    fn is_long_running_stream(self) -> bool {
        matches!(self, Method::ConsumeStream | Method::Scrub | Method::VerifyTier | Method::Backup)
    }
}

/// Counts and durations of the calls that this node has completed.
pub struct CallMetrics {
    methods: [MethodCounters; GRPC_METHODS.len() + Api::ALL.len()],
    /// How many calls failed, by the reason in their errors.
    failures_by_reason: Mutex<BTreeMap<Cow<'static, str>, u64>>,
    tracer: Tracer,
}

struct MethodCounters {
    by_code: [AtomicU64; CODE_NAMES.len()],
    durations: Histogram,
}

/// A snapshot of the counters of one method, for `/metrics`.
#[cfg(feature = "http")]
pub struct MethodCounts {
    pub method: &'static str,
    /// How many calls ended with each code. Codes without a call are left out, except OK.
    pub by_code: Vec<(&'static str, u64)>,
    /// Excludes the calls that were [marked as waiting](Call::mark_as_waiting).
    pub durations: Distribution,
}

impl CallMetrics {
    pub fn new(tracer: Tracer) -> CallMetrics {
        let new_counters =
            |_| MethodCounters { by_code: array::from_fn(|_| AtomicU64::new(0)), durations: Histogram::of_durations() };
        CallMetrics { methods: array::from_fn(new_counters), failures_by_reason: Mutex::default(), tracer }
    }
}

#[cfg(feature = "http")]
impl CallMetrics {
    pub fn by_method(&self) -> impl Iterator<Item = MethodCounts> {
        self.methods.iter().zip(Method::all().map(Method::name)).map(|(counters, method)| {
            let by_code =
                CODE_NAMES.into_iter().zip(counters.by_code.iter().map(|count| count.load(Ordering::Relaxed)));
            MethodCounts {
                method,
                by_code: by_code.filter(|(code, count)| *count > 0 || *code == code_name(Code::Ok)).collect(),
                durations: counters.durations.now(),
            }
        })
    }

    /// How many calls failed, by the reason in their errors.
    pub fn failures_by_reason(&self) -> BTreeMap<Cow<'static, str>, u64> {
        self.failures_by_reason.lock().clone()
    }
}

/// An error that ends a call.
pub trait CallError {
    /// The gRPC code, and the reason as in `docs/reference/errors.md`.
    fn code_and_reason(&self) -> (Code, Cow<'static, str>);
}

impl CallError for ApiError {
    fn code_and_reason(&self) -> (Code, Cow<'static, str>) {
        (self.code(), self.reason().into())
    }
}

/// One call, from the arrival of its request on.
#[must_use = "a call that is dropped counts as cancelled"]
pub struct Call {
    metrics: Arc<CallMetrics>,
    method: Method,
    began: Instant,
    /// `Cancelled` until the call has its response.
    code: Code,
    /// Why the call failed. The error's text may quote the request, so a trace does not get it.
    reason: Cow<'static, str>,
    /// `None` if the node does not trace.
    trace: Option<Arc<trace::Call>>,
    is_waiting: bool,
    /// `None` if the request log is off.
    log_fields: Option<Box<LogFields>>,
}

struct LogFields {
    caller: Caller,
    trace_id: Option<u128>,
}

impl Call {
    /// Starts timing a call. `header` looks up a request header by name, and is used for the W3C Trace Context.
    pub fn begin<'a>(
        metrics: Arc<CallMetrics>,
        caller: &Caller,
        method: Method,
        header: impl Fn(&'static str) -> Option<&'a str>,
    ) -> Call {
        let began = clock::now();
        let is_logged = tracing::enabled!(target: REQUEST_LOG_TARGET, tracing::Level::DEBUG);
        let parent = header(TRACEPARENT).filter(|_| metrics.tracer.is_on() || is_logged);
        let parent = parent.and_then(|parent| Context::parse(parent, header(TRACESTATE).unwrap_or_default()));
        let given_id = parent.as_ref().map(|parent| parent.trace_id);
        let trace = metrics.tracer.begin(parent, began).map(Arc::new);
        let trace_id = trace.as_ref().map(|call| call.context.trace_id).or(given_id);
        let log_fields = is_logged.then(|| Box::new(LogFields { caller: caller.clone(), trace_id }));
        let mut call = Call {
            metrics,
            method,
            began,
            code: Code::Cancelled,
            reason: "CANCELLED".into(),
            trace,
            is_waiting: false,
            log_fields,
        };
        if method.is_long_running_stream() {
            call.mark_as_waiting();
        }
        call
    }

    /// Excludes the call from the latency histogram, because the client has asked the node to wait, as in a long poll.
    pub fn mark_as_waiting(&mut self) {
        self.is_waiting = true;
        self.trace = self.trace.take().map(|call| Arc::new(Arc::unwrap_or_clone(call).waiting()));
    }

    pub fn trace(&self) -> Option<&Arc<trace::Call>> {
        self.trace.as_ref()
    }

    /// Returns a span that adds the trace id to the log lines of this call. The span is disabled unless the trace is
    /// sampled, because the id might otherwise refer to a trace that is never exported.
    pub fn log_span(&self) -> tracing::Span {
        let sampled = self.trace.as_ref().filter(|call| call.context.sampled);
        sampled.map_or_else(tracing::Span::none, |call| {
            tracing::error_span!("call", trace_id = format!("{:032x}", call.context.trace_id))
        })
    }

    /// Ends the call, as failed if there is an `error` and as successful otherwise.
    pub fn end(mut self, error: Option<&impl CallError>) {
        self.code = match error {
            None => Code::Ok,
            Some(error) => {
                let (code, reason) = error.code_and_reason();
                self.reason = reason.clone();
                *self.metrics.failures_by_reason.lock().entry(reason).or_default() += 1;
                code
            }
        };
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        let CallMetrics { methods, tracer, .. } = &*self.metrics;
        let ended = clock::now();
        let kept = self.trace.as_ref().and_then(|call| tracer.end(call, ended));
        let counters = &methods[self.method.index()];
        counters.by_code[self.code as usize].fetch_add(1, Ordering::Relaxed);
        if !self.is_waiting {
            let trace_id = kept.as_ref().map(|kept| kept.call.context.trace_id);
            counters.durations.record_traced_duration(ended - self.began, trace_id);
        }
        if let Some(LogFields { caller, trace_id }) = self.log_fields.as_deref() {
            tracing::debug!(
                target: REQUEST_LOG_TARGET,
                method = self.method.name(),
                caller = caller.identity.as_ref().map(|identity| identity.subject.as_str()),
                address = caller.address.map(tracing::field::display),
                code = code_name(self.code),
                reason = (self.code != Code::Ok).then_some(&*self.reason),
                duration_us = (ended - self.began).as_micros() as u64,
                trace_id = trace_id.map(|id| format!("{id:032x}")),
                "a call has ended"
            );
        }
        if let Some(kept) = kept {
            let error = (self.code != Code::Ok).then(|| self.reason.to_string());
            tracer.export(vec![kept.span(self.method.name(), SpanKind::Server, vec![], error)]);
        }
    }
}

/// Wraps a stream of responses, and ends its call when the stream ends or yields an error.
pub struct CallStream<S> {
    responses: Pin<Box<S>>,
    /// `None` once the call has ended.
    call: Option<Call>,
}

impl<S> CallStream<S> {
    pub fn new(responses: S, call: Option<Call>) -> CallStream<S> {
        CallStream { responses: Box::pin(responses), call }
    }
}

impl<T, E: CallError, S: Stream<Item = Result<T, E>>> Stream for CallStream<S> {
    type Item = Result<T, E>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut task::Context<'_>) -> Poll<Option<Result<T, E>>> {
        let response = self.responses.as_mut().poll_next(context);
        let error = match &response {
            Poll::Ready(None) => None,
            Poll::Ready(Some(Err(error))) => Some(error),
            _ => return response,
        };
        if let Some(call) = self.call.take() {
            call.end(error);
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_method_of_the_api_is_counted() {
        let files = [
            include_str!("../../../proto/log/v1/log.proto"),
            include_str!("../../../proto/log/v1/admin.proto"),
            include_str!("../../../proto/log/v1/group.proto"),
        ];
        let calls = files.iter().flat_map(|file| file.lines()).filter_map(|line| line.trim().strip_prefix("rpc "));
        let mut defined: Vec<_> = calls.map(|call| call.split('(').next().unwrap().trim()).collect();
        let mut counted: Vec<_> = GRPC_METHODS.iter().map(|method| method.name()).collect();
        defined.sort_unstable();
        counted.sort_unstable();
        assert_eq!(counted, defined);
    }
}
