//! The trace hash: a hash over all events and their times. Two runs with the same hash did the same. (madsim's own
//! check compares only random draws and times.)

use crate::event::{Subject, meaning};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// FNV-1a with 128 bits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hash(u128);

impl Default for Hash {
    fn default() -> Hash {
        Hash(0x6c62_272e_07bb_0142_62b8_2175_6295_c58d)
    }
}

impl Hash {
    pub fn add(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u128::from(*byte)).wrapping_mul(0x0000_0000_0100_0000_0000_0000_0000_013b);
        }
    }
}

impl std::fmt::Display for Hash {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// The hash over all events, the last events of each node and client, and all events if they are kept.
#[derive(Debug)]
pub struct Trace {
    hash: Hash,
    count: u64,
    /// With their numbers, to restore the common order, and their times.
    last: BTreeMap<Subject, VecDeque<(u64, u64, String)>>,
    keep: usize,
    echo: bool,
    all: Option<Vec<(u64, String)>>,
    unknown: Option<String>,
    /// Printed before each event.
    name: &'static str,
}

impl Trace {
    /// Keeps the last `keep` events of each node and client. `echo` prints each event to stderr.
    pub fn new(keep: usize, echo: bool) -> Trace {
        Trace { hash: Hash::default(), count: 0, last: BTreeMap::new(), keep, echo, all: None, unknown: None, name: "" }
    }

    /// Keeps every event from now on.
    pub fn keep_all(&mut self) {
        self.all.get_or_insert_default();
    }

    /// Sets the name that is printed before each event, if a run has several traces.
    pub fn named(self, name: &'static str) -> Trace {
        Trace { name, ..self }
    }

    pub fn event(&mut self, at_ns: u64, line: String) {
        self.hash.add(&at_ns.to_le_bytes());
        self.hash.add(line.as_bytes());
        self.count += 1;
        crate::watchdog::something_happened();
        let meaning = meaning(&line);
        if meaning.is_none() {
            self.unknown.get_or_insert_with(|| line.clone());
        }
        let subject = meaning.map_or(Subject::World, |(subject, _)| subject);
        if self.echo {
            eprintln!("{}", self.shown(at_ns, &line));
        }
        if let Some(all) = &mut self.all {
            all.push((at_ns, line.clone()));
        }
        let last = self.last.entry(subject).or_default();
        if last.len() == self.keep {
            last.pop_front();
        }
        last.push_back((self.count, at_ns, line));
    }

    fn shown(&self, at_ns: u64, line: &str) -> String {
        format!("{:>12.6}s  {}{line}", at_ns as f64 / 1e9, self.name)
    }

    pub fn hash(&self) -> Hash {
        self.hash
    }

    pub fn count(&self) -> u64 {
        self.count
    }

    /// The first event that [`meaning`] does not know.
    pub fn unknown(&self) -> Option<&str> {
        self.unknown.as_deref()
    }

    /// All events with their times in simulated nanoseconds, if they are kept.
    pub fn all(&self) -> &[(u64, String)] {
        self.all.as_deref().unwrap_or_default()
    }

    /// The last events of the selected subjects, in the order in which they happened.
    pub fn last_of(&self, concerned: impl Fn(Subject) -> bool) -> Vec<String> {
        let of_them = self.last.iter().filter(|(subject, _)| concerned(**subject));
        let mut events: Vec<_> = of_them.flat_map(|(_, events)| events).collect();
        events.sort();
        events.into_iter().map(|(_, at_ns, line)| self.shown(*at_ns, line)).collect()
    }
}

/// The subjects that a violation names: clients, and nodes by number or by an id that `node_of` knows. If it names no
/// node, all nodes are included; events of the whole run always are.
pub fn concerned(what: &str, node_of: impl Fn(u64) -> Option<u32>) -> impl Fn(Subject) -> bool {
    let words: Vec<&str> = what.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()).collect();
    let id = |word: &str| u64::from_str_radix(word, 16).ok().and_then(&node_of);
    let named = |pair: &[&str]| match (pair[0], pair[1].parse().ok()) {
        ("client" | "consumer" | "producer", Some(number)) => Some(Subject::Client(number)),
        ("node", Some(number)) => Some(Subject::Node(number)),
        _ => None,
    };
    let mut subjects: BTreeSet<Subject> = words.windows(2).filter_map(named).collect();
    subjects.extend(words.iter().filter_map(|word| id(word)).map(Subject::Node));
    let all_nodes = !subjects.iter().any(|subject| matches!(subject, Subject::Node(_)));
    move |subject| match subject {
        Subject::World => true,
        Subject::Node(_) if all_nodes => true,
        subject => subjects.contains(&subject),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_events_of_some_stand_in_the_order_in_which_they_happened() {
        let mut trace = Trace::new(2, false);
        for (at_ns, line) in ["node 1 restarts", "node 2 restarts", "node 1 started", "heal"].into_iter().enumerate() {
            trace.event(at_ns as u64, line.to_owned());
        }
        (0..9).for_each(|at_ns| trace.event(at_ns, "node 3 started".to_owned()));
        let last = trace.last_of(concerned("node 1 has it, and consumer 100 does not", |_| None));
        let lines: Vec<&str> = last.iter().map(|shown| &shown[15..]).collect();
        assert_eq!(lines, ["node 1 restarts", "node 1 started", "heal"]);
        assert_eq!(trace.last_of(|subject| subject == Subject::Node(3)).len(), 2);
        assert_eq!(trace.unknown(), None);
        trace.event(9, "moonrise".to_owned());
        assert_eq!(trace.unknown(), Some("moonrise"));
    }

    #[test]
    fn an_event_concerns_the_named_node_and_without_a_name_all_nodes() {
        let node_of = |id| (id == 0xabc).then_some(2);
        let names = |what| {
            let concerned = concerned(what, node_of);
            [Subject::Node(1), Subject::Node(2), Subject::Client(7)].map(concerned)
        };
        assert_eq!(names("node abc has forgotten its vote"), [false, true, false]);
        assert_eq!(names("client 7 read x"), [true, true, true]);
        assert_eq!(names("a start of node 1 was refused: no"), [true, false, false]);
        assert_eq!(names("offset 3 is gone"), [true, true, false]);
    }
}
