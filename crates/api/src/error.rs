//! [`ApiError`]: all errors of the API, and their gRPC statuses.

use crate::details::{Any, Detail, ErrorInfo, LocalizedMessage, RetryInfo, RpcStatus};
use crate::v1::StreamError;
use bytes::Bytes;
use prost::Message;
use std::collections::BTreeMap;
use std::time::Duration;
use tonic::{Code, Status};

/// When a client should try again after [`ApiError::NoLeader`]: about the time of an election.
const RETRY_AFTER: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ApiError {
    #[error("offset {asked} is out of range: {}", valid_offsets(*first, *next))]
    OffsetOutOfRange { asked: u64, first: u64, next: u64 },
    #[error("record {index} has {bytes} bytes, the limit is {max}")]
    RecordTooLarge { index: usize, bytes: usize, max: usize },
    #[error("the batch has {bytes} bytes, the limit is {max}")]
    BatchTooLarge { bytes: usize, max: usize },
    #[error("nothing to produce: neither record nor records is set")]
    EmptyRequest,
    #[error("both record and records are set: set one of them")]
    RecordAndRecords,
    /// A request that cannot be decoded or makes no sense.
    #[error("{what}")]
    Malformed { what: String },
    /// `similar` is the name of a topic that the caller may use.
    #[error("there is no topic {name:?}{}", similar.as_ref().map_or(String::new(), |it| format!("; did you mean {it:?}?")))]
    UnknownTopic { name: String, similar: Option<String> },
    /// The topic that the caller used before is gone. Another topic may have its name.
    #[error("the topic {name:?} was deleted")]
    TopicDeleted { name: String },
    #[error("the topic {name:?} exists already")]
    TopicExists { name: String },
    #[error("the topic {name:?} has no partition {partition}: its last partition is {}", partitions.saturating_sub(1))]
    UnknownPartition { name: String, partition: u32, partitions: u32 },
    #[error("the topic {name:?} has {partitions} partitions: name one of them")]
    PartitionRequired { name: String, partitions: u32 },
    /// The log refused to create, change or delete a topic. `what` names the value and the limit.
    #[error("{what}")]
    TopicRefused { what: String },
    #[error("only a mirror writes the topic {name:?}; `seedlog topic set {name} --writable` ends this")]
    Mirrored { name: String },
    #[error("the topic {name:?} is writable, so no mirror may write it")]
    NotMirrored { name: String },
    #[error("there is no group {name:?}")]
    UnknownGroup { name: String },
    /// The group has members, or would exceed a limit. `what` names the value and the limit.
    #[error("the group {name:?} refuses this: {what}")]
    GroupRefused { name: String, what: String },
    /// The group has gone on without the member that sent the commit.
    #[error("the group {name:?} refuses the commit: {what}")]
    StaleMember { name: String, what: String },
    #[error("expected offset {expected}, the next offset is {next}")]
    ExpectedOffset { expected: u64, next: u64 },
    #[error("{}", fenced(*given, *current))]
    Fenced { given: Option<u64>, current: u64 },
    #[error("sequence {sequence} is too old: sequence {expected} is next")]
    SequenceTooOld { sequence: u64, expected: u64 },
    #[error("sequence {sequence} leaves a gap: sequence {expected} is next")]
    SequenceGap { sequence: u64, expected: u64 },
    #[error("epoch {epoch} is too old: the producer has epoch {current} in this partition")]
    EpochTooOld { epoch: u64, current: u64 },
    /// Nothing was appended now. The log may have the records from an earlier try.
    #[error(
        "the log does not know the producer {id}: this cluster did not register it, or newer producers have taken \
         its place. The log remembers about 20,000 pairs of producer and partition"
    )]
    ProducerForgotten { id: u64 },
    /// Nothing was written.
    #[error("no leader at the moment, try again")]
    NoLeader,
    /// The node reaches no majority of the voters, was removed from the cluster, or has a stalled disk or no memory for
    /// the request. Nothing was written.
    #[error("this node is not ready: {what}")]
    NotReady { what: String },
    /// The call names another cluster than the node's. Offsets and producers of one cluster mean nothing in another
    /// one, also if that one was restored from a backup. Nothing was read or written.
    #[error("another cluster answers: this node belongs to {found}, and the expected cluster is {expected}")]
    OtherCluster { expected: String, found: String },
    /// The node does not serve yet. Nothing was written.
    #[error("this node does not serve yet: {what}")]
    Starting { what: String },
    /// The requested records are damaged on this node, which is repairing them. Other nodes have them.
    #[error("this node is repairing its log; try another one: {what}")]
    BeingRepaired { what: String },
    /// The node is stopping. Nothing was written.
    #[error("this node is shutting down; try another one")]
    ShuttingDown,
    /// The node lost track of the request while it was under way: it may have been written, may be written later, or
    /// never.
    #[error("the outcome is unknown: the request may or may not have been written")]
    OutcomeUnknown,
    /// Nothing was written.
    #[error(
        "the disk is full: the request needs {wanted_bytes} bytes, {free_bytes} are free, and {reserve_bytes} must stay free"
    )]
    DiskFull { wanted_bytes: u64, free_bytes: u64, reserve_bytes: u64 },
    /// The text does not have the form of a node's id.
    #[error("{id:?} is not a node id: expected 16 hex digits, such as 00c0ffee00c0ffee")]
    BadServerId { id: String },
    #[error("there is no node {id} in this cluster")]
    UnknownServer { id: String },
    #[error("server {id} is not a voter, so it cannot lead")]
    NotAVoter { id: String },
    #[error("server {id} is the only voter; add another voter first")]
    LastVoter { id: String },
    #[error("another change of the membership is under way; try again later")]
    ChangeInProgress,
    /// `what` is the leader's reason. The voters have not changed. After a refused replacement, the new node may be a
    /// learner.
    #[error("the change of the membership was refused: {what}")]
    ChangeRefused { what: String },
    /// The call needs a client certificate.
    #[error("the call needs TLS and a certificate that the CA of the clients has signed")]
    Unauthenticated,
    /// `what` names the caller and the action.
    #[error("{what}")]
    PermissionDenied { what: String },
    #[error("internal error: {what}")]
    Internal { what: String },
}

