//! `seedlog acl`: the ACLs that are stored in the cluster.

pub mod calls;
pub mod change;
mod notation;
mod selection;
pub mod show;
