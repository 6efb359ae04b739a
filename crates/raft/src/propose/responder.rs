//! [`Responder`]: passes the outcome of an entry to its caller. openraft keeps it until the entry is applied or
//! discarded, also if the caller has gone.

use crate::propose::backlog::Place;
use crate::propose::growth::Admitted;
use crate::types::TypeConfig;
use openraft::impls::OneshotResponder;
use openraft::raft::ClientWriteResult;
use openraft::type_config::alias::OneshotReceiverOf;
use std::any::Any;
use tokio::sync::OwnedSemaphorePermit;

pub struct Responder<T: Send + 'static> {
    sender: OneshotResponder<TypeConfig, T>,
    /// The permit limits the number of responders that a leader keeps while it cannot commit.
    _memory: Option<OwnedSemaphorePermit>,
    place: Option<Place>,
    growth: Option<Admitted>,
}

impl<T: Send + 'static> Responder<T> {
    /// `memory` is the part of the entry's memory that stays reserved until the outcome is known.
    pub(crate) fn new_pair(
        memory: Option<OwnedSemaphorePermit>,
        place: Option<Place>,
        growth: Option<Admitted>,
    ) -> (Responder<T>, OneshotReceiverOf<TypeConfig, T>) {
        let (sender, receiver) = OneshotResponder::new_pair();
        (Responder { sender, _memory: memory, place, growth }, receiver)
    }
}

impl<T: Send + 'static> openraft::raft::responder::Responder<TypeConfig, T> for Responder<T> {
    fn on_complete(self, outcome: T) {
        // openraft leaves the type open. A refusal comes at once, and says nothing about the speed of commits.
        let written = (&outcome as &dyn Any).downcast_ref::<ClientWriteResult<TypeConfig>>();
        if let (Some(place), Some(Ok(_))) = (self.place, written) {
            place.committed();
        }
        // The caller's next entry must not find this one both applied and pending.
        drop(self.growth);
        self.sender.on_complete(outcome);
    }
}
