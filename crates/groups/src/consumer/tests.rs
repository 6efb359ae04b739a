use crate::rebalance::INITIAL_REBALANCE_DELAY;
use crate::tests::{LIMITS, SESSION};
use crate::{Action, ConsumerHeartbeat, Coordinator, Event, JoiningClient, ProposalResult, Request, Response};
use seedlog_kafka::consumer::{self, Assignment, Subscription};
use seedlog_kafka::messages::*;
use seedlog_kafka::{ErrorCode, Tagged};
use seedlog_state::groups::{Assignor, Committer, GroupChange, GroupOffset, MemberTable};
use seedlog_state::limits::StateLimits;
use seedlog_state::refusal::{BadGroup, Refusal};
use seedlog_state::settings::TopicChange;
use seedlog_state::{Command, State};
use std::time::Duration;

/// The id of the topic `t`, which has two partitions.
const TOPIC: u32 = 1;

/// A coordinator with the group `g`, whose proposals are applied at once.
struct Cluster {
    coordinator: Coordinator<()>,
    log: State,
    now: Duration,
    response: Option<Response>,
}

/// What a member learns from a heartbeat.
#[derive(Debug, PartialEq, Eq)]
struct Reply {
    epoch: i32,
    /// The numbers of the assigned partitions, if the response has an assignment.
    partitions: Option<Vec<i32>>,
}

fn reply(epoch: i32, partitions: &[i32]) -> Result<Reply, ErrorCode> {
    Ok(Reply { epoch, partitions: Some(partitions.to_vec()) })
}

fn with_partitions(count: u32) -> TopicChange {
    TopicChange { partitions: Some(count), ..TopicChange::default() }
}

impl Cluster {
    fn new(limits: StateLimits) -> Cluster {
        let mut log = State::default();
        log.dry_run(Command::CreateTopic { name: "t".into(), settings: with_partitions(2) }).unwrap();
        Cluster {
            coordinator: Coordinator::new(&log.groups, limits, SESSION),
            log,
            now: Duration::ZERO,
            response: None,
        }
    }

    /// The member `a` has both partitions in epoch 1, and `b` has joined in epoch 2.
    fn with_two_members() -> Cluster {
        let mut cluster = Cluster::new(LIMITS);
        assert_eq!(cluster.join("a", None), reply(1, &[0, 1]));
        assert_eq!(cluster.join("b", None), reply(2, &[]));
        cluster
    }

    fn handle(&mut self, event: Event<()>) {
        for action in self.coordinator.handle(self.now, &self.log, event) {
            match action {
                Action::Respond((), response) => self.response = Response::decode(&response.encode()),
                Action::Propose { group, change, .. } => {
                    self.log.dry_run(Command::Group { name: group.clone(), change }).unwrap();
                    self.handle(Event::ProposalFinished { group, result: ProposalResult::Applied });
                }
                Action::LogRemoval { .. } => {}
            }
        }
        self.coordinator.check_invariants().unwrap();
    }

    fn call(&mut self, request: Request) -> Option<Response> {
        self.handle(Event::Request(Request::decode(&request.encode()).unwrap(), ()));
        self.response.take()
    }

    fn pass(&mut self, time: Duration) {
        self.now += time;
        self.handle(Event::Tick);
    }

    fn send(&mut self, request: ConsumerGroupHeartbeatRequest) -> Result<Reply, ErrorCode> {
        let request = ConsumerGroupHeartbeatRequest { group: "g".into(), ..request };
        let response =
            self.call(Request::ConsumerHeartbeat(ConsumerHeartbeat { request, ..Default::default() }.into()));
        let Some(Response::ConsumerHeartbeat(response)) = response else { panic!("{response:?}") };
        if response.error != ErrorCode::NONE {
            return Err(response.error);
        }
        let numbers = |Tagged(list): Tagged<TopicList<PartitionsById>>| {
            list.topics.into_iter().flat_map(|it| it.partitions).collect()
        };
        Ok(Reply { epoch: response.member_epoch, partitions: response.assignment.map(numbers) })
    }

