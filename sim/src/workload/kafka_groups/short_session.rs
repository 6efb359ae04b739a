//! Members of one group whose sessions last little more than a second. A member that sends its heartbeats must stay in
//! the group. One that leaves must be gone at once, and one that falls silent soon after its session has ended.

use super::*;
use crate::model::Group;
use seedlog_client::kafka::messages::{
    GroupProtocol, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, LeavingMember,
    MemberAssignment, SyncGroupRequest,
};

const GROUP: &str = "short-sessions";
const SESSION_MS: u64 = 1_200;
/// A healthy cluster removes a member within this time after the end of its session.
const REMOVED_WITHIN_MS: u64 = 1_000;

struct ShortSessionMember {
    context: ClientContext,
    session: KafkaSession,
    id: String,
    /// `None` if the member must join.
    generation: Option<i32>,
    /// When the member sent its last successful request.
    renewed_ns: u64,
}

pub async fn work(context: ClientContext, settings: KafkaGroups) {
    let mut member = ShortSessionMember {
        session: KafkaSession::new(&context),
        context,
        id: String::new(),
        generation: None,
        renewed_ns: 0,
    };
    loop {
        let is_restless = settings.is_restless && !member.context.is_over();
        let pause_ms_mean = if is_restless { SESSION_MS / 24 } else { SESSION_MS / 6 };
        madsim::time::sleep(draw_pause(pause_ms_mean, &mut member.context.rng)).await;
        let responded = match (member.generation, member.context.rng.random_range(0..40)) {
            (None, _) => member.join().await,
            (Some(_), 0) => member.leave().await,
            (Some(_), 1) => member.fall_silent().await,
            (Some(_), 2..10) if is_restless => member.leave().await,
            (Some(generation), _) => member.heartbeat(generation).await,
        };
        if responded.is_none() {
            member.session.switch_node();
            member.session.find_coordinator(&member.context, GROUP).await;
        }
    }
}

fn assignment(id: &str, generation: i32) -> String {
    format!("for {id} in generation {generation}")
}

/// Each method returns `None` if the member must look for the coordinator.
impl ShortSessionMember {
    fn name(&self) -> String {
        format!("client {} of group {GROUP}, member {}", self.context.client, self.id)
    }

    fn fail(&self, what: String) {
        self.context.world.fail("groups", format!("{}, {what}", self.name()));
    }

    fn is_in_the_group(&self) -> bool {
        let model = &mut self.context.world.lock().model;
        model.group(GROUP).now().as_ref().is_some_and(|group| group.members.contains_key(&self.id))
    }

    fn forget_id(&mut self) {
        self.id.clear();
        self.generation = None;
        self.renewed_ns = 0;
    }

    /// Returns whether the request has succeeded.
    fn handle(&mut self, request: &str, called_ns: u64, error: ErrorCode) -> Option<bool> {
        self.context.world.event(format!("{}, gets {error:?} for {request}", self.name()));
        match error {
            ErrorCode::NONE => self.renewed_ns = called_ns,
            ErrorCode::REBALANCE_IN_PROGRESS | ErrorCode::ILLEGAL_GENERATION => self.generation = None,
            ErrorCode::UNKNOWN_MEMBER_ID => {
                self.check_removal();
                self.check_session_restarted();
                self.forget_id();
            }
            error => {
                expect_retriable(&self.context, request, error);
                return None;
            }
        }
        Some(error == ErrorCode::NONE)
    }

    /// The leader's clock may run a quarter too fast. After a leader change, the earlier leader may have taken the
    /// last heartbeat. A leader that regains its majority may commit a removal that it has proposed before.
    fn check_removal(&self) {
        let silent_ms = (now_ns() - self.renewed_ns) / 1_000_000;
        let Some(led_ns) = self.context.world.lock().health.same_leader_since() else { return };
        let proposed_ns = self.context.world.lock().model.removal_proposed_ns(GROUP, &self.id);
        let has_same_leader = led_ns < self.renewed_ns && proposed_ns.is_none_or(|proposed_ns| led_ns < proposed_ns);
        if has_same_leader && silent_ms < SESSION_MS * 3 / 4 {
            self.fail(format!(
                "was removed {silent_ms} ms after a successful request; its session has {SESSION_MS} ms"
            ));
        }
    }

    /// A leader change causes no rebalance: whatever the faults, a new leader gives each member a whole session.
    fn check_session_restarted(&self) {
        let world = &self.context.world;
        let Some(proposed_ns) = world.lock().model.removal_proposed_ns(GROUP, &self.id) else { return };
        let Some(led_ns) = world.lock().model.term_age_ns(proposed_ns) else { return };
        let led_ms = led_ns / 1_000_000;
        if led_ms < SESSION_MS * 3 / 4 {
            self.fail(format!("was removed {led_ms} ms after a leader change; its session has {SESSION_MS} ms"));
        }
    }

