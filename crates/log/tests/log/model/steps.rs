//! The steps of a case. Their values are relative to the current state, so a step keeps its meaning when shrinking
//! removes the steps before it.

use super::records::BatchShape;
use seedlog_log::Config;
use seedlog_state::Command;
use seedlog_state::access::AccessChange;
use seedlog_state::settings::{ConfigChange, ConfigKey};
use seedlog_state::transactions::TransactionEnding;
use std::fmt;

#[derive(Clone)]
pub struct Case {
    pub config: Config,
    pub steps: Vec<Step>,
}

#[derive(Clone)]
pub struct Step {
    pub action: Action,
    pub progress: Progress,
    pub crash: Option<Crash>,
}

/// How far all entries have come at the end of a step. Queued entries later form one write batch.
#[derive(Debug, Clone, Copy)]
pub enum Progress {
    Queued,
    Written,
    Synced,
    Committed { except_last: u64 },
}

#[derive(Debug, Clone, Copy)]
pub struct Crash {
    pub after_operations: u64,
    pub outage: Outage,
}

#[derive(Debug, Clone, Copy)]
pub enum Outage {
    Kill,
    PowerLoss { seed: u64 },
}

/// A partition, or the topic of this partition.
#[derive(Debug, Clone, Copy)]
pub enum Target {
    /// Counts the existing partitions in a circle, with that of the topic `default` last.
    Nth(u64),
    Deleted,
}

#[derive(Debug, Clone)]
pub enum Action {
    Propose {
        proposal: Proposal,
        mistakes: Vec<Mistake>,
    },
    /// A copy of an earlier entry arrives: a retry, or a delayed request.
    Repeat {
        entries_back: u64,
    },
    Elect,
    Clean(Cleaning),
    /// Compares lookups and reads that begin anywhere in a partition.
    Search {
        target: Target,
        seed: u64,
    },
    Truncate {
        entries: u64,
    },
    Seal,
    Purge {
        removes_files: bool,
    },
    FinishDeferredWork,
    /// The first outage may follow a failed sync.
    Restart {
        fails_sync: bool,
        outages: Vec<Outage>,
    },
    /// Starts with an empty disk, and receives the first checkpoint and all entries.
    ReplaceDisk {
        piece_bytes: usize,
    },
    /// Installs the checkpoint of a leader that lacks the last entries, and has new ones instead.
    Install {
        lost_entries: u64,
        new_entries: u64,
    },
}

/// Makes a field of a proposal differ from the value that a correct client would send.
#[derive(Debug, Clone, Copy)]
pub struct Mistake {
    pub field: Field,
    pub by: i8,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Field {
    ProducerId,
    Epoch,
    Sequence,
    TransactionalFlag,
    /// Leaves out the entries that must come first, such as the registration of a producer.
    Preparation,
    Offset,
    Token,
    Claim,
    /// A turn, a term, a revision or an index.
    Version,
    Generation,
    Member,
}

#[derive(Debug, Clone)]
pub enum Proposal {
    Append {
        target: Target,
        by: Sender,
        is_conditional: bool,
        batch: BatchShape,
    },
    CreateTopic {
        name: &'static str,
        partitions: u32,
        policy: &'static str,
    },
    SetTopic {
        target: Target,
        edit: TopicEdit,
    },
    DeleteTopic {
        target: Target,
    },
    /// Without a target, trims all partitions.
    Trim {
        target: Option<Target>,
        percent: u64,
    },
    ContinueAt {
        target: Target,
        skipped: i64,
    },
    CountTime {
        ms: u64,
    },
    ForgetProducers {
        idle_ms: u64,
    },
    Transaction {
        id: u64,
        verb: TransactionVerb,
    },
    ForgetTransactionalIds {
        unseen_entries: u64,
    },
    Group {
        group: u64,
        verb: GroupVerb,
    },
    Access(Vec<AccessChange>),
    RaiseLevel,
    Membership,
    Verbatim(Box<Command>),
}

#[derive(Debug, Clone, Copy)]
pub enum Sender {
    Plain { gap: u32 },
    Idempotent { id: u64, any_start: bool },
    Transactional { id: u64, any_start: bool },
}

#[derive(Debug, Clone)]
pub enum TopicEdit {
    AddPartitions(i32),
    Fence { raised_by: i64, required: Option<bool> },
    Mirror { source_bytes: usize },
    Config { key: ConfigKey, change: ConfigChange },
}

#[derive(Debug, Clone, Copy)]
pub enum TransactionVerb {
    Init { names_producer: bool },
    Begin,
    Offsets { group: u64, commit: OffsetCommit },
    End(TransactionEnding),
    Expire,
}

#[derive(Debug, Clone, Copy)]
pub enum GroupVerb {
    Rebalance { members: u64, expected_bytes: usize },
    Assign,
    ReplaceMember { nth: usize },
    RemoveMember { nth: usize },
    Commit(OffsetCommit),
    Delete,
}

#[derive(Debug, Clone, Copy)]
pub struct OffsetCommit {
    pub by: Role,
    pub targets: [Target; 2],
    pub offset: Option<i64>,
    pub metadata_bytes: usize,
}

#[derive(Debug, Clone, Copy)]
pub enum Role {
    Member,
    AdvancingMember,
    NonMember,
    Admin,
    Mirror,
}

/// The work of a leader's background tasks. A delayed entry waits for `DeliverDelayed`.
#[derive(Debug, Clone, Copy)]
pub enum Cleaning {
    /// One of two leaders continues its pass, or begins one.
    Compact {
        leader: usize,
        target: Target,
        steps: u64,
        limits: PassLimits,
        is_delayed: bool,
    },
    RemoveAborted {
        leader: usize,
        steps: u64,
        limits: PassLimits,
    },
    DrainOldestSegment {
        limits: PassLimits,
    },
    RelocateOldestSegment {
        bytes_max: usize,
        merges_extents: bool,
    },
    Relocate {
        target: Target,
        from_percent: u64,
        bytes_max: usize,
        is_delayed: bool,
    },
    ApplyRetention {
        is_delayed: bool,
    },
    DeliverDelayed,
}

#[derive(Debug, Clone, Copy)]
pub struct PassLimits {
    pub keys_max: usize,
    pub entry_bytes_max: usize,
}

/// One line for each step.
impl fmt::Debug for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:?}", self.config)?;
        for Step { action, progress, crash } in &self.steps {
            match action {
                Action::Propose { proposal, mistakes } if mistakes.is_empty() => write!(f, "  {proposal:?}")?,
                _ => write!(f, "  {action:?}")?,
            }
            match crash {
                Some(crash) => writeln!(f, " -> {progress:?}, {crash:?}")?,
                None => writeln!(f, " -> {progress:?}")?,
            }
        }
        Ok(())
    }
}
