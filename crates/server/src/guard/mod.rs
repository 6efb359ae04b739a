//! Authenticates callers and checks their permissions. Handlers can reach the broker only through [`GuardedBroker`].
//! The other files implement logins with passwords and tokens.
//!
//! Users and ACL bindings are replicated, so a node that has lost contact with its cluster may have missed a revocation
//! or a new permission. Such a node decides a call only if the caller uses a certificate and the local policy file
//! settles the matter. All other callers get a retriable error, so that they try another node.

mod confirmations;
mod failed_logins;
mod login;
mod password_checks;
#[cfg(feature = "http")]
mod peek;
mod tokens;

pub use login::{PasswordSettings, ScramLogin, as_user};
pub use tokens::{OAUTHBEARER, has_login_ended};

use futures_util::FutureExt as _;
use futures_util::future::OptionFuture;
use seedlog_api::ApiError;
use seedlog_auth::token::{Issuer, TokenSettings};
use seedlog_auth::{ANY_TOPIC, Acl, CLUSTER, Identity, Permission};
use seedlog_broker::{Broker, BrokerStatus, Queue};
use seedlog_raft::Monitor;
use seedlog_runtime::memory::{CallerRank, TooManyConnections};
use seedlog_runtime::rpc::{self, Caller};
use seedlog_runtime::{clock, select};
use seedlog_state::access::Access;
use seedlog_state::owners::PrincipalId;
use std::future::pending;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// Wraps the [`Broker`], so that other modules can reach only its status without a permission check.
pub struct GuardedBroker {
    broker: Broker,
    pub acl: Option<Acl>,
    pub passwords: PasswordSettings,
    /// `None` if the node accepts no tokens.
    pub issuer: Option<Issuer>,
    /// Has one permit, which serializes the changes to users and ACLs that are made through this node.
    pub access_changes: Semaphore,
    logins: login::LoginState,
}

/// The broker handle for one request (see [`Broker::for_request`]). Only [`GuardedBroker::admit`] can unwrap it.
#[derive(Clone)]
pub struct RequestBroker(Broker);

impl GuardedBroker {
    pub fn new(
        broker: Broker,
        acl: Option<Acl>,
        passwords: PasswordSettings,
        tokens: Option<TokenSettings>,
    ) -> GuardedBroker {
        GuardedBroker {
            broker,
            acl,
            passwords,
            issuer: tokens.map(Issuer::new),
            access_changes: Semaphore::new(1),
            logins: login::LoginState::default(),
        }
    }

    /// Health checks and metrics need no permission.
    pub fn monitor(&self) -> &Monitor {
        self.broker.node().monitor()
    }

    pub fn status(&self) -> &BrokerStatus {
        self.broker.status()
    }

    /// The share group for the node's own task that finishes its given-up records.
    pub fn queue_for_node(&self, name: &str) -> Queue {
        self.broker.consumer_group(name).queue()
    }

    /// The handle for a request of `caller`, whose shares it uses.
    pub fn for_request(&self, caller: &Caller) -> RequestBroker {
        let received_at = caller.received_at.unwrap_or_else(clock::now);
        let principal = caller.identity.as_ref().map(|identity| PrincipalId::of(&identity.subject));
        let requester = seedlog_raft::Requester { identity: caller.identity.clone(), address: caller.address };
        let broker = self.broker.for_request(received_at).on_behalf_of(caller.owner());
        RequestBroker(broker.with_principal(principal).requested_by(requester))
    }

    /// As [`GuardedBroker::for_request`], for a produce stream. Its requests are never refused as stale, and create no
    /// objects.
    pub fn for_stream(&self, caller: &Caller) -> RequestBroker {
        RequestBroker(self.broker.clone().on_behalf_of(caller.owner()))
    }

    /// Admits the connection of a Kafka client that has any permission. The protocol has no error for a full node, so
    /// this precedes the request. Kafka clients do not get the allowance for administrators: without access control,
    /// they would leave nothing of it for `seedlog status`.
    ///
    /// # Errors
    /// If the owner of the connection has used up its share.
    pub fn admit_kafka_connection(&self, caller: &Caller) -> Result<(), TooManyConnections> {
        if caller.account.rank() == CallerRank::Unauthenticated && self.allows(caller, Permission::ANY, ANY_TOPIC) {
            caller.account.admit_client(|| caller.name(), || false)?;
        }
        Ok(())
    }

