//! [`Permission`]: what a call needs, in the terms of the policy file and in those of Kafka's ACLs.

use crate::action::Action::{self, Admin, Consume, Peer, Produce};
use crate::caller_bindings::CallerBindings;
use crate::identity::Identity;
use crate::object::{CLUSTER, EVERY_TOPIC};
use seedlog_state::access::{Access, Binding, Effect, Operation, ResourceType};

const ANY_ACTION: &[Action] = &[Consume, Produce, Admin];

/// A caller has a permission if the files allow one of its actions, or if a binding grants it, unless a binding denies
/// it. The operations are those of Kafka's authorizer: see
/// "Operations and Resources on Protocols" in Kafka's documentation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Permission {
    actions: &'static [Action],
    grant: RequiredBinding,
}

/// The bindings that grant a permission.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RequiredBinding {
    Never,
    AnyBinding,
    OnObject(Operation),
    OnCluster(Operation),
    Either { on_object: Operation, on_cluster: Operation },
}

impl Permission {
    pub const READ: Permission = Permission::new(&[Consume], Operation::Read);
    pub const WRITE: Permission = Permission::new(&[Produce], Operation::Write);
    pub const CREATE: Permission = Permission::either(&[Admin], Operation::Create, Operation::Create);
    pub const CREATE_ON_FIRST_USE: Permission = Permission { actions: &[Produce], ..Permission::CREATE };
    pub const DELETE: Permission = Permission::new(&[Admin], Operation::Delete);
    pub const ALTER: Permission = Permission::new(&[Admin], Operation::Alter);
    pub const ALTER_CONFIGS: Permission = Permission::new(&[Admin], Operation::AlterConfigs);
    pub const REASSIGN: Permission = Permission::on_cluster(&[Admin], Operation::Alter);
    pub const DESCRIBE: Permission = Permission::new(ANY_ACTION, Operation::Describe);
    pub const DESCRIBE_CONFIGS: Permission = Permission::new(ANY_ACTION, Operation::DescribeConfigs);
    /// To see committed offsets, and to search for a timestamp.
    pub const DESCRIBE_OFFSETS: Permission = Permission::new(&[Consume], Operation::Describe);

    pub const DESCRIBE_GROUP: Permission = Permission::new(&[Consume, Admin], Operation::Describe);
    /// To see only the name and the state of a group.
    pub const LIST_GROUP: Permission = Permission::either(&[Consume, Admin], Operation::Describe, Operation::Describe);
    pub const DESCRIBE_TRANSACTION: Permission = Permission::new(&[Produce, Admin], Operation::Describe);
    pub const ABORT_TRANSACTION: Permission = Permission::either(&[Admin], Operation::Alter, Operation::Alter);

    // The following permissions are checked with the object `ANY_TOPIC`.
    /// The caller has some permission. That is enough to see the nodes.
    pub const ANY: Permission = Permission { actions: ANY_ACTION, grant: RequiredBinding::AnyBinding };
    pub const REGISTER_PRODUCER: Permission =
        Permission::either(&[Produce], Operation::Write, Operation::IdempotentWrite);
    pub const DESCRIBE_CLUSTER: Permission = Permission::on_cluster(ANY_ACTION, Operation::Describe);
    pub const DESCRIBE_CLUSTER_CONFIGS: Permission = Permission::on_cluster(ANY_ACTION, Operation::DescribeConfigs);

    // The following permissions are checked with the object `CLUSTER`.
    /// To see users and ACLs.
    pub const DESCRIBE_ACCESS: Permission = Permission::new(&[Admin], Operation::Describe);
    /// To see quotas, which name users.
    pub const DESCRIBE_QUOTAS: Permission = Permission::new(&[Admin], Operation::DescribeConfigs);
    pub const BACKUP: Permission = Permission { actions: &[Admin], grant: RequiredBinding::Never };
    pub const PEER: Permission = Permission { actions: &[Peer], grant: RequiredBinding::Never };

    const fn new(actions: &'static [Action], operation: Operation) -> Permission {
        Permission { actions, grant: RequiredBinding::OnObject(operation) }
    }

    const fn on_cluster(actions: &'static [Action], operation: Operation) -> Permission {
        Permission { actions, grant: RequiredBinding::OnCluster(operation) }
    }

    const fn either(actions: &'static [Action], on_object: Operation, on_cluster: Operation) -> Permission {
        Permission { actions, grant: RequiredBinding::Either { on_object, on_cluster } }
    }

    /// The permission for exactly this operation of Kafka.
    pub fn of_operation(resource_type: ResourceType, operation: Operation) -> Permission {
        let actions = match operation {
            Operation::Read => &[Consume],
            Operation::Write | Operation::IdempotentWrite => &[Produce],
            Operation::Describe | Operation::DescribeConfigs => match resource_type {
                ResourceType::Topic => Permission::DESCRIBE.actions,
                ResourceType::Group => Permission::DESCRIBE_GROUP.actions,
                ResourceType::TransactionalId => Permission::DESCRIBE_TRANSACTION.actions,
                ResourceType::Cluster => Permission::DESCRIBE_ACCESS.actions,
            },
            _ => &[Admin],
        };
        Permission::new(actions, operation)
    }

    /// The actions of the policy file that give this permission. Any one of them is sufficient.
    pub(crate) fn actions(self) -> &'static [Action] {
        self.actions
    }

    pub(crate) fn is_only_for_files(self) -> bool {
        self.grant == RequiredBinding::Never
    }

    /// The operation and the object of a binding that would grant the permission.
    pub(crate) fn missing_operation(self, object: &str) -> Option<(Operation, &str)> {
        match self.grant {
            RequiredBinding::Never | RequiredBinding::AnyBinding => None,
            RequiredBinding::OnObject(operation) | RequiredBinding::Either { on_object: operation, .. } => {
                Some((operation, object))
            }
            RequiredBinding::OnCluster(operation) => Some((operation, CLUSTER)),
        }
    }

    /// The bindings for the caller or for everyone that grant the permission, and that no binding overrides. Where any
    /// resource will do, only the first of them.
    pub fn grants<'a>(self, who: &Identity, object: &str, access: &'a Access) -> Vec<&'a Binding> {
        let bindings = CallerBindings::new(who, access);
        match self.grant {
            RequiredBinding::Never => Vec::new(),
            RequiredBinding::AnyBinding => bindings.all(Effect::Allow).take(1).collect(),
            RequiredBinding::OnObject(operation) => bindings.granting(operation, object),
            RequiredBinding::OnCluster(operation) => bindings.granting(operation, CLUSTER),
            RequiredBinding::Either { on_object, on_cluster } => {
                [bindings.granting(on_object, object), bindings.granting(on_cluster, CLUSTER)].concat()
            }
        }
    }

    /// The bindings for the caller or for everyone that override what the files allow.
    pub(crate) fn denials<'a>(self, who: &Identity, object: &str, access: &'a Access) -> Vec<&'a Binding> {
        let bindings = CallerBindings::new(who, access);
        // A backup has all records, and the keys of all passwords.
        if self == Permission::BACKUP {
            return [bindings.denying(Operation::Read, EVERY_TOPIC), bindings.denying(Operation::Alter, CLUSTER)]
                .concat();
        }
        self.missing_operation(object).map_or_else(Vec::new, |(operation, object)| bindings.denying(operation, object))
    }
}
