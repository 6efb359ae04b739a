//! Clients that try calls without a permission, most often while a policy is replaced. One client has no permission, and
//! one may only read.

use super::{GUEST, PATIENCE};
use crate::access::PolicyDisk;
use crate::machine::address;
use crate::plan::Plan;
use crate::world::World;
use futures_util::StreamExt as _;
use rand::RngExt as _;
use seedlog_api::raft_v1::RoomRequest;
use seedlog_api::raft_v1::raft_client::RaftClient;
use seedlog_api::v1::admin_client::AdminClient;
use seedlog_api::v1::log_client::LogClient;
use seedlog_api::v1::{
    ConsumeRequest, DescribeRequest, FenceRequest, Fencing, GetServersRequest, ProduceRequest, Record,
    RemoveServerRequest, SetRetentionRequest, TrimRequest,
};
use seedlog_runtime::rng::keyed;
use seedlog_runtime::rpc::channel;
use std::time::Duration;
use tonic::{Code, Status};

/// The calls that need the permission to read, or any permission.
const READING: [&str; 4] = ["Consume", "ConsumeStream", "GetServers", "Describe"];
const CHANGING: [&str; 7] = ["Produce", "ProduceStream", "Trim", "SetRetention", "Fence", "RemoveServer", "Room"];

/// Nodes read their policy again within this time.
const READ_AGAIN_WITHIN: Duration = Duration::from_millis(1_500);

/// `policies` are the disks with the policies of all nodes.
pub async fn intrude(client: u32, plan: Plan, world: World, policies: Vec<PolicyDisk>) {
    let calls = if client == GUEST { CHANGING.to_vec() } else { [&READING[..], &CHANGING].concat() };
    let mut rng = keyed(plan.seed, &["intruder".into(), u64::from(client).into()]);
    for number in 0.. {
        madsim::time::sleep(Duration::from_millis(rng.random_range(500..5_000))).await;
        policies.iter().for_each(|policy| policy.replace(number));
        world.fired("policy_replaced");
        let until = madsim::time::Instant::now() + READ_AGAIN_WITHIN;
        while madsim::time::Instant::now() < until {
            let node = rng.random_range(1..=plan.nodes);
            let call = calls[rng.random_range(0..calls.len())];
            let answer = madsim::time::timeout(PATIENCE, try_to(call, &address(plan.site, node))).await;
            match answer.unwrap_or_else(|_| Err(Status::deadline_exceeded(""))) {
                Err(refused) if matches!(refused.code(), Code::PermissionDenied | Code::Unauthenticated) => {
                    world.fired("intruder_refused")
                }
                // The node does not serve, or belongs to a release without the call.
                Err(unreached) if is_unreached(&unreached) => madsim::time::sleep(Duration::from_millis(50)).await,
                answer => {
                    let what = format!("node {node} answered {call}, which client {client} may not call: {answer:?}");
                    return world.complain("access", what);
                }
            }
            madsim::time::sleep(Duration::from_millis(rng.random_range(1..40))).await;
        }
    }
}

fn is_unreached(status: &Status) -> bool {
    use Code::{Cancelled, DeadlineExceeded, Unavailable, Unimplemented, Unknown};
    matches!(status.code(), Cancelled | DeadlineExceeded | Unavailable | Unimplemented | Unknown)
}

async fn try_to(call: &str, at: &str) -> Result<(), Status> {
    let channel = channel(at).expect("an address");
    let (mut log, mut admin) = (LogClient::new(channel.clone()), AdminClient::new(channel.clone()));
    let stolen = || ProduceRequest {
        record: Some(Record { value: "stolen".into(), ..Record::default() }),
        ..ProduceRequest::default()
    };
    let consume = ConsumeRequest::default();
    match call {
        "Produce" => log.produce(stolen()).await.map(drop),
        "ProduceStream" => {
            let requests = futures_util::stream::iter([stolen()]);
            first(log.produce_stream(requests).await?.into_inner()).await
        }
        "Consume" => log.consume(consume).await.map(drop),
        "ConsumeStream" => first(log.consume_stream(consume).await?.into_inner()).await,
        "GetServers" => match &log.get_servers(GetServersRequest {}).await?.into_inner().servers[..] {
            [only] if only.id.is_empty() && only.term == 0 => Err(Status::permission_denied("only the own address")),
            _ => Ok(()),
        },
        "Describe" => admin.describe(DescribeRequest::default()).await.map(drop),
        "Trim" => admin.trim(TrimRequest { first_offset: 1, ..TrimRequest::default() }).await.map(drop),
        "SetRetention" => admin.set_retention(SetRetentionRequest::default()).await.map(drop),
        "Fence" => {
            let fencing = Some(Fencing { token: 1, required: false });
            admin.fence(FenceRequest { fencing, ..FenceRequest::default() }).await.map(drop)
        }
        "RemoveServer" => admin.remove_server(RemoveServerRequest::default()).await.map(drop),
        "Room" => RaftClient::new(channel).room(RoomRequest::default()).await.map(drop),
        other => unreachable!("no call {other}"),
    }
}

/// The first answer of a stream. A stream that ends without one is like a lost connection.
async fn first<M>(mut answers: tonic::Streaming<M>) -> Result<(), Status> {
    answers.next().await.unwrap_or_else(|| Err(Status::unavailable("the stream ended"))).map(drop)
}
