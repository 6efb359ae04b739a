use super::*;
use crate::FeatureLevel;
use crate::Outcome;
use crate::checkpoint::Checkpoint;
use crate::entry::DecodedPayload;
use crate::entry::{Append, Entry, EntryId, EntryKind};
use crate::groups::{Committer, Generation, GroupChange, GroupMember, GroupOffset};
use crate::owners::{Owner, PrincipalId};
use crate::producers::ProducerSequence;
use crate::refusal::{BadGroup, BadTopic, BadTransaction, Refusal};
use crate::settings::TopicChange;
use crate::transactions::TransactionChange;
use bytes::Bytes;

const LIMITS: StateLimits = StateLimits {
    compaction_keys: 9,
    topics: 3,
    partitions: 100,
    producer_bytes: 1280,
    producer_idle_ms: 100,
    groups: 20,
    group_bytes: 8000,
    extents: 0,
    transaction_bytes: 0,
    transactional_id_idle_ms: 0,
    ranges: 0,
};

struct Leader {
    state: State,
    limits: StateLimits,
    /// The sender of the next entries.
    principal: Option<PrincipalId>,
}

impl Leader {
    /// Has the partitions 0 to 99.
    fn new() -> Leader {
        let mut leader = Leader { state: State::default(), limits: LIMITS, principal: None };
        leader.run(create("wide", 99)).unwrap();
        leader
    }

    fn propose(&mut self, kind: EntryKind, payload: Bytes) -> Result<(), Refusal> {
        self.limits.admit(&self.state, &DecodedPayload::of(kind, &payload).unwrap(), &StateGrowth::default())?;
        let outcome = self.state.apply(&Entry { id: EntryId::default(), kind, time_ms: 0, payload: payload.into() });
        self.state.check_invariants().unwrap();
        match outcome.unwrap() {
            Outcome::Refused(refusal) => Err(refusal),
            _ => Ok(()),
        }
    }

    fn run(&mut self, command: Command) -> Result<(), Refusal> {
        self.propose(EntryKind::Command, command.encode_with_principal(self.principal))
    }

    fn log_in(&mut self, user: &str) {
        self.principal = Some(PrincipalId::of(user));
    }

    fn init(&mut self, name: &str, new_id: u64) -> Result<(), Refusal> {
        let change = TransactionChange::Init { named: None, new_id, timeout_ms: 1, seen_index: 0 };
        self.run(Command::Transaction { name: name.into(), change })
    }

    fn write(&mut self, id: u64, partition: u32, sequence: u32) -> Result<(), Refusal> {
        let mut append = Append { partition, ..vec![Bytes::new()].into() };
        append.conditions.any_start = true;
        append.conditions.principal = self.principal;
        append.batch = append.batch.with_producer(Some(ProducerSequence { id, epoch: 0, sequence }));
        self.propose(EntryKind::Records, append.encode())
    }

    fn change(&mut self, name: &str, change: GroupChange) -> Result<(), Refusal> {
        self.run(Command::Group { name: name.into(), change })
    }

    fn commit(&mut self, name: &str, by: Committer, partitions: u32) -> Result<(), Refusal> {
        let offsets = (0..partitions).map(|partition| (partition, Some(GroupOffset::default()))).collect();
        self.change(name, GroupChange::CommitOffsets { by, offsets })
    }
}

fn create(name: &str, partitions: u32) -> Command {
    Command::CreateTopic {
        name: name.into(),
        settings: TopicChange { partitions: Some(partitions), ..Default::default() },
    }
}

#[test]
fn topics_and_partitions_count_with_those_of_pending_entries() {
    let mut leader = Leader::new();
    let too_many = Refusal::from(BadTopic::TooManyPartitions { wanted: 101, max: 100 });
    assert_eq!(leader.run(create("a", 2)), Err(too_many));
    let pending = LIMITS.admit(&leader.state, &create("a", 1).into(), &StateGrowth::default()).unwrap();
    assert_eq!(LIMITS.admit(&leader.state, &create("b", 1).into(), &pending), Err(too_many));

    leader.limits.topics = 1;
    assert_eq!(leader.run(create("a", 1)), Err(BadTopic::TooManyTopics { max: 1 }.into()));
    assert_eq!(leader.run(create("wide", 1)), Err(Refusal::TopicExists));
}

