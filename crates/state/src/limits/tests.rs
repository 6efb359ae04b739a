use super::*;
use crate::Outcome;
use crate::entry::{Append, Entry, EntryId, EntryKind};
use crate::groups::{Committer, Generation, GroupChange, GroupMember, GroupOffset};
use crate::producers::ProducerSequence;
use crate::settings::TopicChange;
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
}

impl Leader {
    /// Has the partitions 0 to 99.
    fn new() -> Leader {
        let mut leader = Leader { state: State::default(), limits: LIMITS };
        leader.run(create("wide", 99)).unwrap();
        leader
    }

    fn propose(&mut self, kind: EntryKind, payload: Bytes) -> Result<(), Refusal> {
        self.limits.admit(&self.state, &DecodedPayload::of(kind, &payload).unwrap(), StateGrowth::default())?;
        match self.state.apply(&Entry { id: EntryId::default(), kind, time_ms: 0, payload: payload.into() }).unwrap() {
            Outcome::Refused(refusal) => Err(refusal),
            _ => Ok(()),
        }
    }

    fn run(&mut self, command: Command) -> Result<(), Refusal> {
        self.propose(EntryKind::Command, command.encode())
    }

    fn write(&mut self, id: u64, partition: u32, sequence: u32) -> Result<(), Refusal> {
        let mut append = Append { partition, ..vec![Bytes::new()].into() };
        append.conditions.any_start = true;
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
    let pending = LIMITS.admit_command(&leader.state, &create("a", 1), StateGrowth::default()).unwrap();
    assert_eq!(LIMITS.admit_command(&leader.state, &create("b", 1), pending), Err(too_many));

    leader.limits.topics = 1;
    assert_eq!(leader.run(create("a", 1)), Err(BadTopic::TooManyTopics { max: 1 }.into()));
    assert_eq!(leader.run(create("wide", 1)), Err(Refusal::TopicExists));
}

#[test]
fn new_producers_are_refused_first_and_only_idle_ones_make_room() {
    let mut leader = Leader::new();
    for id in 1..=6 {
        leader.write(id, 0, 0).unwrap();
    }
    assert_eq!(leader.write(7, 0, 0), Err(Refusal::ProducerLimit { bytes: 1120, max: 960 }));
    assert!(leader.run(Command::RegisterProducer { id: 7 }).is_err());
    for partition in 1..=2 {
        leader.write(1, partition, 0).unwrap();
    }
    assert_eq!(leader.write(1, 3, 0), Err(Refusal::ProducerLimit { bytes: 1344, max: 1280 }));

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
    assert!(matches!(refusal(100), Some(Refusal::Group(BadGroup::AllTooLarge { max: 7000, .. }))));
    assert!(LIMITS.admit_group(&leader.state.groups, "3", 1100, StateGrowth::default()).is_ok(), "members can return");
    assert!(crate::codec::encode(&leader.state.groups).len() <= leader.state.groups.bytes());

    leader.limits.groups = 7;
    assert_eq!(leader.commit("g", Committer::NonMember, 1), Err(BadGroup::TooManyGroups { max: 7 }.into()));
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
