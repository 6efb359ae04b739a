//! Who may call what: each gRPC method and each HTTP route, with each identity.

use crate::fixtures::metrics::Metrics;
use crate::fixtures::requests::{grpc, http};
use crate::fixtures::tls::Secured;
use prost_reflect::DescriptorPool;
use seedlog_api::v1::log_client::LogClient;
use seedlog_api::v1::{GetServersRequest, Server};
use seedlog_api::{FILE_DESCRIPTOR_SET, PEER_FILE_DESCRIPTOR_SET};
use std::collections::BTreeSet;

/// A caller with one of these actions may call the method.
const ANY: &[&str] = &["produce", "consume", "admin"];
const PRODUCE: &[&str] = &["produce"];
const CONSUME: &[&str] = &["consume"];
const ADMIN: &[&str] = &["admin"];
const PEER: &[&str] = &["peer"];

/// A route with a body.
type Route = (&'static str, &'static str);

/// The actions, the gRPC method with a message, and the HTTP routes that do the same.
type Row = (&'static [&'static str], &'static str, &'static [u8], &'static [Route]);

pub const TABLE: &[Row] = &[
    (
        PRODUCE,
        "log.v1.Log/Produce",
        b"\x0a\x04\x0a\x02hi",
        &[
            ("POST /v1/topics/default/records", r#"{"record":{"value":"aGk="}}"#),
            ("POST /", r#"{"record":{"value":"aGk="}}"#),
        ],
    ),
    (PRODUCE, "log.v1.Log/ProduceStream", b"\x0a\x04\x0a\x02hi", &[]),
    // Offset 0 is trimmed, so that a response could tell more than that it is refused.
    (
        CONSUME,
        "log.v1.Log/Consume",
        b"",
        &[
            ("GET /v1/topics/default/records?offset=0", ""),
            ("GET /v1/topics/default/schema?offset=0", ""),
            ("GET /", r#"{"offset":0}"#),
        ],
    ),
    (CONSUME, "log.v1.Log/Search", b"", &[("POST /v1/topics/default/search", "{}")]),
    (CONSUME, "log.v1.Log/ConsumeStream", b"", &[("GET /v1/topics/default/tail?offset=0", "")]),
    (ANY, "log.v1.Log/GetServers", b"", &[("GET /v1/servers", ""), ("GET /v1/activity", "")]),
    (PRODUCE, "log.v1.Log/RegisterProducer", b"", &[("POST /v1/producers", "")]),
    (ANY, "log.v1.AdminService/ListTopics", b"", &[("GET /v1/topics", "")]),
    (
        ANY,
        "log.v1.AdminService/DescribeTopic",
        b"",
        &[("GET /v1/topics/default", ""), ("GET /v1/topics/default/activity", "")],
    ),
    // With `for_produce`.
    (PRODUCE, "log.v1.AdminService/DescribeTopic", b"\x20\x01", &[]),
    // With `mirror_claim`, which needs two actions.
    (&[], "log.v1.Log/Produce", b"\x60\x01", &[]),
    (ADMIN, "log.v1.AdminService/Trim", b"\x10\x01", &[("POST /v1/topics/default/trim", r#"{"first_offset":1}"#)]),
    (ADMIN, "log.v1.AdminService/CreateTopic", b"", &[("PUT /v1/topics/default", "{}")]),
    (ADMIN, "log.v1.AdminService/SetTopic", b"", &[("PATCH /v1/topics/default", "{}")]),
    (ANY, "log.v1.AdminService/GetTopicDefaults", b"", &[("GET /v1/topic-defaults", "")]),
    (ANY, "log.v1.AdminService/SurveyServers", b"", &[("GET /v1/health", "")]),
    (ADMIN, "log.v1.AdminService/SetTopicDefaults", b"", &[]),
    (ADMIN, "log.v1.AdminService/DeleteTopic", b"", &[("DELETE /v1/topics/default", "")]),
    (ADMIN, "log.v1.AdminService/ContinueAt", b"", &[]),
    (ANY, "log.v1.AdminService/ListTransactions", b"", &[("GET /v1/transactions", "")]),
    (ADMIN, "log.v1.AdminService/AbortTransaction", b"\x0a\x01t", &[]),
    (ANY, "log.v1.GroupService/ListGroups", b"", &[("GET /v1/groups", "")]),
    (CONSUME, "log.v1.GroupService/GetOffsets", b"\x0a\x01g", &[("GET /v1/groups/g/offsets", "")]),
    (CONSUME, "log.v1.GroupService/CommitOffsets", b"\x0a\x01g", &[("PUT /v1/groups/g/offsets", r#"{"offsets":[]}"#)]),
    (
        &["consume", "admin"],
        "log.v1.GroupService/DescribeGroup",
        b"\x0a\x01g",
        &[("GET /v1/groups/g", ""), ("GET /v1/groups/g/activity", "")],
    ),
    (ADMIN, "log.v1.GroupService/DeleteGroup", b"\x0a\x01g", &[("DELETE /v1/groups/g", "")]),
    (ADMIN, "log.v1.GroupService/SetShareGroup", b"\x0a\x01g\x12\x03\x0a\x01x", &[]),
    (ADMIN, "log.v1.AdminService/RemoveServer", b"", &[("POST /v1/remove-server", r#"{"id":""}"#)]),
    (ADMIN, "log.v1.AdminService/ReplaceServer", b"", &[("POST /v1/replace-server", r#"{"old_id":"","new_id":""}"#)]),
    (ADMIN, "log.v1.AdminService/TransferLeader", b"", &[("POST /v1/transfer-leader", "{}")]),
    (ADMIN, "log.v1.AdminService/RaiseFeatureLevel", b"", &[("POST /v1/raise-level", "")]),
    (ADMIN, "log.v1.AdminService/CompactDeleted", b"", &[]),
    (ADMIN, "log.v1.AdminService/EraseDeleted", b"", &[]),
    (ADMIN, "log.v1.AdminService/GetErasure", b"", &[]),
    (ADMIN, "log.v1.AdminService/SetErasureDelay", b"", &[]),
    (ADMIN, "log.v1.AdminService/VerifyTier", b"", &[]),
    (ADMIN, "log.v1.AdminService/ClaimTier", b"", &[]),
    (ADMIN, "log.v1.AdminService/SetUser", b"", &[]),
    (ADMIN, "log.v1.AdminService/ListUsers", b"", &[("GET /v1/users", "")]),
    (ADMIN, "log.v1.AdminService/DeleteUser", b"", &[]),
    (ADMIN, "log.v1.AdminService/CreateAcls", b"", &[]),
    (ADMIN, "log.v1.AdminService/ListAcls", b"", &[("GET /v1/acls", "")]),
    (ADMIN, "log.v1.AdminService/DeleteAcls", b"", &[]),
    (ADMIN, "log.v1.AdminService/CheckAccess", b"", &[]),
    (ADMIN, "log.v1.AdminService/SetQuota", b"", &[]),
    (ADMIN, "log.v1.AdminService/ListQuotas", b"", &[]),
    (ADMIN, "log.v1.AdminService/ListClients", b"", &[("GET /v1/clients", "")]),
    (ADMIN, "log.v1.AdminService/Scrub", b"", &[]),
    (ADMIN, "log.v1.AdminService/Backup", b"", &[]),
    (ADMIN, "log.v1.AdminService/ReportBackup", b"", &[]),
    (ADMIN, "log.v1.AdminService/Diagnose", b"", &[("GET /v1/doctor", "")]),
    (
        ADMIN,
        "log.v1.AdminService/SetLogLevels",
        b"",
        &[("GET /v1/log-level", ""), ("PUT /v1/log-level", r#"{"levels":[]}"#)],
    ),
    (PEER, "raft.v1.RaftService/Append", b"", &[]),
    (PEER, "raft.v1.RaftService/Vote", b"", &[]),
    (PEER, "raft.v1.RaftService/PreVote", b"", &[]),
    (PEER, "raft.v1.RaftService/InstallSnapshot", b"", &[]),
    (PEER, "raft.v1.RaftService/TransferLeader", b"", &[]),
    (PEER, "raft.v1.RaftService/ReadIndex", b"", &[]),
    (PEER, "raft.v1.RaftService/Forward", b"", &[]),
    (PEER, "raft.v1.RaftService/Change", b"", &[]),
    (PEER, "raft.v1.RaftService/Coordinate", b"", &[]),
    (PEER, "raft.v1.RaftService/Room", b"", &[]),
    (PEER, "raft.v1.RaftService/Ping", b"", &[]),
    (PEER, "raft.v1.RaftService/Entries", b"", &[]),
    (PEER, "raft.v1.RaftService/Lost", b"", &[]),
    (PEER, "raft.v1.RaftService/Traffic", b"", &[]),
    (PEER, "raft.v1.RaftService/Report", b"", &[]),
    (PEER, "raft.v1.RaftService/LogStart", b"", &[]),
    (PEER, "raft.v1.RaftService/Announce", b"", &[]),
];

/// Routes that need no permission. Monitoring also reaches the last three without TLS.
pub const FOR_EVERYONE: [&str; 5] =
    ["GET /v1/caller", "GET /v1/openapi.json", "GET /livez", "GET /readyz", "GET /metrics"];

/// All gRPC methods, from the descriptors that the server is generated from.
pub fn methods() -> BTreeSet<String> {
    let mut pool = DescriptorPool::new();
    pool.decode_file_descriptor_set(FILE_DESCRIPTOR_SET).unwrap();
    pool.decode_file_descriptor_set(PEER_FILE_DESCRIPTOR_SET).unwrap();
    let methods = pool.services().flat_map(|service| service.methods().collect::<Vec<_>>());
    methods.map(|method| format!("{}/{}", method.parent_service().full_name(), method.name())).collect()
}

/// All HTTP routes, for the topic `default` and the group `g`. A test of the server proves that the OpenAPI document has
/// exactly the routes of its table.
pub fn routes() -> BTreeSet<String> {
    let openapi = include_str!("../../../../../proto/log/v1/openapi.json");
    let openapi = openapi.replace("{topic}", "default").replace("{group}", "g");
    let openapi: serde_json::Value = serde_json::from_str(&openapi).unwrap();
    let paths = openapi["paths"].as_object().unwrap().iter();
    let of_path = |(path, methods): (&String, &serde_json::Value)| {
        let methods = methods.as_object().unwrap().keys();
        methods.map(|method| format!("{} {path}", method.to_uppercase())).collect::<Vec<_>>()
    };
    paths.flat_map(of_path).collect()
}

#[tokio::test]
async fn each_method_and_route_needs_its_action_and_grpc_and_http_answer_alike() {
    let identities = ["produce", "consume", "admin", "peer", "nobody"];
    let Secured { node, certs, .. } = &Secured::start(|certs| {
        for name in &identities {
            certs.issue(name, &[]);
        }
        certs.allow(&[("produce", "produce"), ("consume", "consume"), ("admin", "admin"), ("peer", "peer")]);
    });
    let channel = |name: &str| certs.dialer(name).channel(&node.rpc).unwrap();
    assert_eq!(grpc(&channel("produce"), "log.v1.Log/Produce", &b"\x0a\x04\x0a\x02hi"[..]).await, "Ok");
    assert_eq!(grpc(&channel("admin"), "log.v1.AdminService/Trim", &b"\x10\x01"[..]).await, "Ok");

    let mut differences = Vec::new();
    let mut refused = 0;
    for name in identities {
        let channel = channel(name);
        for (needs, method, message, routes) in TABLE {
            let mut code = grpc(&channel, method, *message).await;
            if method.ends_with("GetServers") && !needs.contains(&name) {
                // The book's resolver needs an address, so that its client gets the refusal of its own call.
                let answer = LogClient::new(channel.clone()).get_servers(GetServersRequest {}).await.unwrap();
                let only = Server { rpc_addr: node.rpc.clone(), is_leader: true, ..Server::default() };
                assert_eq!(answer.into_inner().servers, [only]);
                code = "PermissionDenied".to_owned();
            }
            let is_refused = ["PermissionDenied", "Unauthenticated"].contains(&&*code);
            refused += u32::from(is_refused);
            if is_refused == needs.contains(&name) || code == "Unauthenticated" {
                differences.push(format!("{name} gets {code} from {method}, which needs {needs:?}"));
            }
            for (route, body) in *routes {
                let (status, same) = http(&channel, route, body).await;
                if same != code || (status == 403) != is_refused {
                    differences.push(format!("{name} gets {code} from {method}, but {status} {same} from {route}"));
                }
            }
        }
        for route in FOR_EVERYONE {
            assert_eq!(http(&channel, route, "").await, (200, "Ok".to_owned()), "{name}: {route}");
        }
    }
    assert!(differences.is_empty(), "{differences:#?}");
    let counted = Metrics::of(&node.http).unwrap().get("refused_calls_total");
    assert!(counted >= refused.into(), "{counted} of {refused} refusals are counted");

    assert!(!node.stderr().contains("panicked"), "{}", node.stderr());

    let listed: BTreeSet<String> = TABLE.iter().map(|(_, method, _, _)| (*method).to_owned()).collect();
    assert_eq!(listed, methods(), "each method has a row");
    let without_query = |(route, _): &Route| route.split('?').next().unwrap().to_owned();
    let listed = TABLE.iter().flat_map(|(_, _, _, routes)| routes.iter().map(without_query));
    let listed: BTreeSet<String> = listed.chain(FOR_EVERYONE.map(str::to_owned)).collect();
    assert_eq!(listed, routes(), "each route has a row");
    for route in listed {
        let (method, path) = route.split_once(' ').unwrap();
        let answer = node.curl(method, path, "");
        let is_open = FOR_EVERYONE[2..].contains(&&*route);
        assert_eq!(answer.status, if is_open { 200 } else { 403 }, "{route} without TLS: {answer:?}");
    }
}
