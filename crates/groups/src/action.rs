//! The coordinator's input ([`Event`]) and output ([`Action`]).
//!
//! The type parameter `R` is an opaque reply handle, such as a channel. The caller passes one in with each request, and
//! gets it back with the response.

use crate::message::{Request, Response};
use seedlog_state::State;
use seedlog_state::groups::GroupChange;
use seedlog_state::limits::StateLimits;
use seedlog_state::owners::PrincipalId;
use seedlog_state::refusal::BadGroup;
use std::time::Duration;

#[derive(Debug)]
pub enum Event<R> {
    Request(Request, R),
    /// Reports the result of an [`Action::Propose`].
    ProposalFinished {
        group: String,
        result: ProposalResult,
    },
    /// A periodic timer tick. Session and rebalance timeouts are checked only at this event.
    Tick,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProposalResult {
    Applied,
    Refused(BadGroup),
    /// The change was not committed, or its outcome is unknown. The text is passed on to the members.
    Failed(String),
}

#[derive(Debug, PartialEq, Eq)]
pub enum Action<R> {
    Respond(R, Response),
    /// Propose the change, and report the result with [`Event::ProposalFinished`]. A group has at most one proposal in
    /// progress.
    Propose {
        group: String,
        change: GroupChange,
        /// Owns the group if the change creates it.
        principal: Option<PrincipalId>,
    },
    /// Log a message that the coordinator has removed a member that did not ask to leave.
    LogRemoval {
        group: String,
        member: String,
        reason: String,
    },
}

/// What a group needs to handle one event: its name, the time, the applied state, and the list that collects its
/// actions.
pub(crate) struct EventContext<'a, R> {
    pub name: &'a str,
    pub now: Duration,
    pub state: &'a State,
    /// See [`Group::creator`](crate::group::Group::creator).
    pub creator: Option<PrincipalId>,
    pub limits: StateLimits,
    /// The session timeout of the members that use the consumer protocol.
    pub session_timeout: Duration,
    pub actions: &'a mut Vec<Action<R>>,
}

impl<R> EventContext<'_, R> {
    /// Checks that the limits allow the group to store `bytes` in addition to its current offsets.
    pub fn check_size(&self, bytes: usize) -> Result<(), BadGroup> {
        self.limits.check_group(self.state, self.name, self.creator, bytes)
    }

    /// Logs that the coordinator has removed a member that did not ask to leave.
    pub fn log_removal(&mut self, member: &str, reason: &str) {
        let group = self.name.to_owned();
        self.actions.push(Action::LogRemoval { group, member: member.to_owned(), reason: reason.to_owned() });
    }

    /// Responds to the `waiting` request, if there is one.
    pub fn respond(&mut self, waiting: Option<R>, response: impl FnOnce() -> Response) {
        if let Some(reply) = waiting {
            self.actions.push(Action::Respond(reply, response()));
        }
    }
}