#[test]
fn new_producers_are_refused_first_and_only_idle_ones_make_room() {
    let mut leader = Leader::new();
    leader.log_in("ann");
    for id in 1..=6 {
        leader.write(id, 0, 0).unwrap();
    }
    assert_eq!(leader.write(7, 0, 0), Err(Refusal::ProducerLimit { bytes: 1120, max: 960 }));
    assert!(leader.run(Command::RegisterProducer { id: 7 }).is_err());
    leader.write(1, 1, 0).unwrap();
    assert_eq!(leader.write(1, 2, 0), Err(Refusal::ProducerLimit { bytes: 1216, max: 1120 }));

    leader.run(Command::CountTime { term: 0, ms: 100 }).unwrap();
    assert_eq!(LIMITS.forget_producers_command(&leader.state), None);
    leader.run(Command::CountTime { term: 0, ms: 1 }).unwrap();
    let forget = LIMITS.forget_producers_command(&leader.state).unwrap();
    leader.write(2, 0, 1).unwrap();
    leader.run(forget).unwrap();
    assert_eq!([1, 2].map(|id| leader.state.producers.contains(id)), [false, true]);
    assert_eq!(leader.write(7, 0, 0), Ok(()));

    leader.run(Command::CountTime { term: 0, ms: 1 << 40 }).unwrap();
    assert_eq!(LIMITS.forget_producers_command(&leader.state), None, "nobody needs the space");
}

#[test]
fn new_groups_are_refused_first() {
    let mut leader = Leader::new();
    let mut refusal =
        |partitions| (0..).find_map(|it: u32| leader.commit(&it.to_string(), Committer::NonMember, partitions).err());
    assert!(matches!(refusal(40), Some(Refusal::Group(BadGroup::AllTooLarge { max: 6000, .. }))));
    assert!(matches!(refusal(100), Some(Refusal::Group(BadGroup::AllTooLarge { max: 6125, .. }))));
    assert!(LIMITS.check_group(&leader.state, "3", None, 800).is_ok(), "members can return");
    assert!(crate::codec::encode(&leader.state.groups).len() <= leader.state.groups.bytes());

    leader.limits.groups = 9;
    assert_eq!(leader.commit("99", Committer::NonMember, 1), Err(BadGroup::TooManyGroups { max: 7 }.into()));
    assert_eq!(leader.commit("billing", Committer::NonMember, 1), Ok(()), "another stem has its own share");
}

#[test]
fn what_was_admitted_keeps_working_under_a_leader_without_any_space() {
    let mut leader = Leader::new();
    let members = vec![GroupMember { id: "m".into(), ..GroupMember::default() }];
    let generation = Generation { number: 1, members, expected_bytes: 1000, ..Generation::default() };
    leader.change("g", GroupChange::BeginGeneration(generation)).unwrap();
    leader.write(1, 0, 0).unwrap();

    leader.limits = StateLimits { topics: 0, partitions: 0, producer_bytes: 0, groups: 0, group_bytes: 0, ..LIMITS };
    leader.write(1, 0, 1).unwrap();
    leader.run(Command::SetTopic { topic: 1, change: TopicChange::default() }).unwrap();
    leader.change("g", GroupChange::Assign { generation: 1, assignments: vec![vec![0; 200]] }).unwrap();
    let member = Committer::Member { generation: 1, id: "m".into(), instance_id: None };
    leader.commit("g", member.clone(), 40).unwrap();
    assert!(leader.commit("g", member, 50).is_err());
}

#[test]
fn producers_without_a_principal_use_the_share_of_their_topic() {
    let mut leader = Leader::new();
    leader.limits.producer_bytes = 64_000;
    let writes = (0..).flat_map(|id| (1..=99).map(move |partition| (id, partition)));
    let admitted = writes.take_while(|(id, partition)| leader.write(*id, *partition, 0).is_ok()).count();
    assert!(admitted * PRODUCER_ROW_BYTES > 48_000, "one application can use most of the limit");

    assert!(leader.write(100, 1, 0).is_err());
    leader.run(Command::RegisterProducer { id: 101 }).unwrap();
    leader.write(101, 0, 0).unwrap();
    let usage = leader.limits.usage(&leader.state);
    let producers = usage.iter().find(|it| it.limit == Limit::ProducerBytes).unwrap();
    assert!(producers.share.fraction() >= 0.8 && producers.share.owner == Some(Owner::Topic(1)));

    leader.run(Command::DeleteTopic { topic: 1 }).unwrap();
    assert_eq!(leader.state.ownership.producer_bytes.held_by(&Owner::Topic(1)), 0);
}