fn fenced(given: Option<u64>, current: u64) -> String {
    match given {
        Some(given) => format!("fencing token {given} is too old: the topic's token is {current}"),
        None => format!("a fencing token is required: the topic's token is {current}"),
    }
}

fn valid_offsets(first: u64, next: u64) -> String {
    match next.saturating_sub(first) {
        0 => format!("the partition is empty, the next offset is {next}"),
        1 => format!("the only valid offset is {first}"),
        _ => format!("valid offsets are {first}..{next}"),
    }
}

const DOMAIN: &str = "seedlog";

impl ApiError {
    /// Whether the log accepts no further records of this producer, whatever they contain: another producer has the same
    /// id or a higher fencing token. The log checks this when it appends a batch, so it may already have accepted later
    /// batches.
    pub fn is_final_for_the_producer(&self) -> bool {
        use ApiError::*;
        matches!(
            self,
            SequenceTooOld { .. }
                | SequenceGap { .. }
                | Fenced { .. }
                | ExpectedOffset { .. }
                | ProducerForgotten { .. }
                | EpochTooOld { .. }
                | TopicDeleted { .. }
                | Mirrored { .. }
        )
    }

    pub fn code(&self) -> Code {
        use ApiError::*;
        match self {
            OffsetOutOfRange { .. } => Code::OutOfRange,
            RecordTooLarge { .. } | BatchTooLarge { .. } | EmptyRequest | RecordAndRecords | Malformed { .. } => {
                Code::InvalidArgument
            }
            BadServerId { .. } => Code::InvalidArgument,
            PartitionRequired { .. } => Code::InvalidArgument,
            UnknownTopic { .. } | TopicDeleted { .. } | UnknownPartition { .. } | UnknownServer { .. } => {
                Code::NotFound
            }
            TopicExists { .. } => Code::AlreadyExists,
            UnknownGroup { .. } => Code::NotFound,
            GroupRefused { .. } => Code::FailedPrecondition,
            StaleMember { .. } => Code::Aborted,
            TopicRefused { .. } | Mirrored { .. } | NotMirrored { .. } | EpochTooOld { .. } => Code::FailedPrecondition,
            ExpectedOffset { .. } => Code::Aborted,
            Fenced { .. } | SequenceTooOld { .. } | SequenceGap { .. } => Code::FailedPrecondition,
            ProducerForgotten { .. } | OtherCluster { .. } => Code::FailedPrecondition,
            NotAVoter { .. } | LastVoter { .. } | ChangeInProgress | ChangeRefused { .. } => Code::FailedPrecondition,
            NoLeader | NotReady { .. } | Starting { .. } | BeingRepaired { .. } | ShuttingDown | OutcomeUnknown => {
                Code::Unavailable
            }
            DiskFull { .. } => Code::ResourceExhausted,
            Unauthenticated => Code::Unauthenticated,
            PermissionDenied { .. } => Code::PermissionDenied,
            Internal { .. } => Code::Internal,
        }
    }

