//! [`Tracer`]: decides which calls are traced, and queues their spans for export.
//!
//! The decision is made when a call ends. A call is *kept* if its trace was sampled or if it was slow, and spans are
//! built only for kept calls.

use crate::context::Context;
use crate::ids::IdGenerator;
use crate::span::{AttributeValue, Span, SpanKind};
use seedlog_runtime::clock::{Instant, WallClock};
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;

/// How many groups of spans may wait for their export. A group has the spans that one node adds to one call.
const QUEUED_GROUPS_MAX: usize = 4096;

/// Which calls are kept.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Sampling {
    /// The fraction of calls that is sampled, among those that arrive without a trace context.
    pub ratio: Ratio,
    /// A call that takes this long is kept in any case.
    pub slow: Duration,
}

/// A share from 0 to 1.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Ratio(f64);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{given:?} is not a ratio: it must be a number from 0 to 1, such as 0.01")]
pub struct BadRatio {
    given: String,
}

impl Ratio {
    pub const ALL: Ratio = Ratio(1.0);
    pub const DEFAULT: Ratio = Ratio(0.01);

    pub fn share(self) -> f64 {
        self.0
    }

    /// A trace is kept if the last 56 bits of its id, which are random, are less than this number. So all programs that
    /// use the same ratio keep the same traces.
    fn threshold(self) -> u64 {
        (self.0 * RANDOM_RANGE as f64) as u64
    }
}

/// The number of values that the 56 random bits of a trace id can take.
const RANDOM_RANGE: u64 = 1 << 56;

impl FromStr for Ratio {
    type Err = BadRatio;

    fn from_str(given: &str) -> Result<Ratio, BadRatio> {
        let ratio = given.parse().ok().filter(|ratio| (0.0..=1.0).contains(ratio));
        ratio.map(Ratio).ok_or_else(|| BadRatio { given: given.to_owned() })
    }
}

/// Takes the spans of kept calls. Cheap to clone. The default keeps nothing and costs nothing.
#[derive(Debug, Clone, Default)]
pub struct Tracer {
    inner: Option<Arc<TracerState>>,
}

#[derive(Debug)]
struct TracerState {
    ids: IdGenerator,
    /// See [`Ratio::threshold`].
    threshold: u64,
    slow: Duration,
    spans: mpsc::Sender<Vec<Span>>,
    dropped: AtomicU64,
}

/// A call in progress.
#[derive(Debug, Clone)]
pub struct Call {
    /// The call's own span. Calls to other nodes pass it on.
    pub context: Context,
    /// 0 if the trace begins with this call.
    parent_id: u64,
    began: Instant,
    /// How long the call had been in progress when it reached this node.
    age_on_arrival: Duration,
    /// The caller asked the node to wait, so the call is never slow.
    waits_on_request: bool,
}

/// A call that is over and that the tracer keeps.
#[derive(Debug, Clone)]
pub struct KeptCall {
    pub call: Call,
    pub ended: Instant,
}

impl Tracer {
    /// Returns a tracer and the receiver of its spans. If the receiver is dropped, all spans are counted as dropped.
    pub fn new(sampling: Sampling) -> (Tracer, mpsc::Receiver<Vec<Span>>) {
        let (spans, receiver) = mpsc::channel(QUEUED_GROUPS_MAX);
        let Sampling { ratio, slow } = sampling;
        let inner = TracerState {
            ids: IdGenerator::new(),
            threshold: ratio.threshold(),
            slow,
            spans,
            dropped: AtomicU64::new(0),
        };
        (Tracer { inner: Some(Arc::new(inner)) }, receiver)
    }

    pub fn is_on(&self) -> bool {
        self.inner.is_some()
    }

    /// Notes that a call began. `parent` is what the caller sent. Returns `None` if the tracer is off.
    pub fn begin(&self, parent: Option<Context>, began: Instant) -> Option<Call> {
        let inner = self.inner.as_deref()?;
        let (context, parent_id) = match parent {
            Some(parent) => (Context { span_id: inner.ids.span(), ..parent }, parent.span_id),
            None => {
                let trace_id = inner.ids.trace();
                let sampled = (trace_id as u64) % RANDOM_RANGE < inner.threshold;
                (Context { trace_id, span_id: inner.ids.span(), sampled, state: None }, 0)
            }
        };
        Some(Call { context, parent_id, began, age_on_arrival: Duration::ZERO, waits_on_request: false })
    }

    /// Ends a call, and returns it if it is kept. A forwarded call counts as slow at half the threshold, because it may
    /// still become slow while its response travels back to the forwarding node.
    pub fn end(&self, call: &Call, ended: Instant) -> Option<KeptCall> {
        let inner = self.inner.as_deref()?;
        let slow = if call.age_on_arrival.is_zero() { inner.slow } else { inner.slow / 2 };
        let is_slow = !call.waits_on_request && call.age_on_arrival + (ended - call.began) >= slow;
        (call.context.sampled || is_slow).then(|| KeptCall { call: call.clone(), ended })
    }

    /// A new id for a span.
    pub fn span_id(&self) -> u64 {
        self.inner.as_deref().map_or(0, |inner| inner.ids.span())
    }

    /// Gives the spans to the exporter. If it is too far behind, they are dropped.
    pub fn export(&self, spans: Vec<Span>) {
        let Some(inner) = self.inner.as_deref() else { return };
        if let Err(refused) = inner.spans.try_send(spans) {
            self.count_dropped(refused.into_inner().len());
        }
    }

