//! Inspects and alters the gRPC messages on the simulated network: describes them for the timeline, checks refusals of
//! bookmarks, and duplicates or corrupts them for the network faults.

use crate::event::Subject;
use crate::timeline::Message;
use crate::world::{World, now_ns};
use prost::bytes::Bytes;
use seedlog_api::ApiError;
use seedlog_api::raft_v1 as raft;
use seedlog_api::v1 as api;
use seedlog_runtime::sim;
use std::any::Any;
use std::net::{IpAddr, SocketAddr};

/// Installs an observer that fails the run if a node responds with `OTHER_HISTORY` to a bookmark for which `may_refuse`
/// is false. It also records each message if the world has a recording. It never alters a message.
pub fn observe(world: &World, may_refuse: impl Fn(api::Bookmark) -> bool + 'static) {
    let world = world.clone();
    let is_recorded = world.lock().recording.is_some();
    sim::observe_messages(move |message| {
        if let Some(ApiError::OtherHistory { bookmark }) = error_in(message)
            && !bookmark.parse().is_ok_and(&may_refuse)
            && !world.has_failed()
        {
            let node = name_of(message.from);
            let client = name_of(message.to);
            world.fail("rollback", format!("{node} refused the bookmark {bookmark} of {client}, which is not lost"));
        }
        if is_recorded {
            record(&world, message);
        }
    });
}

fn error_in(message: &sim::Message<'_>) -> Option<ApiError> {
    match message.body {
        Ok(body) => ApiError::from_stream_error(body.downcast_ref::<api::ProduceResponse>()?.error.as_ref()?),
        Err(status) => ApiError::from_status(status),
    }
}

fn name_of(address: SocketAddr) -> String {
    match subject(address) {
        Some(Subject::Node(number)) => format!("node {number}"),
        Some(Subject::Client(number)) => format!("client {number}"),
        _ => address.to_string(),
    }
}

fn record(world: &World, message: &sim::Message<'_>) {
    let Some(from) = subject(message.from) else { return };
    let Some(to) = subject(message.to) else { return };
    let method = message.path.rsplit('/').next().unwrap_or_default();
    let description = match message.body {
        Ok(body) => describe(body),
        Err(status) => format!("{:?}: {}", status.code(), status.message()),
    };
    let text = match (message.is_answer, description.is_empty()) {
        (_, true) => method.to_owned(),
        (false, _) => format!("{method} {description}"),
        (true, _) => format!("{method} answered {description}"),
    };
    let kind = kind(message.path, message.is_answer, &message.body.ok());
    let message = Message { at_ns: now_ns(), from, to, is_answer: message.is_answer, kind, text };
    if let Some(recording) = &mut world.lock().recording {
        recording.message(message);
    }
}

/// The node or client with this address. `machine.rs` and `client/machine.rs` assign the addresses.
pub fn subject(address: SocketAddr) -> Option<Subject> {
    let IpAddr::V4(ip) = address.ip() else { return None };
    match ip.octets() {
        [10, 1, _, number] => Some(Subject::Node(number.into())),
        [10, 0, high, low] => Some(Subject::Client(u32::from(high - 1) * 200 + u32::from(low) - 1)),
        _ => None,
    }
}

fn kind(path: &str, is_answer: bool, body: &Option<&dyn Any>) -> &'static str {
    let is_heartbeat = || {
        let append = body.and_then(|body| body.downcast_ref::<raft::AppendRequest>());
        append.is_some_and(|append| append.entries.is_empty())
    };
    match path.trim_start_matches('/') {
        "raft.v1.RaftService/Append" if is_answer => "append answer",
        "raft.v1.RaftService/Append" if is_heartbeat() => "heartbeat",
        "raft.v1.RaftService/Append" | "raft.v1.RaftService/InstallSnapshot" => "append",
        "raft.v1.RaftService/Vote" | "raft.v1.RaftService/PreVote" | "raft.v1.RaftService/TransferLeader" => "election",
        path if path.starts_with("raft.v1.") => "peer",
        _ => "client",
    }
}