    /// The name of the error, as it is sent, such as `NO_LEADER`.
    pub fn reason(&self) -> &'static str {
        self.named().0
    }

    fn info(&self) -> ErrorInfo {
        let (reason, facts) = self.named();
        let metadata = facts.into_iter().map(|(name, fact)| (name.to_owned(), fact)).collect();
        ErrorInfo { reason: reason.to_owned(), domain: DOMAIN.to_owned(), metadata }
    }

    /// The name of the variant and its fields, as they are sent.
    fn named(&self) -> (&'static str, Vec<(&'static str, String)>) {
        use ApiError::*;
        match self {
            OffsetOutOfRange { asked, first, next } => (
                "OFFSET_OUT_OF_RANGE",
                vec![("asked", asked.to_string()), ("first", first.to_string()), ("next", next.to_string())],
            ),
            RecordTooLarge { index, bytes, max } => (
                "RECORD_TOO_LARGE",
                vec![("index", index.to_string()), ("bytes", bytes.to_string()), ("max", max.to_string())],
            ),
            BatchTooLarge { bytes, max } => {
                ("BATCH_TOO_LARGE", vec![("bytes", bytes.to_string()), ("max", max.to_string())])
            }
            EmptyRequest => ("EMPTY_REQUEST", vec![]),
            RecordAndRecords => ("RECORD_AND_RECORDS", vec![]),
            Malformed { what } => ("MALFORMED", vec![("what", what.clone())]),
            UnknownTopic { name, similar } => {
                let similar = similar.clone().map(|similar| ("similar", similar));
                ("UNKNOWN_TOPIC", similar.into_iter().chain([("name", name.clone())]).collect())
            }
            TopicDeleted { name } => ("TOPIC_DELETED", vec![("name", name.clone())]),
            TopicExists { name } => ("TOPIC_EXISTS", vec![("name", name.clone())]),
            UnknownPartition { name, partition, partitions } => (
                "UNKNOWN_PARTITION",
                vec![
                    ("name", name.clone()),
                    ("partition", partition.to_string()),
                    ("partitions", partitions.to_string()),
                ],
            ),
            PartitionRequired { name, partitions } => {
                ("PARTITION_REQUIRED", vec![("name", name.clone()), ("partitions", partitions.to_string())])
            }
            TopicRefused { what } => ("TOPIC_REFUSED", vec![("what", what.clone())]),
            UnknownGroup { name } => ("UNKNOWN_GROUP", vec![("name", name.clone())]),
            GroupRefused { name, what } => ("GROUP_REFUSED", vec![("name", name.clone()), ("what", what.clone())]),
            StaleMember { name, what } => ("STALE_MEMBER", vec![("name", name.clone()), ("what", what.clone())]),
            Mirrored { name } => ("MIRRORED", vec![("name", name.clone())]),
            NotMirrored { name } => ("NOT_MIRRORED", vec![("name", name.clone())]),
            EpochTooOld { epoch, current } => {
                ("EPOCH_TOO_OLD", vec![("epoch", epoch.to_string()), ("current", current.to_string())])
            }
            ProducerForgotten { id } => ("PRODUCER_FORGOTTEN", vec![("id", id.to_string())]),
            ExpectedOffset { expected, next } => {
                ("EXPECTED_OFFSET", vec![("expected", expected.to_string()), ("next", next.to_string())])
            }
            Fenced { given, current } => {
                let given = given.map(|given| ("given", given.to_string()));
                ("FENCED", given.into_iter().chain([("current", current.to_string())]).collect())
            }
            SequenceTooOld { sequence, expected } => {
                ("SEQUENCE_TOO_OLD", vec![("sequence", sequence.to_string()), ("expected", expected.to_string())])
            }
            SequenceGap { sequence, expected } => {
                ("SEQUENCE_GAP", vec![("sequence", sequence.to_string()), ("expected", expected.to_string())])
            }
            OtherCluster { expected, found } => {
                ("OTHER_CLUSTER", vec![("expected_cluster", expected.clone()), ("cluster", found.clone())])
            }
            NoLeader => ("NO_LEADER", vec![]),
            NotReady { what } => ("NOT_READY", vec![("what", what.clone())]),
            Starting { what } => ("STARTING", vec![("what", what.clone())]),
            BeingRepaired { what } => ("BEING_REPAIRED", vec![("what", what.clone())]),
            ShuttingDown => ("SHUTTING_DOWN", vec![]),
            OutcomeUnknown => ("OUTCOME_UNKNOWN", vec![]),
            DiskFull { wanted_bytes, free_bytes, reserve_bytes } => (
                "DISK_FULL",
                vec![
                    ("wanted_bytes", wanted_bytes.to_string()),
                    ("free_bytes", free_bytes.to_string()),
                    ("reserve_bytes", reserve_bytes.to_string()),
                ],
            ),
            BadServerId { id } => ("BAD_SERVER_ID", vec![("id", id.clone())]),
            UnknownServer { id } => ("UNKNOWN_SERVER", vec![("id", id.clone())]),
            NotAVoter { id } => ("NOT_A_VOTER", vec![("id", id.clone())]),
            LastVoter { id } => ("LAST_VOTER", vec![("id", id.clone())]),
            ChangeInProgress => ("CHANGE_IN_PROGRESS", vec![]),
            ChangeRefused { what } => ("CHANGE_REFUSED", vec![("what", what.clone())]),
            Unauthenticated => ("UNAUTHENTICATED", vec![]),
            PermissionDenied { what } => ("PERMISSION_DENIED", vec![("what", what.clone())]),
            Internal { what } => ("INTERNAL", vec![("what", what.clone())]),
        }
    }

    fn from_info(info: ErrorInfo) -> Option<ApiError> {
        use ApiError::*;
        if info.domain != DOMAIN {
            return None;
        }
        let text = |name: &str| info.metadata.get(name).cloned();
        let number = |name: &str| -> Option<u64> { info.metadata.get(name)?.parse().ok() };
        let count = |name: &str| -> Option<u32> { info.metadata.get(name)?.parse().ok() };
        let size = |name: &str| -> Option<usize> { info.metadata.get(name)?.parse().ok() };
        Some(match info.reason.as_str() {
            "OFFSET_OUT_OF_RANGE" => {
                OffsetOutOfRange { asked: number("asked")?, first: number("first")?, next: number("next")? }
            }
            "RECORD_TOO_LARGE" => RecordTooLarge { index: size("index")?, bytes: size("bytes")?, max: size("max")? },
            "BATCH_TOO_LARGE" => BatchTooLarge { bytes: size("bytes")?, max: size("max")? },
            "EMPTY_REQUEST" => EmptyRequest,
            "RECORD_AND_RECORDS" => RecordAndRecords,
            "MALFORMED" => Malformed { what: text("what")? },
            "UNKNOWN_TOPIC" => UnknownTopic { name: text("name")?, similar: text("similar") },
            "TOPIC_DELETED" => TopicDeleted { name: text("name")? },
            "TOPIC_EXISTS" => TopicExists { name: text("name")? },
            "UNKNOWN_PARTITION" => UnknownPartition {
                name: text("name")?,
                partition: count("partition")?,
                partitions: count("partitions")?,
            },
            "PARTITION_REQUIRED" => PartitionRequired { name: text("name")?, partitions: count("partitions")? },
            "TOPIC_REFUSED" => TopicRefused { what: text("what")? },
            "MIRRORED" => Mirrored { name: text("name")? },
            "NOT_MIRRORED" => NotMirrored { name: text("name")? },
            "EPOCH_TOO_OLD" => EpochTooOld { epoch: number("epoch")?, current: number("current")? },
            "PRODUCER_FORGOTTEN" => ProducerForgotten { id: number("id")? },
            "EXPECTED_OFFSET" => ExpectedOffset { expected: number("expected")?, next: number("next")? },
            "FENCED" => Fenced { given: number("given"), current: number("current")? },
            "SEQUENCE_TOO_OLD" => SequenceTooOld { sequence: number("sequence")?, expected: number("expected")? },
            "SEQUENCE_GAP" => SequenceGap { sequence: number("sequence")?, expected: number("expected")? },
            "OTHER_CLUSTER" => OtherCluster { expected: text("expected_cluster")?, found: text("cluster")? },
            "NO_LEADER" => NoLeader,
            "NOT_READY" => NotReady { what: text("what")? },
            "STARTING" => Starting { what: text("what")? },
            "BEING_REPAIRED" => BeingRepaired { what: text("what")? },
            "SHUTTING_DOWN" => ShuttingDown,
            "OUTCOME_UNKNOWN" => OutcomeUnknown,
            "DISK_FULL" => DiskFull {
                wanted_bytes: number("wanted_bytes")?,
                free_bytes: number("free_bytes")?,
                reserve_bytes: number("reserve_bytes")?,
            },
            "UNKNOWN_GROUP" => UnknownGroup { name: text("name")? },
            "GROUP_REFUSED" => GroupRefused { name: text("name")?, what: text("what")? },
            "STALE_MEMBER" => StaleMember { name: text("name")?, what: text("what")? },
            "BAD_SERVER_ID" => BadServerId { id: text("id")? },
            "UNKNOWN_SERVER" => UnknownServer { id: text("id")? },
            "NOT_A_VOTER" => NotAVoter { id: text("id")? },
            "LAST_VOTER" => LastVoter { id: text("id")? },
            "CHANGE_IN_PROGRESS" => ChangeInProgress,
            "CHANGE_REFUSED" => ChangeRefused { what: text("what")? },
            "UNAUTHENTICATED" => Unauthenticated,
            "PERMISSION_DENIED" => PermissionDenied { what: text("what")? },
            "INTERNAL" => Internal { what: text("what")? },
            _ => return None,
        })
    }

    /// The details of the error: a serialized google.rpc.Status.
    fn details(&self) -> Bytes {
        let mut details: Vec<Any> = vec![self.info().pack()];
        match self {
            ApiError::OffsetOutOfRange { .. } => {
                details.push(LocalizedMessage { locale: "en-US".to_owned(), message: self.to_string() }.pack());
            }
            // An unknown outcome is missing here: a retry may write twice, so the caller must decide.
            ApiError::NoLeader
            | ApiError::NotReady { .. }
            | ApiError::Starting { .. }
            | ApiError::BeingRepaired { .. }
            | ApiError::ShuttingDown => {
                details.push(RetryInfo { retry_delay: Some(RETRY_AFTER.into()) }.pack());
            }
            _ => {}
        }
        RpcStatus { code: self.code() as i32, message: self.to_string(), details }.encode_to_vec().into()
    }

    fn from_details(details: &[u8]) -> Option<ApiError> {
        let status = RpcStatus::decode(details).ok()?;
        ApiError::from_info(ErrorInfo::find(&status.details)?)
    }

    /// The error behind a status. None if the status does not come from a seedlog server, or comes from a newer one.
    pub fn from_status(status: &Status) -> Option<ApiError> {
        ApiError::from_details(status.details())
    }

    /// The error inside an answer of a produce stream. None in the same cases as for [`ApiError::from_status`].
    pub fn from_stream_error(error: &StreamError) -> Option<ApiError> {
        ApiError::from_details(&error.details)
    }

    /// The error for one request of a produce stream that continues.
    pub fn to_stream_error(&self) -> StreamError {
        StreamError { code: self.code() as i32, message: self.to_string(), details: self.details() }
    }
}

