//! The messages of all APIs, with their fields in wire order.
//!
//! A field is declared as `name: Type [versions] = default`. It is encoded only in the given API versions, and has its
//! default value in the others. Times are in milliseconds, timestamps count from 1970, and -1 means unknown.

mod access;
mod by_topic;
mod cluster;
mod configs;
mod consumer_protocol;
mod fetch;
mod group_admin;
mod groups;
mod produce;
mod quorum;
mod quotas;
mod share_groups;
mod topics;
mod transactions;

pub use access::*;
pub use by_topic::*;
pub use cluster::*;
pub use configs::*;
pub use consumer_protocol::*;
pub use fetch::*;
pub use group_admin::*;
pub use groups::*;
pub use produce::*;
pub use quorum::*;
pub use quotas::*;
pub use share_groups::*;
pub use topics::*;
pub use transactions::*;
