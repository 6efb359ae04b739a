//! Keeps the state within the leader's [`StateLimits`], also while entries are proposed and not applied yet.

use crate::error::ProduceError;
use crate::node::Node;
use seedlog_runtime::{Mutex, clock, watch};
use seedlog_state::entry::Decoded;
use seedlog_state::limits::Growth;
use seedlog_state::refusal::Refusal;
use std::sync::Arc;

pub(crate) struct PendingGrowth {
    sum: Mutex<Growth>,
    released: watch::Sender<()>,
}

/// The growth of one entry. Drop it when the entry is applied or discarded.
pub(crate) struct Admitted {
    growth: Growth,
    all: Arc<PendingGrowth>,
}

impl PendingGrowth {
    pub fn new() -> Arc<PendingGrowth> {
        Arc::new(PendingGrowth { sum: Mutex::default(), released: watch::channel(()).0 })
    }

    /// Adds the growth that `admit` returns for the present sum. `None` if there is no growth.
    pub fn add(
        self: &Arc<Self>,
        admit: impl FnOnce(Growth) -> Result<Growth, Refusal>,
    ) -> Result<Option<Admitted>, Refusal> {
        let mut sum = self.sum.lock();
        let growth = admit(*sum)?;
        *sum += growth;
        Ok((growth != Growth::default()).then(|| Admitted { growth, all: self.clone() }))
    }

    /// Changes whenever the sum falls.
    pub fn releases(&self) -> watch::Receiver<()> {
        self.released.subscribe()
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        *self.all.sum.lock() -= self.growth;
        self.all.released.send(());
    }
}

impl Node {
    /// `None` if the entry adds nothing to the state.
    ///
    /// # Errors
    /// [`ProduceError::Refused`] names the limit that the entry would exceed.
    pub(crate) async fn admit_growth(&self, entry: &Decoded) -> Result<Option<Admitted>, ProduceError> {
        if matches!(entry, Decoded::Records(append) if append.producer.is_none()) {
            return Ok(None);
        }
        match self.try_admit(entry) {
            Ok(admitted) => Ok(admitted),
            // Producers try again.
            Err(refusal) if refusal.is_producer_limit() => Err(refusal.into()),
            Err(_) => Box::pin(self.admit_confirmed(entry)).await,
        }
    }

    fn try_admit(&self, entry: &Decoded) -> Result<Option<Admitted>, Refusal> {
        self.group
            .proposer
            .pending_growth
            .add(|pending| self.config().limits.admit(&self.applied().state, entry, pending))
    }

    /// Clients take any other refusal as final. So it must not come from an old state, or from pending entries, which
    /// may add less than they were counted with.
    async fn admit_confirmed(&self, entry: &Decoded) -> Result<Option<Admitted>, ProduceError> {
        self.linearize().await.map_err(|_| ProduceError::NotLeader { leader: None })?;
        let deadline = clock::now() + self.config().leader_wait_max;
        let mut releases = self.group.proposer.pending_growth.releases();
        loop {
            let refusal = match self.try_admit(entry) {
                Ok(admitted) => return Ok(admitted),
                Err(refusal) => refusal,
            };

            self.config().limits.admit(&self.applied().state, entry, Growth::default())?;
            if clock::timeout(deadline - clock::now(), releases.changed()).await.is_err() {
                return Err(ProduceError::Busy { reason: format!("with the changes in progress, {refusal}") });
            }
        }
    }
}
