use super::*;
use crate::tests::LIMITS;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::{Append, Conditions, Entry, EntryId, EntryKind};
use seedlog_state::groups::queue::{QueueKey, QueueMember, SettingsChange};
use seedlog_state::refusal::Refusal;
use seedlog_state::{Command, FeatureLevel, Outcome};
use std::ops::Range;

const LOCK: Duration = Duration::from_secs(30);

/// A coordinator and its log. The group `g` has the member `m`, and reads the only partition of the topic `default`.
struct Cluster {
    coordinator: QueueCoordinator<SessionId>,
    log: Checkpoint,
    now: Duration,
    proposed: Vec<QueueChange>,
    replies: BTreeMap<SessionId, QueueReply>,
}

impl Cluster {
    fn with_records(count: usize) -> Cluster {
        let mut cluster = Cluster {
            coordinator: QueueCoordinator::new(&LIMITS),
            log: Checkpoint::default(),
            now: Duration::ZERO,
            proposed: Vec::new(),
            replies: BTreeMap::new(),
        };
        cluster.append(EntryKind::Command, Command::RaiseLevel { term: 1, level: FeatureLevel::V0_3 }.encode());
        let values = [(QueueKey::SessionMs, Some("3600000".to_owned()))].into();
        cluster.change(QueueChange::Configure(SettingsChange { values, by: None }));
        let member = QueueMember { topics: ["default".to_owned()].into(), ..QueueMember::default() };
        cluster.change(QueueChange::Join { member_id: "m".into(), member, starts: BTreeMap::new() });
        cluster.produce(count);
        cluster
    }

    fn append(&mut self, kind: EntryKind, payload: impl Into<bytes::Bytes>) -> Outcome {
        let id = EntryId { term: 1, index: self.log.next_index() };
        let outcome = self.log.apply(&Entry { id, kind, time_ms: 0, payload: payload.into().into() }).unwrap();
        assert_eq!(Checkpoint::decode(&self.log.encode()).unwrap().state, self.log.state);
        outcome
    }

    fn change(&mut self, change: QueueChange) -> Outcome {
        self.append(EntryKind::Command, Command::Queue { name: "g".into(), change }.encode())
    }

    fn produce(&mut self, count: usize) {
        let batch = (0..count).map(|_| "").collect();
        self.append(
            EntryKind::Records,
            Append { partition: 0, conditions: Conditions::default(), gap: 0, batch }.encode(),
        );
        self.handle(QueueEvent::PartitionsChanged);
    }

    fn handle(&mut self, event: QueueEvent<SessionId>) {
        for action in self.coordinator.handle(self.now, &self.log.state, event) {
            match action {
                QueueAction::Reply(session, reply) => drop(self.replies.insert(session, reply)),
                QueueAction::Propose { change, .. } => self.proposed.push(change),
            }
        }
    }

    fn apply(&mut self) {
        while let Some(change) = self.proposed.pop() {
            let result = match self.change(change) {
                Outcome::Refused(Refusal::Group(bad)) => ProposalResult::Refused(bad),
                _ => ProposalResult::Applied,
            };
            self.handle(QueueEvent::Settled { group: "g".into(), result });
        }
    }

    fn call(&mut self, session: SessionId, exchange: Exchange) {
        let call = QueueCall { group: "g".into(), request: QueueRequest::Exchange(session, exchange) };
        self.handle(QueueEvent::Call(QueueCall::decode(&call.encode()).unwrap(), session));
    }

    /// The offsets and their numbers of deliveries. A session without records keeps waiting.
    fn fetch(&mut self, session: SessionId, records_max: usize) -> Vec<(Range<u64>, u8)> {
        let wanted = Acquisition { member_id: "m".into(), partitions: vec![0], records_max, wait: LOCK };
        self.call(session, Exchange { acquisition: Some(wanted), ..Exchange::default() });
        self.grants(session)
    }

    fn grants(&mut self, session: SessionId) -> Vec<(Range<u64>, u8)> {
        let grants = self.replies.remove(&session).unwrap_or_default().grants;
        grants.into_iter().map(|grant| (grant.offsets, grant.deliveries)).collect()
    }

