//! Who calls ([`Identity`]), what a call needs ([`Permission`]), and whether the access control list allows it
//! ([`Acl`]).
//!
//! ```text
//!    certificate or login --> Identity --+
//!                                        +--> Acl::decide --> allowed by the files, by a binding, or denied
//! call --> Permission, object -----------+      ^     ^
//!                                               |     +-- the ACL bindings in the state of the cluster
//!                                               +-- model.conf, policy.csv: read at the start and after each change
//! ```
//!
//! The crate `casbin` evaluates the files. [`scram`], [`Password`] and [`token`] verify logins. This crate knows
//! neither gRPC nor TLS: the node asks it once for each call.

mod acl;
mod action;
mod caller_bindings;
mod decisions;
mod expression;
mod files;
mod functions;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
mod identity;
mod index;
mod line;
mod matcher;
mod model;
mod object;
mod password;
mod permission;
mod policy;
mod roles;
mod rules;
pub mod scram;
mod slips;
pub mod token;
mod wildcards;

pub use acl::{AccessDenial, Acl, AclCounters, Decision};
pub use action::Action;
pub use files::{BadFile, PolicyFiles};
pub use functions::BadPattern;
pub use identity::Identity;
#[cfg(feature = "certificates")]
pub use identity::certificate::BadCertificate;
pub use model::{BadModel, MODEL, PREFIX_MODEL};
pub use object::{ANY_TOPIC, CLUSTER, EVERY_TOPIC, group, object_of, transaction};
pub use password::{BadLogin, Password};
pub use permission::Permission;
pub use policy::{BadLine, BadPolicy};
pub use slips::PolicySlip;
