//! The requests of `kafka-configs --entity-type users`: SCRAM credentials (KIP-554).

use super::duplicates::{DuplicateKeys, distinct};
use super::error::KafkaError;
use super::frame::ELEMENT_BYTES;
use super::handler::Handler;
use crate::access::{change_access, read_access};
use seedlog_auth::{Permission, scram};
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, CredentialDeletion, CredentialUpsertion,
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse, DescribedCredential, DescribedUser,
    UserResult,
};
use seedlog_state::access::{Access, AccessChange, Credentials, Mechanism, check_user_name};
use std::collections::BTreeMap;

const SALT_BYTES_MAX: usize = 256;

pub async fn describe(
    handler: &mut Handler,
    request: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    let mut response = DescribeUserScramCredentialsResponse::default();
    let access = match read_access(&handler.service, Permission::DESCRIBE_ACCESS).await {
        Ok(access) => access,
        Err(error) => {
            (response.error, response.error_message) = handler.report(Some(KafkaError::from(error).for_cluster()));
            return response;
        }
    };

    let mut names: Vec<&String> = request.users.iter().flatten().map(|user| &user.name).collect();
    if names.is_empty() {
        names.extend(access.users().map(|(name, _)| name));
        handler.charge_memory(names.len() * ELEMENT_BYTES).await;
    }
    let duplicates = DuplicateKeys::among(names.iter());
    for name in distinct(&names, |name| name) {
        let found = match duplicates.check(name, "user") {
            Ok(()) => access.user(name).ok_or_else(|| not_found(name, "SCRAM")),
            Err(duplicate) => Err(KafkaError { code: ErrorCode::DUPLICATE_RESOURCE, ..duplicate }),
        };
        let credentials = found.iter().copied().flat_map(Credentials::iter).map(|credential| DescribedCredential {
            mechanism: credential.mechanism as i8,
            iterations: credential.iterations.cast_signed(),
        });
        let credentials = credentials.collect();
        response.users.push(DescribedUser { result: user_result(handler, name, found.err()), credentials });
    }
    response
}

/// The changes that a request makes to one user. They are applied atomically.
#[derive(Default)]
struct UserChanges<'a> {
    deletions: Vec<&'a CredentialDeletion>,
    upsertions: Vec<&'a CredentialUpsertion>,
}

pub async fn alter(handler: &Handler, request: AlterUserScramCredentialsRequest) -> AlterUserScramCredentialsResponse {
    let mut by_user: BTreeMap<&str, UserChanges<'_>> = BTreeMap::new();
    for deletion in &request.deletions {
        by_user.entry(&deletion.user).or_default().deletions.push(deletion);
    }
    for upsertion in &request.upsertions {
        by_user.entry(&upsertion.user).or_default().upsertions.push(upsertion);
    }

    let iterations_min = handler.service.guarded_broker().passwords.iterations_min;
    let altered = change_access(&handler.service, |access, changes| {
        let mut failures = Vec::new();
        for (user, asked) in &by_user {
            let planned = asked.plan(user, access, iterations_min);
            failures.push(planned.as_ref().err().cloned());
            changes.extend(planned.unwrap_or_default());
        }
        Ok(failures)
    });
    let failures = altered.await.unwrap_or_else(|error| vec![Some(error.into()); by_user.len()]);

    let results = by_user.keys().zip(failures).map(|(user, failure)| user_result(handler, user, failure));
    AlterUserScramCredentialsResponse { throttle_time_ms: 0, results: results.collect() }
}

impl UserChanges<'_> {
    /// Validates the changes against `access`, and converts them for the state machine.
    fn plan(&self, user: &str, access: &Access, iterations_min: u32) -> Result<Vec<AccessChange>, KafkaError> {
        check_user_name(user).map_err(unacceptable)?;
        let deleted = self.deletions.iter().map(|it| it.mechanism);
        let mechanisms: Vec<i8> = deleted.chain(self.upsertions.iter().map(|it| it.mechanism)).collect();
        if distinct(&mechanisms, |mechanism| mechanism).len() < mechanisms.len() {
            let what = "the request changes a credential of this user more than once";
            return Err(KafkaError::new(ErrorCode::DUPLICATE_RESOURCE, what));
        }

        let mut changes = Vec::new();
        // `seedlog user add` stores a pair of credentials for one password, one for each mechanism. If the request
        // changes only one of them, delete the other, so that the old password stops working.
        for existing in access.user(user).into_iter().flat_map(Credentials::iter) {
            if existing.is_paired && !mechanisms.contains(&(existing.mechanism as i8)) {
                changes.push(AccessChange::DeleteCredential { user: user.to_owned(), mechanism: existing.mechanism });
            }
        }
        for deletion in &self.deletions {
            let mechanism = mechanism_with_number(deletion.mechanism)?;
            if access.user(user).and_then(|credentials| credentials.get(mechanism)).is_none() {
                return Err(not_found(user, mechanism.name()));
            }
            changes.push(AccessChange::DeleteCredential { user: user.to_owned(), mechanism });
        }
        for upsertion in &self.upsertions {
            changes.push(set_credential(upsertion, iterations_min)?);
        }
        Ok(changes)
    }
}

/// The salted password would be enough to log in, so only the keys that are derived from it reach the log.
fn set_credential(upsertion: &CredentialUpsertion, iterations_min: u32) -> Result<AccessChange, KafkaError> {
    let CredentialUpsertion { user, mechanism, iterations, salt, salted_password } = upsertion;
    let mechanism = mechanism_with_number(*mechanism)?;
    let max = scram::ITERATIONS_MAX;
    if !(iterations_min..=max).contains(&iterations.cast_unsigned()) {
        return Err(unacceptable(format!("the iterations are {iterations}, expected {iterations_min} to {max}")));
    }
    if salt.is_empty() || salt.len() > SALT_BYTES_MAX {
        return Err(unacceptable(format!("the salt has {} bytes, expected 1 to {SALT_BYTES_MAX}", salt.len())));
    }
    let bytes = salted_password.len();
    let expected = scram::key_bytes(mechanism);
    if bytes != expected {
        return Err(unacceptable(format!("the salted password has {bytes} bytes, expected {expected}")));
    }

    let credential = scram::credential(mechanism, salted_password, salt, iterations.cast_unsigned());
    Ok(AccessChange::SetCredential { user: user.clone(), credential })
}

fn mechanism_with_number(number: i8) -> Result<Mechanism, KafkaError> {
    Mechanism::ALL.into_iter().find(|mechanism| *mechanism as i8 == number).ok_or_else(|| {
        let what = format!("the mechanism is {number}, expected 1 (SCRAM-SHA-256) or 2 (SCRAM-SHA-512)");
        KafkaError::new(ErrorCode::UNSUPPORTED_SASL_MECHANISM, what)
    })
}

fn unacceptable(what: String) -> KafkaError {
    KafkaError::new(ErrorCode::UNACCEPTABLE_CREDENTIAL, what)
}

fn not_found(user: &str, mechanism: &str) -> KafkaError {
    KafkaError::new(ErrorCode::RESOURCE_NOT_FOUND, format!("the user \"{user:.255}\" has no {mechanism} credential"))
}

fn user_result(handler: &Handler, user: &str, error: Option<KafkaError>) -> UserResult {
    let (error, error_message) = handler.report(error.map(|error| error.for_cluster().for_controller_api()));
    UserResult { user: user.to_owned(), error, error_message }
}
