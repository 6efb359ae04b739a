//! The consumer of a member: it joins the group, and asks where its partitions of the inputs continue.

use super::*;
use seedlog_client::kafka::Tagged;
use seedlog_client::kafka::consumer::{self, Assignment, Subscription};
use seedlog_client::kafka::messages::{
    ConsumerGroupHeartbeatRequest, GroupProtocol, HeartbeatRequest, JOIN_EPOCH, JoinGroupRequest, JoinGroupResponse,
    LEAVE_EPOCH, LeaveGroupRequest, LeavingMember, MemberAssignment, OffsetFetchRequest, PartitionsById,
    SyncGroupRequest,
};

const SESSION_MS: i32 = 3_000;
const REBALANCE_MS: i32 = 1_500;

#[derive(Debug, Clone, Default)]
pub struct MemberIdentity {
    pub member_id: String,
    pub generation: i32,
}

pub struct Membership {
    pub session: KafkaSession,
    pub identity: MemberIdentity,
    /// `None` if the member must join.
    pub partitions: Option<Vec<u32>>,
    /// Each process of a member chooses its protocol, as in a deploy that goes back and forth.
    pub uses_consumer_protocol: bool,
    topic_id: Uuid,
}

/// Each method returns `None` if its request has failed.
impl Membership {
    pub fn new(context: &ClientContext) -> Membership {
        Membership {
            session: new_session(context),
            identity: MemberIdentity::default(),
            partitions: None,
            uses_consumer_protocol: false,
            topic_id: Uuid::default(),
        }
    }

    pub async fn join(&mut self, context: &ClientContext) -> Option<()> {
        if self.uses_consumer_protocol {
            return self.consumer_heartbeat(context).await;
        }

        let subscription = Subscription { topics: vec![INPUTS.to_owned()], ..Subscription::default() };
        let mut request = JoinGroupRequest {
            group: GROUP.to_owned(),
            session_timeout_ms: SESSION_MS,
            rebalance_timeout_ms: REBALANCE_MS,
            member_id: self.identity.member_id.clone(),
            instance_id: None,
            protocol_type: consumer::PROTOCOL_TYPE.to_owned(),
            protocols: vec![GroupProtocol {
                name: "roundrobin".to_owned(),
                subscription: subscription.to_bytes(false),
            }],
            reason: None,
        };
        let mut joined = self.session.call(request.clone()).await?;
        if joined.error == ErrorCode::MEMBER_ID_REQUIRED {
            self.identity.member_id.clone_from(&joined.member_id);
            request.member_id = joined.member_id;
            joined = self.session.call(request).await?;
        }
        self.handle(context, "JoinGroup", joined.error)?;
        self.identity = MemberIdentity { member_id: joined.member_id.clone(), generation: joined.generation };

        let request = SyncGroupRequest {
            group: GROUP.to_owned(),
            generation: joined.generation,
            member_id: joined.member_id.clone(),
            instance_id: None,
            assignments: assign(&joined),
            protocol_type: joined.protocol_type,
            protocol: Some(joined.protocol),
        };
        let synced = self.session.call(request).await?;
        self.handle(context, "SyncGroup", synced.error)?;

        let topics = consumer::decode::<Assignment>(&synced.assignment)?.topics;
        self.partitions = Some(topics.into_iter().flat_map(|it| it.partitions).map(i32::cast_unsigned).collect());
        Some(())
    }

    pub async fn heartbeat(&mut self, context: &ClientContext) -> Option<()> {
        if self.uses_consumer_protocol {
            return self.consumer_heartbeat(context).await;
        }

        let MemberIdentity { member_id, generation } = self.identity.clone();
        let request = HeartbeatRequest { group: GROUP.to_owned(), generation, member_id, instance_id: None };
        let response = self.session.call(request).await?;
        self.handle(context, "Heartbeat", response.error)
    }