    fn join(&mut self, id: &str, instance_id: Option<&str>) -> Result<Reply, ErrorCode> {
        self.send(ConsumerGroupHeartbeatRequest {
            member_id: id.into(),
            instance_id: instance_id.map(str::to_owned),
            rebalance_timeout_ms: 2 * SESSION.as_millis() as i32,
            topics: Some(vec!["t".into()]),
            owned: Some(Vec::new()),
            ..Default::default()
        })
    }

    fn heartbeat(&mut self, id: &str, member_epoch: i32, owned: Option<&[i32]>) -> Result<Reply, ErrorCode> {
        let owned = owned.map(|numbers| vec![PartitionsById { topic_id: TOPIC.into(), partitions: numbers.to_vec() }]);
        self.send(ConsumerGroupHeartbeatRequest { member_id: id.into(), member_epoch, owned, ..Default::default() })
    }

    fn commit(&mut self, id: &str, generation: u32, partition: u32) -> Result<(), Refusal> {
        let by = Committer::Member { generation, id: id.into(), instance_id: None };
        let change = GroupChange::CommitOffsets { by, offsets: [(partition, Some(GroupOffset::default()))].into() };
        self.log.dry_run(Command::Group { name: "g".into(), change }).map(drop)
    }

    fn table(&self) -> &MemberTable {
        self.log.groups.get("g").unwrap().members.table().unwrap()
    }

    /// The classic member `c` joins and claims `owned`. In a classic group, it assigns `wanted` to itself.
    fn join_classic(&mut self, strategy: &str, owned: &[i32], wanted: &[i32]) -> (i32, Vec<i32>) {
        let of_topic = |numbers: &[i32]| vec![ByTopic { name: "t".into(), partitions: numbers.to_vec() }];
        let subscription = Subscription { topics: vec!["t".into()], owned: of_topic(owned), ..Default::default() };
        let join = JoinGroupRequest {
            group: "g".into(),
            member_id: if self.log.groups.get("g").is_some() { "c" } else { "" }.into(),
            session_timeout_ms: SESSION.as_millis() as i32,
            rebalance_timeout_ms: SESSION.as_millis() as i32,
            protocol_type: consumer::PROTOCOL_TYPE.into(),
            protocols: vec![GroupProtocol { name: strategy.into(), subscription: subscription.to_bytes(true) }],
            ..Default::default()
        };
        let client = JoiningClient { new_member_id: "c".into(), ..Default::default() };
        let joined = self.call(Request::Join(join, client)).or_else(|| {
            self.pass(INITIAL_REBALANCE_DELAY);
            self.response.take()
        });
        let Some(Response::Join(JoinGroupResponse { generation, .. })) = joined else { panic!("{joined:?}") };

        let assignment = Assignment { topics: of_topic(wanted), ..Default::default() }.to_bytes();
        let assignments = vec![MemberAssignment { member_id: "c".into(), assignment }];
        let sync = SyncGroupRequest {
            group: "g".into(),
            generation,
            member_id: "c".into(),
            assignments,
            ..Default::default()
        };
        let Some(Response::Sync(synced)) = self.call(Request::Sync(sync)) else { panic!("no assignment") };
        let topics = consumer::decode::<Assignment>(&synced.assignment).unwrap().topics;
        (generation, topics.into_iter().flat_map(|topic| topic.partitions).collect())
    }

    fn classic_heartbeat(&mut self, generation: i32) -> ErrorCode {
        let request = HeartbeatRequest { group: "g".into(), generation, member_id: "c".into(), instance_id: None };
        self.call(Request::Heartbeat(request)).unwrap().error()
    }
}

#[test]
fn a_partition_moves_only_after_its_owner_has_reported_the_release() {
    let mut cluster = Cluster::with_two_members();
    assert_eq!(cluster.heartbeat("a", 1, None), reply(3, &[0]));

    // Neither a heartbeat without a report, nor one that still lists the partition, nor a delayed one releases it.
    for (epoch, owned) in [(3, None), (3, Some(&[0, 1][..])), (1, Some(&[][..]))] {
        assert_eq!(cluster.heartbeat("a", epoch, owned).unwrap().epoch, 3);
        assert_eq!(cluster.heartbeat("b", 2, None), Ok(Reply { epoch: 2, partitions: None }));
    }

    assert_eq!(cluster.heartbeat("a", 3, Some(&[0])), reply(4, &[0]));
    assert_eq!(cluster.heartbeat("b", 2, None), reply(5, &[1]));
}

