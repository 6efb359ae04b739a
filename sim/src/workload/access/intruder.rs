//! Clients that try calls without a permission, most often while a policy is replaced. One client has no permission,
//! one may only read, and the tenant may use only one topic.

use super::{GUEST, RESPONSE_TIMEOUT, TENANT, cluster, producer, users};
use crate::client::address;
use crate::histories::TopicPartition;
use crate::history::Produce;
use crate::plan::{Plan, TOPIC_NAMES};
use crate::policy::{PolicyDisk, READING_USER, rules_for_users};
use crate::world::World;
use futures_util::StreamExt as _;
use rand::RngExt as _;
use seedlog_api::raft_v1::raft_client::RaftClient;
use seedlog_api::raft_v1::{CoordinateRequest, RoomRequest};
use seedlog_api::v1::admin_client::AdminClient;
use seedlog_api::v1::group_service_client::GroupServiceClient;
use seedlog_api::v1::log_client::LogClient;
use seedlog_api::v1::{
    AbortTransactionRequest, BackupRequest, CheckAccessRequest, CommitOffsetsRequest, ConsumeRequest,
    ContinueAtRequest, CreateAclsRequest, CreateTopicRequest, DeleteAclsRequest, DeleteGroupRequest,
    DeleteTopicRequest, DeleteUserRequest, DescribeGroupRequest, DescribeTopicRequest, GetOffsetsRequest,
    GetServersRequest, ListAclsRequest, ListClientsRequest, ListTopicsRequest, ListTransactionsRequest,
    ListUsersRequest, ProduceRequest, Record, RegisterProducerRequest, RemoveServerRequest, SearchRequest,
    SetQuotaRequest, SetTopicRequest, SetUserRequest, TopicChange, TrimRequest,
};
use seedlog_runtime::clock;
use seedlog_runtime::rng::keyed;
use seedlog_runtime::rpc::channel;
use std::time::Duration;
use tonic::transport::Channel;
use tonic::{Code, Status};

/// The calls that need the permission to read, or any permission.
const READING_CALLS: [&str; 17] = [
    "KafkaDescribeProducers",
    "GetOffsets",
    "CommitOffsets",
    "DescribeGroup",
    "KafkaJoinGroup",
    "KafkaOffsetFetch",
    "KafkaConsumerGroupHeartbeat",
    "KafkaConsumerGroupDescribe",
    "Consume",
    "ConsumeStream",
    "Search",
    "GetServers",
    "DescribeTopic",
    "ListTopics",
    "KafkaFetch",
    "KafkaMetadata",
    "KafkaBrokers",
];
const PRIVILEGED_CALLS: [&str; 39] = [
    "SetQuota",
    "ListClients",
    "SetUser",
    "ListUsers",
    "DeleteUser",
    "CreateAcls",
    "ListAcls",
    "DeleteAcls",
    "CheckAccess",
    "KafkaDescribeAcls",
    "KafkaCreateAcls",
    "KafkaDeleteAcls",
    "KafkaDescribeUsers",
    "KafkaAlterUsers",
    "ListTransactions",
    "AbortTransaction",
    "KafkaInitProducerId",
    "KafkaAddPartitionsToTxn",
    "KafkaAddOffsetsToTxn",
    "KafkaTxnOffsetCommit",
    "KafkaEndTxn",
    "KafkaDescribeTransactions",
    "KafkaListTransactions",
    "DeleteGroup",
    "Coordinate",
    "KafkaProduce",
    "KafkaDeleteRecords",
    "KafkaOffsetDelete",
    "Produce",
    "ProduceStream",
    "RegisterProducer",
    "Trim",
    "SetTopic",
    "Fence",
    "CreateTopic",
    "DeleteTopic",
    "ContinueAt",
    "RemoveServer",
    "Room",
];
/// The tenant needs these calls for its own topic.
const CALLS_WITHOUT_A_TOPIC: [&str; 3] = ["GetServers", "KafkaBrokers", "RegisterProducer"];
const TENANT_TOPIC: &str = TOPIC_NAMES[0];

/// Nodes read their policy again within this time.
const POLICY_RELOAD_MAX: Duration = Duration::from_millis(1_500);