    /// Joins, or reports the current partitions. The member has no open transaction, so it takes a new assignment at once.
    async fn consumer_heartbeat(&mut self, context: &ClientContext) -> Option<()> {
        if self.identity.member_id.is_empty() {
            self.identity.member_id = format!("{}-{}", context.client, now_ns());
        }
        let owned = |partitions: &Vec<u32>| PartitionsById {
            topic_id: self.topic_id,
            partitions: partitions.iter().map(|number| number.cast_signed()).collect(),
        };
        let request = ConsumerGroupHeartbeatRequest {
            group: GROUP.to_owned(),
            member_id: self.identity.member_id.clone(),
            member_epoch: if self.partitions.is_some() { self.identity.generation } else { JOIN_EPOCH },
            rebalance_timeout_ms: REBALANCE_MS,
            topics: Some(vec![INPUTS.to_owned()]),
            owned: Some(self.partitions.iter().map(owned).collect()),
            ..Default::default()
        };
        let response = self.session.call(request).await?;
        self.handle(context, "ConsumerGroupHeartbeat", response.error)?;

        let Tagged(assignment) = response.assignment?;
        self.identity.generation = response.member_epoch;
        self.topic_id = assignment.topics.first().map_or(self.topic_id, |topic| topic.topic_id);
        self.partitions =
            Some(assignment.topics.into_iter().flat_map(|it| it.partitions).map(i32::cast_unsigned).collect());
        Some(())
    }

    /// The group need not wait for the session of this member, whatever the response is.
    pub async fn leave(&mut self) {
        let MemberIdentity { member_id, .. } = std::mem::take(&mut self.identity);
        self.partitions = None;
        if self.uses_consumer_protocol {
            let group = GROUP.to_owned();
            self.session
                .call(ConsumerGroupHeartbeatRequest {
                    group,
                    member_id,
                    member_epoch: LEAVE_EPOCH,
                    ..Default::default()
                })
                .await;
            return;
        }

        let members = vec![LeavingMember { member_id: member_id.clone(), ..Default::default() }];
        self.session.call(LeaveGroupRequest { group: GROUP.to_owned(), member_id, members }).await;
    }

    fn handle(&mut self, context: &ClientContext, request: &str, error: ErrorCode) -> Option<()> {
        match error {
            ErrorCode::NONE => return Some(()),
            ErrorCode::REBALANCE_IN_PROGRESS | ErrorCode::ILLEGAL_GENERATION | ErrorCode::FENCED_MEMBER_EPOCH => {
                self.partitions = None
            }
            ErrorCode::UNKNOWN_MEMBER_ID => {
                self.identity = MemberIdentity::default();
                self.partitions = None;
            }
            error => {
                expect_retriable(context, request, error);
                self.session.switch_node();
            }
        }
        None
    }
}

/// The partitions move with each generation. Only the group's leader knows the members.
fn assign(joined: &JoinGroupResponse) -> Vec<MemberAssignment> {
    let count = joined.members.len() as i32;
    let assignments = (0..).zip(&joined.members).map(|(nth, member)| {
        let all = 0..INPUT_PARTITIONS.cast_signed();
        let partitions = all.filter(|partition| (partition + joined.generation) % count == nth).collect();
        let topics = vec![ByTopic { name: INPUTS.to_owned(), partitions }];
        let assignment = Assignment { topics, ..Assignment::default() }.to_bytes();
        MemberAssignment { member_id: member.member_id.clone(), assignment }
    });
    assignments.collect()
}

/// The next input of a partition. `None` while an open transaction has sent an offset for it, or after an error.
pub async fn fetch_stable_offset(session: &mut KafkaSession, context: &ClientContext, partition: u32) -> Option<u64> {
    let ClientContext { client, world, .. } = context;
    let place = place_of(world, INPUTS)?.with(partition);
    let topics = Some(by_topic(place, vec![partition.cast_signed()]));
    let called_ns = now_ns();
    let request = OffsetFetchRequest { require_stable: true, ..OffsetFetchRequest::of_group(GROUP, topics) };
    let response = session.call(request).await?.into_single();

    let found = response.topics.first().map(|topic| &topic.partitions[0]);
    let error = found.filter(|_| response.error == ErrorCode::NONE).map_or(response.error, |found| found.error);
    let offset = match error {
        ErrorCode::NONE => Some(found?.offset),
        ErrorCode::UNSTABLE_OFFSET_COMMIT => {
            world.count("unstable_offset_refused");
            None
        }
        error => {
            expect_retriable(context, "OffsetFetch", error);
            session.switch_node();
            return None;
        }
    };

    world.verify(
        "once",
        format_args!("client {client} asked for the stable offset of group {GROUP} in {place}"),
        |model| {
            let stable = |group: &Option<model::Group>| group.as_ref().map_or(Some(-1), |it| it.stable_offset(place));
            model.group(GROUP).check_linearizable(called_ns, offset, stable)
        },
    );
    offset.map(|offset| offset.max(0).cast_unsigned())
}
