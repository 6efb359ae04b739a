//! Full, stalled and read-only disks, and the files on them.

mod data_directory;
mod erasure;
mod full;
mod read_only;
mod reclaiming_space;
mod stalled;