    fn acknowledge(&mut self, session: SessionId, offsets: Range<u64>, kind: AckType) {
        let acknowledgements = vec![(0, vec![Acknowledgement { offsets, kind }])];
        self.call(session, Exchange { acknowledgements, ..Exchange::default() });
    }

    fn outcome(&mut self, session: SessionId) -> Option<AckOutcome> {
        Some(self.replies.remove(&session)?.outcomes[0])
    }

    fn change_leader(&mut self) {
        self.coordinator = QueueCoordinator::new(&LIMITS);
    }

    fn start_offset(&self) -> i64 {
        self.log.state.groups.get("g").unwrap().offsets[&0].offset
    }
}

#[test]
fn an_acceptance_is_confirmed_once_it_is_applied_and_outlives_the_leader() {
    let mut cluster = Cluster::with_records(6);
    assert_eq!(cluster.fetch(1, 2), [(0..2, 1)]);
    assert_eq!(cluster.fetch(2, 2), [(2..4, 1)]);
    cluster.acknowledge(2, 1..3, AckType::Accept);
    assert_eq!(cluster.outcome(2), Some(AckOutcome::NotLocked));

    cluster.acknowledge(2, 2..4, AckType::Accept);
    assert_eq!(cluster.outcome(2), None);
    cluster.apply();
    assert_eq!(cluster.outcome(2), Some(AckOutcome::Done));
    assert_eq!(cluster.start_offset(), 0);

    cluster.change_leader();
    assert_eq!(cluster.fetch(3, 9), [(0..2, 1), (4..6, 1)]);
    cluster.acknowledge(3, 0..2, AckType::Accept);
    cluster.apply();
    assert_eq!(cluster.start_offset(), 4);
}

#[test]
fn a_settlement_with_an_unknown_outcome_keeps_its_records_unavailable() {
    let mut cluster = Cluster::with_records(1);
    cluster.fetch(1, 1);
    cluster.acknowledge(1, 0..1, AckType::Accept);
    cluster.proposed.clear();
    cluster.handle(QueueEvent::Settled { group: "g".into(), result: ProposalResult::Failed(String::new()) });
    assert_eq!(cluster.outcome(1), Some(AckOutcome::Unknown));
    assert_eq!(cluster.fetch(2, 1), []);

    cluster.handle(QueueEvent::Tick);
    cluster.apply();
    assert_eq!(cluster.start_offset(), 1);
}

#[test]
fn a_lock_expires_unless_it_is_renewed() {
    let mut cluster = Cluster::with_records(2);
    cluster.fetch(1, 2);
    cluster.now += LOCK / 2;
    cluster.acknowledge(1, 1..2, AckType::Renew);
    assert_eq!(cluster.fetch(2, 9), []);

    cluster.now += LOCK / 2;
    cluster.handle(QueueEvent::Tick);
    cluster.apply();
    assert_eq!(cluster.grants(2), [(0..1, 2)]);
}

#[test]
fn waiting_sessions_get_new_records_in_the_order_of_their_arrival() {
    let mut cluster = Cluster::with_records(1);
    for session in [1, 3, 2] {
        cluster.fetch(session, 1);
    }
    cluster.produce(1);
    assert_eq!([cluster.grants(3), cluster.grants(2)], [vec![(1..2, 1)], vec![]]);
}

#[test]
fn a_record_that_crashes_its_worker_takes_no_other_with_it() {
    let mut cluster = Cluster::with_records(100);
    let mut accepted = Vec::new();
    let mut crashes = 0;
    for session in 0..100 {
        let grants = cluster.fetch(session, 100);
        if grants.iter().any(|(offsets, _)| offsets.contains(&7)) {
            crashes += 1;
            cluster.call(session, Exchange { end: Some(SessionEnd::ByMember), ..Exchange::default() });
        } else {
            for (offsets, _) in grants {
                accepted.extend(offsets.clone());
                cluster.acknowledge(session, offsets, AckType::Accept);
            }
        }
        cluster.apply();
        cluster.change_leader();
    }

    accepted.sort_unstable();
    assert_eq!(accepted, Vec::from_iter((0..100).filter(|offset| *offset != 7)));
    assert_eq!([crashes, cluster.start_offset()], [5, 100]);
    assert_eq!(cluster.log.state.groups.queue("g").unwrap().1.counts.given_up, 1);
}