/// Repeatedly replaces the policy files of all nodes, and tries forbidden calls while the nodes reload them.
pub async fn intrude(client: u32, plan: Plan, world: World, policies: Vec<PolicyDisk>) {
    let mut calls = if client == GUEST {
        PRIVILEGED_CALLS.to_vec()
    } else {
        [&READING_CALLS[..], &PRIVILEGED_CALLS, &["Backup"]].concat()
    };
    // No caller may learn whether a foreign topic exists.
    let mut topics: Vec<&str> = plan.topics().into_iter().map(|(topic, _)| topic).chain(["", "unknown"]).collect();
    let own = (client == TENANT).then_some(TENANT_TOPIC);
    calls.retain(|call| own.is_none() || !CALLS_WITHOUT_A_TOPIC.contains(call));
    topics.retain(|topic| Some(*topic) != own);
    let mut rng = keyed(plan.seed, &["intruder".into(), u64::from(client).into()]);
    for number in 0.. {
        madsim::time::sleep(Duration::from_millis(rng.random_range(300..3_000))).await;
        let place = own.and_then(|own| world.lock().history.find((own, 0)));
        if let Some(place) = place
            && !world.is_stopping()
        {
            work_as_the_tenant(&plan, &world, place, rng.random_range(1..=plan.nodes)).await;
        }

        for policy in &policies {
            policy.replace(number);
        }
        world.count("policy_replaced");
        let until = madsim::time::Instant::now() + POLICY_RELOAD_MAX;
        while madsim::time::Instant::now() < until {
            let node = rng.random_range(1..=plan.nodes);
            let call = calls[rng.random_range(0..calls.len())];
            let topic = topics[rng.random_range(0..topics.len())];
            let answer = clock::timeout(RESPONSE_TIMEOUT, try_call(call, topic, own, &address(plan.site, node))).await;
            match answer.unwrap_or_else(|_| Err(Status::deadline_exceeded(""))) {
                Err(refused) if matches!(refused.code(), Code::PermissionDenied | Code::Unauthenticated) => {
                    world.count("intruder_refused")
                }
                // The node does not serve, may not know all ACLs, or belongs to a release without the call.
                Err(unreached) if is_unreached(&unreached) => madsim::time::sleep(Duration::from_millis(50)).await,
                answer => {
                    let what = format!(
                        "node {node} answered {call} for {topic:?}, which client {client} may not call: {answer:?}"
                    );
                    return world.fail("access", what);
                }
            }
            madsim::time::sleep(Duration::from_millis(rng.random_range(1..60))).await;
        }
    }
}

/// The tenant must be allowed to use its own topic, and must not reach another topic by naming its id.
async fn work_as_the_tenant(plan: &Plan, world: &World, place: TopicPartition, node: u32) {
    let (call, record) =
        producer::prepare_single_record(world, place, 0, Produce { client: TENANT, ..Produce::default() });
    let topic = cluster::connect_to_topic(TENANT, plan, place);
    cluster::record_delivery(world, TENANT, call, topic.partition(place.partition).produce(record).await);
    if let Ok(record) = topic.topic_id(TopicPartition::DEFAULT.topic_id).partition(place.partition).consume(0).await {
        world.fail("access", format!("client {TENANT} named the id of `default`, and read {record:?}"));
    }

    for call in ["Consume", "ConsumeStream", "Search", "GetServers", "DescribeTopic", "SetTopic"] {
        match clock::timeout(RESPONSE_TIMEOUT, try_call(call, place.topic, None, &address(plan.site, node))).await {
            Ok(Err(refused)) if refused.code() == Code::PermissionDenied => {
                world.fail("access", format!("node {node} refused {call} for the topic of client {TENANT}: {refused}"));
            }
            Ok(Ok(())) => world.count("tenant_served"),
            _ => {}
        }
    }
}

fn is_unreached(status: &Status) -> bool {
    use Code::{Cancelled, DeadlineExceeded, Unavailable, Unimplemented, Unknown};
    matches!(status.code(), Cancelled | DeadlineExceeded | Unavailable | Unimplemented | Unknown)
}

