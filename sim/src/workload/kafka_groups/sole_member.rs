//! The only member of a group, with a session that never ends. So nothing but its own requests may change its
//! generation, and the log must refuse each commit with an earlier generation or an earlier member id.

use super::*;
use seedlog_client::kafka::messages::{
    GroupProtocol, HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, LeavingMember, MemberAssignment,
    OffsetCommitRequest, OffsetFetchRequest, OffsetToCommit, SyncGroupRequest,
};

/// A slower join may have been forwarded twice. Its second copy may start a rebalance at any later time.
const JOIN_TAKES_MAX: Duration = Duration::from_millis(400);

#[derive(Clone, Default, Debug)]
struct Identity {
    id: String,
    generation: i32,
}

struct SoleMember {
    context: ClientContext,
    session: KafkaSession,
    group: String,
    instance_id: Option<String>,
    now: Identity,
    /// The last offset that was sent with the current identity.
    sent: i64,
}

pub async fn work(context: ClientContext, settings: KafkaGroups) {
    let session = KafkaSession::new(&context);
    let (group, instance_id, now) = Default::default();
    let mut member = SoleMember { context, session, group, instance_id, now, sent: -1 };
    for number in 0.. {
        if member.context.is_over() {
            return;
        }
        member.group = format!("{}-{number}", member.context.client);
        member.instance_id = member.context.rng.random_bool(0.5).then(|| "static".to_owned());
        member.now = Identity::default();
        member.sent = -1;
        member.run_membership(settings).await;
        madsim::time::sleep(draw_pause(300, &mut member.context.rng)).await;
    }
}

impl SoleMember {
    /// Returns after a join with an unknown outcome.
    async fn run_membership(&mut self, settings: KafkaGroups) -> Option<()> {
        let pause_ms_mean = if settings.is_restless { 15 } else { 200 };
        self.join().await?;
        let mut term = self.context.world.term();
        while !self.context.is_over() {
            madsim::time::sleep(draw_pause(pause_ms_mean, &mut self.context.rng)).await;
            match self.context.rng.random_range(0..12) {
                0 => self.join_again().await?,
                7.. if settings.is_restless => self.join_again().await?,
                6 if self.context.rng.random_bool(0.2) => return self.abandon_group().await,
                1..=2 => self.fetch().await,
                3..=5 => {
                    self.sent += 1;
                    let called_ns = now_ns();
                    if self
                        .commit(self.now.clone(), self.sent)
                        .await
                        .is_some_and(|code| self.check_success("a commit", code))
                    {
                        check_committed(
                            &self.context.world,
                            &self.group,
                            self.context.place,
                            called_ns,
                            Some(self.sent),
                        );
                    }
                }
                _ => {
                    let new_term = self.context.world.term();
                    let beat = self.heartbeat(self.now.clone()).await;
                    if beat.is_some_and(|code| self.check_success("a heartbeat", code)) && new_term > term {
                        self.context.world.count("generation_outlived_a_leader");
                        term = new_term;
                    }
                }
            }
        }
        Some(())
    }

    fn fail(&self, what: String) {
        let SoleMember { context, group, now, .. } = self;
        context.world.fail("groups", format!("client {}, which is {now:?} of group {group}, {what}", context.client));
    }

    fn check_success(&mut self, request: &str, code: ErrorCode) -> bool {
        match code {
            ErrorCode::NONE => return true,
            code if code.is_retriable() => self.session.switch_node(),
            code => self.fail(format!("got {code:?} for {request}")),
        }
        false
    }

    async fn join(&mut self) -> Option<()> {
        let began = madsim::time::Instant::now();
        let joined = loop {
            let request = JoinGroupRequest {
                group: self.group.clone(),
                session_timeout_ms: 600_000,
                rebalance_timeout_ms: 600_000,
                member_id: self.now.id.clone(),
                instance_id: self.instance_id.clone(),
                protocol_type: "test".to_owned(),
                protocols: vec![GroupProtocol { name: "only".to_owned(), ..Default::default() }],
                reason: None,
            };
            match self.session.call(request).await? {
                offer if offer.error == ErrorCode::MEMBER_ID_REQUIRED => self.now.id = offer.member_id,
                joined => break joined,
            }
        };
        // A leader that steps down forgets the member ids that it has offered.
        if joined.error != ErrorCode::NONE || began.elapsed() > JOIN_TAKES_MAX {
            self.session.switch_node();
            return None;
        }
        self.now = Identity { id: joined.member_id.clone(), generation: joined.generation };
        let assignment = format!("in generation {}", joined.generation);
        let request = SyncGroupRequest {
            group: self.group.clone(),
            generation: joined.generation,
            member_id: joined.member_id.clone(),
            instance_id: self.instance_id.clone(),
            assignments: vec![MemberAssignment { member_id: joined.member_id, assignment: assignment.clone().into() }],
            protocol_type: joined.protocol_type,
            protocol: Some(joined.protocol),
        };
        let synced = self.session.call(request).await.filter(|synced| synced.error == ErrorCode::NONE)?;
        let world = &self.context.world;
        world.event(format!("client {} is {:?} of group {}", self.context.client, self.now, self.group));
        let group = world.lock().model.group(&self.group).now().clone().unwrap_or_default();
        if synced.assignment != assignment || group.members.get(&self.now.id) != Some(&assignment.into_bytes()) {
            self.fail(format!("got the assignment {:?}, which no node has applied", synced.assignment));
        }
        Some(())
    }

