//! The history of one partition: the clients' calls, the responses, and the records found at the end of the run. The
//! checks that run after the simulation take it as their input. Here, "the log" means the records of this partition,
//! and not the Raft log.

use std::collections::BTreeMap;

/// One produce call, including its retries.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Produce {
    pub client: u32,
    /// The records' values; each is unique in the run.
    pub values: Vec<Vec<u8>>,
    /// When the first attempt began.
    pub called_ns: u64,
    pub outcome: Outcome,
    /// The number of the first record among those of its producer, if the producer retries.
    pub sequence: Option<u64>,
    /// Which of the client's producers made the call, if the producers stop at the first failure.
    pub in_order: Option<u64>,
    /// Which of the client's successive producers made the call; each has its own producer id.
    pub life: u64,
    pub fencing_token: Option<u64>,
    /// Whether a resumed producer skipped the records because the log already had them. Their offsets are unknown.
    pub is_skipped: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Outcome {
    /// There is no response, or the response does not tell whether the records are in the log.
    #[default]
    Unknown,
    Acked {
        first_offset: u64,
        at_ns: u64,
    },
    /// The response says that nothing was appended.
    Refused,
}

/// A record that a client read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadRecord {
    pub client: u32,
    pub offset: u64,
    pub value: Vec<u8>,
    pub append_time_ms: i64,
    pub timestamp_ms: i64,
    pub at_ns: u64,
}

impl ReadRecord {
    pub fn new(client: u32, record: &seedlog_client::Record, at_ns: u64) -> ReadRecord {
        ReadRecord {
            client,
            offset: record.offset,
            value: record.value.to_vec(),
            append_time_ms: record.append_time_ms,
            timestamp_ms: record.timestamp_ms(),
            at_ns,
        }
    }
}

/// A completed call whose response revealed something about the partition, other than an acknowledgement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AnsweredCall {
    pub client: u32,
    pub called_ns: u64,
    pub returned_ns: u64,
    pub said: PartitionFact,
}

/// What a response revealed about the partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PartitionFact {
    /// The read found no record; this is the range of the log.
    Range { first: u64, next: u64 },
    /// A compare-and-append was refused; this is the end of the log.
    Next { next: u64 },
    /// There is a record at this offset.
    Hit { offset: u64 },
    /// The log now starts here.
    Trimmed { first: u64 },
    /// The log has this newer fencing token.
    FencedBy { token: u64 },
    /// The first record whose timestamp is at least this time; `None` if there is none before `next`.
    Since { time_ms: i64, found: Option<u64>, next: u64 },
}

impl PartitionFact {
    /// What the client has asked for, in words.
    pub fn question(&self) -> String {
        match self {
            PartitionFact::Range { .. } => "the range".to_owned(),
            PartitionFact::Next { .. } => "the end".to_owned(),
            PartitionFact::Hit { offset } => format!("offset {offset}"),
            PartitionFact::Trimmed { .. } => "the start".to_owned(),
            PartitionFact::FencedBy { .. } => "the fencing token".to_owned(),
            PartitionFact::Since { time_ms, .. } => format!("the first record since timestamp {time_ms}"),
        }
    }
}

/// An administrator's call to set the fencing token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FenceCall {
    pub token: u64,
    pub required: bool,
    pub called_ns: u64,
    /// When the response confirmed the fence.
    pub returned_ns: Option<u64>,
}

/// The offsets that a node had when it became ready after a start, and the bounds that they must satisfy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestartOffsets {
    pub node: u32,
    pub at_ns: u64,
    pub first_offset: u64,
    pub next_offset: u64,
    /// The node must have all records before this offset. In a cluster, these are the records that were acknowledged
    /// before its leader's election; later records may still be on their way.
    pub acked_next_offset: u64,
    /// The number of records that clients have tried to produce.
    pub tried_records: u64,
    /// The node's log must start here or later.
    pub trims_done: u64,
}

/// A client's call to set the retention limits. A limit of 0 means unlimited.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RetentionCall {
    pub bytes_max: u64,
    pub age_ms_max: u64,
    pub called_ns: u64,
    pub confirmed: bool,
    /// When the log certainly had another retention. `None` if this one may still be in force or come into force.
    pub ended_ns: Option<u64>,
}

/// An increase of the log's first offset, caused by a trim or by retention.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogStartChange {
    pub at_ns: u64,
    pub first_offset: u64,
    /// Clients had asked for trims up to this offset.
    pub asked: u64,
}

/// A copy of the log at the end of the run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replica {
    /// Such as "node 3".
    pub owner: String,
    pub first_offset: u64,
    pub records: Vec<ReplicaRecord>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaRecord {
    pub offset: u64,
    pub term: u64,
    pub append_time_ms: i64,
    pub value: Vec<u8>,
}

impl ReplicaRecord {
    pub fn new(
        seedlog_log::StoredValue { offset, term, append_time_ms, bytes }: seedlog_log::StoredValue,
    ) -> ReplicaRecord {
        ReplicaRecord { offset, term, append_time_ms: append_time_ms as i64, value: bytes.to_vec() }
    }
}

