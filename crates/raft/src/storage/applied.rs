//! How far this node has applied the log. Readers wait here for new records.

use super::partition_watch::{PartitionWatch, PartitionWatchers};
use seedlog_runtime::{Mutex, watch};
use seedlog_state::FeatureLevel;
use seedlog_state::access::Access;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::EntryId;
use seedlog_state::topics::PartitionId;
use std::sync::Arc;
use tokio::sync::oneshot;

/// A summary of the applied state that is cheap to copy and can be read without locking the state. See
/// [`seedlog_state::State`] for the meaning of the fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct AppliedSummary {
    pub last: Option<EntryId>,
    pub time_ms: u64,
    pub level: FeatureLevel,
    pub kept_records: u64,
    pub local_records: u64,
    pub appended_records: u64,
    pub deleted_end: u64,
    pub relocated_end: u64,
    pub has_groups: bool,
    pub has_transactional_ids: bool,
    pub has_pending_erasure: bool,
    pub has_tier_folder: bool,
    pub producer_bytes: usize,
}

impl From<&Checkpoint> for AppliedSummary {
    fn from(checkpoint: &Checkpoint) -> AppliedSummary {
        let state = &checkpoint.state;
        AppliedSummary {
            last: checkpoint.last,
            time_ms: state.time_ms,
            level: state.level,
            kept_records: state.topics.kept_records(),
            local_records: state.topics.local_records(),
            appended_records: state.appended_records,
            deleted_end: state.deleted_end,
            relocated_end: state.relocated_end,
            has_groups: !state.groups.is_empty(),
            has_transactional_ids: !state.transactions.is_empty(),
            has_pending_erasure: state.erasures.is_pending(),
            has_tier_folder: state.tier.folder.is_some(),
            producer_bytes: state.producers.bytes(),
        }
    }
}

impl AppliedSummary {
    /// The index after the last entry that may have made old segments unnecessary.
    pub fn freeing_end(&self) -> u64 {
        self.deleted_end.max(self.relocated_end)
    }
}

/// A task in [`ApplyProgress::sleep_until`].
struct SleepingTask {
    condition: Box<dyn Fn(&AppliedSummary) -> bool + Send>,
    /// The task wakes when this is dropped.
    alarm: oneshot::Sender<()>,
}

/// The state machine publishes its progress here, and all other tasks watch it.
#[derive(Clone)]
pub struct ApplyProgress {
    sender: Arc<watch::Sender<AppliedSummary>>,
    waiting: Arc<PartitionWatchers>,
    sleeping: Arc<Mutex<Vec<SleepingTask>>>,
    /// Changes seldom, so that each connection of a user can watch it.
    access: watch::Sender<Arc<Access>>,
}

impl ApplyProgress {
    pub(crate) fn new(applied: AppliedSummary) -> ApplyProgress {
        ApplyProgress {
            sender: Arc::new(watch::channel(applied).0),
            waiting: Arc::default(),
            sleeping: Arc::default(),
            access: Default::default(),
        }
    }

    /// Wakes the readers of the partitions that have `grown`. After a trim or a deletion, wakes all readers.
    pub(crate) fn publish(&self, applied: AppliedSummary, grown: impl IntoIterator<Item = PartitionId>) {
        let before = self.now();
        assert!(
            before.last <= applied.last,
            "the applied entry went back from {:?} to {:?}",
            before.last,
            applied.last
        );
        let has_deleted = before.deleted_end != applied.deleted_end;
        self.sender.send(applied);
        self.sleeping.lock().retain(|task| !(task.condition)(&applied));
        if has_deleted {
            self.waiting.wake_all();
        } else {
            self.waiting.wake(grown);
        }
    }

    /// Call it before [`ApplyProgress::publish`], so that whoever waits for an entry also sees its users and ACLs.
    pub(crate) fn publish_access(&self, access: &Arc<Access>) {
        let is_new = !Arc::ptr_eq(&self.access.borrow(), access);
        if is_new {
            self.access.send(access.clone());
        }
    }

    /// The applied users and ACL bindings.
    pub fn access(&self) -> Arc<Access> {
        self.access.borrow().clone()
    }

    /// Subscribes to changes of the users and ACL bindings.
    pub fn watch_access(&self) -> watch::Receiver<Arc<Access>> {
        self.access.subscribe()
    }

    /// Starts watching for new records, trims and deletions. To miss none, call this before reading the applied state.
    pub fn watch_partitions(&self, partitions: impl IntoIterator<Item = PartitionId>) -> PartitionWatch {
        self.waiting.watch(partitions)
    }

    /// Returns the most recently published summary.
    pub fn now(&self) -> AppliedSummary {
        *self.sender.borrow()
    }

    /// Returns the first value that satisfies `condition`. Checks the current value first.
    pub async fn wait_for(&self, mut condition: impl FnMut(&AppliedSummary) -> bool) -> AppliedSummary {
        let mut applied = self.sender.subscribe();
        let found = applied.wait_for(|applied| condition(applied)).await.map(|applied| *applied);
        found.expect("self keeps the channel open")
    }

    /// Like [`ApplyProgress::wait_for`], for a background task that may wait through many entries. The state machine
    /// checks the condition, so that these entries do not wake a thread.
    pub async fn sleep_until(&self, condition: impl Fn(&AppliedSummary) -> bool + Send + 'static) {
        let (alarm, woken) = oneshot::channel();
        {
            let mut sleeping = self.sleeping.lock();
            if condition(&self.now()) {
                return;
            }
            sleeping.retain(|task| !task.alarm.is_closed());
            sleeping.push(SleepingTask { condition: Box::new(condition), alarm });
        }
        _ = woken.await;
    }
}