    /// Counts spans that were made, or would have been made, and reach no collector.
    pub fn count_dropped(&self, spans: usize) {
        if let Some(inner) = &self.inner {
            inner.dropped.fetch_add(spans as u64, Ordering::Relaxed);
        }
    }

    /// How many spans were dropped since the start.
    pub fn dropped(&self) -> u64 {
        self.inner.as_deref().map_or(0, |inner| inner.dropped.load(Ordering::Relaxed))
    }
}

impl Call {
    /// Records that the call had already run for `age` on the node that forwarded it.
    pub fn with_age(self, age: Duration) -> Call {
        Call { age_on_arrival: age, ..self }
    }

    /// Marks the call as one that waits at the caller's request, so that it never counts as slow.
    pub fn waiting(self) -> Call {
        Call { waits_on_request: true, ..self }
    }

    /// For how long the call has been in progress, here and on other nodes.
    pub fn age(&self) -> Duration {
        self.age_on_arrival + self.began.elapsed()
    }

    pub fn began(&self) -> Instant {
        self.began
    }
}

impl KeptCall {
    /// The span of the whole call.
    pub fn span(
        &self,
        name: &'static str,
        kind: SpanKind,
        attributes: Vec<(&'static str, AttributeValue)>,
        error: Option<String>,
    ) -> Span {
        let wall = WallClock::now();
        let Call { context, parent_id, began, .. } = &self.call;
        Span {
            trace_id: context.trace_id,
            span_id: context.span_id,
            parent_id: *parent_id,
            state: context.state.clone(),
            name,
            kind,
            start_ns: wall.nanos_at(*began),
            end_ns: wall.nanos_at(self.ended),
            attributes,
            error,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_runtime::clock;

    const MS: Duration = Duration::from_millis(1);

    fn tracer(ratio: &str) -> (Tracer, mpsc::Receiver<Vec<Span>>) {
        Tracer::new(Sampling { ratio: ratio.parse().unwrap(), slow: 100 * MS })
    }

    fn parent(sampled: bool) -> Context {
        Context { trace_id: 7, span_id: 8, sampled, state: Some("a=1".into()) }
    }

    #[test]
    fn a_tracer_that_is_off_keeps_nothing() {
        let tracer = Tracer::default();
        assert!(tracer.begin(Some(parent(true)), clock::now()).is_none());
        assert_eq!(tracer.dropped(), 0);
    }

    #[test]
    fn the_caller_decides_about_its_trace_and_the_ratio_about_others() {
        let now = clock::now();
        let kept = |tracer: &Tracer, parent| tracer.end(&tracer.begin(parent, now).unwrap(), now + MS).is_some();
        let (none, _spans) = tracer("0");
        let (all, _spans) = tracer("1");
        assert!(kept(&none, Some(parent(true))) && !kept(&none, None));
        assert!(kept(&all, None) && !kept(&all, Some(parent(false))));
        let (some, _spans) = tracer("0.1");
        let count = (0..10_000).filter(|_| kept(&some, None)).count();
        assert!((800..1200).contains(&count), "{count} of 10000 calls with a ratio of 0.1");
    }

    #[test]
    fn a_slow_call_is_kept_wherever_its_time_went_unless_it_was_asked_to_wait() {
        let (tracer, _spans) = tracer("0");
        let now = clock::now();
        let call = || tracer.begin(None, now).unwrap();
        assert!(tracer.end(&call(), now + 99 * MS).is_none());
        assert!(tracer.end(&call(), now + 100 * MS).is_some());
        assert!(tracer.end(&call().with_age(30 * MS), now + 20 * MS).is_some());
        assert!(tracer.end(&call().with_age(30 * MS), now + 19 * MS).is_none());
        assert!(tracer.end(&call().waiting(), now + 1000 * MS).is_none());
    }

    #[test]
    fn a_calls_span_belongs_to_the_callers_trace() {
        let (tracer, _spans) = tracer("0");
        let call = tracer.begin(Some(parent(true)), clock::now()).unwrap();
        let context = call.context.clone();
        let kept = tracer.end(&call, clock::now() + MS).unwrap();
        let span = kept.span("Produce", SpanKind::Server, vec![], None);
        assert_eq!((span.trace_id, span.parent_id, span.state.as_deref()), (7, 8, Some("a=1")));
        assert_eq!((span.span_id, context.trace_id), (context.span_id, 7));
        assert!(span.span_id != 8 && span.end_ns - span.start_ns >= 1_000_000);
    }

    #[test]
    fn what_nobody_takes_is_dropped_and_counted() {
        let (tracer, mut spans) = tracer("1");
        let call = tracer.begin(None, clock::now()).unwrap();
        let span = tracer.end(&call, clock::now()).unwrap().span("Produce", SpanKind::Server, vec![], None);
        for _ in 0..QUEUED_GROUPS_MAX {
            tracer.export(vec![span.clone()]);
        }
        assert_eq!(tracer.dropped(), 0);
        tracer.export(vec![span.clone(), span.clone()]);
        assert_eq!(tracer.dropped(), 2);
        assert_eq!(spans.try_recv().unwrap(), vec![span.clone()]);
        drop(spans);
        tracer.export(vec![span]);
        assert_eq!(tracer.dropped(), 3);
    }

    #[test]
    fn a_ratio_is_a_number_from_0_to_1() {
        for bad in ["", "1%", "-0.1", "1.01", "NaN", "inf"] {
            let error = bad.parse::<Ratio>().unwrap_err().to_string();
            assert!(error.contains(&format!("{bad:?}")) && error.contains("from 0 to 1"), "{error}");
        }
        assert_eq!("1".parse(), Ok(Ratio::ALL));
    }
}
