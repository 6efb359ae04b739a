//! `seedlog cluster`: lists and changes the members of a cluster, erases its deleted records, and recovers one that has
//! lost its majority.

pub(crate) mod change;
pub(crate) mod erasure;
pub(crate) mod nodes;
pub(crate) mod recover;
