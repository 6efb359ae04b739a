//! What the entries that a leader has proposed and not applied yet will add to the state.

use seedlog_runtime::watch;
use seedlog_state::limits::Growth;
use seedlog_state::refusal::Refusal;
use std::sync::{Arc, Mutex};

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
        let mut sum = self.sum.lock().expect("no holder panics");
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
        *self.all.sum.lock().expect("no holder panics") -= self.growth;
        self.all.released.send(());
    }
}
