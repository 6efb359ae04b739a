//! Topics, consumer groups, transactions and users on top of the replicated log.
//!
//! A [`Broker`] turns requests into entries, and asks its [`seedlog_raft::Node`] to commit them and to confirm reads.
//! `seedlog-state` has the rules of these entries, in modules with the same names as here.
//!
//! - `topics/`: creates topics; writes, reads and trims their partitions.
//! - `groups/`: commits offsets, runs the coordinator on the leader, and deletes idle groups.
//! - `transactions/`: begins and ends transactions, and enforces their timeouts.
//! - `access.rs`: reads and changes the users and ACL bindings.
//! - `retention.rs`: trims the partitions that exceed their limits.
//! - `cleaner/`: relocates and compacts records to free disk space, and to erase deleted records.
//! - `tier/`: uploads records to a bucket, evicts them from the log, and deletes trimmed objects.
//! - `housekeeping.rs`: the leader's loop that counts the time, and runs the retention and all expiries.

mod access;
mod broker;
mod cleaner;
mod groups;
mod housekeeping;
mod queues;
mod retention;
mod status;
mod tier;
mod topics;
mod transactions;

pub use access::AccessStore;
pub use broker::Broker;
pub use cleaner::compaction::{CompactionProblem, CompactionStatus, SparedValueCause, SweepStatus, has_dirty_records};
pub use cleaner::erasure::check_erasure_extents;
pub use cleaner::held_back::{CleanerObstacle, HeldBackSpace};
pub use groups::Group;
pub use queues::Queue;
pub use seedlog_tier::{TierError, Verification, VerifyDepth};
pub use status::{BrokerStatus, GatheringStatus, TooFewExtents};
pub use tier::admin::TierAdmin;
pub use tier::status::{TierDuty, TierStatus};
pub use tier::{TierFailure, TierSettings};
pub use topics::partition::Partition;
pub use topics::produce::{PendingBatch, ProducedBatch};
pub use topics::read::PartitionRead;
pub use topics::trim::TrimError;
pub use topics::view::{PartitionSlice, ReadView, SliceOutcome};
pub use topics::{Topic, Topics};
pub use transactions::Transaction;
