//! Adds what the node knows to the errors of `error.rs`: why it is not ready, its bookmark and its members.

use super::Service;
use super::open::name_or_default;
use crate::error::{from_change_error, from_propose_error, from_read_error};
use seedlog_api::ApiError;
use seedlog_broker::{TierFailure, TrimError};
use seedlog_raft::{ChangeError, ProposeError, ReadError};
use seedlog_runtime::ids::NodeId;
use std::ops::Range;

impl Service {
    /// Translates the error of a proposal. `topic` is the name of the topic or group for the error message.
    pub(crate) fn propose_error(&self, error: ProposeError, topic: &str) -> ApiError {
        if let ProposeError::DiskFull { wanted_bytes, free_bytes, reserve_bytes } = error {
            self.disk_full_log().note_full(wanted_bytes, free_bytes, reserve_bytes);
        }
        if let ProposeError::Refused(refusal) = error
            && refusal.is_producer_limit()
        {
            self.usage().limit_warnings.log_refusal(refusal);
        }
        self.with_unready_reason(from_propose_error(error, name_or_default(topic)))
    }

    pub(crate) fn read_error(&self, error: ReadError, topic: &str) -> ApiError {
        self.with_unready_reason(from_read_error(error, name_or_default(topic), self.bookmark()))
    }

    /// The error for the offset `asked` of a partition that has the offsets `valid`.
    pub(crate) fn out_of_range(&self, asked: u64, valid: Range<u64>) -> ApiError {
        ApiError::OffsetOutOfRange { asked, first: valid.start, next: valid.end, bookmark: self.bookmark() }
    }

    /// Replaces a generic "no leader" or "not ready" error with the specific reason, if the node knows one.
    fn with_unready_reason(&self, error: ApiError) -> ApiError {
        let is_vague = matches!(error, ApiError::NoLeader | ApiError::NotReady { .. });
        match self.monitor().why_not_ready() {
            Some(why) if is_vague && why != seedlog_raft::NotReadyReason::NoLeader => {
                ApiError::NotReady { what: why.to_string() }
            }
            _ => error,
        }
    }

    /// `refuse` makes the error for a problem with the bucket from its description.
    pub(crate) fn tier_error(&self, failure: TierFailure, refuse: impl FnOnce(String) -> ApiError) -> ApiError {
        match failure {
            TierFailure::Bucket(error) => refuse(error.to_string()),
            TierFailure::Read(error) => self.read_error(error, ""),
            TierFailure::Propose(error) => self.propose_error(error, ""),
            TierFailure::GrowingBacklog(_) => ApiError::TierUnavailable { what: failure.to_string() },
        }
    }

    pub(crate) fn trim_error(&self, error: TrimError, topic: &str) -> ApiError {
        match error {
            TrimError::Produce(error) => self.propose_error(error, topic),
            // The trim is committed; this node did not free the space yet.
            TrimError::Stopped(_) => ApiError::OutcomeUnknown,
        }
    }

    /// Translates the error of a membership change, a leader transfer or a change of the feature level.
    ///
    /// `asked` is the node that the request named.
    pub(crate) fn membership_error(&self, error: ChangeError, asked: Option<NodeId>) -> ApiError {
        let status = self.monitor().status();
        let is_member = |node_id| status.members.iter().any(|member| member.node_id == node_id);
        self.with_unready_reason(from_change_error(error, asked, is_member))
    }
}
