//! Tiered storage: the leader uploads records to a bucket, evicts them from the log, and deletes trimmed objects. All
//! nodes read evicted records (`topics/evicted.rs`). docs/internals/tiering.md has the design.
//!
//! Each duty is a task of its own, so a slow bucket delays nothing else. A node without the setting `tier` starts none.

pub(crate) mod admin;
mod backlog;
mod deletion;
mod expiry;
pub(crate) mod status;
mod upload;

use seedlog_raft::{KnownLeader, Node, ProposeError, ReadError};
use seedlog_runtime::Mutex;
use seedlog_runtime::bucket::Bucket;
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::clock;
use seedlog_runtime::memory::Budget;
use seedlog_state::Command;
use seedlog_state::tier::TierChange;
use seedlog_tier::{CachedFolder, Folder, TierError};
use status::{TierDuty, TierStatus};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// An object has about this many bytes of batches, or one larger batch.
pub(crate) const OBJECT_BYTES: Threshold = Threshold::new(1 << 20, "small_objects", 1 << 10);

/// While a node can use the bucket, it looks again after this many checks of the retention.
const CHECKS_PER_PROBE: u32 = 5;

#[derive(Debug, Clone)]
pub struct TierSettings {
    pub bucket: Arc<dyn Bucket>,
    /// How long trimmed objects stay, in counted time.
    pub delete_delay: Duration,
}

/// Why a step of tiered storage has failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum TierFailure {
    #[error(transparent)]
    Bucket(#[from] TierError),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Propose(#[from] ProposeError),
    #[error("the bucket accepts them more slowly than producers write, and {} MB are waiting", .0 / 1_000_000)]
    GrowingBacklog(u64),
}

/// This node's access to the bucket.
#[derive(Default)]
pub(crate) struct NodeTier {
    settings: Option<TierSettings>,
    /// The id of a cluster's folder never changes.
    cached: OnceLock<CachedFolder>,
    status: Arc<Mutex<TierStatus>>,
}

impl NodeTier {
    pub fn start(node: &Node, settings: Option<TierSettings>, status: Arc<Mutex<TierStatus>>) -> Arc<NodeTier> {
        let tier = Arc::new(NodeTier { settings, cached: OnceLock::new(), status });
        if tier.settings.is_none() {
            tier.status.lock().access = Some(Err(TierError::NotConfigured));
            return tier;
        }

        let task = |tier: &Arc<NodeTier>, duty| {
            let tier = tier.clone();
            move |node| TierTask { node, tier: tier.clone(), duty }
        };
        let [probes, uploads, expiry, deletion] =
            [TierDuty::Read, TierDuty::Upload, TierDuty::Expiry, TierDuty::Deletion].map(|duty| task(&tier, duty));
        node.spawn_until_stopped("tier probes", move |node| probes(node).probe_repeatedly());
        node.spawn_until_stopped("tier uploads", move |node| upload::run(uploads(node)));
        node.spawn_until_stopped("tier expiry", move |node| expiry::run(expiry(node)));
        node.spawn_until_stopped("tier deletion", move |node| deletion::run(deletion(node)));
        tier
    }

    fn settings(&self) -> Result<&TierSettings, TierError> {
        self.settings.as_ref().ok_or(TierError::NotConfigured)
    }

    /// The cluster's folder in this node's bucket. Whatever it has can be read safely, because objects describe
    /// themselves and never change.
    pub fn folder(&self, node: &Node) -> Result<&CachedFolder, TierError> {
        if let Some(cached) = self.cached.get() {
            return Ok(cached);
        }
        let bucket = self.settings()?.bucket.clone();
        let id = node.applied().state.tier.folder.as_ref().ok_or(TierError::NeverEnabled)?.id;
        let memory_bytes = Budget::current().tier_bytes() - upload::memory_bytes();
        Ok(self.cached.get_or_init(|| CachedFolder::new(Folder::new(bucket, id), memory_bytes)))
    }

    /// Checks that this node may write to the folder. With another URL, two leaders could divide the objects between a
    /// bucket and its replica.
    async fn check_access(&self, node: &Node) -> Result<(), TierError> {
        self.check_url(node)?;
        self.folder(node)?.folder.check_id().await
    }

    fn check_url(&self, node: &Node) -> Result<(), TierError> {
        let of_node = self.settings()?.bucket.url();
        match &node.applied().state.tier.folder {
            Some(folder) if folder.url == of_node => Ok(()),
            Some(folder) => Err(TierError::OtherUrl { of_node: of_node.to_owned(), of_cluster: folder.url.clone() }),
            None => Err(TierError::NeverEnabled),
        }
    }

    /// Reports why evicted records at `offset` could not be read, and returns the error for the client. That has no
    /// details, because they concern only operators.
    pub fn read_error(&self, error: TierError, offset: u64) -> ReadError {
        let mut status = self.status.lock();
        if matches!(status.access, Some(Err(TierError::NotConfigured | TierError::OtherBucket { .. }))) {
            return ReadError::TierUnavailable;
        }
        if let TierError::Lost { .. } = error {
            return ReadError::EvictedRecordLost { offset };
        }
        status.report(TierDuty::Read, Some(error.into()));
        ReadError::TierUnavailable
    }

    /// Call this when the leader has confirmed that a lost record is not trimmed.
    pub fn report_loss(&self, error: ReadError) {
        self.status.lock().report(TierDuty::Read, Some(error.into()));
    }
}

/// What the task of one duty works with.
struct TierTask {
    node: Node,
    tier: Arc<NodeTier>,
    duty: TierDuty,
}

impl TierTask {
    /// Keeps the status of this node's access up to date, and frees the memory of idle objects.
    async fn probe_repeatedly(self) {
        self.node.progress().sleep_until(|applied| applied.has_tier_folder).await;
        let probing = async {
            loop {
                let access = self.tier.check_access(&self.node).await;
                let checks = if access.is_ok() { CHECKS_PER_PROBE } else { 1 };
                self.tier.status.lock().note_probe(access);
                clock::sleep(checks * self.node.config().retention_check).await;
            }
        };
        let cleaning = async {
            loop {
                self.pause().await;
                self.tier.cached.get().inspect(|cached| cached.drop_idle_objects());
            }
        };
        futures_util::future::join::<_, _>(probing, cleaning).await;
    }

    /// Returns when this node leads a cluster that has a folder.
    async fn wait_until_leader(&self) {
        self.node.progress().sleep_until(|applied| applied.has_tier_folder).await;
        while !self.leads() {
            self.tier.status.lock().forget(self.duty);
            self.pause().await;
        }
    }

    fn leads(&self) -> bool {
        self.node.known_leader() == KnownLeader::ThisNode
    }

    /// `None` unless the last probe has succeeded. The status already says why.
    fn writable_folder(&self) -> Option<&CachedFolder> {
        let has_access = self.tier.status.lock().access == Some(Ok(())) && self.tier.check_url(&self.node).is_ok();
        self.tier.folder(&self.node).ok().filter(|_| has_access)
    }

    fn report(&self, failure: Option<TierFailure>) {
        self.tier.status.lock().report(self.duty, failure);
    }

    async fn commit(&self, change: TierChange) -> Result<(), ProposeError> {
        self.node.submit_command(Command::Tier(change)).await.map(drop)
    }

    async fn pause(&self) {
        clock::sleep(self.node.config().retention_check).await;
    }
}