#[test]
fn a_lost_response_is_repeated_even_by_the_next_leader_and_an_older_epoch_is_fenced() {
    let mut cluster = Cluster::with_two_members();
    assert_eq!(cluster.heartbeat("a", 1, None), reply(3, &[0]));
    cluster.coordinator = Coordinator::new(&cluster.log.groups, LIMITS, SESSION);
    assert_eq!(cluster.heartbeat("a", 1, None), reply(3, &[0]));
    assert_eq!(cluster.table().epoch, 3);

    assert_eq!(cluster.heartbeat("a", 3, Some(&[0])), reply(4, &[0]));
    assert_eq!(cluster.heartbeat("a", 1, None), Err(ErrorCode::FENCED_MEMBER_EPOCH));
}

#[test]
fn an_earlier_epoch_commits_only_the_partitions_that_the_member_has_held_ever_since() {
    let mut cluster = Cluster::with_two_members();
    cluster.heartbeat("a", 1, None).unwrap();
    assert_eq!(cluster.commit("a", 1, TOPIC + 1), Ok(()));

    cluster.heartbeat("a", 3, Some(&[0])).unwrap();
    assert_eq!(cluster.commit("a", 1, TOPIC), Ok(()));
    assert_eq!(cluster.commit("a", 3, TOPIC + 1), Err(BadGroup::MemberEpoch { given: 3, current: 4 }.into()));
}

#[test]
fn a_silent_member_and_one_that_releases_nothing_are_removed() {
    let mut cluster = Cluster::with_two_members();
    cluster.heartbeat("a", 1, None).unwrap();
    for members in [2, 1, 1, 0] {
        cluster.heartbeat("a", 3, None).unwrap();
        cluster.pass(SESSION / 2);
        assert_eq!(cluster.table().len(), members);
    }
}

#[test]
fn a_static_member_that_restarts_gets_its_partitions_back_and_nobody_else_notices() {
    let mut cluster = Cluster::new(LIMITS);
    assert_eq!(cluster.join("a", Some("i")), reply(1, &[0, 1]));
    assert_eq!(cluster.join("b", Some("i")), Err(ErrorCode::UNRELEASED_INSTANCE_ID));
    cluster.heartbeat("a", STATIC_LEAVE_EPOCH, None).unwrap();
    assert_eq!(cluster.join("b", Some("i")), reply(3, &[0, 1]));
    assert_eq!(cluster.table().len(), 1);
}

#[test]
fn the_partitions_of_a_recreated_topic_are_revoked_before_the_new_ones_are_assigned() {
    let mut cluster = Cluster::new(LIMITS);
    cluster.join("a", None).unwrap();
    cluster.log.dry_run(Command::DeleteTopic { topic: TOPIC }).unwrap();
    cluster.log.dry_run(Command::CreateTopic { name: "t".into(), settings: with_partitions(1) }).unwrap();
    let new_partition = TOPIC + 2;
    assert_eq!(cluster.commit("a", 1, new_partition), Err(Refusal::UnknownTopic));

    assert_eq!(cluster.heartbeat("a", 1, None), reply(2, &[]));
    assert_eq!(cluster.heartbeat("a", 2, Some(&[])), reply(3, &[0]));
    assert_eq!(cluster.commit("a", 3, new_partition), Ok(()));
}

