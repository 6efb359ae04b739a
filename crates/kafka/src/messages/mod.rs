//! The messages of all APIs, with their fields in the order of the wire. Times are milliseconds, and timestamps count
//! from 1970. A number that is not known is -1.

mod access;
mod by_topic;
mod cluster;
mod configs;
mod fetch;
mod group_admin;
mod groups;
mod produce;
mod topics;
mod transactions;

pub use access::*;
pub use by_topic::*;
pub use cluster::*;
pub use configs::*;
pub use fetch::*;
pub use group_admin::*;
pub use groups::*;
pub use produce::*;
pub use topics::*;
pub use transactions::*;
