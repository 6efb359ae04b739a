//! Commits the cleaner's commands. They are never forwarded, because only the leader's cleaner may write them.

use bytes::Bytes;
use futures_util::future::try_join;
use seedlog_raft::{EntryDraft, Node, PendingProposal, ProposeError};
use seedlog_state::Outcome;
use seedlog_state::entry::EntryKind;
use tokio::sync::mpsc;

/// Proposes the commands in order as the leader, and returns when all of them are applied.
pub(super) async fn propose_all(node: &Node, payloads: Vec<Bytes>) -> Result<(), ProposeError> {
    // Propose and collect outcomes concurrently: an entry holds its memory until its outcome is collected, and the next
    // proposal may be waiting for that memory.
    let (sender, mut proposed) = mpsc::unbounded_channel::<PendingProposal>();
    let proposing = async move {
        for payload in payloads {
            let draft = EntryDraft::decode(EntryKind::Command, payload.into())?;
            let pending = node.propose_here(None, &draft).await?;
            _ = sender.send(pending);
        }
        Ok::<_, ProposeError>(())
    };

    let applying = async {
        while let Some(pending) = proposed.recv().await {
            if let Outcome::Refused(refusal) = pending.applied().await?.outcome {
                return Err(refusal.into());
            }
        }
        Ok(())
    };
    try_join(proposing, applying).await?;
    Ok(())
}
