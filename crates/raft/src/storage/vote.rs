//! The file with the node's vote. A node that forgets its vote could vote twice in a term.

use crate::types::Vote;
use seedlog_log::{Identity, OpenError, atomic_file};
use seedlog_runtime::disk::Disk;
use seedlog_runtime::ids::NodeId;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const MAGIC: [u8; 8] = *b"SLVOTE01";

#[derive(Debug, thiserror::Error)]
#[error("save the vote in {}: {error}", path.display())]
pub struct SaveVoteError {
    path: PathBuf,
    error: io::Error,
}

/// Reads and atomically replaces the file `vote`. Its body has this layout:
///
/// ```text
/// | term u64 | node id u64 | 1 if granted by a quorum, else 0: u8 | cluster id u128 and node id u64 of its owner |
/// ```
#[derive(Clone)]
pub struct VoteFile {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    /// The node that votes. The vote of another node does not bind this one.
    owner: Identity,
}

impl VoteFile {
    pub fn new(disk: Arc<dyn Disk>, dir: &Path, owner: Identity) -> VoteFile {
        VoteFile { disk, path: dir.join("vote"), owner }
    }

    /// Returns the saved vote, or `None` if the file does not exist.
    ///
    /// # Errors
    /// If the file cannot be read, is damaged, or belongs to another node.
    pub fn read(&self) -> Result<Option<Vote>, OpenError> {
        let Some(body) = atomic_file::read(&*self.disk, &self.path, MAGIC)? else { return Ok(None) };
        let damaged = || OpenError::DamagedFile { path: self.path.clone(), what: "it does not decode" };
        let (vote, owner) = decode(&body).ok_or_else(damaged)?;
        self.owner.check_owner(&self.path, owner)?;
        Ok(Some(vote))
    }

    /// Checks the vote that was read against the term of the last entry. A node saves its vote for a leader before that
    /// leader's entries.
    ///
    /// # Errors
    /// If the log proves that the node has given a vote that the file lacks.
    pub fn check(&self, vote: Option<&Vote>, last_term: u64) -> Result<(), OpenError> {
        let what = match vote {
            // Only the first entry of a cluster, with term 0, comes before any vote.
            None if last_term > 0 => "it is missing, but the log has entries of an elected leader",
            Some(vote) if vote.leader_id.term < last_term => "it is an old copy: the log has entries of a later term",
            _ => return Ok(()),
        };
        Err(OpenError::DamagedFile { path: self.path.clone(), what })
    }

    /// Raises an existing vote to `term`, as a vote for this node itself. A repair calls this before it stores entries
    /// of a later term, because [`VoteFile::check`] would otherwise reject the vote as outdated.
    ///
    /// # Errors
    /// If the vote cannot be read or saved.
    pub fn raise(&self, term: u64) -> Result<(), OpenError> {
        if term == 0 || self.read()?.is_none_or(|vote| vote.leader_id.term >= term) {
            return Ok(());
        }
        let vote = encode(&Vote::new(term, self.owner.node_id), self.owner);
        atomic_file::replace(&*self.disk, &self.path, MAGIC, &vote).map_err(|error| OpenError::Io {
            what: "write",
            path: self.path.clone(),
            error,
        })
    }

    /// The vote is durable when this function returns.
    ///
    /// # Errors
    /// If the file cannot be written. As any failed write, this is final.
    pub fn save(&self, vote: &Vote) -> Result<(), SaveVoteError> {
        atomic_file::replace(&*self.disk, &self.path, MAGIC, &encode(vote, self.owner))
            .map_err(|error| SaveVoteError { path: self.path.clone(), error })
    }
}

fn encode(vote: &Vote, owner: Identity) -> [u8; 41] {
    let mut body = [0; 41];
    body[..8].copy_from_slice(&vote.leader_id.term.to_le_bytes());
    body[8..16].copy_from_slice(&vote.leader_id.voted_for.0.to_le_bytes());
    body[16] = u8::from(vote.committed);
    body[17..].copy_from_slice(&owner.encode());
    body
}

fn decode(body: &[u8]) -> Option<(Vote, Identity)> {
    let (term, rest) = body.split_first_chunk::<8>()?;
    let (node, rest) = rest.split_first_chunk::<8>()?;
    let term = u64::from_le_bytes(*term);
    let node = u64::from_le_bytes(*node);
    let (committed, owner) = rest.split_first()?;
    let vote = match committed {
        0 => Vote::new(term, NodeId(node)),
        1 => Vote::new_committed(term, NodeId(node)),
        _ => return None,
    };
    Some((vote, Identity::decode(owner)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_runtime::disk::SimDisk;
    use seedlog_runtime::ids::ClusterId;

    #[test]
    fn a_vote_that_is_older_than_the_log_is_refused_unless_the_log_came_from_peers() {
        let disk = SimDisk::new(1);
        disk.create_dir_all("/raft/0".as_ref()).unwrap();
        let file = VoteFile::new(
            Arc::new(disk),
            "/raft/0".as_ref(),
            Identity { cluster_id: ClusterId(7), node_id: NodeId(1) },
        );
        let refused = |last_term| file.check(file.read().unwrap().as_ref(), last_term).map_err(|bad| bad.to_string());
        assert_eq!(refused(0), Ok(()));
        assert!(refused(1).unwrap_err().contains("it is missing"));
        file.raise(5).unwrap();
        assert!(refused(1).is_err(), "a lost vote stays lost");

        file.save(&Vote::new_committed(3, NodeId(2))).unwrap();
        assert_eq!(refused(3), Ok(()));
        let old = refused(4).unwrap_err();
        assert!(old.contains("/raft/0/vote is damaged: it is an old copy") && old.contains("delete its data"), "{old}");
        file.raise(2).unwrap();
        assert_eq!(file.read().unwrap(), Some(Vote::new_committed(3, NodeId(2))));
        file.raise(4).unwrap();
        assert_eq!((refused(4), file.read().unwrap()), (Ok(()), Some(Vote::new(4, NodeId(1)))));
    }

    #[test]
    fn a_vote_comes_back_as_it_was_given() {
        for vote in [Vote::new(3, NodeId(u64::MAX)), Vote::new_committed(u64::MAX, NodeId(1))] {
            let owner = Identity { cluster_id: ClusterId(u128::MAX - 1), node_id: NodeId(7) };
            let encoded = encode(&vote, owner);
            assert_eq!(decode(&encoded), Some((vote, owner)));
            for end in 0..encoded.len() {
                assert_eq!(decode(&encoded[..end]), None, "{end}");
            }
        }
        assert_eq!(decode(&[2; 41]), None);
    }
}
