//! `seedlog acl`: the ACLs that are stored in the cluster.

pub mod calls;
pub mod change;
pub mod commands;
mod notation;
mod selection;
pub mod show;
