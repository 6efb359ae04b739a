//! The `authorized_operations` of a response (KIP-430): the caller's permissions as a set of Kafka's ACL operations.

use crate::service::Service;
use seedlog_auth::{ANY_TOPIC, Action, CLUSTER};

// The position of each bit is the number of the operation in Kafka's `AclOperation`.
const READ: i32 = 1 << 3;
const WRITE: i32 = 1 << 4;
const CREATE: i32 = 1 << 5;
const DELETE: i32 = 1 << 6;
const ALTER: i32 = 1 << 7;
const DESCRIBE: i32 = 1 << 8;
const CLUSTER_ACTION: i32 = 1 << 9;
const DESCRIBE_CONFIGS: i32 = 1 << 10;
const ALTER_CONFIGS: i32 = 1 << 11;
const IDEMPOTENT_WRITE: i32 = 1 << 12;

/// A caller who gets a description at all has these.
const DESCRIBING: i32 = DESCRIBE | DESCRIBE_CONFIGS;

pub fn of_topic(service: &Service, name: &str) -> i32 {
    DESCRIBING
        | granted(service, Action::Consume, name, READ)
        | granted(service, Action::Produce, name, WRITE)
        | granted(service, Action::Admin, name, CREATE | DELETE | ALTER | ALTER_CONFIGS)
}

pub fn of_group(service: &Service, name: &str) -> i32 {
    let group = seedlog_auth::group(name);
    DESCRIBING
        | granted(service, Action::Consume, &group, READ)
        | granted(service, Action::Admin, &group, DELETE | ALTER_CONFIGS)
}

pub fn of_cluster(service: &Service, is_authorized: bool) -> i32 {
    if !is_authorized {
        return 0;
    }
    DESCRIBING
        | granted(service, Action::Produce, ANY_TOPIC, IDEMPOTENT_WRITE)
        | granted(service, Action::Admin, CLUSTER, CREATE | ALTER | ALTER_CONFIGS | CLUSTER_ACTION)
}

fn granted(service: &Service, action: Action, object: &str, operations: i32) -> i32 {
    if service.may(&[action], object) { operations } else { 0 }
}
