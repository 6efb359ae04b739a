//! [`AclClient`] makes the calls of `seedlog acl`. It converts between the protobuf message [`Acl`] and the validated
//! [`Binding`], which the rest of the command uses for an ACL.

use crate::connect::{self, Connection, RespondingNode};
use crate::failure::Failure;
use seedlog_client::{Acl, CheckAccessRequest, Client};
use seedlog_state::access::{Binding, Effect, Operation, Principal, ResourceType};

/// A client for the ACL calls of one node.
pub struct AclClient {
    addr: String,
    client: Client,
}

/// Whether a node allows one operation, and which ACLs or policy rule decide it.
pub struct AccessDecision {
    pub is_allowed: bool,
    pub acls: Vec<Binding>,
    pub denials: Vec<Binding>,
    pub policy_rule: Option<String>,
    pub is_unknown_user: bool,
}

/// The ACLs of a cluster.
pub struct StoredAcls {
    pub grants: Vec<Binding>,
    pub denials: Vec<Binding>,
}

impl AclClient {
    pub async fn connect(connection: &Connection) -> Result<AclClient, Failure> {
        let RespondingNode { addr, client, .. } = connect::started_node(connection, None).await?;
        Ok(AclClient { addr, client })
    }

    /// All ACLs, or those that apply to a principal: its own, and those for everyone.
    pub async fn list(&self, applying_to: Option<&Principal>) -> Result<StoredAcls, Failure> {
        let listed = self.client.list_acls_and_denials(None).await.map_err(|error| Failure::call(&self.addr, error))?;
        let applies = |acl: &Binding| applying_to.is_none_or(|it| [it, &Principal::Everyone].contains(&&acl.principal));
        let applying = |acls| Ok::<_, Failure>(self.decode(acls)?.into_iter().filter(applies).collect());
        Ok(StoredAcls { grants: applying(listed.acls)?, denials: applying(listed.denials)? })
    }

    pub async fn create(&self, effect: Effect, acls: &[Binding]) -> Result<(), Failure> {
        let created = match effect {
            Effect::Allow => self.client.create_acls(encode(acls)).await,
            Effect::Deny => self.client.create_denials(encode(acls)).await,
        };
        created.map_err(|error| Failure::change(&self.addr, error))
    }

    /// Deletes the ACLs, and returns those of them that existed.
    pub async fn delete(&self, effect: Effect, acls: &[Binding]) -> Result<Vec<Binding>, Failure> {
        let deleted = match effect {
            Effect::Allow => self.client.delete_acls(encode(acls)).await,
            Effect::Deny => self.client.delete_denials(encode(acls)).await,
        };
        self.decode(deleted.map_err(|error| Failure::change(&self.addr, error))?)
    }

    /// Asks the node whether it allows the access that `wanted` describes. The name is never treated as a prefix.
    pub async fn check(&self, wanted: &Binding) -> Result<AccessDecision, Failure> {
        let request = CheckAccessRequest {
            principal: wanted.principal.to_string(),
            resource_type: wanted.resource_type as i32,
            resource_name: wanted.name.clone(),
            operation: wanted.operation as i32,
        };
        let response = self.client.check_access(request).await.map_err(|error| Failure::call(&self.addr, error))?;
        Ok(AccessDecision {
            is_allowed: response.allowed,
            acls: self.decode(response.acls)?,
            denials: self.decode(response.denials)?,
            policy_rule: Some(response.policy_rule).filter(|rule| !rule.is_empty()),
            is_unknown_user: response.is_unknown_user,
        })
    }

    /// Names a rule of this node's policy file as the reason for an access.
    pub fn policy_reason(&self, rule: &str) -> String {
        format!("the policy file of {}, {rule}", self.addr)
    }

    fn decode(&self, acls: Vec<Acl>) -> Result<Vec<Binding>, Failure> {
        let binding = |acl: Acl| {
            Ok(Binding {
                principal: acl.principal.parse()?,
                resource_type: ResourceType::with_number(acl.resource_type)?,
                is_prefix: acl.is_prefix,
                name: acl.resource_name,
                operation: Operation::with_number(acl.operation)?,
            })
        };
        let decoded: Result<_, String> = acls.into_iter().map(binding).collect();
        decoded.map_err(|why| Failure::new(format!("{} returned an invalid ACL: {why}", self.addr)))
    }
}

pub fn encode(acls: &[Binding]) -> Vec<Acl> {
    let message = |acl: &Binding| Acl {
        principal: acl.principal.to_string(),
        resource_type: acl.resource_type as i32,
        resource_name: acl.name.clone(),
        is_prefix: acl.is_prefix,
        operation: acl.operation as i32,
    };
    acls.iter().map(message).collect()
}