#[test]
fn a_principal_cannot_take_the_share_of_another_under_any_names() {
    let mut leader = Leader::new();
    leader.limits = StateLimits { producer_bytes: 6400, transaction_bytes: 6400, ..LIMITS };
    leader.run(Command::RaiseLevel { term: 0, level: FeatureLevel::V0_2 }).unwrap();
    let name = |number: u64| "x".repeat(number as usize + 1);

    leader.log_in("greedy");
    assert_eq!((0..).take_while(|id| leader.write(*id, *id as u32, 0).is_ok()).count(), 30);
    assert_eq!((0..).take_while(|it| leader.commit(&name(*it), Committer::NonMember, 1).is_ok()).count(), 15);
    let refusal = (0..).find_map(|it| leader.init(&name(it), 100 + it).err());
    assert!(matches!(refusal, Some(Refusal::Transaction(BadTransaction::IdLimit { max: 4800, .. }))));

    // The next leader may have started from a checkpoint.
    let checkpoint = Checkpoint { state: leader.state.clone(), ..Checkpoint::default() };
    leader.state = Checkpoint::decode(&checkpoint.encode()).unwrap().state;
    assert!(leader.write(999, 0, 0).is_err());

    leader.log_in("modest");
    leader.write(999, 0, 0).unwrap();
    leader.commit("x-1", Committer::NonMember, 1).unwrap();
    leader.init("x-1", 1000).unwrap();
}

#[test]
fn pending_growth_counts_against_its_own_owner() {
    let leader = Leader::new();
    let register = |user, id| DecodedPayload::Command {
        command: Command::RegisterProducer { id }.into(),
        principal: Some(PrincipalId::of(user)),
    };
    let mut pending = StateGrowth::default();
    let mut admitted = 0;
    while let Ok(growth) = LIMITS.admit(&leader.state, &register("greedy", admitted), &pending) {
        pending += &growth;
        admitted += 1;
    }
    assert_eq!(admitted, 30);
    assert!(LIMITS.admit(&leader.state, &register("modest", 99), &pending).is_ok());
}

#[test]
fn dead_transactional_ids_are_evicted_before_those_of_a_small_application() {
    // The names of the dead ids: with a common stem, and with none.
    let dead_names: [fn(u64) -> String; 2] =
        [|it| format!("job-{it}"), |it| format!("job-{}", "x".repeat(it as usize))];
    for dead_name in dead_names {
        for principal in [None, Some(PrincipalId::of("ann"))] {
            let mut leader = Leader { principal, ..Leader::new() };
            leader.limits.transaction_bytes = 16_000;
            for id in 0..10 {
                leader.init(&format!("billing-{id}"), id).unwrap();
            }
            let evicted = (100..).find_map(|id| {
                leader.init(&dead_name(id - 100), id).expect("eviction begins before refusal");
                Some(leader.limits.evicted_transactional_ids(&leader.state)).filter(|ids| !ids.is_empty())
            });
            assert!(evicted.unwrap().iter().all(|id| *id >= 100));
        }
    }
}

#[test]
fn only_the_largest_owner_loses_transactional_ids() {
    let mut leader = Leader::new();
    leader.limits.transaction_bytes = 16_000;
    leader.log_in("modest");
    leader.init("job-0", 0).unwrap();
    leader.log_in("greedy");
    assert!((1..).any(|id| leader.init(&format!("job-{id}"), id).is_err()));

    let evicted = leader.limits.evicted_transactional_ids(&leader.state);
    assert!(!evicted.is_empty() && !evicted.contains(&0), "{evicted:?}");
}

#[test]
fn many_small_owners_get_a_warning_long_before_a_refusal() {
    let mut leader = Leader::new();
    leader.limits = StateLimits { groups: 64, group_bytes: 1 << 20, ..LIMITS };
    for length in 1..=48 {
        leader.commit(&"x".repeat(length), Committer::NonMember, 1).unwrap();
    }
    let usage = leader.limits.usage(&leader.state);
    let groups =
        LimitUsage { limit: Limit::Groups, share: seedlog_shares::ShareUsage { used: 48, max: 60, owner: None } };
    assert!(usage.contains(&groups));
}
