//! The spans of files, gathered into calls.

use seedlog_trace::SpanLine;
use std::collections::{BTreeMap, BTreeSet};

/// The spans with one trace id.
#[derive(Debug, Default)]
pub struct Call {
    pub spans: Vec<SpanLine>,
}

#[derive(Debug, Default)]
pub struct Calls {
    pub by_id: BTreeMap<String, Call>,
}

impl Calls {
    pub fn add(&mut self, span: SpanLine) {
        self.by_id.entry(span.trace_id.clone()).or_default().spans.push(span);
    }

    /// The calls whose id begins with `id`.
    pub fn with_id(self, id: &str) -> Vec<Call> {
        self.by_id.into_iter().filter(|(known, _)| known.starts_with(id)).map(|(_, call)| call).collect()
    }

    pub fn slowest(self, count: usize) -> Vec<Call> {
        let mut calls: Vec<Call> = self.by_id.into_values().collect();
        calls.sort_by_key(|call| std::cmp::Reverse(call.duration_ns()));
        calls.truncate(count);
        calls
    }
}

impl Call {
    pub fn trace_id(&self) -> &str {
        self.spans.first().map_or("", |span| &span.trace_id)
    }

    /// The spans whose parent is in none of the files, in the order of their times. A client may have their parent.
    pub fn roots(&self) -> Vec<&SpanLine> {
        let known: BTreeSet<&str> = self.spans.iter().map(|span| &*span.span_id).collect();
        self.in_order(|span| span.parent_id.as_deref().is_none_or(|parent| !known.contains(parent)))
    }

    /// The spans below each span, by its id.
    pub fn children(&self) -> BTreeMap<&str, Vec<&SpanLine>> {
        let mut children: BTreeMap<&str, Vec<&SpanLine>> = BTreeMap::new();
        for span in self.in_order(|span| span.parent_id.is_some()) {
            children.entry(span.parent_id.as_deref().unwrap_or_default()).or_default().push(span);
        }
        children
    }

    fn in_order(&self, which: impl Fn(&SpanLine) -> bool) -> Vec<&SpanLine> {
        let mut spans: Vec<&SpanLine> = self.spans.iter().filter(|span| which(span)).collect();
        spans.sort_by_key(|span| (span.start_ns, span.end_ns));
        spans
    }

    /// How long the call took. A slow peer may continue after the response, which does not count.
    pub fn duration_ns(&self) -> u64 {
        self.roots().iter().map(|root| root.end_ns.saturating_sub(root.start_ns)).max().unwrap_or(0)
    }
}