    /// Asks for the next generation, or starts again as a static member. Then uses the earlier identity.
    async fn join_again(&mut self) -> Option<()> {
        let earlier = self.now.clone();
        let restarts = self.instance_id.is_some() && self.context.rng.random_bool(0.5);
        if restarts {
            self.now.id.clear();
        }
        self.join().await?;
        if self.now.generation != earlier.generation + i32::from(!restarts) {
            self.fail(format!("was {earlier:?} before"));
        }

        let is_commit = self.context.rng.random_bool(0.8);
        let code = if is_commit {
            self.commit(earlier.clone(), i64::MAX / 2).await
        } else {
            self.heartbeat(earlier.clone()).await
        };
        match code? {
            ErrorCode::FENCED_INSTANCE_ID if restarts => self.context.world.count("static_member_replaced"),
            ErrorCode::ILLEGAL_GENERATION if !restarts => self.context.world.count("old_generation_refused"),
            code if code.is_retriable() => {}
            code => self.fail(format!("got {code:?} for a request as {earlier:?}")),
        }
        Some(())
    }

    /// An operator removes a static member by its instance id. Any other member stays, and its group must not expire.
    async fn abandon_group(&mut self) -> Option<()> {
        let instance_id = Some(self.instance_id.clone()?);
        let members = vec![LeavingMember { member_id: String::new(), instance_id, reason: None }];
        let request = LeaveGroupRequest { group: self.group.clone(), member_id: String::new(), members };
        let left = self.session.call(request).await.filter(|left| left.error == ErrorCode::NONE)?;
        left.members.first().filter(|member| member.error == ErrorCode::NONE)?;

        let group = self.context.world.lock().model.group(&self.group).now().clone();
        if group.is_some_and(|group| !group.members.is_empty()) {
            self.fail("was removed by an operator, and is still a member".to_owned());
        }
        self.context.count("static_member_evicted");
        Some(())
    }

    async fn heartbeat(&mut self, Identity { id: member_id, generation }: Identity) -> Option<ErrorCode> {
        let group = self.group.clone();
        let instance_id = self.instance_id.clone();
        Some(self.session.call(HeartbeatRequest { group, generation, member_id, instance_id }).await?.error)
    }

    async fn commit(&mut self, Identity { id: member_id, generation }: Identity, offset: i64) -> Option<ErrorCode> {
        let place = self.context.place;
        let group = self.group.clone();
        let instance_id = self.instance_id.clone();
        let topics = by_topic(place, vec![offset_to_commit(place, offset)]);
        let request = OffsetCommitRequest { group, generation, member_id, instance_id, topics, ..Default::default() };
        self.session.call(request).await.map(|response| response.topics[0].partitions[0].error)
    }

    /// Any node must know the last acknowledged commit.
    async fn fetch(&mut self) {
        self.session.switch_node();
        let topics = Some(by_topic(self.context.place, vec![self.context.place.partition as i32]));
        let request = OffsetFetchRequest::of_group(&self.group, topics);
        let called_ns = now_ns();
        let Some(response) = self.session.call(request).await else {
            return;
        };
        let response = response.into_single();
        if self.check_success("an OffsetFetch", response.error)
            && let found = &response.topics[0].partitions[0]
            && self.check_success("an OffsetFetch", found.error)
        {
            let offset = Some(found.offset).filter(|offset| *offset != -1);
            check_committed(&self.context.world, &self.group, self.context.place, called_ns, offset);
            let sent = offset_to_commit(self.context.place, found.offset);
            if offset.is_some() && found.metadata != sent.metadata {
                self.fail(format!("committed {sent:?}, and reads back {found:?}"));
            }
        }
    }
}

/// The metadata follows from the offset, so that a reader can check it. Nodes ignore the leader epoch.
fn offset_to_commit(place: TopicPartition, offset: i64) -> OffsetToCommit {
    OffsetToCommit {
        partition: place.partition.cast_signed(),
        offset,
        leader_epoch: (offset % 3 - 1) as i32,
        metadata: Some("é".repeat(offset.rem_euclid(4) as usize)),
        ..OffsetToCommit::default()
    }
}