#[test]
fn a_new_topic_is_assigned_when_all_members_with_the_pattern_have_found_it_or_have_had_time() {
    for second_may_see_it in [true, false] {
        let mut cluster = Cluster::new(LIMITS);
        let mut report = |id: &str, matched_topics: &[u32], after: Duration| {
            cluster.pass(after);
            let request = ConsumerGroupHeartbeatRequest {
                group: "g".into(),
                member_id: id.into(),
                rebalance_timeout_ms: 1_000,
                pattern: Some("t.*".into()),
                owned: Some(Vec::new()),
                ..Default::default()
            };
            let heartbeat =
                ConsumerHeartbeat { request, matched_topics: Some(matched_topics.to_vec()), ..Default::default() };
            cluster.call(Request::ConsumerHeartbeat(heartbeat.into()));
            cluster.table().rows().map(|row| row.target.len()).collect::<Vec<_>>()
        };
        report("a", &[], Duration::ZERO);
        report("b", &[], Duration::ZERO);

        assert_eq!(report("a", &[TOPIC], Duration::ZERO), [0, 0]);
        if second_may_see_it {
            assert_eq!(report("b", &[TOPIC], Duration::ZERO), [1, 1]);
        } else {
            assert_eq!(report("b", &[], SESSION / 2), [2, 0]);
        }
    }
}

#[test]
fn a_converted_member_keeps_its_generation_and_releases_partitions_by_rejoining() {
    let mut cluster = Cluster::new(LIMITS);
    assert_eq!(cluster.join_classic("range", &[], &[0, 1]), (1, vec![0, 1]));
    assert_eq!(cluster.join("n", None), reply(2, &[]));
    assert_eq!(cluster.commit("c", 1, TOPIC + 1), Ok(()));
    assert_eq!(cluster.classic_heartbeat(1), ErrorCode::REBALANCE_IN_PROGRESS);

    assert_eq!(cluster.join_classic("range", &[], &[]), (3, vec![0]));
    assert_eq!(cluster.classic_heartbeat(3), ErrorCode::NONE);
    assert_eq!(cluster.heartbeat("n", 2, None), reply(4, &[1]));
}

#[test]
fn a_classic_minority_does_not_choose_the_assignor() {
    let mut cluster = Cluster::new(LIMITS);
    cluster.join_classic("range", &[], &[0, 1]);
    cluster.join("m", None).unwrap();
    assert_eq!(cluster.table().assignor(), Assignor::Range);
    cluster.join("n", None).unwrap();
    assert_eq!(cluster.table().assignor(), Assignor::Uniform);

    let choice = ConsumerGroupHeartbeatRequest {
        member_id: "n".into(),
        member_epoch: 3,
        rebalance_timeout_ms: -1,
        assignor: Some("range".into()),
        ..Default::default()
    };
    cluster.send(choice).unwrap();
    assert_eq!(cluster.table().assignor(), Assignor::Range);
}

#[test]
fn a_conversion_respects_the_claims_of_a_cooperative_member() {
    let mut cluster = Cluster::new(LIMITS);
    cluster.join_classic("cooperative-sticky", &[0, 1], &[0]);
    assert_eq!(cluster.join("n", None), reply(2, &[]));
    assert_eq!(cluster.join_classic("cooperative-sticky", &[0], &[]), (3, vec![0]));
    assert_eq!(cluster.heartbeat("n", 2, None), reply(4, &[1]));
}

#[test]
fn a_group_with_a_custom_strategy_stays_classic() {
    let mut cluster = Cluster::new(LIMITS);
    cluster.join_classic("stream", &[], &[0, 1]);
    assert_eq!(cluster.join("n", None), Err(ErrorCode::GROUP_ID_NOT_FOUND));
    assert_eq!(cluster.classic_heartbeat(1), ErrorCode::NONE);
}

#[test]
fn a_group_whose_topic_outgrows_its_limit_keeps_its_members_and_their_partitions() {
    let mut cluster = Cluster::new(StateLimits { group_bytes: 40_000, ..LIMITS });
    cluster.join("a", None).unwrap();
    cluster.log.dry_run(Command::SetTopic { topic: TOPIC, change: with_partitions(5_000) }).unwrap();

    assert_eq!(cluster.heartbeat("a", 1, None), Ok(Reply { epoch: 1, partitions: None }));
    assert_eq!(cluster.table().unassigned_partitions, 4_998);
    assert_eq!(cluster.join("b", None), Err(ErrorCode::GROUP_MAX_SIZE_REACHED));
}
