//! The spans of a proposed entry, made when its call is over and only if the tracer keeps the call:
//!
//! ```text
//! on the leader   Produce                      on a follower   Produce
//!                 ├─ propose                                   ├─ propose
//!                 ├─ commit                                    └─ forward ──> on the leader   Forward
//!                 │  ├─ queue                                                                 ├─ propose
//!                 │  ├─ write                                                                 ├─ commit
//!                 │  ├─ sync                                                                  :
//!                 │  └─ replicate, for each peer
//!                 └─ apply
//! ```

use super::ended_calls::EndedCall;
use super::trace_events::{TraceEvent, TraceEventKind};
use crate::error::ProposeError;
use crate::node::Node;
use seedlog_api::raft_v1 as v1;
use seedlog_runtime::clock::{self, Instant, WallClock};
use seedlog_runtime::ids::NodeId;
use seedlog_state::entry::EntryId;
use seedlog_trace::{AttributeValue, Call, Context, Span, SpanKind};
use std::sync::Arc;
use std::time::Duration;

/// A proposal that belongs to a traced call.
pub struct TracedProposal {
    pub call: Arc<Call>,
    /// When openraft, or the stream to the leader, got the proposal.
    pub proposed: Instant,
    /// If another node leads.
    pub forward: Option<ForwardSpan>,
}

/// The span `forward`, to which the spans of the leader belong.
pub struct ForwardSpan {
    span_id: u64,
    leader: NodeId,
}

/// Begins the span of a call that is forwarded to `leader`. Also returns the trace context to send with the call.
pub fn begin_forward_span(node: &Node, leader: NodeId, call: &Call) -> (ForwardSpan, v1::Trace) {
    let span_id = node.monitor().tracer().span_id();
    (ForwardSpan { span_id, leader }, to_wire(&Context { span_id, ..call.context.clone() }, call.age()))
}

impl TracedProposal {
    /// Exports the spans if the tracer keeps the call. `entry` is the committed entry if this node led.
    pub fn end(self, node: &Node, entry: Option<EntryId>, error: Option<&ProposeError>) {
        let TracedProposal { call, proposed, forward } = self;
        let Some(kept) = node.monitor().tracer().end(&call, clock::now()) else { return };
        if let Some(entry) = entry {
            let events = node.trace_events().events_of(entry, kept.call.began());
            return node.group.process.ended_calls.add(EndedCall { kept, proposed, entry, events });
        }

        let below_call = ChildSpanBuilder::new(node, &kept.call.context);
        let propose = below_call.span("propose", kept.call.began(), proposed);
        let rest = match forward {
            Some(ForwardSpan { span_id, leader }) => {
                let attributes = vec![("peer", name_of(node, leader))];
                let forward = below_call.span("forward", proposed, kept.ended);
                Span { span_id, kind: SpanKind::Client, attributes, ..forward }
            }
            None => below_call.span("commit", proposed, kept.ended),
        };
        node.monitor().tracer().export(vec![propose, Span { error: error.map(ToString::to_string), ..rest }]);
    }
}

fn name_of(node: &Node, peer: NodeId) -> AttributeValue {
    let metrics = node.server_metrics().borrow_watched();
    let known = metrics.membership_config.membership().get_node(&peer);
    known.map_or_else(|| peer.to_string().as_str().into(), |known| known.name.as_str().into())
}

/// What a follower tells the leader about a call.
fn to_wire(context: &Context, age: Duration) -> v1::Trace {
    v1::Trace {
        trace_id_high: (context.trace_id >> 64) as u64,
        trace_id_low: context.trace_id as u64,
        span_id: context.span_id,
        sampled: context.sampled,
        state: context.tracestate().to_owned(),
        age_us: u64::try_from(age.as_micros()).unwrap_or(u64::MAX),
    }
}

/// The context and the age of a call that a follower forwarded. `None` if the follower does not trace.
pub fn from_wire(trace: Option<v1::Trace>) -> Option<(Context, Duration)> {
    let v1::Trace { trace_id_high, trace_id_low, span_id, sampled, state, age_us } = trace?;
    let trace_id = u128::from(trace_id_high) << 64 | u128::from(trace_id_low);
    let state = (!state.is_empty()).then(|| state.into());
    let context = Context { trace_id, span_id, sampled, state };
    (trace_id != 0 && span_id != 0).then_some((context, Duration::from_micros(age_us)))
}

/// Makes the spans below one span.
struct ChildSpanBuilder<'a> {
    node: &'a Node,
    parent: &'a Context,
    wall: WallClock,
}

impl<'a> ChildSpanBuilder<'a> {
    fn new(node: &'a Node, parent: &'a Context) -> ChildSpanBuilder<'a> {
        ChildSpanBuilder { node, parent, wall: WallClock::now() }
    }

    /// Creates a child span. `ended` is clamped to `began`, because the first events of an entry can precede the
    /// recorded time of its proposal by some microseconds.
    fn span(&self, name: &'static str, began: Instant, ended: Instant) -> Span {
        Span {
            trace_id: self.parent.trace_id,
            span_id: self.node.monitor().tracer().span_id(),
            parent_id: self.parent.span_id,
            state: self.parent.state.clone(),
            name,
            kind: SpanKind::Internal,
            start_ns: self.wall.nanos_at(began),
            end_ns: self.wall.nanos_at(ended.max(began)),
            attributes: Vec::new(),
            error: None,
        }
    }
}

/// The spans of an entry that this node committed as leader. `silent` are the peers that have not responded.
pub fn spans_of(node: &Node, call: &EndedCall, silent: &[NodeId]) -> Vec<Span> {
    let EndedCall { kept, proposed, entry, events } = call;
    let proposed = *proposed;
    let context = &kept.call.context;
    let below_call = ChildSpanBuilder::new(node, context);
    let event = |action| events.iter().find(|event| event.action == action);
    let committed = event(TraceEventKind::Commit).map_or(kept.ended, |event| event.ended);
    let mut commit = below_call.span("commit", proposed, committed);
    commit.attributes = vec![("index", entry.index.into()), ("term", entry.term.into())];
    let parent = Context { span_id: commit.span_id, ..context.clone() };
    let below_commit = ChildSpanBuilder { parent: &parent, ..below_call };
    let mut spans = vec![below_call.span("propose", kept.call.began(), proposed), commit];
    spans.push(match event(TraceEventKind::Write) {
        Some(write) => below_commit.span("queue", proposed, write.began),
        None => {
            let error = Some("the disk of this node has not written the entry yet".to_owned());
            Span { error, ..below_commit.span("write", proposed, clock::now()) }
        }
    });

    let replicate = |peer: NodeId, began, ended| {
        let attributes = vec![("peer", name_of(node, peer))];
        Span { kind: SpanKind::Client, attributes, ..below_commit.span("replicate", began, ended) }
    };

    for TraceEvent { action, began, ended, .. } in events {
        spans.push(match action {
            TraceEventKind::Write => below_commit.span("write", *began, *ended),
            TraceEventKind::Sync => below_commit.span("sync", *began, *ended),
            TraceEventKind::Replicate { peer } => replicate(*peer, *began, *ended),
            TraceEventKind::Apply => below_call.span("apply", committed, *ended),
            TraceEventKind::Commit => continue,
        });
    }
    spans.extend(silent.iter().map(|peer| {
        let error = Some("the peer has not responded yet".to_owned());
        Span { error, ..replicate(*peer, proposed, clock::now()) }
    }));
    spans
}
