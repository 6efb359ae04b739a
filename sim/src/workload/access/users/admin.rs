//! An administrator changes users and ACLs at any node, with gRPC and Kafka requests. Each acknowledged change must be
//! committed, each list must be up to date, and no request may be refused as invalid.

use super::*;
use seedlog_api::v1::Acl;
use seedlog_state::access::{Binding, Effect, Principal};

/// With more bindings, users would seldom be denied.
const BINDINGS_MAX: usize = 12;
/// With more, they would seldom be allowed.
const DENIALS_MAX: usize = 3;

/// A Kafka request changes the password of one mechanism, and a gRPC call those of both.
#[derive(Debug)]
enum AccessChange {
    SetPassword(Login),
    DeleteUser { user: &'static str, mechanism: Option<Mechanism> },
    CreateAcl { effect: Effect, binding: Binding, is_kafka: bool },
    DeleteAcl { effect: Effect, binding: Binding, is_kafka: bool },
}

pub(super) async fn work(plan: Plan, world: World, passwords: Passwords) {
    let mut rng = keyed(plan.seed, &["users".into(), "admin".into()]);
    while !world.is_stopping() {
        let change = AccessChange::draw(world.lock().model.access.now(), plan.seed % 5 < 2, &mut rng);
        if let AccessChange::SetPassword(login) = &change {
            passwords.lock().push(login.clone());
        }

        let node = rng.random_range(1..=plan.nodes);
        let called_ns = now_ns();
        if let Ok(Some(())) = clock::timeout(REQUEST_TIMEOUT, change.send(&address(plan.site, node), &world)).await {
            let event = format!("client {ADMIN} is told by node {node} that {change:?} is done");
            world.event(&event);
            world.count("access_changed");
            if matches!(change, AccessChange::CreateAcl { effect: Effect::Deny, .. }) {
                world.count("denial_added");
            }
            world.verify("access", format_args!("{event}"), |model| {
                model.access.check_linearizable(called_ns, true, |state| change.is_in(state))
            });
        }

        if rng.random_bool(0.2) {
            let node = rng.random_range(1..=plan.nodes);
            _ = clock::timeout(REQUEST_TIMEOUT, check_lists(&plan, &world, node)).await;
        }
        madsim::time::sleep(draw_pause(150, &mut rng)).await;
    }
}

async fn check_lists(plan: &Plan, world: &World, node: u32) {
    let admin = connect_with_options(plan.site, node, Options::default());
    let called_ns = now_ns();
    let Ok(users) = admin.list_users().await else { return };
    let users = users.into_iter().map(|user| user.name).collect();
    world.verify("access", format_args!("node {node} listed the users"), |model| {
        model.access.check_linearizable(called_ns, users, AccessState::users)
    });

    let Ok(acls) = admin.list_acls(None).await else { return };
    world.verify("access", format_args!("node {node} listed the ACLs"), |model| {
        model.access.check_linearizable(called_ns, acls, |state| state.bindings.iter().map(to_message).collect())
    });
    world.count("access_listed");
}

impl AccessChange {
    fn draw(state: &AccessState, has_denials: bool, rng: &mut ChaCha12Rng) -> AccessChange {
        let user = pick(&NAMES, rng);
        let is_kafka = rng.random_bool(0.4);
        let mechanism = is_kafka.then(|| pick(&Mechanism::ALL, rng));
        if !state.users().contains(user) || rng.random_bool(0.25) {
            return AccessChange::SetPassword(Login { user, password: draw_password(rng), mechanism });
        }
        if rng.random_bool(0.15) {
            return AccessChange::DeleteUser { user, mechanism };
        }
        let is_denial = has_denials && rng.random_bool(0.3);
        let (effect, count_max) = if is_denial { (Effect::Deny, DENIALS_MAX) } else { (Effect::Allow, BINDINGS_MAX) };
        match state.bindings(effect).iter().nth(rng.random_range(0..count_max)) {
            Some(binding) => AccessChange::DeleteAcl { effect, binding: binding.clone(), is_kafka },
            None => AccessChange::CreateAcl { effect, binding: draw_binding(user, rng), is_kafka },
        }
    }

