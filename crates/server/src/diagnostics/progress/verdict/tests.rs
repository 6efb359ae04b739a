use super::*;
use ConsumerStatus::{
    Blocked, CatchingUp, CaughtUp, FallingBehind, KeepingUp, Measuring, NotCommitting, Stalled, Stopped,
};

/// A group in a topic with two partitions, each of which gets `appended_per_tick` records.
struct Scenario {
    progress: TopicProgress,
    topic: GroupTopic,
    appended_per_tick: u64,
    generation: u32,
    ticks: u64,
}

impl Scenario {
    fn with_lag(lag: u64) -> Scenario {
        let partition = |partition| GroupPartition {
            partition,
            offset: Some(0),
            next_offset: lag,
            member_id: "member".to_owned(),
            ..GroupPartition::default()
        };
        let topic = GroupTopic { partitions: vec![partition(0), partition(1)], ..GroupTopic::default() };
        Scenario { progress: TopicProgress::default(), topic, appended_per_tick: 100, generation: 1, ticks: 0 }
    }

    fn set_member(&mut self, id: &str) {
        self.topic.partitions.iter_mut().for_each(|partition| partition.member_id = id.to_owned());
    }

    /// Runs for `minutes`. `records` says how many more records a partition commits at a tick. Returns the statuses
    /// without repeats.
    fn run(&mut self, minutes: f64, records: impl Fn(u32, u64) -> u64) -> Vec<ConsumerStatus> {
        let mut statuses = Vec::new();
        for _ in 0..(minutes * MINUTE_TICKS as f64) as u64 {
            self.ticks += 1;
            for partition in &mut self.topic.partitions {
                partition.next_offset += self.appended_per_tick;
                // The records of the last second are not committed yet.
                let end = readable_end(partition).saturating_sub(self.appended_per_tick / 5);
                let Some(offset) = partition.offset else { continue };
                partition.offset =
                    Some(offset + records(partition.partition, self.ticks).min(end.saturating_sub(offset)));
            }
            let group = self.group();
            let context = GroupContext::new(&group, |_| Some(&self.progress), self.ticks * TICK_MS);
            self.progress.observe(&self.topic, &context);
            statuses.push(self.annotated().status());
        }
        statuses.dedup();
        statuses
    }

    fn group(&self) -> Group {
        let members = has_member(&self.topic.partitions[0]).then(Default::default).into_iter().collect();
        Group { members, topics: vec![self.topic.clone()], generation: self.generation, ..Group::default() }
    }

    fn annotated(&self) -> GroupTopic {
        let mut topic = self.topic.clone();
        self.progress.annotate(&mut topic, Membership::of(&self.group()), self.ticks * TICK_MS);
        topic
    }
}

/// Commits everything at each `interval` of ticks. The partitions take turns.
fn every(interval: u64) -> impl Fn(u32, u64) -> u64 {
    move |partition, tick| if (tick + u64::from(partition)).is_multiple_of(interval) { u64::MAX } else { 0 }
}

#[test]
fn rare_commits_are_healthy() {
    for interval in [1, 6, 12, 30] {
        assert_eq!(Scenario::with_lag(0).run(180.0, every(interval)), [Measuring, KeepingUp], "{interval}");
    }
}

#[test]
fn a_very_long_interval_is_learned() {
    let mut scenario = Scenario::with_lag(0);
    assert!(scenario.run(21.0, every(120)).contains(&Stalled));
    assert_eq!(scenario.run(180.0, every(120)), [KeepingUp]);
}

#[test]
fn a_slow_consumer_falls_behind_and_a_faster_one_catches_up() {
    let mut scenario = Scenario::with_lag(0);
    scenario.run(1.0, every(1));
    assert_eq!(scenario.run(1.5, |_, _| 50), [KeepingUp, FallingBehind]);
    assert_eq!(scenario.run(30.0, |_, _| 50), [FallingBehind]);
    assert_eq!(scenario.run(30.0, |_, _| 200), [FallingBehind, CatchingUp, KeepingUp]);
    assert_eq!(scenario.run(30.0, |_, _| 97), [KeepingUp, FallingBehind]);
}

#[test]
fn a_steady_backlog_is_no_alarm() {
    let jitter = |_, tick: u64| if tick.is_multiple_of(2) { 40 } else { 160 };
    assert_eq!(Scenario::with_lag(100_000).run(60.0, jitter), [Measuring, KeepingUp]);
}

