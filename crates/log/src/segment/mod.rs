//! A segment of the log: the names and bytes of its three files, and the code that writes, reads and checks them.

pub(crate) mod encode;
pub(crate) mod files;
pub mod format;
pub(crate) mod frames;
pub(crate) mod index;
pub(crate) mod name;
pub(crate) mod partition_rows;
pub(crate) mod scan;
pub(crate) mod window;
