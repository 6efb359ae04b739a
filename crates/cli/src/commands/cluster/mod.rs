//! `seedlog cluster`: lists and changes the members of a cluster, and recovers one that has lost its majority.

pub(crate) mod change;
pub(crate) mod nodes;
pub(crate) mod recover;
