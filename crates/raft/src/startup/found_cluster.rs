//! Creates a new single-voter cluster from an existing log, after restoring a backup or when recovering from one
//! surviving node. This works on the files directly, before the node starts.

use crate::readiness::restored::{RestoredFile, RestoredLog};
use crate::storage::vote::{SaveVoteError, VoteFile};
use crate::types::{Membership, Peer, Vote, decode_membership, encode_membership};
use rand::Rng as _;
use seedlog_log::{Config, Identity, OpenError, WriteError, change_owner};
use seedlog_runtime::disk::Disk;
use seedlog_state::entry::{Entry, EntryId, EntryKind};
use seedlog_state::groups::queue::QueueChange;
use seedlog_state::groups::{Generation, Group, GroupChange};
use seedlog_state::{Command, FeatureLevel, State};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

/// Why no cluster was founded. The directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum FoundClusterError {
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Write(#[from] WriteError),
    #[error("cannot {0}")]
    Vote(SaveVoteError),
}

/// Makes `founder` the owner of the log in `dir`, and the first and only voter of a new cluster. All entries stay, and
/// all of them are committed from now on. `name` and `rpc_addr` are those of the founder in the membership.
/// Writes wait for a majority of `voters`, by default as many as the old cluster had. Returns this number.
///
/// The log may come from any node or a backup. A membership entry in a new term follows its last entry, so that Raft
/// forgets the voters of the old cluster. The vote and the 'tail lost' marker of the old node are dropped: they are
/// promises to a cluster to which the founder does not belong.
///
/// A crash leaves a log that no node accepts, or one that belongs to the founder and has no vote. So the caller allows
/// the node to start only after this function: see [`seedlog_log::DataDir::create_unfinished`].
///
/// # Errors
/// If the log is damaged, or if a file cannot be read or written.
pub fn found_cluster(
    disk: &Arc<dyn Disk>,
    dir: &Path,
    founder: Identity,
    name: &str,
    rpc_addr: &str,
    voters: Option<u32>,
) -> Result<u32, FoundClusterError> {
    change_owner(&**disk, dir, founder)?;
    for old in ["vote", "tail_lost"].map(|name| dir.join(name)) {
        disk.remove_if_exists(&old).map_err(|error| OpenError::Io { what: "remove", path: old, error })?;
    }
    let salt = seedlog_runtime::rng("log salt").next_u64();
    let config = Config { create: false, salt, owner: founder, ..Config::default() };
    let mut log = seedlog_log::open(disk.clone(), dir, config)?.writer;

    log.write(log.reset_transactions_entry().as_slice())?;
    log.sync()?;
    // The node may have got the start of its log from the leader, and not yet the relocations that this start relies
    // on.
    log.write(log.trim_missing_records_entry().as_slice())?;
    log.sync()?;

    // The old cluster may itself be a restored one that still waits.
    let restored = RestoredFile::new(disk.clone(), dir);
    let awaited_voters = restored.read()?.map_or(1, |earlier| earlier.voters);
    let voters = voters.unwrap_or(voter_count(log.membership()).max(awaited_voters));
    restored.write(RestoredLog { records: log.state().appended_records, voters })?;

    let last = log.last();
    let id = EntryId { term: last.map_or(0, |last| last.term) + 1, index: last.map_or(0, |last| last.index + 1) };
    VoteFile::new(disk.clone(), dir, founder)
        .save(&Vote::new(id.term, founder.node_id))
        .map_err(FoundClusterError::Vote)?;

    let me = Peer { name: name.to_owned(), rpc_addr: rpc_addr.to_owned(), level: FeatureLevel::SUPPORTED };
    let membership = encode_membership(&Membership::from(BTreeMap::from([(founder.node_id, me)])));
    let mut entries = vec![Entry { id, kind: EntryKind::Membership, time_ms: 0, payload: membership.into() }];
    entries.extend(ends_of_generations(log.state(), id));
    log.write(&entries)?;
    log.sync()?;
    // The only voter has synced all entries.
    log.set_committed(id.index + entries.len() as u64 - 1);
    log.seal()?;
    Ok(voters)
}

/// The number of voters in the payload of a membership entry, and at least 1.
pub fn voter_count(membership: &[u8]) -> u32 {
    decode_membership(membership).map_or(1, |decoded| decoded.voter_ids().count().max(1) as u32)
}

/// The entries after `last` that remove the members of all groups. A running member has its position in the old
/// cluster's history. It must join again and start at the committed offsets, because Kafka clients cannot notice
/// another cluster.
fn ends_of_generations(state: &State, last: EntryId) -> Vec<Entry> {
    let with_members = state.groups.iter().filter(|(_, group)| !group.members.is_empty());
    let end = |((name, group), index): ((&str, &Group), u64)| {
        let name = name.to_owned();
        let command = if let Some(queue) = group.members.queue() {
            let member_ids = queue.members.keys().map(ToString::to_string).collect();
            Command::Queue { name, change: QueueChange::Leave { member_ids } }
        } else {
            let number = group.members.epoch().wrapping_add(1);
            let protocol_type = group.members.protocol_type().to_owned();
            let change = GroupChange::BeginGeneration(Generation { number, protocol_type, ..Generation::default() });
            Command::Group { name, change }
        };
        let payload = command.encode().into();
        Entry { id: EntryId { index, ..last }, kind: EntryKind::Command, time_ms: state.time_ms, payload }
    };
    with_members.zip(last.index + 1..).map(end).collect()
}