fn describe(body: &dyn Any) -> String {
    macro_rules! first_of {
        ($($name:ident: $message:ty => $describe:expr),* $(,)?) => {
            $(if let Some($name) = body.downcast_ref::<$message>() { return $describe; })*
        };
    }

    let id = |id: &Option<raft::LogId>| id.as_ref().map_or("none".to_owned(), |id| format!("{}-{}", id.term, id.index));
    let ballot = |ballot: &Option<raft::Ballot>| {
        let describe = |ballot: &raft::Ballot| {
            format!("term {}{}", ballot.term, if ballot.committed { ", which it leads" } else { "" })
        };
        ballot.as_ref().map_or(String::new(), describe)
    };
    first_of! {
        m: raft::AppendRequest => format!(
            "{}: {} entries after {}, committed {}", ballot(&m.leader), m.entries.len(), id(&m.previous), id(&m.committed)
        ),
        m: raft::AppendResponse => match &m.result {
            Some(raft::append_response::Result::Matched(matched)) => format!("matched up to {}", id(&matched.last)),
            Some(raft::append_response::Result::Conflict(at)) => format!("no entry {}", id(&Some(*at))),
            Some(raft::append_response::Result::Higher(higher)) => format!("higher {}", ballot(&Some(*higher))),
            None => String::new(),
        },
        m: raft::VoteRequest => format!("{}, log up to {}", ballot(&m.candidate), id(&m.last)),
        m: raft::VoteResponse => format!("{}, {}", if m.granted { "granted" } else { "not granted" }, ballot(&m.ballot)),
        m: raft::InstallSnapshotRequest => format!("{}, {} bytes", ballot(&m.leader), m.checkpoint.len()),
        m: raft::InstallSnapshotResponse => ballot(&m.ballot),
        m: raft::TransferLeaderRequest => format!("to {:x}, {}", m.to, ballot(&m.leader)),
        m: raft::TransferLeaderResponse => m.refused.clone(),
        m: raft::ReadIndexResponse => id(&m.read),
        m: raft::ForwardRequest => format!("{} of {} bytes", if m.command { "command" } else { "records" }, m.payload.len()),
        m: raft::ForwardResponse => match &m.result {
            Some(raft::forward_response::Result::Applied(applied)) => String::from_utf8_lossy(&applied.outcome).into_owned(),
            Some(raft::forward_response::Result::Failure(failure)) => failure.reason.clone(),
            None => String::new(),
        },
        m: raft::ChangeRequest => format!("{:?}", m.change),
        m: raft::ChangeResponse => m.failure.as_ref().map_or("done".to_owned(), |failure| failure.reason.clone()),
        m: raft::RoomResponse => format!("{} bytes", m.bytes),
        m: api::ProduceRequest => format!("{} bytes to {}/{}", m.batch.len(), m.topic, m.partition()),
        m: api::ProduceResponse => format!("offset {}{}", m.offset, if m.repeated { ", again" } else { "" }),
        m: api::ConsumeRequest => {
            let bookmarks: Vec<String> = m.bookmarks.iter().map(|bookmark| format!(", after {bookmark}")).collect();
            format!("from offset {} of {}/{}{}", m.offset, m.topic, m.partition(), bookmarks.concat())
        },
        m: api::ConsumeResponse => {
            let last = m.records.last().or(m.record.as_ref());
            last.map_or(String::new(), |last| format!("{} records up to offset {}", m.records.len().max(1), last.offset))
        },
    }
    String::new()
}

/// Returns a copy of the message if it is a request between nodes that must be safe to deliver twice. A request to take
/// over the leadership is not copied.
pub fn duplicate(message: &dyn Any) -> Option<sim::AnyMessage> {
    macro_rules! one_of {
        ($($message:ty),* $(,)?) => {
            $(if let Some(message) = message.downcast_ref::<$message>() {
                return Some(Box::new(message.clone()));
            })*
        };
    }
    // A late copy would make its receiver unready for a heartbeat, although the trouble may be over.
    let reports_trouble = |append: &raft::AppendRequest| !append.stuck.is_empty() || !append.missing.is_empty();
    if message.downcast_ref().is_some_and(reports_trouble) {
        return None;
    }
    one_of![
        raft::AppendRequest,
        raft::VoteRequest,
        raft::PreVoteRequest,
        raft::InstallSnapshotRequest,
        raft::ReadIndexRequest,
        raft::RoomRequest,
        raft::EntriesRequest,
    ];
    None
}

