//! [`UserSession`]: one login at one node. It gives each decision of the node to the check *access*.

use super::*;
use crate::checks::access::AccessAttempt;
use crate::policy::rules_for_users;
use seedlog_runtime::rpc;

pub(super) struct UserSession<'a> {
    pub visitor: &'a LoginClient,
    pub login: Login,
    pub began_ns: u64,
}

impl LoginClient {
    /// Whether the node had to know at `at_ns` that it reaches no majority, and still reaches none.
    fn is_cut_off_since(&self, at_ns: u64) -> bool {
        self.world.lock().readiness.known_cut_off_since_ns(at_ns, self.node, self.heartbeat_ms).is_some()
    }
}

impl UserSession<'_> {
    pub fn begin(visitor: &LoginClient, login: Login) -> UserSession<'_> {
        let world = &visitor.world;
        let is_valid = world.lock().model.access.now().key_of(&login).is_some();
        let is_valid_there = visitor.state_of_the_node().key_of(&login).is_some();
        if is_valid && !is_valid_there && world.is_ready(visitor.node) {
            world.count("login_at_a_lagging_node");
        }
        if is_valid_there && visitor.is_cut_off_since(now_ns()) {
            world.count("login_at_a_cut_off_node");
        }
        UserSession { visitor, login, began_ns: now_ns() }
    }

    /// A gRPC client that sends the password with each call.
    pub fn client(&self) -> Client {
        let dialer = Dialer::default().with_login(rpc::Login::new(self.login.user, &self.login.password));
        let options = Options { dialer, response_timeout: REQUEST_TIMEOUT, ..Options::default() };
        Client::connect_with(&self.visitor.address, options).expect("an address")
    }

    /// A Kafka connection, if the login succeeds.
    pub async fn connect(&self) -> Option<Connection> {
        let logging_in = async {
            let mut connection = Connection::open(&Dialer::default(), &self.visitor.address).await.ok()?;
            let code = kafka_requests::log_in(&mut connection, &self.login).await.ok()?;
            // Clients take each error of a login as final.
            let decision = if code == ErrorCode::NONE { AccessDecision::Allowed } else { AccessDecision::LoginFailed };
            self.check_decision("KafkaSaslAuthenticate", None, self.began_ns, decision);
            (decision == AccessDecision::Allowed).then_some(connection)
        };
        let connection = clock::timeout(REQUEST_TIMEOUT, logging_in).await.ok()??;
        if self.login.mechanism.is_some() {
            self.visitor.world.count("scram_login");
        }
        Some(connection)
    }

    /// As [`UserSession::check_decision`], for the gRPC call with which the session began.
    pub fn check_grpc_result(&self, call: &str, need: RequiredPermission, error: Option<&Error>) {
        use ApiError::{LoginFailed, LoginRequired, PermissionDenied, Unauthenticated};
        use ApiError::{OffsetOutOfRange, TopicDeleted, UnknownGroup, UnknownTopic, UnknownUser};
        let decision = match error {
            None | Some(Error::Server(OffsetOutOfRange { .. } | TopicDeleted { .. })) => AccessDecision::Allowed,
            Some(Error::Server(UnknownTopic { .. } | UnknownGroup { .. } | UnknownUser { .. })) => {
                AccessDecision::Allowed
            }
            Some(Error::Server(PermissionDenied { .. })) => AccessDecision::Denied,
            Some(Error::Server(LoginFailed | LoginRequired | Unauthenticated)) => AccessDecision::LoginFailed,
            Some(_) => return,
        };
        self.check_decision(call, Some(need), self.began_ns, decision);
    }

    /// Checks the node's decision about a request that was sent at `called_ns`.
    pub fn check_decision(
        &self,
        call: &str,
        need: Option<RequiredPermission>,
        called_ns: u64,
        decision: AccessDecision,
    ) {
        let LoginClient { client, node, world, .. } = self.visitor;
        let login = &self.login;
        let name = need.map_or("", |need| need.name);
        let event = format!("client {client} is told {decision:?} by node {node} for {call}({name}) with {login:?}");
        world.event(&event);
        world.count(match decision {
            AccessDecision::Allowed => "user_allowed",
            AccessDecision::Denied => "user_denied",
            AccessDecision::LoginFailed => "login_failed",
        });

        let is_cut_off = self.visitor.is_cut_off_since(called_ns);
        world.verify("access", format_args!("{event}"), |model| {
            if is_cut_off {
                return Err("the node has long been cut off, and cannot know the users and ACLs".to_owned());
            }
            let attempt = AccessAttempt {
                login,
                need,
                policy_file_rules: &rules_for_users(),
                committed_since_login: model.access.since(self.began_ns).collect(),
                applied_since_login: model.access_states_since(*node, self.began_ns),
                applied_since_request: model.access_states_since(*node, called_ns),
            };
            attempt.check(decision)
        });
    }

    pub fn is_revoked(&self) -> bool {
        let LoginClient { node, world, .. } = self.visitor;
        let now = self.visitor.state_of_the_node();
        now.has_revoked(&self.login, &world.lock().model.access_states_since(*node, self.began_ns))
    }
}