    /// `Some` if the node acknowledges the change.
    async fn send(&self, at: &str, world: &World) -> Option<()> {
        use kafka_requests::{create_acl, delete_acl, delete_key, set_key};
        let connect = || async { Connection::open(&Dialer::default(), at).await.ok() };
        let response = match self {
            AccessChange::SetPassword(Login { user, password, mechanism: Some(mechanism) }) => {
                set_key(&mut connect().await?, user, *mechanism, password).await
            }
            AccessChange::DeleteUser { user, mechanism: Some(mechanism) } => {
                delete_key(&mut connect().await?, user, *mechanism).await
            }
            AccessChange::CreateAcl { effect, binding, is_kafka: true } => {
                create_acl(&mut connect().await?, *effect, binding).await
            }
            AccessChange::DeleteAcl { effect, binding, is_kafka: true } => {
                delete_acl(&mut connect().await?, *effect, binding).await
            }
            _ => match self.send_grpc(at).await {
                Err(Error::Server(ApiError::Malformed { .. })) => Ok(ErrorCode::INVALID_REQUEST),
                result => return result.ok(),
            },
        };
        let code = response.ok()?;
        if matches!(code, ErrorCode::INVALID_REQUEST | ErrorCode::UNACCEPTABLE_CREDENTIAL) {
            world.fail("access", format!("{at} refuses {self:?} as invalid"));
        }
        (code == ErrorCode::NONE).then_some(())
    }

    async fn send_grpc(&self, at: &str) -> Result<(), Error> {
        let admin = Client::connect(at).expect("an address");
        match self {
            AccessChange::SetPassword(Login { user, password, .. }) => admin.set_user(user, password).await.map(drop),
            AccessChange::DeleteUser { user, .. } => admin.delete_user(user).await.map(drop),
            AccessChange::CreateAcl { effect: Effect::Deny, binding, .. } => {
                admin.create_denials(vec![to_message(binding)]).await
            }
            AccessChange::DeleteAcl { effect: Effect::Deny, binding, .. } => {
                admin.delete_denials(vec![to_message(binding)]).await.map(drop)
            }
            AccessChange::CreateAcl { binding, .. } => admin.create_acls(vec![to_message(binding)]).await,
            AccessChange::DeleteAcl { binding, .. } => admin.delete_acls(vec![to_message(binding)]).await.map(drop),
        }
    }

    /// Whether the state has the effect of this change.
    fn is_in(&self, state: &AccessState) -> bool {
        match self {
            AccessChange::SetPassword(login) => Mechanism::ALL.into_iter().all(|each| {
                state.key_of(&Login { mechanism: login.mechanism.or(Some(each)), ..login.clone() }).is_some()
            }),
            AccessChange::DeleteUser { user, mechanism: Some(mechanism) } => {
                !state.keys.iter().any(|key| key.user == *user && key.credential.mechanism == *mechanism)
            }
            AccessChange::DeleteUser { user, mechanism: None } => {
                let principal = Principal::User((*user).to_owned());
                !state.users().contains(*user) && state.bindings.iter().all(|binding| binding.principal != principal)
            }
            AccessChange::CreateAcl { effect, binding, .. } => state.bindings(*effect).contains(binding),
            AccessChange::DeleteAcl { effect, binding, .. } => !state.bindings(*effect).contains(binding),
        }
    }
}

/// Some bindings are for the certificate with the user's name. None is for `User:*`, which would include the intruders.
fn draw_binding(user: &str, rng: &mut ChaCha12Rng) -> Binding {
    use Operation::{All, Alter, AlterConfigs, Delete, Describe, Read, Write};
    use ResourceType::{Cluster, Group, Topic, TransactionalId};
    let user = user.to_owned();
    let principal = if rng.random_bool(0.1) { Principal::Certificate(user) } else { Principal::User(user) };
    let resource_type = pick(&[Topic, Topic, Topic, Group, TransactionalId, Cluster], rng);
    let is_prefix = resource_type != Cluster && rng.random_bool(0.5);
    let name = match resource_type {
        Cluster => CLUSTER_NAME,
        _ if is_prefix => pick(&["d", "de", "dea", DEFAULT, "*"], rng),
        _ => pick(&[DEFAULT, ABSENT, "de", "*"], rng),
    };
    let operation = pick(&[All, All, Read, Read, Write, Delete, Alter, AlterConfigs, Describe], rng);
    Binding { principal, resource_type, is_prefix, name: name.to_owned(), operation }
}

/// The binding as the gRPC calls have it.
pub fn to_message(binding: &Binding) -> Acl {
    Acl {
        principal: binding.principal.to_string(),
        resource_type: binding.resource_type as i32,
        resource_name: binding.name.clone(),
        is_prefix: binding.is_prefix,
        operation: binding.operation as i32,
    }
}
