use crate::rebalance::INITIAL_REBALANCE_DELAY;
use crate::{Action, Coordinator, Event, JoiningClient, ProposalResult, Request, Response};
use seedlog_kafka::ErrorCode;
use seedlog_kafka::consumer::{self, Subscription};
use seedlog_kafka::messages::*;
use seedlog_state::entry::{Entry, EntryId, EntryKind};
use seedlog_state::groups::GroupChange;
use seedlog_state::limits::StateLimits;
use seedlog_state::refusal::Refusal;
use seedlog_state::{Command, Outcome, State};
use std::collections::BTreeMap;
use std::time::Duration;

pub const SESSION: Duration = Duration::from_secs(10);
pub const LIMITS: StateLimits = StateLimits {
    topics: 10,
    partitions: 10,
    producer_bytes: 0,
    producer_idle_ms: 0,
    groups: 2000,
    group_bytes: 2_000_000,
    extents: 0,
    compaction_keys: 0,
    transaction_bytes: 0,
    transactional_id_idle_ms: 0,
    ranges: 0,
};

/// A coordinator and its log, with the group `g`. The reply of a request is the id of its member.
struct Cluster {
    coordinator: Coordinator<&'static str>,
    log: State,
    now: Duration,
    proposed: Option<GroupChange>,
    responses: BTreeMap<&'static str, Response>,
}

impl Cluster {
    /// The members have their ids as their assignments, in generation `ids.len()`.
    fn with(ids: &[&'static str], instance: Option<&str>) -> Cluster {
        let log = State::default();
        let coordinator = Coordinator::new(&log.groups, LIMITS, SESSION);
        let mut cluster = Cluster { coordinator, log, now: Duration::ZERO, proposed: None, responses: BTreeMap::new() };
        for (count, id) in (1..).zip(ids) {
            cluster.join(id, true, instance.filter(|_| count == 1), "t");
            for id in &ids[..count - 1] {
                cluster.join(id, false, instance.filter(|_| *id == ids[0]), "t");
            }
            cluster.pass(INITIAL_REBALANCE_DELAY);
            cluster.apply();
            for id in &ids[..count] {
                cluster.sync(id, count as i32, ids);
            }
            cluster.apply();
        }
        cluster.responses.clear();
        cluster
    }

    fn handle(&mut self, event: Event<&'static str>) {
        for action in self.coordinator.handle(self.now, &self.log, event) {
            match action {
                Action::Respond(id, response) => {
                    assert_eq!(Response::decode(&response.encode()).as_ref(), Some(&response));
                    self.responses.insert(id, response);
                }
                Action::Propose { change, .. } => assert_eq!(self.proposed.replace(change), None),
                Action::LogRemoval { .. } => {}
            }
        }
        self.coordinator.check_invariants().unwrap();
        self.log.check_invariants().unwrap();
    }

    fn send(&mut self, id: &'static str, request: Request) {
        self.responses.remove(id);
        self.handle(Event::Request(Request::decode(&request.encode()).unwrap(), id));
    }

    fn append(&mut self) -> ProposalResult {
        let payload = Command::Group { name: "g".into(), change: self.proposed.take().unwrap() }.encode().into();
        match self.log.apply(&Entry { id: EntryId::default(), kind: EntryKind::Command, time_ms: 0, payload }).unwrap()
        {
            Outcome::Refused(Refusal::Group(refusal)) => ProposalResult::Refused(refusal),
            _ => ProposalResult::Applied,
        }
    }

    fn apply(&mut self) {
        let result = self.append();
        self.handle(Event::ProposalFinished { group: "g".into(), result });
    }

    fn pass(&mut self, time: Duration) {
        self.now += time;
        self.handle(Event::Tick);
    }

    fn join_with(&mut self, id: &'static str, change: impl FnOnce(&mut JoinGroupRequest, &mut JoiningClient)) {
        let mut request = JoinGroupRequest {
            group: "g".into(),
            session_timeout_ms: SESSION.as_millis() as i32,
            rebalance_timeout_ms: 3 * SESSION.as_millis() as i32,
            protocol_type: consumer::PROTOCOL_TYPE.into(),
            protocols: vec![GroupProtocol { name: "range".into(), ..Default::default() }],
            ..Default::default()
        };
        let mut client = JoiningClient { new_member_id: id.into(), ..JoiningClient::default() };
        change(&mut request, &mut client);
        self.send(id, Request::Join(request, client));
    }

    fn join(&mut self, id: &'static str, is_new: bool, instance: Option<&str>, topic: &str) {
        let subscription = Subscription { topics: vec![topic.into()], user_data: id.into(), ..Default::default() };
        self.join_with(id, |request, _| {
            request.member_id = if is_new { "" } else { id }.into();
            request.instance_id = instance.map(str::to_owned);
            request.protocols[0].subscription = subscription.to_bytes(true);
        });
    }

    fn sync(&mut self, id: &'static str, generation: i32, ids: &[&'static str]) {
        let assignments = ids.iter().map(|id| MemberAssignment { member_id: (*id).into(), assignment: (*id).into() });
        let member_id = id.into();
        let assignments = assignments.collect();
        let request = SyncGroupRequest { group: "g".into(), generation, member_id, assignments, ..Default::default() };
        self.send(id, Request::Sync(request));
    }

