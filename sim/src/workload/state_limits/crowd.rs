//! Clients that run into the tiny limits of a plan.
//!
//! A member joins a new group. Other groups then take all the space that is left, and the member must still get its
//! assignment and commit its offsets.

use super::*;
use seedlog_api::v1::{CommitOffsetsRequest, PartitionOffset, TopicOffsets};
use seedlog_client::kafka::consumer::{self, Subscription};
use seedlog_client::kafka::messages::{
    GroupProtocol, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, LeavingMember, MemberAssignment,
    SyncGroupRequest,
};

/// The limit for the size of all groups.
pub const GROUP_BYTES: usize = 4_000;
/// The number of groups without members that together can reach the size limit for all groups.
const FILLERS: usize = 4;

struct GroupFiller {
    context: ClientContext,
    caller: Caller,
    session: KafkaSession,
}

/// A topic with more partitions than the whole cluster may have must never be created.
pub async fn exceed_topics(mut context: ClientContext) {
    let mut caller = Caller::new(&context.plan, context.client);
    let partitions = context.plan.partitions().len() as u32;
    let settings = TopicChange { partitions: Some(partitions), ..TopicChange::default() };
    while !context.is_over() {
        madsim::time::sleep(draw_pause(400, &mut context.rng)).await;
        match caller.client().topic("excess").create_topic(settings.clone()).await {
            Ok(_) => context.world.fail("limits", "a topic was created beyond the limit of partitions"),
            Err(Error::Server(ApiError::TopicRefused { what })) => {
                context.world.count(if what.contains("topics") { "too_many_topics" } else { "too_many_partitions" });
            }
            Err(_) => caller.fail_over(),
        }
    }
}

pub async fn fill_groups(context: ClientContext) {
    let mut crowd = GroupFiller { caller: context.caller(), session: KafkaSession::new(&context), context };
    for number in 0.. {
        if crowd.context.is_over() {
            return;
        }
        if crowd.round(&format!("crowd-member-{number}")).await.is_none() {
            crowd.caller.fail_over();
            crowd.session.switch_node();
        }
        crowd.context.back_off().await;
    }
}

/// Each method returns `None` if a node gave no usable response.
impl GroupFiller {
    async fn round(&mut self, group: &str) -> Option<()> {
        for unused in self.caller.client().list_groups().await.ok()?.iter().filter(|it| it.members.is_empty()) {
            self.caller.client().delete_group(&unused.name, None).await.ok()?;
        }
        let member = self.join(group).await?;
        if self.context.rng.random_bool(0.2) {
            return self.assign_too_much(group, &member).await;
        }
        self.fill().await?;
        self.use_admission(group, &member).await?;

        let members = vec![LeavingMember { member_id: member.member_id.clone(), instance_id: None, reason: None }];
        self.join(&format!("{group}-late")).await;
        self.session.call(LeaveGroupRequest { group: group.to_owned(), member_id: member.member_id, members }).await?;
        Some(())
    }

    async fn join(&mut self, group: &str) -> Option<JoinGroupResponse> {
        let subscription = Subscription { topics: vec![self.context.place.topic.to_owned()], ..Default::default() };
        let mut request = JoinGroupRequest {
            group: group.to_owned(),
            session_timeout_ms: 5_000,
            rebalance_timeout_ms: 5_000,
            protocol_type: consumer::PROTOCOL_TYPE.to_owned(),
            protocols: vec![GroupProtocol { name: "range".to_owned(), subscription: subscription.to_bytes(false) }],
            ..JoinGroupRequest::default()
        };
        let mut joined = self.session.call(request.clone()).await?;
        if joined.error == ErrorCode::MEMBER_ID_REQUIRED {
            request.member_id = joined.member_id;
            joined = self.session.call(request).await?;
        }
        if joined.error == ErrorCode::GROUP_MAX_SIZE_REACHED {
            self.context.world.count("kafka_member_refused");
        }
        (joined.error == ErrorCode::NONE).then_some(joined)
    }

    /// Lets the metadata of other groups grow until less than 8 bytes are left.
    async fn fill(&mut self) -> Option<()> {
        for filler in 0..FILLERS {
            self.commit_as(filler, 0).await?;
        }

        // Three groups take most of the space. A binary search then finds what is left.
        for filler in 0..3 {
            self.commit_as(filler, 560).await?;
        }

        let mut bytes = 0;
        for step in [1024, 512, 256, 128, 64, 32, 16, 8] {
            if self.commit_as(3, bytes + step).await? {
                bytes += step;
            }
        }
        self.commit_as(FILLERS, 0).await.map(drop)
    }

