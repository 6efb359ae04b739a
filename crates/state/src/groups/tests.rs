use super::*;
use crate::refusal::{BadGroup, Refusal};
use crate::settings::TopicChange;

/// The groups, and the topics `default` (partition 0) and `copy` (partition 1), which is mirrored.
struct Log(Groups, Topics);

impl Log {
    fn new() -> Log {
        let mut topics = Topics::default();
        topics.create("copy", TopicChange { mirror_of: Some("source".into()), ..TopicChange::default() }).unwrap();
        Log(Groups::default(), topics)
    }

    fn change(&mut self, name: &str, change: GroupChange) -> Result<(), Refusal> {
        self.0.change(name, change, &self.1, ApplyTime { time_ms: 0, counted_ms: 5 })
    }

    fn begin(&mut self, name: &str, number: u32, ids: &[&str], bytes: usize) -> Result<(), Refusal> {
        let members = ids.iter().map(|id| GroupMember { subscription: vec![0; bytes], ..member(id) }).collect();
        self.change(name, GroupChange::BeginGeneration(Generation { number, members, ..Generation::default() }))
    }

    fn assign(&mut self, generation: u32) -> Result<(), Refusal> {
        self.change("g", GroupChange::Assign { generation, assignments: vec![vec![7]] })
    }

    fn commit(&mut self, name: &str, by: Committer, partition: u32, offset: i64) -> Result<(), Refusal> {
        let offsets = [(partition, Some(GroupOffset { offset, ..GroupOffset::default() }))].into();
        self.change(name, GroupChange::CommitOffsets { by, offsets })
    }

    fn offset(&self, partition: u32) -> Option<i64> {
        Some(self.0.get("g")?.offsets.get(&partition)?.offset)
    }
}

/// The first letter of the id names the instance.
fn member(id: &str) -> GroupMember {
    GroupMember { id: id.into(), instance_id: Some(id[..1].into()), ..GroupMember::default() }
}

fn by(generation: u32, id: &str) -> Committer {
    Committer::Member { generation, id: id.into(), instance_id: member(id).instance_id }
}

#[test]
fn only_a_current_member_of_an_assigned_generation_commits() {
    let mut log = Log::new();
    log.begin("g", 1, &["a1", "b1"], 0).unwrap();
    assert_eq!(log.commit("g", by(1, "a1"), 0, 1), Err(BadGroup::Rebalancing.into()));
    log.begin("g", 2, &["a1"], 0).unwrap();
    assert_eq!(log.begin("g", 2, &["b1"], 0), Err(BadGroup::Generation { given: 1, current: 2 }.into()));
    assert!(log.assign(1).is_err() && log.assign(2).is_ok() && log.assign(2).is_err());
    log.change("g", GroupChange::ReplaceMember { generation: 2, old_id: "a1".into(), member: member("a2") }).unwrap();
    assert_eq!(log.0.get("g").unwrap().members.generation().unwrap().member("a2").unwrap().assignment, [7]);
    for (committer, refusal) in [
        (by(1, "a2"), BadGroup::Generation { given: 1, current: 2 }),
        (by(2, "b1"), BadGroup::UnknownMember),
        (by(2, "a1"), BadGroup::FencedInstance),
        (
            Committer::Member { generation: 2, id: String::new(), instance_id: Some("a".into()) },
            BadGroup::UnknownMember,
        ),
        (Committer::NonMember, BadGroup::HasMembers { members: 1 }),
    ] {
        assert_eq!(log.commit("g", committer, 0, 1), Err(refusal.into()));
    }
    assert_eq!(log.change("g", GroupChange::Delete), Err(BadGroup::HasMembers { members: 1 }.into()));
    assert_eq!((log.offset(0), log.commit("g", by(2, "a2"), 0, 9), log.offset(0)), (None, Ok(()), Some(9)));
}

#[test]
fn a_delayed_commit_of_an_advancing_member_does_not_undo_a_later_one() {
    let advancing = |generation| Committer::AdvancingMember { generation, id: "a1".into(), instance_id: None };
    let mut log = Log::new();
    log.begin("g", 1, &["a1"], 0).and_then(|()| log.assign(1)).unwrap();
    for offset in [5, 9, 9] {
        log.commit("g", advancing(1), 0, offset).unwrap();
    }

    assert_eq!(log.commit("g", advancing(1), 0, 5), Err(BadGroup::Backward { given: 5, committed: 9 }.into()));
    assert_eq!(log.commit("g", advancing(0), 0, 10), Err(BadGroup::Generation { given: 0, current: 1 }.into()));
    assert_eq!(log.offset(0), Some(9));

    log.commit("g", by(1, "a1"), 0, 5).unwrap();
    assert_eq!(log.offset(0), Some(5));
}

