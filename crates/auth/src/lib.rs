//! Who calls ([`Identity`]), what they want to do ([`Action`]), and whether the access control list allows it
//! ([`Acl`]).
//!
//! ```text
//! certificate --> Identity --+
//!                            +--> Acl::check --> allowed, or refused with a line in the log
//! call --> Action, topic ----+        ^
//!                                     |
//!               model.conf, policy.csv: read at the start and after each change
//! ```
//!
//! The crate `casbin` reads the model and decides. This crate knows neither gRPC nor TLS: the node asks it once for
//! each call.

mod acl;
mod action;
mod decisions;
mod files;
mod functions;
mod identity;
mod model;
mod object;
mod rules;

pub use acl::{Acl, Counters, Refused};
pub use action::Action;
pub use files::{BadFile, Files};
pub use identity::Identity;
#[cfg(feature = "certificates")]
pub use identity::certificate::BadCertificate;
pub use model::MODEL;
pub use object::{ANY_TOPIC, CLUSTER, group, transaction};
pub use rules::BadPolicy;
