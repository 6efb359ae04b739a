//! Selects the events that explain a violation: those that touched its record or group, and the last ones of its nodes
//! and clients.

mod fold;
mod mentions;

pub use mentions::Mentions;

use crate::event::{EventKind, Subject, classify};
use crate::history::Violation;
use crate::trace::{Event, Trace};
use fold::{FoldedLine, fold};
use seedlog_runtime::ids::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of lines about a record or group. Excess lines are omitted from the middle.
const TOUCHING_LINES_MAX: usize = 40;
/// The maximum number of last events that are shown for each node and client.
const LAST_LINES_MAX: usize = 12;
/// Replaces [`LAST_LINES_MAX`] if the report also has a section about a record or group.
const CONTEXT_LINES_MAX: usize = 5;

/// A part of a report.
#[derive(Debug, Serialize, Deserialize)]
pub struct Section {
    pub title: String,
    pub lines: Vec<String>,
}

/// Builds the sections of a report that explain the violation. `node_of` maps a node id to the number of its machine.
pub fn explain(trace: &Trace, violation: &Violation, node_of: impl Fn(NodeId) -> Option<u32>) -> Vec<Section> {
    let events = trace.events();
    let events = &events[..events.partition_point(|event| violation.at_ns.is_none_or(|at_ns| event.at_ns <= at_ns))];
    let render = |lines: Vec<FoldedLine<'_>>| lines.iter().map(|line| line.render(trace.name())).collect::<Vec<_>>();
    let mut sections = Vec::new();

    let subject = Mentions::of(&violation.what);
    if let Some(title) = subject.title() {
        let moves_the_record = |event: &Event| {
            subject.offsets.is_some() && event.text.starts_with("entry ") && event.text.contains(" offsets ")
        };
        let mut lines = render(fold(events_touching(events, &subject), moves_the_record));
        if let Some(excess @ 1..) = lines.len().checked_sub(TOUCHING_LINES_MAX) {
            let first = TOUCHING_LINES_MAX / 4;
            lines.splice(first..first + excess, [format!("{:>13}  {excess} more lines", "..")]);
        }
        sections.push(Section { title: format!("what happened to {title}"), lines });
    }

    let lines = last_events(events, &named_subjects(&violation.what, node_of), sections.is_empty());
    sections.push(Section { title: "last events".to_owned(), lines: render(lines) });
    sections
}

/// The events that name the subject, or an entry that has stored its record. `page.js` has the same rules.
fn events_touching<'a>(events: &'a [Event], subject: &Mentions) -> Vec<&'a Event> {
    let offset = subject.offsets.as_ref().map(|offsets| offsets.start);
    let topic = subject.place.as_deref().and_then(|place| place.split('/').next());
    let mut entries = BTreeSet::new();
    let mut touches = |event: &Event, kind| {
        let named = Mentions::of(&event.text);
        if named.group.is_some() {
            return named.group == subject.group;
        }

        let Some(place) = named.place.as_deref() else {
            return kind == EventKind::Storage
                && named.entries.is_some_and(|range| entries.iter().any(|it| range.contains(it)));
        };
        if Some(place) != subject.place.as_deref() {
            return kind == EventKind::Commit && Some(place) == topic;
        }

        let Some((offset, offsets)) = offset.zip(named.offsets) else { return kind == EventKind::Commit };
        if offsets.contains(&offset) && !event.text.contains(" trims ") {
            entries.extend(named.entries.map(|entries| entries.start));
        }
        // A trim or a relocation that ends at the record may be off by one.
        offsets.contains(&offset)
            || (kind == EventKind::Commit && offsets.end == offset && !event.text.contains(" appends "))
    };
    let is_touching = |event: &&Event| {
        classify(&event.text)
            .is_some_and(|(_, kind)| !matches!(kind, EventKind::Disk | EventKind::Complaint) && touches(event, kind))
    };
    events.iter().filter(is_touching).collect()
}

/// The last events of the whole run and of the `named` nodes and clients. If no node is named, those of all nodes.
fn last_events<'a>(events: &'a [Event], named: &BTreeSet<Subject>, is_only_section: bool) -> Vec<FoldedLine<'a>> {
    let names_a_node = named.iter().any(|subject| matches!(subject, Subject::Node(_)));
    let with_disks = names_a_node && is_only_section;
    let mut by_subject: BTreeMap<Subject, Vec<&Event>> = BTreeMap::new();
    for event in events {
        let (subject, kind) = classify(&event.text).unwrap_or((Subject::World, EventKind::Admin));
        let is_concerned = match subject {
            Subject::World => kind != EventKind::Commit,
            Subject::Node(_) if !names_a_node => true,
            subject => named.contains(&subject),
        };
        if is_concerned && (with_disks || kind != EventKind::Disk) {
            by_subject.entry(subject).or_default().push(event);
        }
    }

    let count = if is_only_section { LAST_LINES_MAX } else { CONTEXT_LINES_MAX };
    let mut lines: Vec<_> =
        by_subject.into_values().flat_map(|events| fold(events, |_| false).into_iter().rev().take(count)).collect();
    // Events of the same time keep the order that they have in the trace.
    lines.sort_by_key(|line| std::ptr::from_ref(line.last));
    lines
}

/// The clients that a text names, and the nodes that it names by number or by id.
fn named_subjects(text: &str, node_of: impl Fn(NodeId) -> Option<u32>) -> BTreeSet<Subject> {
    let words: Vec<&str> = text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()).collect();
    let by_id = words.iter().filter_map(|word| node_of(word.parse().ok()?));
    let by_number = words.windows(2).filter_map(|pair| match pair[0] {
        "client" | "consumer" | "producer" => pair[1].parse().ok().map(Subject::Client),
        "node" => pair[1].parse().ok().map(Subject::Node),
        _ => None,
    });
    by_number.chain(by_id.map(Subject::Node)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first section of the story, without the times.
    fn told(what: &str, events: &[&str]) -> Vec<String> {
        let mut trace = Trace::new(false);
        for text in events {
            trace.event(0, (*text).to_owned());
        }
        trace.event(2, "node 2 restarts".to_owned());
        let violation = Violation { check: "any", what: what.to_owned(), at_ns: Some(1) };
        let sections = explain(&trace, &violation, |id| (id == NodeId(0xabc)).then_some(2));
        sections[0].lines.iter().map(|line| line[15..].to_owned()).collect()
    }

    #[test]
    fn the_story_follows_a_record_through_its_entries() {
        let events = [
            "entry 4 appends offsets 6..9 to a#1/0",
            "entry 5 appends offsets 6..9 to a#1/1",
            "entry 6 appends offsets 9..12 to a#1/0",
            "entry 30 relocates offsets 0..12 of a#1/0",
            "node 1 purges entries 10..20",
            "node 2 purges entries 20..40",
            "entry 41 deletes group g",
        ];
        assert_eq!(told("offset 7 of a#1/0 is gone", &events), [events[0], events[3], events[5]]);
        assert_eq!(told("group g is gone", &events), [events[6]]);
    }

    #[test]
    fn without_a_record_it_has_the_folded_events_of_the_named_node() {
        let events = ["node 1 restarts", "node 2 disk write at 0", "node 2 disk write at 16", "heal"];
        assert_eq!(
            told("node abc has lost its vote", &events),
            ["node 2 disk write at 16  [and 1 like it since 0.000s]", "heal"]
        );
        assert_eq!(told("no node leads", &events).len(), 2);
    }
}