impl From<ApiError> for Status {
    fn from(error: ApiError) -> Status {
        Status::with_details(error.code(), error.to_string(), error.details())
    }
}

/// The reason and all fields by name, as HTTP/JSON shows them next to the message.
impl ApiError {
    pub fn reason_and_facts(&self) -> (String, BTreeMap<String, String>) {
        let info = self.info();
        (info.reason, info.metadata)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One error of each variant. A new variant does not compile until it is added here.
    fn all() -> Vec<ApiError> {
        use ApiError::*;
        let all = vec![
            OffsetOutOfRange { asked: 9, first: 2, next: 7 },
            RecordTooLarge { index: 3, bytes: 1_048_577, max: 1_048_576 },
            BatchTooLarge { bytes: 5, max: 4 },
            EmptyRequest,
            RecordAndRecords,
            Malformed { what: "bad base64 at byte 7".into() },
            UnknownTopic { name: "order".into(), similar: Some("orders".into()) },
            UnknownTopic { name: "order".into(), similar: None },
            TopicDeleted { name: "orders".into() },
            TopicExists { name: "orders".into() },
            UnknownPartition { name: "orders".into(), partition: 4, partitions: 3 },
            PartitionRequired { name: "orders".into(), partitions: 3 },
            TopicRefused { what: "too many".into() },
            Mirrored { name: "orders".into() },
            NotMirrored { name: "orders".into() },
            UnknownGroup { name: "workers".into() },
            GroupRefused { name: "workers".into(), what: "too many".into() },
            StaleMember { name: "workers".into(), what: "too late".into() },
            EpochTooOld { epoch: 1, current: 2 },
            ExpectedOffset { expected: 4, next: 7 },
            Fenced { given: Some(3), current: 5 },
            Fenced { given: None, current: 5 },
            SequenceTooOld { sequence: 1, expected: 9 },
            SequenceGap { sequence: 12, expected: 9 },
            ProducerForgotten { id: 3 },
            OtherCluster { expected: "0a".into(), found: "0b".into() },
            NoLeader,
            NotReady { what: "1 of 3 voters reachable: node-2, node-3 are not".into() },
            Starting { what: "it waits for a cluster".into() },
            BeingRepaired { what: "a payload fails its checksum at byte 104".into() },
            ShuttingDown,
            OutcomeUnknown,
            DiskFull { wanted_bytes: 9, free_bytes: 5, reserve_bytes: 67_108_864 },
            BadServerId { id: "node-1".into() },
            UnknownServer { id: "0000000000000001".into() },
            NotAVoter { id: "0000000000000001".into() },
            LastVoter { id: "0000000000000001".into() },
            ChangeInProgress,
            ChangeRefused { what: "node 0000000000000002 was faster, and leads now".into() },
            Unauthenticated,
            PermissionDenied { what: "no".into() },
            Internal { what: "impossible".into() },
        ];
        for error in &all {
            match error {
                OffsetOutOfRange { .. } | RecordTooLarge { .. } | BatchTooLarge { .. } | EmptyRequest => {}
                RecordAndRecords | Malformed { .. } | UnknownTopic { .. } | TopicDeleted { .. } => {}
                TopicExists { .. } | UnknownPartition { .. } | PartitionRequired { .. } | TopicRefused { .. } => {}
                Mirrored { .. } | NotMirrored { .. } | EpochTooOld { .. } => {}
                ExpectedOffset { .. } | Fenced { .. } | SequenceTooOld { .. } | SequenceGap { .. } => {}
                ProducerForgotten { .. } | OtherCluster { .. } => {}
                UnknownGroup { .. } | GroupRefused { .. } | StaleMember { .. } => {}
                Unauthenticated | PermissionDenied { .. } => {}
                NoLeader | Starting { .. } | ShuttingDown | OutcomeUnknown | DiskFull { .. } | Internal { .. } => {}
                BadServerId { .. } | UnknownServer { .. } | NotAVoter { .. } | LastVoter { .. } => {}
                ChangeInProgress | ChangeRefused { .. } | BeingRepaired { .. } | NotReady { .. } => {}
            }
        }
        all
    }

    #[test]
    fn every_error_comes_back_from_its_status_with_its_facts() {
        for error in all() {
            let status = Status::from(error.clone());
            assert_eq!(ApiError::from_status(&status), Some(error.clone()));
            assert_eq!((status.code(), status.message()), (error.code(), error.to_string().as_str()));
            let in_stream = error.to_stream_error();
            assert_eq!(ApiError::from_stream_error(&in_stream), Some(error.clone()));
            assert_eq!((in_stream.code, in_stream.message), (error.code() as i32, error.to_string()));
        }
    }

    #[test]
    fn a_status_from_elsewhere_has_no_facts() {
        assert_eq!(ApiError::from_status(&Status::out_of_range("decoded message length too large")), None);
        let foreign = ErrorInfo { reason: "NO_LEADER".into(), domain: "example.org".into(), ..Default::default() };
        let details = RpcStatus { details: vec![foreign.pack()], ..Default::default() }.encode_to_vec();
        assert_eq!(ApiError::from_status(&Status::with_details(Code::Unavailable, "", details.into())), None);
        assert_eq!(ApiError::from_status(&Status::with_details(Code::Unavailable, "", "\u{ff}garbage".into())), None);
    }

    fn details(error: ApiError) -> Vec<Any> {
        RpcStatus::decode(Status::from(error).details()).unwrap().details
    }

    #[test]
    fn an_offset_out_of_range_is_answered_with_the_valid_ones() {
        let message = |first, next| {
            LocalizedMessage::find(&details(ApiError::OffsetOutOfRange { asked: 9, first, next })).unwrap().message
        };
        assert_eq!(message(2, 7), "offset 9 is out of range: valid offsets are 2..7");
        assert_eq!(message(2, 3), "offset 9 is out of range: the only valid offset is 2");
        assert_eq!(message(3, 3), "offset 9 is out of range: the partition is empty, the next offset is 3");
    }

    #[test]
    fn only_errors_that_mean_not_written_say_when_to_try_again() {
        let delay = |error| RetryInfo::find(&details(error)).map(|info| info.retry_delay.unwrap());
        assert_eq!(delay(ApiError::NoLeader), Some(RETRY_AFTER.into()));
        assert_eq!(delay(ApiError::ShuttingDown), Some(RETRY_AFTER.into()));
        assert_eq!(delay(ApiError::OutcomeUnknown), None);
    }

    /// Compares with the public definitions of google.rpc: type URLs and field numbers.
    #[test]
    fn the_details_have_the_public_format_of_google_rpc() {
        let any = |url: &str, value: &[u8]| {
            let url = format!("type.googleapis.com/google.rpc.{url}");
            let body = [&[0x0a, url.len() as u8], url.as_bytes(), &[0x12, value.len() as u8], value].concat();
            [&[0x1a, body.len() as u8], &*body].concat()
        };
        let message = "no leader at the moment, try again";
        let expected = [
            b"\x08\x0e\x12\x22".as_slice(),
            message.as_bytes(),
            &any("ErrorInfo", b"\x0a\x09NO_LEADER\x12\x07seedlog"),
            &any("RetryInfo", b"\x0a\x06\x10\x80\xca\xb5\xee\x01"),
        ]
        .concat();
        assert_eq!(Status::from(ApiError::NoLeader).details(), expected);
    }
}
