//! Classifies the events of a trace for reports and timelines. An event is a line of text whose first words name its
//! subject and whose next words say what happened, such as "node 2 crashes".

use serde::Serialize;

/// The node or client that an event is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Subject {
    /// The run as a whole.
    World,
    Node(u32),
    Client(u32),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum EventKind {
    /// A fault begins or ends.
    Fault,
    /// A process ends.
    Crash,
    /// A process starts, or begins to serve.
    Start,
    /// A disk operation.
    Disk,
    /// A node purges entries, or removes or repairs a segment. A bucket stores, loses or deletes a file.
    Storage,
    /// A node writes a log line, or becomes the leader.
    Log,
    /// The effect of a committed entry.
    Commit,
    /// A produce call.
    Call,
    /// The acknowledgement of a produce call.
    Ack,
    /// A produce call failed, or its outcome is unknown.
    Failure,
    Read,
    /// Trims, retention, fences and other requests.
    Admin,
    /// A check fails.
    Complaint,
}

impl EventKind {
    pub const ALL: [EventKind; 13] = [
        EventKind::Fault,
        EventKind::Crash,
        EventKind::Start,
        EventKind::Disk,
        EventKind::Storage,
        EventKind::Log,
        EventKind::Commit,
        EventKind::Call,
        EventKind::Ack,
        EventKind::Failure,
        EventKind::Read,
        EventKind::Admin,
        EventKind::Complaint,
    ];

    pub fn name(self) -> &'static str {
        match self {
            EventKind::Fault => "fault",
            EventKind::Crash => "crash",
            EventKind::Start => "start",
            EventKind::Disk => "disk",
            EventKind::Storage => "storage",
            EventKind::Log => "log",
            EventKind::Commit => "commit",
            EventKind::Call => "call",
            EventKind::Ack => "ack",
            EventKind::Failure => "failure",
            EventKind::Read => "read",
            EventKind::Admin => "admin",
            EventKind::Complaint => "complaint",
        }
    }
}

/// The subject and the kind of an event; `None` if its words are not known.
pub fn classify(line: &str) -> Option<(Subject, EventKind)> {
    let (first, rest) = line.split_once(' ').unwrap_or((line, ""));
    let numbered = || {
        let (number, rest) = rest.split_once([' ', ':'])?;
        Some((number.parse::<u32>().ok()?, rest.trim_start()))
    };
    match first {
        "fault" => {
            let number = rest.strip_prefix("on node ").and_then(|rest| rest.split(':').next()?.parse().ok());
            Some((number.map_or(Subject::World, Subject::Node), EventKind::Fault))
        }
        "node" => {
            let (number, rest) = numbered()?;
            Some((Subject::Node(number), node_event_kind(rest)?))
        }
        // In a cluster of one node, disk events do not name the node.
        "disk" => Some((Subject::Node(1), EventKind::Disk)),
        "producer" | "consumer" | "client" => {
            let (number, rest) = numbered()?;
            Some((Subject::Client(number), client_event_kind(rest)))
        }
        "heal" | "last" | "power" | "overtaken" | "a" => Some((Subject::World, EventKind::Fault)),
        "the" | "mirror:" | "mirror's" => {
            let kind = if first == "the" { EventKind::Fault } else { EventKind::Read };
            Some((Subject::World, kind))
        }
        "bucket" => Some((Subject::World, EventKind::Storage)),
        "trim" | "retention" | "topic" => Some((Subject::World, EventKind::Admin)),
        "entry" => Some((Subject::World, EventKind::Commit)),
        "reader:" => Some((Subject::World, EventKind::Read)),
        "complaint" => Some((Subject::World, EventKind::Complaint)),
        _ => None,
    }
}

fn node_event_kind(rest: &str) -> Option<EventKind> {
    match rest.split([' ', ':', ',']).next()? {
        "disk" => Some(EventKind::Disk),
        "crashes" | "stopped" => Some(EventKind::Crash),
        "restarts" | "started" | "is" | "continues" | "did" => Some(EventKind::Start),
        "purges" | "removes" | "replaces" => Some(EventKind::Storage),
        "logs" | "leads" | "reports" => Some(EventKind::Log),
        "has" => Some(EventKind::Fault),
        _ => None,
    }
}

fn client_event_kind(rest: &str) -> EventKind {
    match rest.split_once(' ').unwrap_or((rest, "")) {
        ("calls", _) => EventKind::Call,
        ("call", answered) if answered.contains(": Ok(") => EventKind::Ack,
        ("call", _) => EventKind::Failure,
        ("logs:", _) => EventKind::Log,
        ("reads", _) => EventKind::Read,
        ("is" | "sets" | "of", _) => EventKind::Admin,
        // An error that the client reports.
        _ => EventKind::Failure,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_of_an_event_gives_its_subject_and_kind() {
        for (line, subject, kind) in [
            ("fault on node 3: Pause { for_ms: 7 }", Subject::Node(3), EventKind::Fault),
            ("fault NetworkStorm { for_ms: 7 }", Subject::World, EventKind::Fault),
            ("node 2 crashes, power loss: None", Subject::Node(2), EventKind::Crash),
            ("node 12 is ready, with 7 records", Subject::Node(12), EventKind::Start),
            ("node 1 reports that it cannot call the leader", Subject::Node(1), EventKind::Log),
            ("node 1 disk write /data/x at 0 length 7 content 3: Ok(())", Subject::Node(1), EventKind::Disk),
            ("disk sync /data/x at 0 length 0 content 0: Ok(())", Subject::Node(1), EventKind::Disk),
            ("producer 1 calls with 3 records, 7 so far", Subject::Client(1), EventKind::Call),
            ("producer 1 call 4: Ok(Produced { first_offset: 3 })", Subject::Client(1), EventKind::Ack),
            ("producer 1 call 4: Err(Late)", Subject::Client(1), EventKind::Failure),
            ("client 500 call 4: no leader", Subject::Client(500), EventKind::Failure),
            ("consumer 100: no answer", Subject::Client(100), EventKind::Failure),
            ("client 100 reads offset 3 of term 1", Subject::Client(100), EventKind::Read),
            ("client 400 is told Hit { offset: 3 }", Subject::Client(400), EventKind::Admin),
            ("heal", Subject::World, EventKind::Fault),
            ("the mirror is killed", Subject::World, EventKind::Fault),
            ("mirror: Began", Subject::World, EventKind::Read),
            ("complaint for raft: two leaders", Subject::World, EventKind::Complaint),
        ] {
            assert_eq!(classify(line), Some((subject, kind)), "{line}");
        }
    }

    #[test]
    fn canary_unknown_words() {
        for line in ["", "node", "node x crashes", "node 3 dances", "moon rises"] {
            assert_eq!(classify(line), None, "{line}");
        }
    }

    #[test]
    fn each_kind_has_a_name_of_its_own() {
        let names: std::collections::BTreeSet<_> = EventKind::ALL.iter().map(|kind| kind.name()).collect();
        assert_eq!(names.len(), EventKind::ALL.len());
    }
}
