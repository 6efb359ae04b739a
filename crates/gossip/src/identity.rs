//! [`Identity`]: a member together with its incarnation. This is how foca, the SWIM library, identifies a node.
//!
//! A node publishes a change of its data by taking an identity with a higher incarnation, which supersedes the old one.

use crate::member::{BadMember, Member};
use seedlog_runtime::ids::NodeId;
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;

/// A member in one of its incarnations. A greater identity is newer. Ties in the incarnation are broken by the other
/// fields, so that all nodes agree on the order.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "UncheckedIdentity")]
pub struct Identity {
    /// Starts at the wall clock (ms) and grows with each restart and each change of the member's data. If a clock was
    /// set back, a node that knows a newer incarnation says so, and this node takes a higher one.
    pub incarnation: u64,
    /// Set with the last message of a node that leaves: its silence after that is not a failure.
    pub leaving: bool,
    pub member: Member,
}

/// The fields as they arrive from the network.
#[derive(Deserialize)]
struct UncheckedIdentity {
    incarnation: u64,
    leaving: bool,
    member: Member,
}

impl TryFrom<UncheckedIdentity> for Identity {
    type Error = BadMember;

    fn try_from(UncheckedIdentity { incarnation, leaving, member }: UncheckedIdentity) -> Result<Identity, BadMember> {
        member.check()?;
        Ok(Identity { incarnation, leaving, member })
    }
}

impl Identity {
    pub fn node_id(&self) -> NodeId {
        self.member.node_id
    }

    pub fn with_next_incarnation(&self) -> Identity {
        self.with_incarnation_above(self.incarnation)
    }

    /// A new identity whose incarnation is higher than this one's and than `incarnation`.
    pub fn with_incarnation_above(&self, incarnation: u64) -> Identity {
        Identity { incarnation: self.incarnation.max(incarnation).saturating_add(1), ..self.clone() }
    }
}

impl foca::Identity for Identity {
    type Addr = SocketAddr;

    /// Called when other nodes declare this node dead: it returns with a newer identity, unless it is leaving.
    fn renew(&self) -> Option<Identity> {
        (!self.leaving).then(|| self.with_incarnation_above(0))
    }

    fn addr(&self) -> SocketAddr {
        self.member.gossip_addr
    }

    fn win_addr_conflict(&self, adversary: &Identity) -> bool {
        self > adversary
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use crate::member::tests::{largest, member};
    use foca::Identity as _;
    use seedlog_runtime::ids::ClusterId;

    pub fn identity(node_id: u64, incarnation: u64) -> Identity {
        Identity { incarnation, leaving: false, member: member(node_id) }
    }

    #[test]
    fn of_two_identities_exactly_one_wins_and_the_next_life_always_does() {
        let mut renamed = identity(1, 5);
        renamed.member.cluster_id = ClusterId(9);
        let mut gone = identity(1, 5);
        gone.leaving = true;
        let all = [identity(1, 5), identity(1, 6), identity(2, 5), renamed, gone];
        for (at, one) in all.iter().enumerate() {
            for other in &all[at + 1..] {
                assert_ne!(one.win_addr_conflict(other), other.win_addr_conflict(one), "{one:?} {other:?}");
            }
            assert!(
                one.with_incarnation_above(100).win_addr_conflict(one)
                    && one.with_incarnation_above(0).win_addr_conflict(one)
            );
            assert!(one.with_incarnation_above(100).incarnation > 100);
        }
        assert!(identity(1, 5).renew().is_some());
        assert_eq!(all[4].renew(), None);
    }

    #[test]
    fn an_identity_from_the_network_is_checked() {
        let sent = Identity { incarnation: u64::MAX, leaving: true, member: largest() };
        let bytes = postcard::to_allocvec(&sent).unwrap();
        assert_eq!(postcard::from_bytes::<Identity>(&bytes), Ok(sent));
        let mut long = identity(1, 1);
        long.member.name = "n".repeat(65);
        let bytes = postcard::to_allocvec(&long).unwrap();
        assert!(postcard::from_bytes::<Identity>(&bytes).is_err());
    }

    #[test]
    fn the_last_incarnation_does_not_overflow() {
        assert_eq!(identity(1, u64::MAX).with_incarnation_above(3).incarnation, u64::MAX);
    }
}