#[test]
fn one_stuck_partition_is_stalled_until_it_moves() {
    let mut scenario = Scenario::with_lag(0);
    scenario.run(1.0, every(1));
    let only_first = |partition, _| if partition == 0 { u64::MAX } else { 0 };
    assert_eq!(scenario.run(2.0, only_first), [KeepingUp, Stalled]);
    let stalled_ms: Vec<_> = scenario.annotated().partitions.iter().map(|it| it.stalled_ms).collect();
    assert_eq!(stalled_ms, [None, Some(120_000)]);

    // The node sees the commit before its next tick.
    scenario.topic.partitions[1].offset = scenario.topic.partitions[1].offset.map(|offset| offset + 1);
    assert_eq!(scenario.annotated().status(), KeepingUp);
}

#[test]
fn a_consumer_that_keeps_crashing_is_stalled_and_retention_does_not_hide_it() {
    let mut scenario = Scenario::with_lag(0);
    scenario.run(1.0, every(1));
    let crash = |scenario: &mut Scenario| {
        scenario.topic.partitions.iter_mut().for_each(|partition| partition.first_offset = partition.next_offset - 50);
        scenario.set_member("again");
        scenario.run(0.1, |_, _| 0);
        scenario.set_member("");
        scenario.run(1.0, |_, _| 0)
    };
    let statuses: Vec<_> = (0..6).map(|_| crash(&mut scenario)).collect();
    assert_eq!(statuses[3..], [[Stalled]; 3]);
    assert_eq!(scenario.run(10.0, |_, _| 0), [Stalled, Stopped]);
}

#[test]
fn a_consumer_that_joins_and_crashes_between_two_ticks_is_stalled() {
    for offset in [Some(0), None] {
        let mut scenario = Scenario::with_lag(10);
        scenario.topic.partitions[0].offset = offset;
        scenario.set_member("");
        for _ in 0..10 {
            scenario.generation += 2;
            scenario.run(0.17, |_, _| 0);
        }
        assert!(scenario.annotated().partitions[0].stalled_ms.is_some());
        assert_eq!(scenario.run(10.0, |_, _| 0), [Stalled, Stopped]);
    }
}

#[test]
fn a_stopped_group_has_the_backlog_of_a_partition_without_a_commit_before_the_first_tick() {
    let mut scenario = Scenario::with_lag(10);
    scenario.topic.partitions[0].offset = Some(10);
    scenario.topic.partitions[1].offset = None;
    scenario.set_member("");
    let topic = scenario.annotated();
    assert_eq!((topic.status(), topic.lag()), (Stopped, Some(10)));
}

#[test]
fn an_operator_s_skips_hide_no_partition_of_a_stopped_group() {
    let mut scenario = Scenario { appended_per_tick: 0, ..Scenario::with_lag(6) };
    scenario.topic.partitions[1].offset = None;
    scenario.set_member("");
    assert!(!scenario.run(0.6, |_, _| 1).contains(&CaughtUp));
    assert_eq!(scenario.annotated().lag(), Some(6));
}

#[test]
fn a_new_group_that_drains_its_first_partition_too_slowly_falls_behind() {
    let mut scenario = Scenario::with_lag(10_000);
    scenario.topic.partitions[1].offset = None;
    assert_eq!(scenario.run(1.5, |_, _| 120), [Measuring, FallingBehind]);
}

#[test]
fn a_running_standalone_consumer_need_not_read_all_partitions() {
    let mut scenario = Scenario { generation: 0, ..Scenario::with_lag(0) };
    scenario.topic.partitions[1].offset = None;
    scenario.set_member("");
    assert_eq!(scenario.run(10.0, every(1)), [Measuring, KeepingUp]);
    assert_eq!(scenario.annotated().partitions[1].lag, None);
    scenario.run(5.0, |_, _| 0);
    assert!(scenario.annotated().partitions[1].lag > Some(0), "it has stopped");
}

#[test]
fn one_long_stall_does_not_hide_the_next() {
    let mut scenario = Scenario::with_lag(0);
    scenario.run(1.0, every(1));
    scenario.run(20.0, |_, _| 0);
    scenario.run(1.0, every(1));
    assert_eq!(scenario.run(3.5, |_, _| 0), [KeepingUp, Stalled]);
}

