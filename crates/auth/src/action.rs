//! [`Action`]: what a caller wants to do.

use std::fmt;

/// An action in the policy file, such as `consume` in the rule `p, web, orders, consume`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Action {
    /// Append records. For a transactional id: write transactions with it.
    Produce,
    /// Read records. For a group: join it, and read and commit its offsets.
    Consume,
    /// Create, change, trim or delete a topic, delete a group, or abort a transaction. For the cluster: backups,
    /// membership and diagnosis.
    Admin,
    /// Take part in Raft as a node of the cluster.
    Peer,
}

impl Action {
    pub const ALL: [Action; 4] = [Action::Produce, Action::Consume, Action::Admin, Action::Peer];

    /// The name in a policy.
    pub fn name(self) -> &'static str {
        match self {
            Action::Produce => "produce",
            Action::Consume => "consume",
            Action::Admin => "admin",
            Action::Peer => "peer",
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
