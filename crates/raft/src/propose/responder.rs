//! [`Responder`]: passes the outcome of an entry to its caller. openraft keeps it until the entry is applied or
//! discarded, also if the caller has gone.

use crate::propose::backlog::BacklogPermit;
use crate::propose::growth::GrowthReservation;
use crate::types::TypeConfig;
use openraft::impls::OneshotResponder;
use openraft::raft::ClientWriteResult;
use openraft::type_config::alias::OneshotReceiverOf;
use seedlog_runtime::FairPermit;
use std::any::Any;

/// The channel to an entry's caller, together with the permits that the entry holds until its outcome is known.
pub struct Responder<T: Send + 'static> {
    sender: OneshotResponder<TypeConfig, T>,
    /// The permit limits the number of responders that a leader keeps while it cannot commit.
    _memory: FairPermit,
    backlog_permit: Option<BacklogPermit>,
    growth: Option<GrowthReservation>,
}

impl<T: Send + 'static> Responder<T> {
    /// `memory` is the part of the entry's memory that stays reserved until the outcome is known.
    pub(crate) fn new_pair(
        memory: FairPermit,
        backlog_permit: Option<BacklogPermit>,
        growth: Option<GrowthReservation>,
    ) -> (Responder<T>, OneshotReceiverOf<TypeConfig, T>) {
        let (sender, receiver) = OneshotResponder::new_pair();
        (Responder { sender, _memory: memory, backlog_permit, growth }, receiver)
    }
}

impl<T: Send + 'static> openraft::raft::responder::Responder<TypeConfig, T> for Responder<T> {
    fn on_complete(self, outcome: T) {
        // Only a successful commit adjusts the backlog's limit: a refusal is immediate and says nothing about commit
        // latency. The downcast is needed because openraft's trait is generic over the outcome.
        let written = (&outcome as &dyn Any).downcast_ref::<ClientWriteResult<TypeConfig>>();
        if let (Some(backlog_permit), Some(Ok(_))) = (self.backlog_permit, written) {
            backlog_permit.note_committed();
        }
        // Release the growth before responding. Otherwise the check of the caller's next entry could count it twice, as
        // applied and as pending.
        drop(self.growth);
        self.sender.on_complete(outcome);
    }
}
