//! Faults that change the state of the cluster. Each makes the calls that an administrator or another consumer could
//! make, so the nodes themselves produce the consequences. Each returns what it has done, or why it could not.

use super::kinds::Member;
use crate::commands::dev::kafka_frame::{KafkaRequest, read_frame};
use crate::connect;
use seedlog_client::{Dialer, kafka};
use seedlog_kafka::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, JOIN_EPOCH, LEAVE_EPOCH, LeaveGroupRequest,
    LeavingMember,
};
use seedlog_kafka::{ErrorCode, Request};
use seedlog_runtime::{clock, spawn};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

/// How long a call may take. The node may be paused.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// The member id of the consumer that joins a group to start a rebalance.
const VISITOR_ID: &str = "seedlog-chaos";
const VISIT: Duration = Duration::from_secs(1);
/// After this many failed attempts to leave, the visitor's session expires instead.
const LEAVE_ATTEMPTS_MAX: usize = 15;

pub async fn abort_transaction(node: SocketAddr, transactional_id: &str) -> Result<String, String> {
    let client = connect::client(&node.to_string(), &Dialer::default()).map_err(|error| error.to_string())?;
    let abort = async {
        let open = client.list_transactions().await.map_err(|error| error.to_string())?;
        let found = open.iter().find(|it| it.transactional_id == transactional_id);
        client.abort_transaction(found.ok_or("the transaction is not open")?).await.map_err(|error| error.to_string())
    };
    clock::timeout(CALL_TIMEOUT, abort).await.map_err(|late| late.to_string())??;
    Ok(format!("aborted the transaction of {transactional_id:?} before its commit"))
}

pub async fn remove_member(node: SocketAddr, Member { group, id }: Member) -> Result<String, String> {
    let members = vec![LeavingMember { member_id: id, ..Default::default() }];
    let left = call(node, &LeaveGroupRequest { group: group.clone(), members, ..Default::default() }).await?;
    check(left.error)?;
    left.members.iter().try_for_each(|member| check(member.error))?;
    Ok(format!("removed the member from the group {group:?}"))
}

/// Ends the sessions of all consumers now, so that their successors need not wait for the session timeout.
pub async fn remove_all_members(node: SocketAddr) -> Result<(), String> {
    let client = connect::client(&node.to_string(), &Dialer::default()).map_err(|error| error.to_string())?;
    let groups = clock::timeout(CALL_TIMEOUT, client.list_groups()).await.map_err(|late| late.to_string())?;
    // The members of a share group lose their locks with their connections.
    for group in groups.map_err(|error| error.to_string())?.into_iter().filter(|group| group.share.is_none()) {
        for member in group.members {
            remove_member(node, Member { group: group.name.clone(), id: member.id }).await?;
        }
    }
    Ok(())
}

/// Lets the node carry out a client's request, and discards the response.
pub async fn deliver(node: SocketAddr, request: &KafkaRequest<'_>) -> Result<(), String> {
    let exchange = async {
        let mut socket = TcpStream::connect(node).await?;
        socket.write_all(request.frame()).await?;
        read_frame(&mut socket).await
    };
    let response = clock::timeout(CALL_TIMEOUT, exchange).await.map_err(|late| late.to_string())?;
    response.map(drop).map_err(|error| error.to_string())
}

/// Lets another consumer of the same topics join a group that uses the consumer protocol, and leave it soon after.
pub async fn visit_group(node: SocketAddr, Member { group, id }: Member) -> Result<String, String> {
    let describe = ConsumerGroupDescribeRequest { groups: vec![group.clone()], ..Default::default() };
    let mut members = call(node, &describe).await?.groups.into_iter().flat_map(|group| group.members);
    let host = members.find(|member| member.member_id == id).ok_or("the group does not know the member")?;

    let leave = ConsumerGroupHeartbeatRequest {
        group: group.clone(),
        member_id: VISITOR_ID.to_owned(),
        member_epoch: LEAVE_EPOCH,
        ..Default::default()
    };
    let join = ConsumerGroupHeartbeatRequest {
        member_epoch: JOIN_EPOCH,
        rebalance_timeout_ms: VISIT.as_millis() as i32,
        topics: Some(host.topics),
        pattern: host.pattern,
        owned: Some(Vec::new()),
        ..leave.clone()
    };
    let joined = call(node, &join).await;
    // Even a join that has failed may have taken effect.
    drop(spawn(end_visit(node, leave)));
    check(joined?.error)?;
    Ok(format!("another consumer joins the group {group:?} for {VISIT:?}"))
}

async fn end_visit(node: SocketAddr, leave: ConsumerGroupHeartbeatRequest) {
    for _ in 0..LEAVE_ATTEMPTS_MAX {
        clock::sleep(VISIT).await;
        if call(node, &leave).await.is_ok_and(|left| !left.error.is_retriable()) {
            return;
        }
    }
}

async fn call<R: Request>(node: SocketAddr, request: &R) -> Result<R::Response, String> {
    let call = async { kafka::Connection::open(&Dialer::default(), &node.to_string()).await?.call(request).await };
    let response = clock::timeout(CALL_TIMEOUT, call).await.map_err(|late| late.to_string())?;
    response.map_err(|error| error.to_string())
}

fn check(error: ErrorCode) -> Result<(), String> {
    if error == ErrorCode::NONE { Ok(()) } else { Err(format!("the node responded with {}", error.name())) }
}
