//! The `authorized_operations` of a response (KIP-430): the caller's permissions as a set of Kafka's ACL operations.
//! The position of each bit is the number of the operation.

use crate::service::Service;
use seedlog_auth::{ANY_TOPIC, Permission, object_of};
use seedlog_state::access::Operation::{
    self, Alter, AlterConfigs, ClusterAction, Create, Delete, Describe, DescribeConfigs, IdempotentWrite, Read, Write,
};
use seedlog_state::access::{CLUSTER_NAME, ResourceType};

pub fn of_topic(service: &Service, name: &str) -> i32 {
    let operations = [Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs];
    granted_bits(service, ResourceType::Topic, name, &operations)
}

pub fn of_group(service: &Service, name: &str) -> i32 {
    granted_bits(service, ResourceType::Group, name, &[Read, Delete, Describe, DescribeConfigs, AlterConfigs])
}

pub fn of_cluster(service: &Service) -> i32 {
    if !service.may(Permission::DESCRIBE_CLUSTER, ANY_TOPIC) {
        return 0;
    }
    // The policy file gives these operations with a rule for any topic.
    let implied = |operation, permission| if service.may(permission, ANY_TOPIC) { bit(operation) } else { 0 };
    bit(Describe)
        | implied(DescribeConfigs, Permission::DESCRIBE_CLUSTER_CONFIGS)
        | implied(IdempotentWrite, Permission::REGISTER_PRODUCER)
        | granted_bits(service, ResourceType::Cluster, CLUSTER_NAME, &[Create, Alter, AlterConfigs, ClusterAction])
}

/// The bits of those `operations` that the caller may perform on the resource.
fn granted_bits(service: &Service, resource_type: ResourceType, name: &str, operations: &[Operation]) -> i32 {
    let object = object_of(resource_type, name);
    let is_granted = |operation: &Operation| service.may(Permission::of_operation(resource_type, *operation), &object);
    operations.iter().copied().filter(is_granted).map(bit).sum()
}

fn bit(operation: Operation) -> i32 {
    1 << operation as i32
}
