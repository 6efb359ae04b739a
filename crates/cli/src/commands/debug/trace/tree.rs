//! Formats the spans of a traced call as an indented tree, with the node, start time and duration of each span.

use super::calls::TracedCall;
use crate::output::table::table;
use jiff::Timestamp;
use seedlog_trace::SpanLine;
use std::collections::BTreeMap;

/// Bounds the recursion in case the spans of a damaged file form a cycle. Real calls are not nested this deeply.
const DEPTH_MAX: usize = 16;

type Row = [String; 4];
/// Maps the id of each span to its children.
type SpansByParent<'a> = BTreeMap<&'a str, Vec<&'a SpanLine>>;

pub fn tree_text(call: &TracedCall) -> String {
    let roots = call.roots();
    let start = roots.first().map_or(0, |root| root.start_ns);
    let at = i128::from(start);
    let at = Timestamp::from_nanosecond(at).map_or_else(|_| start.to_string(), |at| format!("{at:.3}"));
    let children = call.children();
    let mut rows = Vec::new();
    for root in roots {
        rows.push(row(String::new(), root, start));
        add_descendant_rows(&children, root, "", start, 1, &mut rows);
    }
    format!("trace {} at {at}\n{}", call.trace_id(), table(["STEP", "NODE", "START", "TIME"], rows))
}

/// Adds the rows of all spans below `parent`.
fn add_descendant_rows(
    spans: &SpansByParent<'_>,
    parent: &SpanLine,
    indent: &str,
    start: u64,
    depth: usize,
    rows: &mut Vec<Row>,
) {
    let children = spans.get(&*parent.span_id).map_or(&[][..], |children| children);
    for (nth, child) in children.iter().enumerate().take_while(|_| depth < DEPTH_MAX) {
        let is_last = nth + 1 == children.len();
        rows.push(row(format!("{indent}{}", if is_last { "└─ " } else { "├─ " }), child, start));
        add_descendant_rows(
            spans,
            child,
            &format!("{indent}{}", if is_last { "   " } else { "│  " }),
            start,
            depth + 1,
            rows,
        );
    }
}

fn row(indent: String, span: &SpanLine, start: u64) -> Row {
    let peer = span.attributes.get("peer").and_then(|peer| peer.as_str());
    let peer = peer.map_or_else(String::new, |peer| format!(" to {peer}"));
    let error = span.error.as_ref().map_or_else(String::new, |error| format!(": {error}"));
    let ms = |ns: i128| format!("{:9.3}", ns as f64 / 1e6);
    let from = i128::from(span.start_ns);
    let to = i128::from(span.end_ns);
    let took = format!("{} ms", ms(to - from));
    [format!("{indent}{}{peer}{error}", span.name), span.node.clone(), ms(from - i128::from(start)), took]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::debug::trace::calls::TracedCalls;

    /// Times in microseconds after a fixed time.
    fn span(ids: (u64, u64), node: &str, name: &str, times: (u64, u64)) -> SpanLine {
        let (id, parent) = ids;
        let ns = |us: u64| 1_796_000_000_000_000_000 + us * 1000;
        SpanLine {
            trace_id: "4bf9".into(),
            span_id: id.to_string(),
            parent_id: (parent != 0).then(|| parent.to_string()),
            node: node.into(),
            name: name.into(),
            start_ns: ns(times.0),
            end_ns: ns(times.1),
            attributes: Default::default(),
            error: None,
        }
    }

    #[test]
    fn a_call_is_a_tree_of_its_steps_in_the_order_of_their_times() {
        let mut calls = TracedCalls::default();
        let replicate = SpanLine {
            attributes: [("peer".to_owned(), "c".into())].into(),
            error: Some("timed out".into()),
            ..span((5, 3), "a", "replicate", (500, 12_000))
        };
        for span in [
            span((4, 3), "a", "sync", (400, 2400)),
            replicate,
            span((2, 1), "a", "propose", (0, 100)),
            span((6, 1), "a", "apply", (2500, 2600)),
            span((3, 1), "a", "commit", (100, 2500)),
            // The client that made the parent writes no file.
            span((1, 99), "a", "Produce", (0, 2700)),
        ] {
            calls.add(span);
        }
        let call = calls.slowest(1).remove(0);
        assert_eq!(call.duration_ns(), 2_700_000);
        let wanted = "\
trace 4bf9 at 2026-11-30T00:53:20.000Z
STEP                             NODE  START      TIME
Produce                          a         0.000      2.700 ms
├─ propose                       a         0.000      0.100 ms
├─ commit                        a         0.100      2.400 ms
│  ├─ sync                       a         0.400      2.000 ms
│  └─ replicate to c: timed out  a         0.500     11.500 ms
└─ apply                         a         2.500      0.100 ms
";
        assert_eq!(tree_text(&call), wanted);
    }

    #[test]
    fn the_slowest_calls_come_first_and_an_id_may_be_short() {
        let calls = || {
            let mut calls = TracedCalls::default();
            for (id, us) in [("aa1", 5), ("aa2", 9), ("b", 7)] {
                calls.add(SpanLine { trace_id: id.into(), ..span((1, 0), "a", "Produce", (0, us)) });
            }
            calls
        };
        let ids = |calls: Vec<TracedCall>| calls.iter().map(|call| call.trace_id().to_owned()).collect::<Vec<_>>();
        assert_eq!(ids(calls().slowest(2)), ["aa2", "b"]);
        assert_eq!(ids(calls().with_id_prefix("aa")), ["aa1", "aa2"]);
        assert_eq!(ids(calls().with_id_prefix("c")), Vec::<String>::new());
    }
}
