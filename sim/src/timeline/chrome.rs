//! Writes a timeline as a trace in Chrome's JSON format, for ui.perfetto.dev: each node and client has a row, bands are
//! slices, events are instants, and messages are arrows.

use super::{Timeline, name};
use crate::event::Subject;
use serde_json::{Value, json};
use std::collections::BTreeMap;

impl Timeline {
    /// Renders the trace with one entry per line, so that text tools can search the file.
    pub fn chrome_trace(&self) -> String {
        let mut rows = ChromeTraceBuilder { trace: Vec::new(), thread_ids: BTreeMap::new() };
        for lane in &self.lanes {
            rows.row(lane.subject, "");
        }

        for band in &self.bands {
            // Slices in one row must nest, so each kind of band has its own row.
            let row = rows.row(band.subject, band.kind);
            let named = format!("{} {}", band.kind, band.text);
            let ts = microseconds(band.from_ns);
            let dur = microseconds(band.to_ns - band.from_ns);
            rows.trace.push(json!({
                "ph": "X", "name": named.trim_end(), "cat": band.kind, "pid": row.0, "tid": row.1, "ts": ts, "dur": dur,
            }));
        }

        for event in &self.events {
            let row = rows.row(event.subject, "");
            let scope = if event.subject == Subject::World { "g" } else { "t" };
            rows.trace.push(json!({
                "ph": "i", "name": event.text, "cat": event.kind, "pid": row.0, "tid": row.1, "ts": microseconds(event.at_ns), "s": scope,
            }));
        }

        for (id, message) in self.messages.iter().enumerate() {
            let from = rows.row(message.from, "messages");
            let to = rows.row(message.to, "messages");
            let (sent_ns, arrived_ns) = self.sent_and_arrived_ns(message);
            for (row, at_ns, flow) in [(from, sent_ns, "s"), (to, arrived_ns, "f")] {
                let text = &message.text;
                let kind = message.kind;
                let ts = microseconds(at_ns);
                // An arrow must start and end in a slice.
                rows.trace.push(json!({
                    "ph": "X", "name": text, "cat": kind, "pid": row.0, "tid": row.1, "ts": ts, "dur": 1.0,
                }));
                let mut arrow = json!({
                    "ph": flow, "name": kind, "cat": kind, "id": id, "pid": row.0, "tid": row.1, "ts": ts,
                });
                if flow == "f" {
                    arrow["bp"] = "e".into();
                }
                rows.trace.push(arrow);
            }
        }

        for violation in &self.violations {
            let named = format!("VIOLATION {}: {}", violation.check, violation.what);
            let (pid, tid) = rows.row(Subject::World, "");
            rows.trace.push(json!({
                "ph": "i", "name": named, "cat": "violation", "pid": pid, "tid": tid, "ts": microseconds(violation.at_ns), "s": "g",
            }));
        }
        let lines: Vec<String> = rows.trace.iter().map(Value::to_string).collect();
        let title = Value::from(self.title.as_str());
        format!("{{\"otherData\":{{\"title\":{title}}},\"traceEvents\":[\n{}\n]}}\n", lines.join(",\n"))
    }
}

struct ChromeTraceBuilder {
    trace: Vec<Value>,
    thread_ids: BTreeMap<(Subject, &'static str), u64>,
}

impl ChromeTraceBuilder {
    /// Returns the process id and thread id of a row, and declares the row on its first use. Each node or client is a
    /// process, and each of its rows is a thread.
    fn row(&mut self, subject: Subject, what: &'static str) -> (u64, u64) {
        let pid = match subject {
            Subject::World => 1,
            Subject::Node(number) => 10 + u64::from(number),
            Subject::Client(number) => 1_000 + u64::from(number),
        };
        let count = self.thread_ids.keys().filter(|(other, _)| *other == subject).count() as u64;
        let tid = *self.thread_ids.entry((subject, what)).or_insert_with(|| {
            if count == 0 {
                let args = json!({ "name": name(subject) });
                self.trace.push(json!({ "ph": "M", "name": "process_name", "pid": pid, "args": args }));
                self.trace.push(
                    json!({ "ph": "M", "name": "process_sort_index", "pid": pid, "args": { "sort_index": pid } }),
                );
            }
            let args = json!({ "name": if what.is_empty() { "events" } else { what } });
            self.trace.push(json!({ "ph": "M", "name": "thread_name", "pid": pid, "tid": count, "args": args }));
            count
        });
        (pid, tid)
    }
}

fn microseconds(ns: u64) -> f64 {
    ns as f64 / 1e3
}

#[cfg(test)]
mod tests {
    use super::super::sample;
    use serde_json::Value;

    #[test]
    fn it_is_json_with_every_band_event_message_and_violation() {
        let trace: Value = serde_json::from_str(&sample::timeline().chrome_trace()).unwrap();
        let entries = trace["traceEvents"].as_array().unwrap();
        let count = |ph: &str| entries.iter().filter(|entry| entry["ph"] == ph).count();
        // One band and both ends of two messages; three events and a violation.
        assert_eq!((count("X"), count("i"), count("s"), count("f")), (5, 4, 2, 2));
        for entry in entries.iter().filter(|entry| entry["ph"] != "M") {
            let is_named = |row: &&Value| row["ph"] == "M" && row["pid"] == entry["pid"] && row["tid"] == entry["tid"];
            assert!(entry["ts"].is_number() && entries.iter().any(|row| is_named(&row)), "{entry}");
        }
        assert!(entries.iter().any(|entry| entry["cat"] == "violation" && entry["ts"] == 2_000_000.0));
    }

    #[test]
    fn an_arrow_starts_before_it_ends() {
        let trace: Value = serde_json::from_str(&sample::timeline().chrome_trace()).unwrap();
        let entries = trace["traceEvents"].as_array().unwrap();
        let end = |ph: &str, id: u64| {
            let found = entries.iter().find(|entry| entry["ph"] == ph && entry["id"] == id).unwrap();
            found["ts"].as_f64().unwrap()
        };
        for id in 0..2 {
            assert!(end("s", id) < end("f", id));
        }
    }
}
