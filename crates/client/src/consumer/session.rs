//! The Kafka requests of one consumer group member: JoinGroup, SyncGroup, Heartbeat and LeaveGroup. `member.rs` decides
//! when to send them.

use super::assign::{PartitionCounts, assign};
use super::options::{ConsumerOptions, Strategy};
use super::progress::ConsumerState;
use crate::cluster::{CoordinatorClient, Responds};
use crate::error::Error;
use seedlog_api::ApiError;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::consumer::{self, Assignment, Subscription};
use seedlog_kafka::messages::{
    ByTopic, GroupProtocol, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, LeavingMember,
    MemberAssignment, MetadataRequest, MetadataTopic, SyncGroupRequest,
};
use seedlog_runtime::clock::Instant;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

pub struct GroupSession {
    pub shared: Arc<ConsumerState>,
    pub topic: String,
    pub options: ConsumerOptions,
    pub coordinator: CoordinatorClient,
    /// Set if this member is the group leader.
    pub assignment_inputs: Option<AssignmentInputs>,
}

/// What the group leader has computed the assignment from.
#[derive(Clone)]
pub struct AssignmentInputs {
    /// The topics that the members subscribe to.
    topics: BTreeSet<String>,
    counts: PartitionCounts,
}

/// Why the member is not part of the current generation.
pub enum SessionInterruption {
    /// The group rebalances, and waits for this member.
    Rebalance,
    /// The group has continued without this member.
    Removed,
    Failed(Error),
}

impl From<Error> for SessionInterruption {
    fn from(error: Error) -> SessionInterruption {
        SessionInterruption::Failed(error)
    }
}

impl GroupSession {
    /// Joins the group and syncs. Returns the new generation, and the partitions assigned to this member.
    pub async fn join(&mut self) -> Result<(i32, BTreeSet<u32>), SessionInterruption> {
        let joined = loop {
            let request = self.join_request();
            let (joined, _) =
                self.coordinator.call(&request, Responds::AfterOtherMembers, |it| (it.error, &it.protocol)).await?;
            if joined.error != ErrorCode::MEMBER_ID_REQUIRED {
                break joined;
            }
            self.shared.progress.send_modify(|progress| progress.member_id = joined.member_id);
        };
        self.check_code(joined.error, &joined.protocol)?;

        let request = SyncGroupRequest {
            assignments: self.compute_assignments(&joined).await?,
            group: self.shared.group.clone(),
            generation: joined.generation,
            member_id: joined.member_id,
            instance_id: None,
            protocol_type: Some(consumer::PROTOCOL_TYPE.to_owned()),
            protocol: Some(joined.protocol),
        };
        let (synced, sent_at) =
            self.coordinator.call(&request, Responds::AfterOtherMembers, |it| (it.error, "")).await?;
        self.check_code(synced.error, "")?;
        self.renew_session(sent_at);

        let assignment: Assignment = consumer::decode(&synced.assignment).unwrap_or_default();
        let own = assignment.topics.into_iter().filter(|topic| topic.name == self.topic);
        let partitions = own.flat_map(|topic| topic.partitions).flat_map(u32::try_from).collect();
        Ok((joined.generation, partitions))
    }

    fn join_request(&self) -> JoinGroupRequest {
        let progress = self.shared.progress.borrow();
        let mut subscription =
            Subscription { topics: vec![self.topic.clone()], generation: -1, ..Subscription::default() };
        if !progress.partitions.is_empty() {
            let partitions = progress.partitions.keys().map(|number| number.cast_signed()).collect();
            subscription.owned = vec![ByTopic { name: self.topic.clone(), partitions }];
            subscription.generation = progress.generation;
        }

        let protocol = |it: &Strategy| GroupProtocol {
            name: it.name().to_owned(),
            subscription: subscription.to_bytes(*it == Strategy::CooperativeSticky),
        };
        let ms = |time: Duration| time.as_millis().try_into().unwrap_or(i32::MAX);

        JoinGroupRequest {
            group: self.shared.group.clone(),
            session_timeout_ms: ms(self.options.session_timeout),
            rebalance_timeout_ms: ms(self.options.rebalance_timeout),
            member_id: progress.member_id.clone(),
            instance_id: None,
            protocol_type: consumer::PROTOCOL_TYPE.to_owned(),
            protocols: self.options.strategies.iter().map(protocol).collect(),
            reason: None,
        }
    }