    fn heartbeat(&mut self, id: &'static str, generation: i32) -> ErrorCode {
        // The first letter of a static member's id is its instance id.
        let member = self.log.groups.get("g").and_then(|group| group.members.generation()?.static_member(&id[..1]));
        let instance_id = member.and_then(|member| member.instance_id.clone());
        self.send(
            id,
            Request::Heartbeat(HeartbeatRequest { group: "g".into(), generation, member_id: id.into(), instance_id }),
        );
        self.responses[id].error()
    }

    /// The generation of the member's response, and how many members it names.
    fn joined(&self, id: &str) -> (i32, usize) {
        let Response::Join(joined) = &self.responses[id] else { panic!("{:?}", self.responses) };
        (joined.generation, joined.members.len())
    }

    fn assigned(&self, id: &str) -> &[u8] {
        let Response::Sync(synced) = &self.responses[id] else { panic!("{:?}", self.responses) };
        &synced.assignment
    }
}

#[test]
fn a_join_and_a_sync_complete_only_when_the_log_has_the_result() {
    let mut cluster = Cluster::with(&["a"], None);
    cluster.join("b", true, None, "t");
    assert_eq!(cluster.heartbeat("a", 1), ErrorCode::REBALANCE_IN_PROGRESS);
    cluster.join("a", false, None, "t");
    assert!(cluster.responses.is_empty());
    cluster.apply();
    assert_eq!([cluster.joined("a"), cluster.joined("b")], [(2, 2), (2, 0)]);
    for id in ["b", "a"] {
        cluster.sync(id, 2, &["a", "b"]);
    }
    assert!(cluster.responses.is_empty());
    cluster.apply();
    assert_eq!([cluster.assigned("a"), cluster.assigned("b")], [b"a", b"b"]);
    assert_eq!(cluster.heartbeat("a", 1), ErrorCode::ILLEGAL_GENERATION);
}

#[test]
fn a_member_gets_its_assignment_although_the_next_rebalance_has_begun() {
    let mut cluster = Cluster::with(&["a", "b"], None);
    cluster.join("a", false, None, "t");
    cluster.sync("b", 2, &[]);
    assert_eq!(cluster.assigned("b"), b"b");
    assert_eq!(cluster.heartbeat("b", 2), ErrorCode::REBALANCE_IN_PROGRESS);
}

#[test]
fn a_new_leader_keeps_the_generation_and_removes_a_member_after_a_full_session() {
    let mut cluster = Cluster::with(&["a", "b"], None);
    cluster.coordinator = Coordinator::new(&cluster.log.groups, LIMITS, SESSION);
    cluster.pass(SESSION * 9 / 10);
    assert_eq!((cluster.heartbeat("a", 2), &cluster.proposed), (ErrorCode::NONE, &None));
    cluster.pass(SESSION / 10);
    cluster.apply();
    let said = [cluster.heartbeat("a", 2), cluster.heartbeat("b", 2)];
    assert_eq!(said, [ErrorCode::REBALANCE_IN_PROGRESS, ErrorCode::UNKNOWN_MEMBER_ID]);
    cluster.join("b", false, None, "t");
    assert_eq!(cluster.responses["b"].error(), ErrorCode::UNKNOWN_MEMBER_ID);
}