#[test]
fn a_member_commits_nothing_for_a_topic_that_is_newer_than_its_assignment() {
    let mut log = Log::new();
    log.begin("g", 1, &["a1"], 0).and_then(|()| log.assign(1)).unwrap();
    log.1.create("namesake", TopicChange::default()).unwrap();
    log.change("g", GroupChange::ReplaceMember { generation: 1, old_id: "a1".into(), member: member("a2") }).unwrap();
    assert_eq!(log.commit("g", by(1, "a2"), 2, 100), Err(BadGroup::NewTopic.into()));
    log.begin("g", 2, &["a1"], 0).and_then(|()| log.assign(2)).unwrap();
    assert_eq!(log.commit("g", by(2, "a1"), 2, 0), Ok(()));
}

#[test]
fn a_group_gives_back_the_space_of_members_that_have_all_left() {
    let mut log = Log::new();
    log.begin("g", 1, &["a1"], 490_000).unwrap();
    log.begin("g", 2, &["a1"], 10).unwrap();
    assert!(log.0.bytes() > 490_000);
    log.begin("g", 3, &[], 0).unwrap();
    assert_eq!(log.0.bytes(), GROUP_BYTES + 1);
}

#[test]
fn a_group_without_members_gives_back_the_space_of_deleted_offsets() {
    let mut log = Log::new();
    let large = Some(GroupOffset { metadata: "m".repeat(METADATA_BYTES_MAX).into(), ..GroupOffset::default() });
    let mut commit = |committed: Option<GroupOffset>| {
        let offsets = [0, 1].map(|partition| (partition, committed.clone())).into();
        log.change("g", GroupChange::CommitOffsets { by: Committer::NonMember, offsets }).unwrap();
        log.0.reserved_bytes
    };
    let [full, empty, _] = [large.clone(), None, large].map(&mut commit);
    log.0.remove_partitions(&[0, 1]);
    assert!(empty < full && log.0.reserved_bytes == empty, "{full} {empty}");
}

fn mirror(claim: u32, fencing_token: Option<u64>) -> Committer {
    Committer::Mirror { claims: [(0, claim), (1, claim)].into(), fencing_token }
}

#[test]
fn a_mirror_that_has_lost_the_topic_or_is_fenced_commits_no_offset() {
    let mut log = Log::new();
    let change = TopicChange { mirror_of: Some("other".into()), fencing_token: Some(5), ..TopicChange::default() };
    log.1.set(1, change, 0, None).unwrap();

    assert_eq!(log.commit("g", mirror(1, Some(5)), 1, 7), Err(Refusal::StaleClaim { expected: 1, current: 2 }));
    assert_eq!(log.commit("g", mirror(2, Some(4)), 1, 7), Err(Refusal::Fenced { given: Some(4), current: 5 }));
    assert_eq!(log.offset(1), None);

    log.commit("g", mirror(2, Some(5)), 1, 7).unwrap();
    assert_eq!(log.offset(1), Some(7));
}

#[test]
fn a_mirror_moves_only_its_own_offsets_and_only_in_a_mirrored_topic() {
    let mut log = Log::new();
    assert_eq!(log.commit("g", mirror(1, None), 0, 1), Err(Refusal::NotMirrored));
    for (committer, offset, then) in
        [(mirror(1, None), 5, 5), (mirror(1, None), 3, 3), (Committer::NonMember, 4, 4), (mirror(1, None), 9, 4)]
    {
        log.commit("g", committer, 1, offset).unwrap();
        assert_eq!(log.offset(1), Some(then));
    }
}

#[test]
fn only_an_idle_group_without_members_expires_and_one_without_offsets_expires_sooner() {
    let mut log = Log::new();
    log.begin("g", 1, &["a"], 0).unwrap();
    log.begin("unused", 1, &[], 0).unwrap();
    log.commit("stopped", Committer::NonMember, 0, 1).unwrap();
    let expired = |counted_ms| log.0.expired(counted_ms, 10, 3).collect::<Vec<_>>().join(" ");
    assert_eq!([7, 8, 14, 15].map(expired), ["", "unused", "unused", "stopped unused"]);

    log.0.expire(15, 10, 3);
    assert_eq!(log.0.len(), 1);
    assert_eq!(log.0.bytes(), log.0.get("g").unwrap().reserved_bytes);
}