    async fn join(&mut self) -> Option<()> {
        let request = JoinGroupRequest {
            group: GROUP.to_owned(),
            session_timeout_ms: SESSION_MS as i32,
            rebalance_timeout_ms: 2 * SESSION_MS as i32,
            member_id: self.id.clone(),
            instance_id: None,
            protocol_type: "test".to_owned(),
            protocols: vec![GroupProtocol { name: "only".to_owned(), subscription: "wanted".into() }],
            reason: None,
        };
        let called_ns = now_ns();
        let joined = self.session.call(request).await?;
        if joined.error == ErrorCode::MEMBER_ID_REQUIRED {
            self.id = joined.member_id;
        } else if self.handle("JoinGroup", called_ns, joined.error)? {
            self.check_join(&joined);
            self.sync(joined).await?;
        }
        Some(())
    }

    /// Only the group's leader gets the list of members.
    fn check_join(&self, joined: &JoinGroupResponse) {
        let has_subscriptions =
            joined.protocol == "only" && joined.members.iter().all(|it| it.subscription == "wanted");
        let matches = |group: &Group| {
            let listed = group.first_members.iter().filter(|_| joined.leader_id == self.id);
            group.generation.cast_signed() == joined.generation
                && group.first_members.contains(&self.id)
                && group.first_members.contains(&joined.leader_id)
                && listed.eq(joined.members.iter().map(|member| &member.member_id))
        };
        let is_committed = self.context.world.lock().model.group(GROUP).since(0).flatten().rev().any(matches);
        if !is_committed || !has_subscriptions {
            self.fail(format!("got a generation that is not committed: {joined:?}"));
        }
    }

    async fn sync(&mut self, joined: JoinGroupResponse) -> Option<()> {
        let generation = joined.generation;
        let assignments = joined.members.into_iter().map(|member| MemberAssignment {
            assignment: assignment(&member.member_id, generation).into(),
            member_id: member.member_id,
        });
        let request = SyncGroupRequest {
            group: GROUP.to_owned(),
            generation,
            member_id: self.id.clone(),
            instance_id: None,
            protocol_type: joined.protocol_type,
            protocol: Some(joined.protocol),
            assignments: assignments.collect(),
        };
        let called_ns = now_ns();
        let synced = self.session.call(request).await?;
        if self.handle("SyncGroup", called_ns, synced.error)? {
            if synced.assignment != assignment(&self.id, generation) {
                self.fail(format!("got the assignment {:?} in generation {generation}", synced.assignment));
            }
            self.generation = Some(generation);
        }
        Some(())
    }

    async fn heartbeat(&mut self, generation: i32) -> Option<()> {
        let request =
            HeartbeatRequest { group: GROUP.to_owned(), generation, member_id: self.id.clone(), instance_id: None };
        let was_member = self.is_in_the_group();
        let called_ns = now_ns();
        let error = self.session.call(request).await?.error;
        if self.handle("Heartbeat", called_ns, error)? && !was_member && self.context.world.is_healthy_since(called_ns)
        {
            self.fail("was removed, and its heartbeat still succeeds".to_owned());
        }
        Some(())
    }

    async fn leave(&mut self) -> Option<()> {
        let members = vec![LeavingMember { member_id: self.id.clone(), instance_id: None, reason: None }];
        let left =
            self.session.call(LeaveGroupRequest { group: GROUP.to_owned(), member_id: self.id.clone(), members }).await;
        let errors = left.iter().flat_map(|left| left.members.iter().map(|member| member.error).chain([left.error]));
        if errors.eq([ErrorCode::NONE; 2]) && self.is_in_the_group() {
            self.fail("has left, and is still a member".to_owned());
        }
        self.forget_id();
        left.map(drop)
    }

    async fn fall_silent(&mut self) -> Option<()> {
        self.context.world.event(format!("{}, falls silent", self.name()));
        let silent_ns = now_ns();
        madsim::time::sleep(Duration::from_millis(SESSION_MS + REMOVED_WITHIN_MS)).await;
        if !self.is_in_the_group() {
            self.context.world.count("silent_member_removed");
        } else if self.context.world.is_healthy_since(silent_ns) {
            self.fail(format!("is still a member {REMOVED_WITHIN_MS} ms after the end of its session"));
        }
        self.forget_id();
        Some(())
    }
}