#[derive(Debug, Clone, Default)]
pub struct History {
    pub produces: Vec<Produce>,
    /// Records that consumers read during the trouble, in order for each client.
    pub consumed: Vec<ReadRecord>,
    /// Records from single reads, in no order.
    pub reads: Vec<ReadRecord>,
    pub calls: Vec<AnsweredCall>,
    pub fences: Vec<FenceCall>,
    /// In the order of the calls.
    pub limits: Vec<RetentionCall>,
    /// Each time that a node had a later trim point than all nodes before.
    pub starts: Vec<LogStartChange>,
    /// The time of the world at its start, in milliseconds since 1970.
    pub began_ms: i64,
    /// Whether wrong wall clocks may have affected the append times: several clocks were wrong, or the nodes may not
    /// have learned the time of the correct ones.
    pub clocks_mislead: bool,
    /// Whether `starts` has every trim and `reads` every trimmed record. With real processes, they do not.
    pub knows_trims: bool,
    /// Nodes that served again after a restart.
    pub restarts: Vec<RestartOffsets>,
    /// Unanswered trims by number: each may have trimmed the log up to this offset.
    pub trims_open: BTreeMap<u64, u64>,
    /// The highest trim point that a response confirmed.
    pub trims_done: u64,
    /// Whether the final read reached the end of the log. If not, another check fails, and `final_records` is
    /// incomplete.
    pub is_final_read_complete: bool,
    /// The whole log after heal, read once from its first offset.
    pub final_records: Vec<ReadRecord>,
    /// The first and the next offset of the log at the final read.
    pub last_range: (u64, u64),
    /// The logs on the nodes' own disks, and perhaps a restored backup.
    pub replicas: Vec<Replica>,
    /// The end of the log when its topic was deleted.
    pub deleted_at: Option<u64>,
}

impl History {
    /// All records that clients have read.
    pub fn all_read(&self) -> impl Iterator<Item = &ReadRecord> {
        self.consumed.iter().chain(&self.reads).chain(&self.final_records)
    }

    /// The offsets and values of all records that were read or acknowledged, also of trimmed ones.
    pub fn records_with_offsets(&self) -> impl Iterator<Item = (u64, &[u8])> {
        let acked = self.acked().flat_map(|(first, produce)| (first..).zip(produce.values.iter().map(Vec::as_slice)));
        acked.chain(self.all_read().map(|seen| (seen.offset, seen.value.as_slice())))
    }

    /// If the log appended a call that began at this time or later, [`History::records_with_offsets`] has its records.
    pub fn untrimmed_since_ns(&self) -> u64 {
        let (first, _) = self.last_range;
        let answered = self.produces.iter().filter_map(|produce| match produce.outcome {
            Outcome::Acked { first_offset, at_ns } if first_offset >= first => Some(at_ns + 1),
            _ => None,
        });
        if first == 0 || self.knows_trims { 0 } else { answered.min().unwrap_or(u64::MAX) }
    }

    /// The offset after the last acknowledged record.
    pub fn acked_next_offset(&self) -> u64 {
        self.acked().map(|(offset, produce)| offset + produce.values.len() as u64).max().unwrap_or(0)
    }

    pub fn acked(&self) -> impl Iterator<Item = (u64, &Produce)> {
        self.produces.iter().filter_map(|produce| match produce.outcome {
            Outcome::Acked { first_offset, .. } => Some((first_offset, produce)),
            Outcome::Unknown | Outcome::Refused => None,
        })
    }

    /// At this time, the log may have been trimmed up to the returned offset, and no further.
    pub fn trimmed_to(&self, at_ns: u64) -> u64 {
        if self.knows_trims {
            return self.starts.iter().rfind(|start| start.at_ns <= at_ns).map_or(0, |start| start.first_offset);
        }
        let may_trim =
            |limit: &RetentionCall| limit.called_ns <= at_ns && (limit.bytes_max > 0 || limit.age_ms_max > 0);
        if !self.limits.iter().any(may_trim) {
            return self.trims_asked();
        }
        if self.is_final_read_complete { self.last_range.0 } else { u64::MAX }
    }

    /// Clients may have trimmed the log up to this offset.
    pub fn trims_asked(&self) -> u64 {
        self.trims_open.values().copied().max().unwrap_or(0).max(self.trims_done)
    }

    /// Records that a response confirmed the latest retention call. An earlier call without a response may still take
    /// effect later.
    pub fn confirm_retention(&mut self, at_ns: u64) {
        let Some((last, earlier)) = self.limits.split_last_mut() else { return };
        last.confirmed = true;
        for limit in earlier.iter_mut().filter(|limit| limit.confirmed) {
            limit.ended_ns.get_or_insert(at_ns);
        }
    }

    /// Records a trim point that a node has.
    pub fn record_trim_point(&mut self, first_offset: u64, at_ns: u64, is_by_retention: bool) {
        if self.starts.last().map_or(0, |last| last.first_offset) < first_offset {
            let asked = if is_by_retention { 0 } else { self.trims_asked() };
            self.starts.push(LogStartChange { at_ns, first_offset, asked });
        }
    }

    pub fn tried_records(&self) -> u64 {
        self.produces.iter().map(|produce| produce.values.len() as u64).sum()
    }

    /// By value: the number of its produce call, and its position in that call.
    pub fn by_value(&self) -> BTreeMap<&[u8], (usize, usize)> {
        let each = self.produces.iter().enumerate();
        each.flat_map(|(call, produce)| {
            produce.values.iter().enumerate().map(move |(nth, value)| (value.as_slice(), (call, nth)))
        })
        .collect()
    }
}

/// A failed check. It fails the run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    pub check: &'static str,
    pub what: String,
    /// Simulated nanoseconds since the start, if the violation has a known time.
    pub at_ns: Option<u64>,
}

/// The beginning of a value, for a message.
pub fn show(value: &[u8]) -> String {
    let text = String::from_utf8_lossy(&value[..value.len().min(24)]).into_owned();
    if value.len() > 24 { format!("{text:?}.. ({} bytes)", value.len()) } else { format!("{text:?}") }
}