    /// Computes the assignments for SyncGroup. The result is empty unless this member is the group leader, because only
    /// the leader receives the list of members.
    async fn compute_assignments(&mut self, joined: &JoinGroupResponse) -> Result<Vec<MemberAssignment>, Error> {
        if joined.leader_id != joined.member_id {
            self.assignment_inputs = None;
        }
        if joined.members.is_empty() {
            return Ok(Vec::new());
        }

        let strategy = Strategy::named(&joined.protocol).ok_or(Error::BadResponse { what: "an unknown strategy" })?;
        let members: Vec<Subscription> =
            joined.members.iter().map(|member| consumer::decode(&member.subscription).unwrap_or_default()).collect();
        let topics: BTreeSet<String> = members.iter().flat_map(|member| member.topics.clone()).collect();
        let counts = self.fetch_partition_counts(&topics).await?;

        let assignments = assign(strategy, &members, &counts);
        let assigned = joined.members.iter().zip(assignments).map(|(member, assignment)| MemberAssignment {
            member_id: member.member_id.clone(),
            assignment: assignment.to_bytes(),
        });
        self.assignment_inputs = Some(AssignmentInputs { topics, counts });
        Ok(assigned.collect())
    }

    async fn fetch_partition_counts(&mut self, topics: &BTreeSet<String>) -> Result<PartitionCounts, Error> {
        let topics = Some(topics.iter().map(MetadataTopic::named).collect());
        let request = MetadataRequest { topics, allow_auto_topic_creation: false, ..MetadataRequest::default() };
        let (response, _) = self.coordinator.call(&request, Responds::AtOnce, |_| (ErrorCode::NONE, "")).await?;
        Ok(response.topics.into_iter().filter_map(|topic| Some((topic.name?, topic.partitions.len()))).collect())
    }

    /// The group leader asks for a rebalance if a topic has more partitions than it has assigned.
    pub async fn check_partitions(&mut self) -> Result<(), SessionInterruption> {
        let Some(AssignmentInputs { topics, counts: before }) = self.assignment_inputs.clone() else { return Ok(()) };
        let now = self.fetch_partition_counts(&topics).await?;
        let has_grown = now.iter().any(|(topic, count)| before.get(topic).is_none_or(|before| count > before));
        if has_grown { Err(SessionInterruption::Rebalance) } else { Ok(()) }
    }

    pub async fn heartbeat(&mut self) -> Result<(), SessionInterruption> {
        let request = {
            let progress = self.shared.progress.borrow();
            HeartbeatRequest {
                group: self.shared.group.clone(),
                generation: progress.generation,
                member_id: progress.member_id.clone(),
                instance_id: None,
            }
        };

        let (response, sent_at) = self.coordinator.call(&request, Responds::AtOnce, |it| (it.error, "")).await?;
        if matches!(response.error, ErrorCode::NONE | ErrorCode::REBALANCE_IN_PROGRESS) {
            self.renew_session(sent_at);
        }
        self.check_code(response.error, "")
    }

    fn renew_session(&self, sent_at: Instant) {
        self.shared.session_end.send(Some(sent_at + self.options.session_timeout));
    }

    fn check_code(&self, code: ErrorCode, reason: &str) -> Result<(), SessionInterruption> {
        let what = || if reason.is_empty() { code.name().to_owned() } else { reason.to_owned() };
        Err(match code {
            ErrorCode::NONE => return Ok(()),
            ErrorCode::REBALANCE_IN_PROGRESS => SessionInterruption::Rebalance,
            ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::ILLEGAL_GENERATION => SessionInterruption::Removed,
            ErrorCode::GROUP_AUTHORIZATION_FAILED => {
                Error::Server(ApiError::PermissionDenied { what: what() }).at_node(self.coordinator.address()).into()
            }
            _ => Error::Server(ApiError::GroupRefused { name: self.shared.group.clone(), what: what() }).into(),
        })
    }
}

/// Ends the session of a member at once. If the group no longer has the member, nothing happens.
pub async fn leave(coordinator: &mut CoordinatorClient, group: &str, member_id: String) -> Result<(), Error> {
    let members = vec![LeavingMember { member_id, instance_id: None, reason: None }];
    let request = LeaveGroupRequest { group: group.to_owned(), members, ..LeaveGroupRequest::default() };
    coordinator.call(&request, Responds::AtOnce, |it| (it.error, "")).await.map(drop)
}