/// How many heartbeats may pass before a damaged message is sent again. A follower repeats a forwarded call after one,
/// and the leader's backoff grows up to eight (`crates/raft/src/config.rs`).
pub fn backoff_heartbeats_max(damaged: &dyn Any) -> u64 {
    if damaged.is::<raft::ForwardRequest>() { 1 } else { 8 }
}

/// Flips one bit in an entry (its payload, id or time) or in a checkpoint. The random number `selected` chooses the
/// bit. Returns false if the message contains neither.
pub fn flip_bit(message: &mut dyn Any, selected: u64) -> bool {
    let mut bytes: Vec<&mut Bytes> = Vec::new();
    let mut entries: &mut [raft::Entry] = &mut [];
    if message.is::<raft::AppendRequest>() {
        entries = &mut message.downcast_mut::<raft::AppendRequest>().expect("checked").entries;
    } else if message.is::<raft::EntriesResponse>() {
        let answer = message.downcast_mut::<raft::EntriesResponse>().expect("checked");
        entries = &mut answer.entries;
        bytes.push(&mut answer.checkpoint);
    } else if let Some(forward) = message.downcast_mut::<raft::ForwardRequest>() {
        bytes.push(&mut forward.payload);
    }

    let mut numbers: Vec<&mut u64> = Vec::new();
    for entry in entries {
        numbers.push(&mut entry.time_ms);
        numbers.extend(entry.id.iter_mut().flat_map(|id| [&mut id.term, &mut id.index]));
        bytes.push(&mut entry.payload);
    }
    bytes.retain(|bytes| !bytes.is_empty());
    // A quarter of the flips hit an id or a time; all of them do if there is no payload.
    if !numbers.is_empty() && (bytes.is_empty() || selected.is_multiple_of(4)) {
        let selected = selected / 4;
        let count = numbers.len() as u64;
        *numbers[(selected % count) as usize] ^= 1 << (selected / count % 64);
        return true;
    }

    let selected = selected as usize;
    let count = bytes.len();
    if count == 0 {
        return false;
    }

    let chosen = &mut bytes[selected % count];
    let mut damaged = chosen.to_vec();
    let bit = selected / count % (8 * damaged.len());
    damaged[bit / 8] ^= 1 << (bit % 8);
    **chosen = damaged.into();
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_belongs_to_its_node_before_and_after_a_move() {
        let subject = |address: &str| subject(address.parse().unwrap());
        assert_eq!(subject("10.1.0.3:8400"), Some(Subject::Node(3)));
        assert_eq!(subject("10.1.7.3:999"), Some(Subject::Node(3)));
        assert_eq!(subject("10.0.1.1:7"), Some(Subject::Client(0)));
        assert_eq!(subject("10.0.3.101:7"), Some(Subject::Client(500)));
        assert_eq!(subject("127.0.0.1:7"), None);
    }

    #[test]
    fn a_heartbeat_is_an_append_without_entries() {
        let heartbeat = raft::AppendRequest::default();
        let append = raft::AppendRequest { entries: vec![raft::Entry::default()], ..Default::default() };
        let kind = |path: &str, is_answer, body: &dyn Any| kind(path, is_answer, &Some(body));
        assert_eq!(kind("/raft.v1.RaftService/Append", false, &heartbeat), "heartbeat");
        assert_eq!(kind("/raft.v1.RaftService/Append", false, &append), "append");
        assert_eq!(kind("/raft.v1.RaftService/Append", true, &append), "append answer");
        assert_eq!(kind("/raft.v1.RaftService/PreVote", false, &append), "election");
        assert_eq!(kind("/log.v1.Log/Produce", false, &append), "client");
        assert_eq!(describe(&append), ": 1 entries after none, committed none");
    }
}