#[test]
fn a_consumer_that_drains_one_partition_at_a_time_is_catching_up_until_it_gets_stuck() {
    let mut scenario = Scenario::with_lag(0);
    scenario.run(1.0, every(1));
    scenario.appended_per_tick = 0;
    scenario.topic.partitions.iter_mut().for_each(|partition| partition.next_offset += 11_980);
    let start = scenario.ticks;
    let one_at_a_time = |partition, tick| if (tick - start - 1) / 120 == u64::from(partition) { 100 } else { 0 };
    scenario.run(0.75, one_at_a_time);
    assert_eq!(scenario.run(14.25, one_at_a_time), [CatchingUp]);
    assert_eq!(scenario.run(2.0, |_, _| 0), [CatchingUp, Stalled]);
}

#[test]
fn a_partition_that_never_gets_a_commit_is_reported() {
    let mut scenario = Scenario::with_lag(0);
    scenario.topic.partitions[1].offset = None;
    assert_eq!(scenario.run(5.0, every(1)), [Measuring, NotCommitting]);
    scenario.topic.partitions[1].offset = Some(scenario.topic.partitions[1].next_offset);
    assert_eq!(scenario.run(5.0, every(1)), [KeepingUp]);
}

#[test]
fn a_short_outage_is_no_alarm() {
    let mut scenario = Scenario::with_lag(0);
    scenario.run(1.0, every(1));
    assert_eq!(scenario.run(0.75, |_, _| 0), [KeepingUp]);
    assert!(scenario.run(5.0, |_, _| 200).iter().all(|status| *status <= CatchingUp));
}

#[test]
fn a_group_without_members_is_stopped_and_not_stalled_when_they_return() {
    let mut scenario = Scenario::with_lag(0);
    scenario.run(1.0, every(1));
    scenario.set_member("");
    assert_eq!(scenario.run(60.0, |_, _| 0), [Stopped]);
    // An operator skips one record.
    scenario.run(0.1, |_, _| 1);
    assert_eq!(scenario.run(60.0, |_, _| 0), [Stopped]);
    scenario.set_member("back");
    assert_eq!(scenario.run(0.5, |_, _| 0), [KeepingUp]);
}

#[test]
fn a_standalone_consumer_is_judged_by_its_commits() {
    let mut scenario = Scenario { generation: 0, ..Scenario::with_lag(0) };
    scenario.set_member("");
    assert_eq!(scenario.run(60.0, every(12)), [Measuring, KeepingUp]);
    assert_eq!(scenario.run(5.0, |partition, _| u64::from(partition) * 10_000), [KeepingUp, Stalled]);
    assert_eq!(scenario.run(5.0, |_, _| 0), [Stalled, Stopped]);
}

#[test]
fn an_idle_topic_an_open_transaction_and_a_gap_are_no_stall() {
    let mut idle = Scenario { appended_per_tick: 0, ..Scenario::with_lag(0) };
    assert_eq!(idle.run(60.0, |_, _| 0), [CaughtUp]);
    idle.appended_per_tick = 100;
    assert_eq!(idle.run(5.0, every(6)), [KeepingUp]);

    let mut blocked = Scenario::with_lag(0);
    blocked.topic.partitions.iter_mut().for_each(|partition| partition.first_open_offset = Some(0));
    assert_eq!(blocked.run(10.0, every(1)), [KeepingUp, Blocked]);

    let mut aborted = Scenario { appended_per_tick: 0, ..Scenario::with_lag(7) };
    aborted.run(0.1, |_, _| 0);
    for read in aborted.progress.wanted_reads().collect::<Vec<_>>() {
        aborted.progress.note_read(read, Some(NextRecord::NotBefore { offset: 7 }));
    }
    assert_eq!(aborted.run(10.0, |_, _| 0), [CaughtUp]);
}

#[test]
fn the_lag_in_time_takes_one_read_for_each_position_behind_the_last_tick() {
    let mut scenario = Scenario::with_lag(0);
    scenario.run(1.0, every(1));
    assert_eq!((scenario.progress.wanted_reads().count(), scenario.annotated().partitions[0].lag_ms), (0, Some(0)));

    scenario.run(0.1, |_, _| 0);
    for read in scenario.progress.wanted_reads().collect::<Vec<_>>() {
        scenario.progress.note_read(read, Some(NextRecord::AppendedAt { time_ms: 59_000 }));
    }
    scenario.run(1.0, |_, _| 0);
    assert_eq!(
        (scenario.progress.wanted_reads().count(), scenario.annotated().partitions[0].lag_ms),
        (0, Some(66_000))
    );
}
