//! Translates the errors of the API into Kafka's codes. The code decides what a client does next, so each uncertain
//! outcome gets a code that clients retry.

use crate::call::Failed;
use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_kafka::ErrorCode;
use seedlog_raft::ProduceError;
use seedlog_records::BadBatch;
use seedlog_state::refusal::Refusal;
use std::borrow::Cow;

/// Why a request, or one part of it, failed.
#[derive(Debug, Clone)]
pub struct KafkaError {
    pub code: ErrorCode,
    /// Gives the message, and the reason in metrics and traces.
    pub cause: ApiError,
}

impl KafkaError {
    /// An error in the client's request.
    pub fn new(code: ErrorCode, what: impl ToString) -> KafkaError {
        KafkaError { code, cause: ApiError::Malformed { what: what.to_string() } }
    }

    /// The error of a change of the group `name`.
    pub fn of_group(service: &Service, error: ProduceError, name: &str) -> KafkaError {
        match error {
            ProduceError::Refused(Refusal::Group(refusal)) => {
                KafkaError { code: seedlog_groups::code_of(refusal), cause: service.produce_error(error, name) }
            }
            error => KafkaError::from(service.produce_error(error, name)).of_coordinator(),
        }
    }

    /// The same error for an API of groups or transactions. After these codes, a member keeps its partitions.
    pub fn of_coordinator(self) -> KafkaError {
        match self.code {
            ErrorCode::NOT_LEADER_OR_FOLLOWER => KafkaError { code: ErrorCode::NOT_COORDINATOR, ..self },
            ErrorCode::NOT_COORDINATOR
            | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
            | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => self,
            _ => self.retried_as(ErrorCode::COORDINATOR_NOT_AVAILABLE),
        }
    }

    /// The same error for an API that Kafka's controller serves.
    pub fn of_controller(self) -> KafkaError {
        self.replacing(ErrorCode::NOT_LEADER_OR_FOLLOWER, ErrorCode::NOT_CONTROLLER)
    }

    /// The same error for a request that is about the cluster, and not about a topic.
    pub fn of_cluster(self) -> KafkaError {
        self.denied_as(ErrorCode::CLUSTER_AUTHORIZATION_FAILED)
    }

    /// The same error for a resource that is not a topic, and has this `code` for a missing permission.
    pub fn denied_as(self, code: ErrorCode) -> KafkaError {
        self.replacing(ErrorCode::TOPIC_AUTHORIZATION_FAILED, code)
    }

    /// The same error for a request that has the id of the topic, and not its name.
    pub fn of_topic_id(self) -> KafkaError {
        match self.cause {
            ApiError::UnknownTopic { .. } | ApiError::TopicDeleted { .. } => {
                KafkaError { code: ErrorCode::UNKNOWN_TOPIC_ID, ..self }
            }
            _ => self,
        }
    }

    /// The same error for an API that has `new` in place of the code `old`.
    pub fn replacing(self, old: ErrorCode, new: ErrorCode) -> KafkaError {
        KafkaError { code: if self.code == old { new } else { self.code }, ..self }
    }

    /// The same error for an API whose clients know only `code` as a reason to try again.
    pub fn retried_as(self, code: ErrorCode) -> KafkaError {
        KafkaError { code: if self.code.is_retriable() { code } else { self.code }, ..self }
    }
}

impl Failed for KafkaError {
    /// The reason of an error that only the Kafka protocol has is the name of its code.
    fn code_and_reason(&self) -> (tonic::Code, Cow<'static, str>) {
        let (code, reason) = self.cause.code_and_reason();
        (code, if matches!(self.cause, ApiError::Malformed { .. }) { self.code.name().into() } else { reason })
    }
}

impl From<BadBatch> for KafkaError {
    fn from(bad: BadBatch) -> KafkaError {
        let code = match bad {
            BadBatch::TooLarge { .. } => ErrorCode::MESSAGE_TOO_LARGE,
            // The batch may have been damaged on its way, so the client sends it again.
            BadBatch::Checksum { .. } | BadBatch::Field { field: "magic byte", found: 3.., .. } => {
                ErrorCode::CORRUPT_MESSAGE
            }
            _ => ErrorCode::INVALID_RECORD,
        };
        KafkaError { code, cause: bad.into() }
    }
}

impl From<ApiError> for KafkaError {
    fn from(cause: ApiError) -> KafkaError {
        use ApiError::*;
        let code = match cause {
            OffsetOutOfRange { .. } => ErrorCode::OFFSET_OUT_OF_RANGE,
            RecordTooLarge { .. } | BatchTooLarge { .. } => ErrorCode::MESSAGE_TOO_LARGE,
            InvalidTimestamp { .. } => ErrorCode::INVALID_TIMESTAMP,
            KeyRequired { .. } => ErrorCode::INVALID_RECORD,
            InvalidConfig { .. } => ErrorCode::INVALID_CONFIG,
            UnknownTopic { .. } | TopicDeleted { .. } | UnknownPartition { .. } => {
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            }
            TopicExists { .. } => ErrorCode::TOPIC_ALREADY_EXISTS,
            TopicRefused { .. } | AccessRefused { .. } | Mirrored { .. } | Fenced { .. } => ErrorCode::POLICY_VIOLATION,
            SequenceTooOld { .. } | SequenceGap { .. } => ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
            EpochTooOld { .. } => ErrorCode::INVALID_PRODUCER_EPOCH,
            UnknownTransaction { .. } => ErrorCode::INVALID_PRODUCER_ID_MAPPING,
            TransactionRefused { .. } => ErrorCode::INVALID_TXN_STATE,
            // This node still knew the producer when it proposed the batch. The next try may start at any sequence.
            ProducerForgotten { .. } => ErrorCode::NOT_LEADER_OR_FOLLOWER,
            NoLeader | NotReady { .. } | Starting { .. } | BeingRepaired { .. } | ShuttingDown => {
                ErrorCode::NOT_LEADER_OR_FOLLOWER
            }
            OutcomeUnknown => ErrorCode::REQUEST_TIMED_OUT,
            DiskFull { .. } | ProducerLimit { .. } | TransactionLimit { .. } => ErrorCode::NOT_ENOUGH_REPLICAS,
            Unauthenticated | LoginRequired | LoginFailed | PermissionDenied { .. } => {
                ErrorCode::TOPIC_AUTHORIZATION_FAILED
            }
            SecurityDisabled => ErrorCode::SECURITY_DISABLED,
            Internal { .. } => ErrorCode::KAFKA_STORAGE_ERROR,
            _ => ErrorCode::INVALID_REQUEST,
        };
        KafkaError { code, cause }
    }
}