#[test]
fn members_that_only_send_heartbeats_do_not_block_a_rebalance() {
    let mut cluster = Cluster::with(&["a"], None);
    cluster.join("b", true, None, "t");
    for (id, generation) in [("a", 1), ("b", 2)] {
        for _ in 0..6 {
            assert_ne!(cluster.heartbeat(id, generation), ErrorCode::UNKNOWN_MEMBER_ID);
            cluster.pass(SESSION / 2);
        }
        assert_eq!(cluster.heartbeat(id, generation), ErrorCode::UNKNOWN_MEMBER_ID);
        cluster.apply();
    }
    assert!(cluster.coordinator.is_idle());
}

#[test]
fn a_static_member_keeps_its_assignment_over_a_restart_unless_its_topics_change() {
    let mut cluster = Cluster::with(&["a1", "b"], Some("a"));
    cluster.join("a2", true, Some("a"), "t");
    cluster.apply();
    assert_eq!(cluster.joined("a2"), (2, 2));
    cluster.sync("a2", 2, &["a2", "b"]);
    assert_eq!(cluster.assigned("a2"), b"a1");
    assert_eq!(
        [cluster.heartbeat("a1", 2), cluster.heartbeat("b", 2)],
        [ErrorCode::FENCED_INSTANCE_ID, ErrorCode::NONE]
    );
    cluster.join("a3", true, Some("a"), "other");
    assert_eq!(cluster.heartbeat("b", 2), ErrorCode::REBALANCE_IN_PROGRESS);
}

#[test]
fn the_restart_of_a_static_member_starts_a_rebalance_if_a_partition_has_no_owner() {
    let mut cluster = Cluster::with(&["a1", "b"], Some("a"));
    let payload = Command::CreateTopic { name: "t".into(), settings: Default::default() }.encode().into();
    cluster.log.apply(&Entry { id: EntryId::default(), kind: EntryKind::Command, time_ms: 0, payload }).unwrap();
    assert_eq!(cluster.heartbeat("b", 2), ErrorCode::NONE);
    cluster.join("a2", true, Some("a"), "t");
    assert_eq!(cluster.heartbeat("b", 2), ErrorCode::REBALANCE_IN_PROGRESS);
}

#[test]
fn the_last_member_leaves_when_the_log_has_the_empty_generation() {
    let mut cluster = Cluster::with(&["a"], None);
    let members = vec![LeavingMember { member_id: "a".into(), instance_id: None, reason: None }];
    cluster.send("a", Request::Leave(LeaveGroupRequest { group: "g".into(), members, ..Default::default() }));
    assert!(cluster.responses.is_empty());
    cluster.apply();
    assert!(cluster.responses["a"].error() == ErrorCode::NONE && cluster.coordinator.is_idle());
}

#[test]
fn leaves_wait_for_the_log_only_while_the_coordinator_has_memory() {
    let mut cluster = Cluster::with(&["a"], None);
    let mut leave = |others: usize| {
        cluster.join("b", true, None, "t");
        let ids = std::iter::repeat_n("x".repeat(400), others).chain(["b".into(), "a".into()]);
        let members = ids.map(|member_id| LeavingMember { member_id, instance_id: None, reason: None }).collect();
        cluster.send("leave", Request::Leave(LeaveGroupRequest { group: "g".into(), members, ..Default::default() }));
        cluster.responses.get("leave").map(Response::error)
    };
    assert_eq!((0..100).filter(|_| leave(998).is_none()).count(), 32);
    assert_eq!(leave(999), Some(ErrorCode::INVALID_REQUEST));
}

#[test]
fn a_new_leader_does_not_wait_for_a_member_that_has_left() {
    let mut cluster = Cluster::with(&["a", "b"], None);
    let members = vec![LeavingMember { member_id: "b".into(), instance_id: None, reason: None }];
    cluster.send("b", Request::Leave(LeaveGroupRequest { group: "g".into(), members, ..Default::default() }));
    assert!(cluster.responses.is_empty());
    cluster.apply();
    assert_eq!(cluster.responses["b"].error(), ErrorCode::NONE);
    cluster.coordinator = Coordinator::new(&cluster.log.groups, LIMITS, SESSION);
    assert_eq!(cluster.heartbeat("a", 2), ErrorCode::REBALANCE_IN_PROGRESS);
    cluster.join("a", false, None, "t");
    cluster.apply();
    assert_eq!(cluster.joined("a"), (3, 1));
}

