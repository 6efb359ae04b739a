//! Users send requests that their ACLs may or may not allow. None of these requests changes anything.

use super::*;
use Operation::{Alter, AlterConfigs, Delete, Describe, Read, Write};
use ResourceType::{Cluster, Group, Topic, TransactionalId};
use seedlog_client::SearchRequest;

#[derive(Clone, Copy)]
struct Request {
    call: &'static str,
    need: RequiredPermission,
}

const fn request(call: &'static str, operation: Operation, resource_type: ResourceType, name: &'static str) -> Request {
    Request { call, need: RequiredPermission { operation, resource_type, name } }
}

const GRPC: [Request; 11] = [
    request("Consume", Read, Topic, DEFAULT),
    request("Consume", Read, Topic, ABSENT),
    request("Search", Read, Topic, DEFAULT),
    request("DescribeTopic", Describe, Topic, DEFAULT),
    request("Produce", Write, Topic, ABSENT),
    request("SetTopic", AlterConfigs, Topic, ABSENT),
    request("DeleteTopic", Delete, Topic, ABSENT),
    request("DescribeGroup", Describe, Group, DEFAULT),
    request("DeleteGroup", Delete, Group, ABSENT),
    request("ListUsers", Describe, Cluster, CLUSTER_NAME),
    request("DeleteUser", Alter, Cluster, CLUSTER_NAME),
];

const KAFKA: [Request; 7] = [
    request("KafkaFetch", Read, Topic, DEFAULT),
    request("KafkaMetadata", Describe, Topic, DEFAULT),
    request("KafkaDeleteRecords", Delete, Topic, ABSENT),
    request("KafkaOffsetFetch", Describe, Group, DEFAULT),
    request("KafkaOffsetDelete", Delete, Group, ABSENT),
    request("KafkaDescribeTransactions", Describe, TransactionalId, ABSENT),
    request("KafkaDescribeAcls", Describe, Cluster, CLUSTER_NAME),
];

pub(super) async fn work(mut visitor: LoginClient) {
    while !visitor.world.is_stopping() {
        madsim::time::sleep(draw_pause(150, &mut visitor.rng)).await;
        let user = pick(&NAMES, &mut visitor.rng);
        let is_kafka = visitor.rng.random_bool(0.3);
        let Some(login) = visitor.draw_login(user, is_kafka) else { continue };
        if is_kafka {
            let requests = [(); 4].map(|()| pick(&KAFKA, &mut visitor.rng));
            send_kafka(UserSession::begin(&visitor, login), &requests).await;
        } else {
            let request = pick(&GRPC, &mut visitor.rng);
            send_grpc(UserSession::begin(&visitor, login), request).await;
        }
    }
}

async fn send_grpc(session: UserSession<'_>, Request { call, need }: Request) {
    let client = session.client().topic(need.name);
    let error = match call {
        "Consume" => client.consume(0).await.err(),
        "Search" => client.search(SearchRequest { max_records: 1, ..SearchRequest::default() }).await.err(),
        "DescribeTopic" => client.info().await.err(),
        // A write with an id creates no topic.
        "Produce" => client.topic_id(u32::MAX).produce(vec![Record::default()]).await.err(),
        "SetTopic" => {
            let change = TopicChange { cleanup_policy: Some("delete".to_owned()), ..TopicChange::default() };
            client.set_topic(change).await.err()
        }
        "DeleteTopic" => client.delete_topic().await.err(),
        "DescribeGroup" => client.describe_group(need.name).await.err(),
        "DeleteGroup" => client.delete_group(need.name, None).await.err(),
        "ListUsers" => client.list_users().await.err(),
        "DeleteUser" => client.delete_user(ABSENT).await.err(),
        other => unreachable!("no call {other}"),
    };
    session.check_grpc_result(call, need, error.as_ref());
}

/// The password or the ACLs may change between two requests of the connection.
async fn send_kafka(session: UserSession<'_>, requests: &[Request]) {
    let Some(mut connection) = session.connect().await else { return };
    for &Request { call, need } in requests {
        madsim::time::sleep(Duration::from_millis(100)).await;
        let called_ns = now_ns();
        let response = kafka_intruder::request(call, need.name.to_owned(), &mut connection);
        let Ok(Ok(code)) = clock::timeout(REQUEST_TIMEOUT, response).await else { return };
        if let Some(decision) = kafka_intruder::decision(code) {
            session.check_decision(call, Some(need), called_ns, decision);
        }
    }
}
