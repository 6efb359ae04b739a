//! Keeps the state (topics, producers, groups and so on) within the leader's
//! [`StateLimits`](seedlog_state::limits::StateLimits).
//!
//! The leader checks an entry before proposing it. The applied state does not include the entries in flight, so what
//! they will add is reserved until they are applied. The growth counts against the share of an
//! [owner](seedlog_state::owners), so the entries of an authenticated client name its principal.

use crate::error::ProposeError;
use crate::node::Node;
use crate::propose::admission::EntryDraft;
use seedlog_runtime::{Mutex, clock, watch};
use seedlog_state::entry::DecodedPayload;
use seedlog_state::limits::StateGrowth;
use seedlog_state::owners::PrincipalId;
use seedlog_state::refusal::Refusal;
use seedlog_state::{Command, FeatureLevel};
use std::sync::Arc;

/// What all proposed but unapplied entries may add to the state.
pub(crate) struct PendingGrowth {
    sum: Mutex<StateGrowth>,
    released: watch::Sender<()>,
}

/// The growth of one entry. Drop it when the entry is applied or discarded.
pub(crate) struct GrowthReservation {
    growth: StateGrowth,
    pending: Arc<PendingGrowth>,
}

impl PendingGrowth {
    pub fn new() -> Arc<PendingGrowth> {
        Arc::new(PendingGrowth { sum: Mutex::default(), released: watch::channel(()).0 })
    }

    /// Adds the growth that `admit` returns for the present sum. `None` if there is no growth.
    pub fn add(
        self: &Arc<Self>,
        admit: impl FnOnce(&StateGrowth) -> Result<StateGrowth, Refusal>,
    ) -> Result<Option<GrowthReservation>, Refusal> {
        let mut sum = self.sum.lock();
        let growth = admit(&sum)?;
        *sum += &growth;
        Ok((growth != StateGrowth::default()).then(|| GrowthReservation { growth, pending: self.clone() }))
    }

    /// Changes whenever the sum falls.
    pub fn releases(&self) -> watch::Receiver<()> {
        self.released.subscribe()
    }
}

impl Drop for GrowthReservation {
    fn drop(&mut self) {
        *self.pending.sum.lock() -= &self.growth;
        self.pending.released.send(());
    }
}

impl Node {
    /// Makes `principal` the owner of the producers, groups and transactional ids that this handle creates.
    #[must_use]
    pub fn with_principal(self, principal: Option<PrincipalId>) -> Node {
        Node { principal, ..self }
    }

    /// The principal for the entries of this handle. `None` also if the cluster's feature level is too low for it.
    pub fn principal(&self) -> Option<PrincipalId> {
        self.principal.filter(|_| self.progress().now().level >= FeatureLevel::V0_2)
    }

    /// Encodes a command, with the principal of this handle if the command can create an object.
    pub fn draft_command(&self, command: Command) -> EntryDraft {
        let principal = self.principal().filter(|_| command.can_create_owned_object());
        let payload = command.encode_with_principal(principal).into();
        EntryDraft { payload, decoded: DecodedPayload::Command { command: command.into(), principal } }
    }

    /// Checks an entry against the limits and reserves its growth. Returns `None` if it adds nothing to the state.
    ///
    /// # Errors
    /// [`ProposeError::Refused`] names the limit that the entry would exceed.
    pub(crate) async fn admit_growth(&self, entry: &DecodedPayload) -> Result<Option<GrowthReservation>, ProposeError> {
        if matches!(entry, DecodedPayload::Records(append) if append.producer.is_none()) {
            return Ok(None);
        }
        match self.try_admit(entry) {
            Ok(admitted) => Ok(admitted),
            // Producers retry after this refusal, so it need not be confirmed.
            Err(refusal) if refusal.is_producer_limit() => Err(refusal.into()),
            Err(_) => Box::pin(self.admit_confirmed(entry)).await,
        }
    }

    fn try_admit(&self, entry: &DecodedPayload) -> Result<Option<GrowthReservation>, Refusal> {
        self.group
            .proposer
            .pending_growth
            .add(|pending| self.config().limits.admit(&self.applied().state, entry, pending))
    }

    /// Repeats the check on an up-to-date state, and waits for pending entries if only they are in the way. Clients
    /// treat a refusal as final, so it must not result from a stale state or from reservations, which may be
    /// overestimates.
    async fn admit_confirmed(&self, entry: &DecodedPayload) -> Result<Option<GrowthReservation>, ProposeError> {
        self.linearize().await.map_err(|_| ProposeError::NotLeader { leader: None })?;
        let deadline = clock::now() + self.config().leader_wait_max;
        let mut releases = self.group.proposer.pending_growth.releases();
        loop {
            let refusal = match self.try_admit(entry) {
                Ok(admitted) => return Ok(admitted),
                Err(refusal) => refusal,
            };

            self.config().limits.admit(&self.applied().state, entry, &StateGrowth::default())?;
            if clock::timeout(deadline - clock::now(), releases.changed()).await.is_err() {
                return Err(ProposeError::Busy { reason: format!("with the changes in progress, {refusal}") });
            }
        }
    }
}