#[test]
fn a_generation_that_is_applied_after_its_proposal_was_given_up_counts() {
    let mut cluster = Cluster::with(&["a"], None);
    cluster.join("b", true, None, "t");
    cluster.join("a", false, None, "t");
    cluster.handle(Event::ProposalFinished { group: "g".into(), result: ProposalResult::Failed("no response".into()) });
    assert_eq!(cluster.responses["b"].error(), ErrorCode::COORDINATOR_NOT_AVAILABLE);
    cluster.append();
    cluster.join("b", false, None, "t");
    assert_eq!(cluster.joined("b"), (2, 0));
}

#[test]
fn a_new_member_learns_why_the_log_takes_no_generation_and_may_try_again_with_its_id() {
    let mut cluster = Cluster::with(&[], None);
    for is_new in [true, false] {
        cluster.join("a", is_new, None, "t");
        cluster.pass(INITIAL_REBALANCE_DELAY);
        cluster.proposed.take().unwrap();
        cluster.handle(Event::ProposalFinished {
            group: "g".into(),
            result: ProposalResult::Failed("the disk is full".into()),
        });
        let Response::Join(refused) = &cluster.responses["a"] else { panic!() };
        assert!(refused.error.is_retriable() && refused.protocol.ends_with("the disk is full"), "{refused:?}");
    }
}

#[test]
fn a_refused_member_learns_the_limit_and_starts_no_rebalance() {
    type Change = fn(&mut JoinGroupRequest, &mut JoiningClient);
    let cases: [(Change, _, _); 4] = [
        (|it, _| it.session_timeout_ms = 999, ErrorCode::INVALID_SESSION_TIMEOUT, "999 ms, expected 1000"),
        (|it, _| it.protocols[0].name = "x".into(), ErrorCode::INCONSISTENT_GROUP_PROTOCOL, "[\"range\"]"),
        (
            |it, _| it.protocols[0].subscription = vec![0; 1 << 19].into(),
            ErrorCode::GROUP_MAX_SIZE_REACHED,
            "is 500000",
        ),
        (|_, client| client.supports_member_id_required = true, ErrorCode::MEMBER_ID_REQUIRED, ""),
    ];
    for (change, code, reason) in cases {
        let mut cluster = Cluster::with(&["a"], None);
        cluster.join_with("b", change);
        let Response::Join(refused) = &cluster.responses["b"] else { panic!() };
        assert!(refused.error == code && refused.protocol.contains(reason), "{refused:?}");
        assert_eq!(cluster.heartbeat("a", 1), ErrorCode::NONE);
    }
}

#[test]
fn assignments_that_do_not_fit_cost_a_member_its_place_and_its_return_starts_no_rebalance() {
    let mut cluster = Cluster::with(&["a", "b"], None);
    for id in ["a", "b"] {
        cluster.join(id, false, None, "t");
    }
    cluster.apply();
    let large = |id: &str| MemberAssignment { member_id: id.into(), assignment: vec![0; 300_000].into() };
    let sync = |generation, assignments| {
        let member_id = "a".into();
        Request::Sync(SyncGroupRequest { group: "g".into(), generation, member_id, assignments, ..Default::default() })
    };
    cluster.send("a", sync(3, vec![large("a"), large("b")]));
    assert_eq!(cluster.responses["a"].error(), ErrorCode::REBALANCE_IN_PROGRESS);
    cluster.apply();

    cluster.join("a", false, None, "t");
    cluster.apply();
    cluster.send("a", sync(4, vec![large("a")]));
    cluster.apply();
    assert_eq!(cluster.responses["a"].error(), ErrorCode::NONE);

    cluster.join("b", true, None, "t");
    assert_eq!(cluster.responses["b"].error(), ErrorCode::GROUP_MAX_SIZE_REACHED);
    assert_eq!(cluster.heartbeat("a", 4), ErrorCode::NONE);
}
