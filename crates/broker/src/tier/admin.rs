//! [`TierAdmin`]: what an operator's requests do with the bucket. Any node can carry them out.

use super::{NodeTier, TierFailure};
use rand::RngExt as _;
use seedlog_raft::Node;
use seedlog_runtime::bucket::BucketError;
use seedlog_runtime::clock;
use seedlog_state::Command;
use seedlog_state::tier::{FolderLocation, TierChange};
use seedlog_state::topics::Topics;
use seedlog_tier::{Folder, TierError, Verification, VerifyDepth};
use std::time::Duration;

/// Clients must get the reason before they give up. `seedlog topic set` does so after ten seconds.
const PREPARE_TIMEOUT: Duration = Duration::from_secs(7);

pub struct TierAdmin<'a> {
    pub(crate) node: &'a Node,
    pub(crate) tier: &'a NodeTier,
}

impl TierAdmin<'_> {
    /// Call this before a change that enables tiering. It checks that this node can write and read the bucket, and gives
    /// the cluster its folder if it has none.
    ///
    /// # Errors
    /// What the operator must correct first.
    pub async fn prepare(&self) -> Result<(), TierFailure> {
        let url = self.tier.settings()?.bucket.url().to_owned();
        let stalled = TierError::Request { what: "reach", file: url, error: BucketError::Stalled };
        self.node.linearize().await?;
        if !self.node.progress().now().has_tier_folder {
            let folder = clock::timeout(PREPARE_TIMEOUT, self.create_folder()).await.map_err(|_| stalled)??;
            self.node.submit_command(Command::Tier(TierChange::Begin(folder))).await?;
            return Ok(());
        }

        let check = async {
            self.tier.check_access(self.node).await?;
            self.tier.folder(self.node)?.folder.write_id().await
        };
        Ok(clock::timeout(PREPARE_TIMEOUT, check).await.map_err(|_| stalled)??)
    }

    async fn create_folder(&self) -> Result<FolderLocation, TierError> {
        let bucket = &self.tier.settings()?.bucket;
        let id: [u8; 16] = seedlog_runtime::rng("folder id").random();
        let folder = Folder::new(bucket.clone(), id);
        folder.write_id().await?;
        folder.check_id().await?;
        Ok(FolderLocation { url: bucket.url().to_owned(), id })
    }

    /// Checks the evicted records of `topics` in this node's bucket, even if the cluster has another URL.
    ///
    /// # Errors
    /// If the bucket cannot be used.
    pub async fn verify(
        &self,
        topics: &Topics,
        depth: VerifyDepth,
        progress: impl FnMut(&Verification),
    ) -> Result<Verification, TierError> {
        seedlog_tier::verify(self.tier.folder(self.node)?.folder.clone(), topics, depth, progress).await
    }

    /// Declares that only this cluster uses the folder, at this node's URL. Returns the folder's URL.
    ///
    /// # Errors
    /// If the bucket cannot be used, or the command is not committed.
    pub async fn claim(&self) -> Result<String, TierFailure> {
        self.node.linearize().await?;
        let folder = &self.tier.folder(self.node)?.folder;
        // The old bucket may be gone. The caller has verified the objects, or accepts their loss.
        folder.write_id().await?;
        folder.check_id().await?;
        let stored = folder.list_marks().await?;
        let marks = self.node.applied().state.tier.unknown_marks(stored).into_iter().collect();
        let url = self.tier.settings()?.bucket.url().to_owned();
        self.node.submit_command(Command::Tier(TierChange::Claim { url, marks })).await?;
        Ok(folder.url())
    }
}
