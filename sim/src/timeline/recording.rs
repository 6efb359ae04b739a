//! Records messages and conditions during a run, for the timeline.

use super::{Band, Message};
use crate::event::Subject;
use std::collections::{BTreeMap, BTreeSet};

/// A condition of a node, or of the whole network.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Condition {
    pub subject: Subject,
    pub kind: &'static str,
    pub text: String,
}

#[derive(Debug, Default)]
pub struct Recording {
    messages: Vec<Message>,
    bands: Vec<Band>,
    /// By source: its current conditions, each with the time when it began.
    current: BTreeMap<&'static str, BTreeMap<Condition, u64>>,
}

impl Recording {
    pub fn message(&mut self, message: Message) {
        self.messages.push(message);
    }

    /// Replaces the current conditions of `source`.
    pub fn set_conditions(&mut self, source: &'static str, now_ns: u64, now: BTreeSet<Condition>) {
        let current = self.current.entry(source).or_default();
        let (continuing, ended) =
            std::mem::take(current).into_iter().partition(|(condition, _): &(Condition, u64)| now.contains(condition));
        *current = continuing;
        for condition in now {
            current.entry(condition).or_insert(now_ns);
        }
        Self::end(&mut self.bands, ended, now_ns);
    }

    fn end(bands: &mut Vec<Band>, ended: BTreeMap<Condition, u64>, to_ns: u64) {
        // A condition that began and ended at the same moment is left out.
        let lasted = ended.into_iter().filter(|(_, from_ns)| *from_ns < to_ns);
        bands.extend(lasted.map(|(Condition { subject, kind, text }, from_ns)| Band {
            from_ns,
            to_ns,
            subject,
            kind,
            text,
        }));
    }

    /// The messages in order, and the bands in the order of their beginnings.
    pub fn into_parts(mut self, end_ns: u64) -> (Vec<Message>, Vec<Band>) {
        for current in std::mem::take(&mut self.current).into_values() {
            Self::end(&mut self.bands, current, end_ns);
        }
        self.bands.sort_by(|one, other| {
            (one.from_ns, one.subject, one.kind, &one.text).cmp(&(
                other.from_ns,
                other.subject,
                other.kind,
                &other.text,
            ))
        });
        (self.messages, self.bands)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_band_is_as_long_as_its_condition_is_named() {
        let condition =
            |number, text: &str| Condition { subject: Subject::Node(number), kind: "leads", text: text.to_owned() };
        let mut recording = Recording::default();
        recording.set_conditions("raft", 1, [condition(1, "term 1")].into());
        recording.set_conditions("raft", 2, [condition(1, "term 1"), condition(2, "term 2")].into());
        // Another source does not change these conditions.
        recording.set_conditions("health", 3, BTreeSet::new());
        recording.set_conditions("raft", 4, [condition(2, "term 2")].into());
        recording.set_conditions("raft", 5, [condition(3, "at once over")].into());
        recording.set_conditions("raft", 5, BTreeSet::new());
        let (_, bands) = recording.into_parts(9);
        let times: Vec<_> = bands.iter().map(|band| (band.subject, band.from_ns, band.to_ns)).collect();
        assert_eq!(times, [(Subject::Node(1), 1, 4), (Subject::Node(2), 2, 5)]);
    }
}
