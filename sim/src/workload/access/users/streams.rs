//! A user keeps a tail or a Kafka connection open. The node must end it when the user is deleted or gets a new
//! password, even if it is idle. A tail gets no record that the node receives after the removal of the user's ACL.

use super::*;
use crate::workload::compaction::view;
use seedlog_client::Start;
use seedlog_client::kafka::messages::MetadataRequest;

/// Without a fault, the end reaches the client within this time after the node has applied the change.
const END_MAX: Duration = Duration::from_secs(1);
const POLL_EVERY: Duration = Duration::from_millis(200);
/// A tail from here gets no record.
const FAR_AHEAD: Start = Start::Offset(1 << 40);

pub(super) async fn work(mut visitor: LoginClient) {
    while !visitor.world.is_stopping() {
        madsim::time::sleep(draw_pause(200, &mut visitor.rng)).await;
        let is_kafka = visitor.rng.random_bool(0.4);
        let start = pick(&[Start::Latest, FAR_AHEAD], &mut visitor.rng);
        let Some(login) = visitor.draw_login(READING_USER, is_kafka) else { continue };
        let session = UserSession::begin(&visitor, login);
        seedlog_runtime::select! {
            () = async { if is_kafka { stay_connected(&session).await } else { tail(&session, start).await } } => {}
            () = expect_end(&session) => {}
        }
    }
}

pub(super) async fn tail(session: &UserSession<'_>, start: Start) {
    let need = RequiredPermission { operation: Operation::Read, resource_type: ResourceType::Topic, name: DEFAULT };
    let opened = session.client().consume_stream(start).await;
    session.check_grpc_result("ConsumeStream", need, opened.as_ref().err());
    let Ok(mut records) = opened else { return };
    while let Some(record) = records.next().await {
        let world = &session.visitor.world;
        let error = match record {
            Ok(record) => {
                let partition = TopicPartition::DEFAULT;
                let committed_ns = view(world, partition, |it| it.records.get(&record.offset).map_or(0, |it| it.at_ns));
                let read_ns = committed_ns.max(session.began_ns);
                session.check_decision("ConsumeStream", Some(need), read_ns, AccessDecision::Allowed);
                continue;
            }
            Err(error) => error,
        };
        match error {
            Error::Server(ApiError::LoginFailed) => world.count("revoked_tail_ended"),
            Error::Server(ApiError::PermissionDenied { .. }) => world.count("forbidden_tail_ended"),
            _ => {}
        }
        return session.check_grpc_result("ConsumeStream", need, Some(&error));
    }
}

async fn stay_connected(session: &UserSession<'_>) {
    let Some(mut connection) = session.connect().await else { return };
    // No request is outstanding, so only the end of the connection can arrive.
    if connection.receive::<MetadataRequest>().await.is_err() && session.is_revoked() {
        session.visitor.world.count("revoked_connection_closed");
    }
}

/// Waits until the stream should have ended, and then fails the run, unless a fault may have delayed the end.
async fn expect_end(session: &UserSession<'_>) {
    let LoginClient { client, node, world, .. } = session.visitor;
    while !session.is_revoked() {
        if world.is_stopping() {
            return;
        }
        madsim::time::sleep(POLL_EVERY).await;
    }
    madsim::time::sleep(END_MAX).await;

    let health = world.lock().health.clone();
    let is_early = |since: &Option<u64>| since.is_some_and(|since_ns| since_ns <= session.began_ns);
    if [health.undisturbed_since(*node), health.reachable_since(*node)].iter().all(is_early) {
        let login = &session.login;
        let what = format!("node {node} revoked {login:?} {END_MAX:?} ago, and keeps the stream of client {client}");
        world.fail("access", what);
    }
}
