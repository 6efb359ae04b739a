//! Reads and checks the values of flags, and prints sizes and times in the form in which flags take them.

pub mod escapes;
pub mod local_path;
pub mod moment;
mod names;
pub mod password;
mod resolve;
pub mod size;
mod start_position;

pub use names::{numbered_partitions, parse_group_name, parse_topic_name, select_partition};
pub use resolve::resolve;
pub use start_position::StartPosition;