    /// Returns whether the leader had space for the commit.
    async fn commit_as(&mut self, filler: usize, metadata_bytes: usize) -> Option<bool> {
        let offsets = vec![PartitionOffset { metadata: "m".repeat(metadata_bytes), ..PartitionOffset::default() }];
        let group = format!("crowd-{filler}");
        let called_ns = now_ns();
        let what = match self.caller.client().commit(&group, offsets).await {
            Ok(()) => return Some(true),
            Err(Error::Server(ApiError::GroupRefused { what, .. })) => what,
            Err(_) => return None,
        };
        self.check_refusal(&group, called_ns, metadata_bytes, &what);
        self.context.world.count(match () {
            () if what.starts_with("the application has") => "too_many_groups",
            () if what.starts_with("the members and offsets") => "large_group_refused",
            () if filler == FILLERS => "new_group_refused",
            () => "group_growth_refused",
        });
        Some(false)
    }

    /// Fails the run if the groups are far from the limit that the refusal names.
    fn check_refusal(&self, group: &str, called_ns: u64, metadata_bytes: usize, what: &str) {
        let world = &self.context.world;
        if !world.is_healthy_since(called_ns) {
            return;
        }

        let Some((_, leader)) = world.leader() else { return };
        let groups = leader.node().monitor().state().groups;
        let is_right = match () {
            () if what.starts_with("the application has") => groups.get(group).is_none(),
            () if what.starts_with("the members and offsets") => metadata_bytes > GROUP_BYTES / 5,
            // Groups may have expired since.
            () if self.context.plan.config.group_retention_ms < self.context.plan.trouble_ms => true,
            () => groups.bytes() + metadata_bytes > GROUP_BYTES / 2,
        };
        if !is_right {
            let used = format!("{} groups have {} bytes", groups.len(), groups.bytes());
            world.fail("limits", format!("{used}, and group {group} cannot commit {metadata_bytes} bytes: {what}"));
        }
    }

    async fn assign(&mut self, group: &str, member: &JoinGroupResponse, bytes: usize) -> Option<ErrorCode> {
        let sync = SyncGroupRequest {
            group: group.to_owned(),
            generation: member.generation,
            member_id: member.member_id.clone(),
            instance_id: None,
            assignments: vec![MemberAssignment {
                member_id: member.member_id.clone(),
                assignment: vec![0; bytes].into(),
            }],
            protocol_type: member.protocol_type.clone(),
            protocol: Some(member.protocol.clone()),
        };
        Some(self.session.call(sync).await?.error)
    }

    /// One group must not take the space of all.
    async fn assign_too_much(&mut self, group: &str, member: &JoinGroupResponse) -> Option<()> {
        match self.assign(group, member, GROUP_BYTES / 2).await? {
            ErrorCode::NONE => self.context.fail("limits", format!("group {group} took half of the space of all")),
            ErrorCode::GROUP_MAX_SIZE_REACHED => self.context.count("large_assignment_refused"),
            _ => return None,
        }
        Some(())
    }

    async fn use_admission(&mut self, group: &str, member: &JoinGroupResponse) -> Option<()> {
        let world = self.context.world.clone();
        let assignment_bytes = 10 + self.context.place.topic.len() + 4 * self.context.partitions() as usize;
        match self.assign(group, member, assignment_bytes).await? {
            ErrorCode::NONE => {}
            ErrorCode::GROUP_MAX_SIZE_REACHED => {
                world.fail("limits", format!("group {group} was admitted, and has no space for its assignment"));
            }
            _ => return None,
        }

        let partitions =
            (0..self.context.partitions()).map(|partition| PartitionOffset { partition, ..Default::default() });
        let offsets = TopicOffsets {
            topic: self.context.place.topic.to_owned(),
            topic_id: None,
            partitions: partitions.collect(),
            mirror_claim: None,
        };
        let commit = CommitOffsetsRequest {
            bookmarks: Vec::new(),
            group: group.to_owned(),
            topics: vec![offsets],
            member_id: member.member_id.clone(),
            generation: member.generation.cast_unsigned(),
            fencing_token: None,
            forward_only: false,
        };
        match self.caller.client().commit_offsets(commit.clone()).await {
            Ok(()) => world.count("admitted_group_committed"),
            Err(Error::Server(ApiError::GroupRefused { what, .. })) => {
                world.fail("limits", format!("group {group} was admitted, and cannot commit: {what}"));
            }
            Err(_) => return None,
        }
        self.repeat_after_a_later_commit(commit).await;
        Some(())
    }

    /// Acts as if an attempt of `earlier` had been delayed. The model checks that the group does not move back.
    async fn repeat_after_a_later_commit(&mut self, earlier: CommitOffsetsRequest) {
        let mut later = earlier.clone();
        later.topics[0].partitions[0].offset += 1;
        if self.caller.client().commit_offsets(later).await.is_ok() {
            let _ = self.caller.client().commit_offsets(CommitOffsetsRequest { forward_only: true, ..earlier }).await;
        }
    }
}
