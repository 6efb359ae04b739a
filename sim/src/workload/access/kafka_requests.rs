//! The Kafka requests that log in, and those that change users and ACLs.

use super::*;
use crate::client::kafka::*;
use crate::model::access::Login;
use seedlog_auth::scram;
use seedlog_client::kafka::messages::{
    AclBinding, AclEntry, AclFilter, AclResource, AlterUserScramCredentialsRequest, CreateAclsRequest,
    CredentialDeletion, CredentialUpsertion, DeleteAclsRequest, PATTERN_LITERAL, PATTERN_PREFIXED,
    SaslAuthenticateRequest, SaslHandshakeRequest,
};
use seedlog_state::access::{Binding, Effect, Mechanism};

/// Logs in with PLAIN or SCRAM.
pub async fn log_in(connection: &mut Connection, login: &Login) -> io::Result<ErrorCode> {
    let Login { user, password, mechanism } = login;
    let handshake = SaslHandshakeRequest { mechanism: mechanism.map_or("PLAIN", Mechanism::name).to_owned() };
    assert_eq!(connection.call(&handshake).await?.error, ErrorCode::NONE, "a node has each mechanism");

    let token = |text: String| SaslAuthenticateRequest { auth_bytes: text.into() };
    let Some(mechanism) = *mechanism else {
        return Ok(connection.call(&token(format!("\0{user}\0{password}"))).await?.error);
    };

    let exchange = scram::ClientExchange::new(mechanism, user, &now_ns().to_string());
    let response = connection.call(&token(exchange.first_message())).await?;
    assert_eq!(response.error, ErrorCode::NONE, "the first response does not tell whether the user exists");
    let proof = exchange.prove(password, &response.auth_bytes, 1..=scram::ITERATIONS_MAX).expect("a valid challenge");
    Ok(connection.call(&token(proof.message)).await?.error)
}

/// Sets the password of one mechanism, with one iteration.
pub async fn set_key(
    connection: &mut Connection,
    user: &str,
    mechanism: Mechanism,
    password: &str,
) -> io::Result<ErrorCode> {
    let salt = now_ns().to_string();
    let upsertion = CredentialUpsertion {
        user: user.to_owned(),
        mechanism: mechanism as i8,
        iterations: 1,
        salted_password: scram::salted_password(mechanism, password.as_bytes(), salt.as_bytes(), 1).into(),
        salt: salt.into(),
    };
    let request = AlterUserScramCredentialsRequest { deletions: Vec::new(), upsertions: vec![upsertion] };
    Ok(connection.call(&request).await?.results[0].error)
}

/// Deletes the password of one mechanism.
pub async fn delete_key(connection: &mut Connection, user: &str, mechanism: Mechanism) -> io::Result<ErrorCode> {
    let deletion = CredentialDeletion { user: user.to_owned(), mechanism: mechanism as i8 };
    let request = AlterUserScramCredentialsRequest { deletions: vec![deletion], upsertions: Vec::new() };
    Ok(connection.call(&request).await?.results[0].error)
}

pub async fn create_acl(connection: &mut Connection, effect: Effect, binding: &Binding) -> io::Result<ErrorCode> {
    Ok(connection.call(&CreateAclsRequest { bindings: vec![to_message(effect, binding)] }).await?.results[0].error)
}

pub async fn delete_acl(connection: &mut Connection, effect: Effect, binding: &Binding) -> io::Result<ErrorCode> {
    Ok(connection.call(&DeleteAclsRequest { filters: vec![filter(effect, binding)] }).await?.results[0].result.error)
}

/// Selects exactly this binding.
pub fn filter(effect: Effect, binding: &Binding) -> AclFilter {
    let AclBinding { resource, entry } = to_message(effect, binding);
    AclFilter {
        resource_type: resource.resource_type,
        name: Some(resource.name),
        pattern_type: resource.pattern_type,
        principal: Some(entry.principal),
        host: Some(entry.host),
        operation: entry.operation,
        permission_type: entry.permission_type,
    }
}

fn to_message(effect: Effect, binding: &Binding) -> AclBinding {
    let resource = AclResource {
        resource_type: binding.resource_type as i8,
        name: binding.name.clone(),
        pattern_type: if binding.is_prefix { PATTERN_PREFIXED } else { PATTERN_LITERAL },
    };
    let entry = AclEntry {
        principal: binding.principal.to_string(),
        host: "*".to_owned(),
        operation: binding.operation as i8,
        permission_type: effect as i8,
    };
    AclBinding { resource, entry }
}