    /// Returns the broker if the caller has `permission` for `object`, and the node has room for its connection.
    /// Handlers call this through `service/open.rs`.
    pub fn admit<'a>(
        &'a self,
        caller: &Caller,
        request: Option<&'a RequestBroker>,
        permission: Permission,
        object: &str,
    ) -> Result<&'a Broker, ApiError> {
        if let Some(acl) = &self.acl {
            let verdict = self.evaluate_access(acl, caller, permission, object)?;
            if verdict.needs_current_state && !self.broker.access().is_current() {
                return Err(stale_state_error());
            }
            if !verdict.is_allowed {
                let access = self.broker.access().applied();
                let refused = acl.refuse(&verdict.who, permission, object, &access, address_of(caller));
                return Err(ApiError::PermissionDenied { what: refused.to_string() });
            }
        }
        // Without access control, only the request can tell an administrator from an application.
        let is_administrator =
            || if self.acl.is_some() { self.allows(caller, Permission::ALTER, CLUSTER) } else { object == CLUSTER };
        let admitted = caller.account.admit_client(|| caller.name(), is_administrator);
        admitted.map_err(|refusal| ApiError::NotReady { what: refusal.to_string() })?;
        Ok(request.map_or(&self.broker, |RequestBroker(broker)| broker))
    }

    /// Whether the caller has the permission according to the local state. A denial is not logged, because this is used
    /// to filter the results of a call that was already admitted.
    pub fn allows(&self, caller: &Caller, permission: Permission, object: &str) -> bool {
        let Some(acl) = &self.acl else { return true };
        self.evaluate_access(acl, caller, permission, object).is_ok_and(|verdict| verdict.is_allowed)
    }

    /// Evaluates the policy file and the locally applied bindings for the caller.
    ///
    /// # Errors
    /// If the caller is not a client, or its login has ended.
    fn evaluate_access(
        &self,
        acl: &Acl,
        caller: &Caller,
        permission: Permission,
        object: &str,
    ) -> Result<AccessVerdict, ApiError> {
        let client = caller.identity.as_deref().ok_or_else(|| self.unauthenticated())?;
        if !client.is_client {
            return Err(ApiError::Unauthenticated);
        }
        if has_login_ended(client) {
            return Err(ApiError::TokenExpired);
        }
        let access = self.broker.access().applied();
        self.check_not_revoked(client, &access)?;

        let who = Identity::new(&client.subject);
        let decision = acl.decide(&who, permission, object, &access);
        let needs_current_state = client.is_from_login() || decision.depends_on_bindings();
        Ok(AccessVerdict { who, is_allowed: decision.is_allowed(), needs_current_state })
    }

    /// The error for a caller without an identity.
    pub fn unauthenticated(&self) -> ApiError {
        if self.passwords.is_enabled || self.issuer.is_some() {
            ApiError::LoginRequired
        } else {
            ApiError::Unauthenticated
        }
    }

    fn check_not_revoked(&self, client: &rpc::Identity, access: &Access) -> Result<(), ApiError> {
        if is_revoked(client, access) {
            return Err(ApiError::LoginFailed);
        }
        if self.is_name_taken(client, access) { Err(ApiError::TokenRefused) } else { Ok(()) }
    }

    /// Returns when the caller's login ends: its user is deleted or gets a new password, or its token has expired. Never
    /// returns for a caller with a certificate.
    pub async fn revoked(&self, caller: &Caller) -> ApiError {
        let Some(user) = caller.identity.as_deref().filter(|it| it.is_from_login()) else {
            return pending().await;
        };
        let mut access = self.broker.access().watch();
        let mut checked = Ok(());
        let is_refused = |access: &Arc<Access>| {
            checked = self.check_not_revoked(user, access);
            checked.is_err()
        };
        select! {
            // The channel cannot close, because this node has the sender.
            () = access.wait_for(is_refused).map(drop) => {}
            Some(()) = OptionFuture::from(tokens::login_end(user).map(clock::sleep_until)) => {}
        }
        checked.err().unwrap_or(ApiError::TokenExpired)
    }
}

struct AccessVerdict {
    who: Identity,
    is_allowed: bool,
    /// Whether a change of the users or bindings could change the verdict.
    needs_current_state: bool,
}

/// Whether the client logged in with a credential that has since been replaced or deleted.
fn is_revoked(client: &rpc::Identity, access: &Access) -> bool {
    let Some(serial) = client.credential else { return false };
    let credentials = Identity::new(&client.subject).user_name().and_then(|name| access.user(name));
    credentials.is_none_or(|credentials| !credentials.has_serial(serial))
}

pub fn stale_state_error() -> ApiError {
    let what = "it is out of touch with the cluster, so it cannot check users and ACLs; until then it serves only \
                certificates that its policy file allows";
    ApiError::NotReady { what: what.to_owned() }
}

/// Formats the caller's address for the audit log.
pub fn address_of(caller: &Caller) -> String {
    caller.address.map_or_else(|| "unknown".to_owned(), |address| address.to_string())
}
