//! The events that the coordinator takes, and the actions that it returns. `R` is the caller's way to respond to a
//! request.

use crate::message::{Request, Response};
use seedlog_state::groups::{GroupChange, Groups};
use seedlog_state::limits::{Growth, StateLimits};
use seedlog_state::refusal::BadGroup;
use seedlog_state::topics::Topics;
use std::time::Duration;

#[derive(Debug)]
pub enum Event<R> {
    Request(Request, R),
    /// The end of an [`Action::Propose`].
    Proposed {
        group: String,
        result: Proposed,
    },
    /// Time has passed. Sessions and rebalances end only at this event.
    Tick,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Proposed {
    Applied,
    Refused(BadGroup),
    /// The log did not take the change, or its outcome is unknown. The members get the reason.
    Failed(String),
}

#[derive(Debug, PartialEq, Eq)]
pub enum Action<R> {
    Respond(R, Response),
    /// The caller proposes the change, and reports its end. A group has one such change at a time.
    Propose {
        group: String,
        change: GroupChange,
    },
    /// For the node's log: the group has lost a member that did not leave.
    Removed {
        group: String,
        member: String,
        reason: String,
    },
}

/// The name, the time and the log for one event of a group.
pub(crate) struct Context<'a, R> {
    pub name: &'a str,
    pub now: Duration,
    pub log: &'a Groups,
    pub topics: &'a Topics,
    pub limits: StateLimits,
    pub actions: &'a mut Vec<Action<R>>,
}

impl<R> Context<'_, R> {
    /// Checks that the group may have `bytes` in the log besides its current offsets.
    pub fn check_size(&self, bytes: usize) -> Result<(), BadGroup> {
        self.limits.admit_group(self.log, self.name, bytes, Growth::default()).map(drop)
    }

    /// Does nothing if no request waits.
    pub fn respond(&mut self, waiting: Option<R>, response: impl FnOnce() -> Response) {
        if let Some(reply) = waiting {
            self.actions.push(Action::Respond(reply, response()));
        }
    }
}