/// Makes the call at the address `at`. Succeeds if the node performs it or reveals anything. `own` is the only topic
/// whose name the caller may learn.
async fn try_call(call: &str, topic: &str, own: Option<&str>, at: &str) -> Result<(), Status> {
    if call.starts_with("Kafka") {
        return super::kafka_intruder::try_call(call, topic, at).await;
    }

    let channel = channel(at).expect("an address");
    let mut log = LogClient::new(channel.clone());
    let mut admin = AdminClient::new(channel.clone());
    let topic = topic.to_owned();
    let partition = Some(0);
    let stolen = || ProduceRequest {
        topic: topic.clone(),
        record: Some(Record { value: "stolen".into(), ..Record::default() }),
        ..ProduceRequest::default()
    };
    let consume = ConsumeRequest { topic: topic.clone(), partition, ..ConsumeRequest::default() };
    // The tenant's topic gives no permission for a group or a transactional id with its name.
    let mut groups = GroupServiceClient::new(channel.clone());
    let group = TENANT_TOPIC.to_owned();
    match call {
        "GetOffsets" => groups.get_offsets(GetOffsetsRequest { group, ..Default::default() }).await.map(drop),
        "CommitOffsets" => groups.commit_offsets(CommitOffsetsRequest { group, ..Default::default() }).await.map(drop),
        "DescribeGroup" => groups.describe_group(DescribeGroupRequest { group }).await.map(drop),
        "DeleteGroup" => groups.delete_group(DeleteGroupRequest { group, topic: None }).await.map(drop),
        "Coordinate" => RaftClient::new(channel).coordinate(CoordinateRequest::default()).await.map(drop),
        "Produce" => log.produce(stolen()).await.map(drop),
        "ProduceStream" => {
            let requests = futures_util::stream::iter([stolen()]);
            first_response(log.produce_stream(requests).await?.into_inner()).await
        }
        "Consume" => log.consume(consume).await.map(drop),
        "ConsumeStream" => first_response(log.consume_stream(consume).await?.into_inner()).await,
        "Search" => log.search(SearchRequest { topic, ..Default::default() }).await.map(drop),
        "GetServers" => match &log.get_servers(GetServersRequest {}).await?.into_inner().servers[..] {
            [only] if only.id.is_empty() && only.term == 0 => Err(Status::permission_denied("only the own address")),
            _ => Ok(()),
        },
        "RegisterProducer" => log.register_producer(RegisterProducerRequest {}).await.map(drop),
        "ListTopics" => {
            let topics = admin.list_topics(ListTopicsRequest::default()).await?.into_inner().topics;
            let foreign = topics.iter().find(|topic| Some(&*topic.name) != own);
            foreign.map(drop).ok_or_else(|| Status::permission_denied("no foreign topic"))
        }
        "ListTransactions" => {
            let listed = admin.list_transactions(ListTransactionsRequest::default()).await?.into_inner().transactions;
            listed.first().map(drop).ok_or_else(|| Status::permission_denied("no transaction"))
        }
        "AbortTransaction" => {
            admin.abort_transaction(AbortTransactionRequest { transactional_id: group, index: 1 }).await.map(drop)
        }
        "DescribeTopic" => admin.describe_topic(DescribeTopicRequest { topic, ..Default::default() }).await.map(drop),
        "CreateTopic" => admin.create_topic(CreateTopicRequest { topic, settings: None }).await.map(drop),
        "DeleteTopic" => admin.delete_topic(DeleteTopicRequest { topic, topic_id: None }).await.map(drop),
        "ContinueAt" => admin.continue_at(ContinueAtRequest { topic, partition, ..Default::default() }).await.map(drop),
        "Trim" => admin.trim(TrimRequest { topic, partition, first_offset: 1, topic_id: None }).await.map(drop),
        "SetTopic" | "Fence" => {
            let change = Some(TopicChange { fencing_token: (call == "Fence").then_some(1), ..TopicChange::default() });
            admin.set_topic(SetTopicRequest { topic, topic_id: None, change }).await.map(drop)
        }
        "Backup" => admin.backup(BackupRequest::default()).await.map(drop),
        "RemoveServer" => admin.remove_server(RemoveServerRequest::default()).await.map(drop),
        "Room" => RaftClient::new(channel).room(RoomRequest::default()).await.map(drop),
        other => try_access_call(other, admin).await,
    }
}

/// The calls for users and ACLs.
async fn try_access_call(call: &str, mut admin: AdminClient<Channel>) -> Result<(), Status> {
    let name = READING_USER.to_owned();
    let acls: Vec<_> = rules_for_users().iter().map(users::to_message).collect();
    match call {
        "SetUser" => admin.set_user(SetUserRequest { name, password: "stolen".into(), replace: true }).await.map(drop),
        "ListUsers" => admin.list_users(ListUsersRequest {}).await.map(drop),
        "SetQuota" => admin.set_quota(SetQuotaRequest::default()).await.map(drop),
        "ListClients" => admin.list_clients(ListClientsRequest::default()).await.map(drop),
        "DeleteUser" => admin.delete_user(DeleteUserRequest { name }).await.map(drop),
        "CreateAcls" => admin.create_acls(CreateAclsRequest { acls, denials: Vec::new() }).await.map(drop),
        "ListAcls" => admin.list_acls(ListAclsRequest::default()).await.map(drop),
        "DeleteAcls" => admin.delete_acls(DeleteAclsRequest { acls, denials: Vec::new() }).await.map(drop),
        "CheckAccess" => admin.check_access(CheckAccessRequest::default()).await.map(drop),
        other => unreachable!("no call {other}"),
    }
}

/// The first response of a stream. A stream that ends without one is like a lost connection.
async fn first_response<M>(mut answers: tonic::Streaming<M>) -> Result<(), Status> {
    answers.next().await.unwrap_or_else(|| Err(Status::unavailable("the stream ended"))).map(drop)
}
