//! Groups the spans from trace files by their trace id. Each group describes one call, possibly across several nodes.

use seedlog_trace::SpanLine;
use std::collections::{BTreeMap, BTreeSet};

/// The spans with one trace id.
#[derive(Debug, Default)]
pub struct TracedCall {
    pub spans: Vec<SpanLine>,
}

#[derive(Debug, Default)]
pub struct TracedCalls {
    pub by_id: BTreeMap<String, TracedCall>,
}

impl TracedCalls {
    pub fn add(&mut self, span: SpanLine) {
        self.by_id.entry(span.trace_id.clone()).or_default().spans.push(span);
    }

    /// The calls whose id begins with `id`.
    pub fn with_id_prefix(self, id: &str) -> Vec<TracedCall> {
        self.by_id.into_iter().filter(|(known, _)| known.starts_with(id)).map(|(_, call)| call).collect()
    }

    pub fn slowest(self, count: usize) -> Vec<TracedCall> {
        let mut calls: Vec<TracedCall> = self.by_id.into_values().collect();
        calls.sort_by_key(|call| std::cmp::Reverse(call.duration_ns()));
        calls.truncate(count);
        calls
    }
}

impl TracedCall {
    pub fn trace_id(&self) -> &str {
        self.spans.first().map_or("", |span| &span.trace_id)
    }

    /// The spans that have no parent in the files, sorted by start time. Their parent may be a span of the client.
    pub fn roots(&self) -> Vec<&SpanLine> {
        let known: BTreeSet<&str> = self.spans.iter().map(|span| &*span.span_id).collect();
        self.sorted_spans(|span| span.parent_id.as_deref().is_none_or(|parent| !known.contains(parent)))
    }

    /// Maps the id of each span to its children, sorted by start time.
    pub fn children(&self) -> BTreeMap<&str, Vec<&SpanLine>> {
        let mut children: BTreeMap<&str, Vec<&SpanLine>> = BTreeMap::new();
        for span in self.sorted_spans(|span| span.parent_id.is_some()) {
            children.entry(span.parent_id.as_deref().unwrap_or_default()).or_default().push(span);
        }
        children
    }

    fn sorted_spans(&self, which: impl Fn(&SpanLine) -> bool) -> Vec<&SpanLine> {
        let mut spans: Vec<&SpanLine> = self.spans.iter().filter(|span| which(span)).collect();
        spans.sort_by_key(|span| (span.start_ns, span.end_ns));
        spans
    }

    /// How long the call took. A slow peer may continue after the response, which does not count.
    pub fn duration_ns(&self) -> u64 {
        self.roots().iter().map(|root| root.end_ns.saturating_sub(root.start_ns)).max().unwrap_or(0)
    }
}
