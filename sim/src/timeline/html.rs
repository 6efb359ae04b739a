//! Writes a timeline as one HTML page that contains its data, style and script.

use super::{Message, Timeline};
use crate::event::Subject;
use crate::story::Mentions;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const PAGE: &str = include_str!("page/page.html");
const STYLE: &str = include_str!("page/page.css");
const SCRIPT: &str = include_str!("page/page.js");

impl Timeline {
    /// Renders the page. The same timeline always gives the same bytes.
    pub fn html(&self) -> String {
        let parts = [
            ("{{title}}", escape_html(&self.title)),
            ("{{style}}", STYLE.to_owned()),
            ("{{script}}", SCRIPT.to_owned()),
            ("{{data}}", escape_for_script(&self.data())),
        ];
        // The data comes last, because it may contain text that looks like a placeholder.
        parts.iter().fold(PAGE.to_owned(), |page, (place, part)| page.replace(place, part))
    }

    /// The data for `page.js`. It uses arrays and lane numbers to save space, because a long run takes megabytes.
    fn data(&self) -> Value {
        let lanes: BTreeMap<Subject, usize> =
            self.lanes.iter().enumerate().map(|(nth, lane)| (lane.subject, nth)).collect();
        let names: Vec<&str> = self.lanes.iter().map(|lane| lane.name.as_str()).collect();
        let nodes: Vec<usize> =
            (1..=self.nodes).filter_map(|number| lanes.get(&Subject::Node(number)).copied()).collect();
        let events = self.events.iter().map(|event| {
            json!([event.at_ns, lanes[&event.subject], event.kind, event.text, Mentions::of(&event.text)])
        });
        let messages = self.messages.iter().map(|message| {
            let (sent_ns, arrived_ns) = self.sent_and_arrived_ns(message);
            let from = lanes[&message.from];
            let to = lanes[&message.to];
            json!([sent_ns, arrived_ns, from, to, message.kind, message.text])
        });
        let bands = self.bands.iter().filter_map(|band| {
            let lane = lanes.get(&band.subject)?;
            Some(json!([band.from_ns, band.to_ns, lane, band.kind, band.text]))
        });
        json!({
            "end": self.end_ns,
            "lanes": names,
            "nodes": nodes,
            "violations": self.violations,
            "subject": self.violations.first().and_then(|first| Mentions::of(&first.what).title()),
            "events": events.collect::<Vec<_>>(),
            "messages": messages.collect::<Vec<_>>(),
            "bands": bands.collect::<Vec<_>>(),
        })
    }

    /// When the message left and arrived. Only the time at the node is exact.
    pub(super) fn sent_and_arrived_ns(&self, message: &Message) -> (u64, u64) {
        if message.is_answer {
            (message.at_ns, message.at_ns + self.latency_ns_min)
        } else {
            (message.at_ns.saturating_sub(self.latency_ns_min), message.at_ns)
        }
    }
}

fn escape_html(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;")
}

/// Escapes the data so that it cannot end the script element.
fn escape_for_script(data: &Value) -> String {
    data.to_string().replace('<', "\\u003c")
}

#[cfg(test)]
mod tests {
    use super::super::sample;

    #[test]
    fn a_page_needs_nothing_from_anywhere_and_is_the_same_each_time() {
        let page = sample::timeline().html();
        assert_eq!(page, sample::timeline().html());
        for outside in ["src=", "href=", "@import", "url(", "fetch(", "XMLHttpRequest", "{{"] {
            assert!(!page.contains(outside), "{outside}");
        }
        let sources: Vec<&str> = page.match_indices("http").map(|(at, _)| &page[at..at + 26]).collect();
        assert!(sources.iter().all(|source| *source == "http://www.w3.org/2000/svg"), "{sources:?}");
    }

    #[test]
    fn values_of_records_cannot_end_the_script() {
        let page = sample::timeline().html();
        assert_eq!(page.matches("</script>").count(), 2);
        assert!(page.contains("\\u003c/script>") && page.contains("two \\u003cleaders>"));
    }

    #[test]
    fn its_data_has_every_lane_event_message_band_and_violation() {
        let data = sample::timeline().data();
        let count = |name: &str| data[name].as_array().unwrap().len();
        assert_eq!(["lanes", "events", "messages", "bands", "violations"].map(count), [5, 3, 2, 1, 1]);
    }
}
