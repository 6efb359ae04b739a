//! Waits for the outcome of an entry that this node has appended or forwarded.

use crate::error::ProposeError;
use crate::leader;
use crate::node::Node;
use crate::peer::{AppliedEntry, ProposeResult};
use crate::storage::entry_reservation::EntryReservation;
use crate::telemetry::{ForwardSpan, TracedProposal};
use crate::types::{TypeConfig, entry_id};
use openraft::errors::ClientWriteError;
use openraft::raft::ClientWriteResult;
use openraft::type_config::alias::OneshotReceiverOf;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::select;
use seedlog_trace::Call;
use std::sync::Arc;
use tokio::sync::oneshot;

/// A proposed entry. Dropping this value does not withdraw the entry.
pub struct PendingProposal {
    response: OutcomeReceiver,
    node: Node,
    proposed_at: Instant,
    traced: Option<TracedProposal>,
    /// Shared with the entry, so that the reservation lasts until the caller has its response.
    _reserved: EntryReservation,
}

pub(super) enum OutcomeReceiver {
    Local(OneshotReceiverOf<TypeConfig, ClientWriteResult<TypeConfig>>),
    /// The leader responds to a forwarded call.
    Forwarded(oneshot::Receiver<ProposeResult>),
}

impl PendingProposal {
    pub(super) fn new(node: &Node, response: OutcomeReceiver, reserved: EntryReservation) -> PendingProposal {
        PendingProposal { response, node: node.clone(), proposed_at: clock::now(), traced: None, _reserved: reserved }
    }

    /// Attaches the proposal to the trace of `call`.
    pub(super) fn traced(self, call: Option<&Arc<Call>>, forward: Option<ForwardSpan>) -> PendingProposal {
        let proposed = self.proposed_at;
        PendingProposal { traced: call.map(|call| TracedProposal { call: call.clone(), proposed, forward }), ..self }
    }

    /// Waits until the leader has applied the entry, and returns its outcome.
    ///
    /// # Errors
    /// As [`Node::commit_entry`].
    pub async fn applied(self) -> ProposeResult {
        let PendingProposal { response, node, proposed_at, traced, _reserved } = self;
        let mut entry = None;
        let receiving = async {
            match response {
                OutcomeReceiver::Local(response) => {
                    let response = response.await.ok();
                    if let Some(Ok(written)) = &response {
                        entry = Some(entry_id(&written.log_id));
                    }
                    local_outcome(&node, response)
                }
                // The forwarder dropped the call before sending it.
                OutcomeReceiver::Forwarded(response) => {
                    response.await.unwrap_or(Err(ProposeError::NotLeader { leader: None }))
                }
            }
        };

        let applied = select! {
            applied = receiving => applied,
            reason = wait_until_abandoned(&node, proposed_at) => Err(ProposeError::Unknown { reason }),
        };
        if let Some(traced) = traced {
            traced.end(&node, entry, applied.as_ref().err());
        }
        applied
    }
}

/// Waits until the response timeout passes or the majority is lost, and returns the reason. The entry may still be
/// committed.
async fn wait_until_abandoned(node: &Node, proposed_at: Instant) -> String {
    let config = node.config();
    let deadline = proposed_at + config.response_timeout;
    let mut check_at = proposed_at + config.silence_max();
    while check_at < deadline {
        clock::sleep_until(check_at).await;
        if !node.monitor().reaches_majority() {
            return format!("a majority of the voters has been out of reach for {:?}", config.silence_max());
        }
        check_at = clock::now() + config.heartbeat;
    }
    clock::sleep_until(deadline).await;
    format!("the entry is not committed after {:?}", config.response_timeout)
}

/// Converts openraft's response. `None` means that openraft has dropped the proposal.
fn local_outcome(node: &Node, response: Option<ClientWriteResult<TypeConfig>>) -> ProposeResult {
    match response {
        Some(Ok(response)) => Ok(AppliedEntry {
            term: response.log_id.leader_id.term,
            outcome: response.data,
            bookmark: node.monitor().bookmark(),
        }),
        // Each variant is matched here, because openraft's own conversion treats a discarded entry like one that was
        // never appended.
        Some(Err(ClientWriteError::ForwardToLeader(forward))) => {
            Err(ProposeError::NotLeader { leader: leader::leader_hint(forward) })
        }
        Some(Err(error)) => Err(ProposeError::Unknown { reason: error.to_string() }),
        // The node has stopped, and the proposal may be in its log.
        None => Err(ProposeError::Unknown { reason: node.stop_reason_or_shutdown().to_string() }),
    }
}
