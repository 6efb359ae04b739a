//! Compares the log with a simple list of entries. Random appends, syncs, truncations, trims, purges, restarts, kills
//! and power losses run on both, and the machine can crash during every disk operation.
//!
//! `PROPTEST_CASES` sets the number of random histories.

use crate::common::{dir, entry, reopen};
use bytes::Bytes;
use proptest::prelude::*;
use seedlog_log::{Config, OpenedLog, PurgedFiles, verify};
use seedlog_runtime::disk::SimDisk;
use seedlog_state::Command;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::{Append, Entry, EntryKind};
use seedlog_state::settings::TopicChange;

#[derive(Debug, Clone)]
enum Op {
    /// Writes one batch of entries with payloads of these sizes, and syncs it if `sync` is set.
    Append {
        sizes: Vec<Vec<u16>>,
        new_term: bool,
        sync: bool,
    },
    Sync,
    /// Removes up to this many uncommitted entries.
    Truncate {
        back: u8,
    },
    /// Commits the entries up to this distance from the last synced one.
    Commit {
        behind: u8,
    },
    /// Commits a trim up to this many records before the end, then purges the segments that are no longer needed.
    Trim {
        behind: u8,
    },
    Seal,
    Reopen,
    Kill,
    PowerLoss {
        seed: u64,
    },
}

#[derive(Debug, Clone)]
struct Step {
    op: Op,
    /// Crashes the machine at this disk operation of the step. With a seed, the power fails, too.
    crash: Option<(u64, Option<u64>)>,
}

fn op() -> impl Strategy<Value = Op> {
    let sizes = prop::collection::vec(prop::collection::vec(0..300u16, 0..4), 1..5);
    prop_oneof![
        8 => (sizes, prop::bool::weighted(0.2), prop::bool::weighted(0.8))
            .prop_map(|(sizes, new_term, sync)| Op::Append { sizes, new_term, sync }),
        2 => Just(Op::Sync),
        2 => (0..12u8).prop_map(|back| Op::Truncate { back }),
        2 => (0..6u8).prop_map(|behind| Op::Commit { behind }),
        1 => (0..8u8).prop_map(|behind| Op::Trim { behind }),
        1 => Just(Op::Seal),
        1 => Just(Op::Reopen),
        1 => Just(Op::Kill),
        2 => any::<u64>().prop_map(|seed| Op::PowerLoss { seed }),
    ]
}

fn step() -> impl Strategy<Value = Step> {
    let crash = prop::option::weighted(0.15, (0..30u64, prop::option::of(any::<u64>())));
    (op(), crash).prop_map(|(op, crash)| Step { op, crash })
}

fn config() -> impl Strategy<Value = Config> {
    (600..3000u64, 2..12u32, prop_oneof![Just(0), 64..1000u64], prop_oneof![Just(0), Just(u64::MAX)]).prop_map(
        |(segment_bytes_max, index_rows_max, prewrite_bytes, start_check_bytes_max)| Config {
            segment_bytes_max,
            index_rows_max,
            prewrite_bytes,
            start_check_bytes_max,
            memory_bytes: u64::MAX,
            grown_segment_bytes_max: if segment_bytes_max % 3 == 0 { 4000 } else { 0 },
            deferred_checkpoint_bytes_min: u64::MAX,
            open_segments_max: 2,
            create: true,
            salt: 3,
            owner: Default::default(),
        },
    )
}

/// The expected content of the log, from index 0 on. It includes purged entries.
struct Model {
    entries: Vec<Entry>,
    /// Number of durable entries.
    synced: usize,
    committed: Option<u64>,
    /// The log may have purged the entries before this index.
    purgeable: u64,
    term: u64,
}

struct World {
    disk: SimDisk,
    config: Config,
    opened: Option<OpenedLog>,
    model: Model,
}

impl World {
    fn new(config: Config) -> World {
        let disk = SimDisk::new(1);
        let opened = reopen(&disk, &config).unwrap();
        let model = Model { entries: Vec::new(), synced: 0, committed: None, purgeable: 0, term: 1 };
        World { disk, config, opened: Some(opened), model }
    }

    fn log(&mut self) -> &mut OpenedLog {
        self.opened.as_mut().expect("open between steps")
    }

    fn run(&mut self, step: &Step) {
        if let Some((ops, _)) = step.crash {
            crate::common::crash_after(&self.disk, ops);
        }
        // If the machine crashes in this step, the log must have a length between these two afterwards.
        let (shortest, longest) = self.apply(&step.op);
        let kill = || self.disk.crash_process();
        match (self.disk.is_down(), step.crash, &step.op) {
            (true, Some((_, Some(seed))), _) => self.disk.power_loss(seed),
            (true, _, _) => kill(),
            (false, _, Op::Kill) => kill(),
            (false, _, Op::PowerLoss { seed }) => self.disk.power_loss(*seed),
            (false, _, Op::Reopen) => {}
            (false, _, _) => {
                self.disk.clear_faults();
                return self.check();
            }
        }
        self.disk.clear_faults();
        let power = match (&step.op, step.crash) {
            (Op::PowerLoss { .. }, _) => true,
            (Op::Reopen | Op::Kill, None) => false,
            (_, crash) => crash.is_some_and(|(_, seed)| seed.is_some()),
        };
        self.recover(if power { shortest } else { shortest.min(longest) }, longest);
    }

    /// Applies the operation to the log and to the model. Returns the shortest and the longest possible log after a
    /// crash.
    fn apply(&mut self, op: &Op) -> (usize, usize) {
        let before = self.model.entries.len();
        match op {
            Op::Append { sizes, new_term, sync } => {
                self.sync();
                if self.disk.is_down() {
                    return (self.model.synced, before);
                }
                self.model.term += u64::from(*new_term);
                let batch: Vec<Entry> =
                    (before as u64..).zip(sizes).map(|(index, sizes)| self.entry(index, sizes)).collect();
                self.model.entries.extend(batch.iter().cloned());
                let written = self.log().writer.write(&batch).is_ok();
                assert!(written || self.disk.is_down());
                let longest = self.model.entries.len();
                if written && *sync {
                    self.sync();
                }
                (self.model.synced, longest)
            }
            Op::Sync => {
                self.sync();
                (self.model.synced, before)
            }
            Op::Truncate { back } => {
                self.sync();
                let committed = self.model.committed.map_or(0, |index| index as usize + 1);
                let cut = before.saturating_sub(*back as usize).max(committed).max(self.model.purgeable as usize);
                if self.disk.is_down() || cut >= before {
                    return (self.model.synced.min(before), before);
                }
                let done = self.log().writer.truncate_from(cut as u64).is_ok();
                assert!(done || self.disk.is_down());
                if done {
                    self.model.entries.truncate(cut);
                    self.model.synced = cut;
                    // The truncation is durable, so no crash brings the entries back.
                    return (cut, cut);
                }
                (cut, before)
            }
            Op::Commit { behind } => {
                if let Some(index) = (self.model.synced as u64).checked_sub(1 + u64::from(*behind)) {
                    self.model.committed = self.model.committed.max(Some(index));
                    let committed = self.model.committed.unwrap();
                    self.log().writer.set_committed(committed);
                }
                (self.model.synced, before)
            }
            Op::Trim { behind } => {
                self.sync();
                if self.disk.is_down() {
                    return (self.model.synced, before);
                }
                let topics = self.state_after(before).state.topics;
                let points = topics.partitions().map(|it| (it.id, it.next_offset.saturating_sub(u64::from(*behind))));
                let command =
                    entry(self.model.term, before as u64, EntryKind::Command, Command::Trim(points.collect()).encode());
                self.model.entries.push(command.clone());
                let longest = self.model.entries.len();
                let written = self.log().writer.write(&[command]).is_ok();
                if written {
                    self.sync();
                }
                if self.disk.is_down() {
                    return (self.model.synced, longest);
                }
                let committed = longest as u64 - 1;
                self.model.committed = Some(committed);
                self.log().writer.set_committed(committed);
                let topics = self.state_after(longest).state.topics;
                if let Some(checkpoint) = self.log().reader.checkpoint_for_trim(&topics, committed).unwrap() {
                    for before in checkpoint.state.topics.partitions() {
                        assert!(before.next_offset <= topics.partition(before.id).unwrap().first_offset);
                    }
                    self.model.purgeable = self.model.purgeable.max(checkpoint.next_index());
                    let last = checkpoint.last.unwrap();
                    let purged = self.log().writer.purge(last.index).and_then(PurgedFiles::remove).is_ok();
                    assert!(purged || self.disk.is_down());
                }
                (self.model.synced, longest)
            }
            Op::Seal => {
                self.sync();
                if !self.disk.is_down() {
                    let sealed = self.log().writer.seal().is_ok();
                    assert!(sealed || self.disk.is_down());
                }
                (self.model.synced, before)
            }
            Op::Reopen | Op::Kill | Op::PowerLoss { .. } => {
                self.opened = None;
                let survives = match op {
                    // Recovery can crash. After a successful start, all entries are durable.
                    Op::Reopen => {
                        let reopened = reopen(&self.disk, &self.config).is_ok();
                        assert!(reopened || self.disk.is_down());
                        if reopened { before } else { self.model.synced }
                    }
                    Op::PowerLoss { .. } => self.model.synced,
                    _ => before,
                };
                (survives, before)
            }
        }
    }

    fn sync(&mut self) {
        if self.model.synced < self.model.entries.len() || self.model.entries.is_empty() {
            if self.model.entries.is_empty() {
                return;
            }
            match self.log().writer.sync() {
                Ok(()) => self.model.synced = self.model.entries.len(),
                Err(error) => assert!(self.disk.is_down(), "{error}"),
            }
        }
    }

    fn entry(&self, index: u64, sizes: &[u16]) -> Entry {
        // The state machine refuses the batches for the partitions 1 and 2 until one of these entries creates them.
        if index % 16 == 3 {
            let settings = TopicChange { partitions: Some(2), ..TopicChange::default() };
            return entry(
                self.model.term,
                index,
                EntryKind::Command,
                Command::CreateTopic { name: "t".into(), settings }.encode(),
            );
        }
        let kind = if sizes.is_empty() { EntryKind::Blank } else { EntryKind::Records };
        let fill = |nth: usize, size: u16| {
            let mut bytes = format!("{}.{index}.{nth}:", self.model.term).into_bytes();
            bytes.resize(bytes.len() + size as usize, b'a' + (index % 26) as u8);
            Bytes::from(bytes)
        };
        let records: Vec<_> = sizes.iter().enumerate().map(|(nth, size)| fill(nth, *size)).collect();
        let payload = if sizes.is_empty() {
            Bytes::new()
        } else {
            Append { partition: u32::from(sizes[0] % 3), ..records.into() }.encode()
        };
        // The leader's clock can be wrong: here it goes back every few entries.
        Entry { time_ms: 1_000 + index * 7 - index % 5 * 20, ..entry(self.model.term, index, kind, payload) }
    }

    /// The state after the first `count` entries.
    fn state_after(&self, count: usize) -> Checkpoint {
        let mut checkpoint = Checkpoint::default();
        for entry in &self.model.entries[..count] {
            checkpoint.apply(entry).unwrap();
        }
        checkpoint
    }

    /// Opens the log again, and checks that its length is within the limits. The model takes over this length.
    fn recover(&mut self, shortest: usize, longest: usize) {
        self.opened = None;
        let opened = reopen(&self.disk, &self.config).unwrap_or_else(|error| panic!("{error}"));
        let found = opened.recovered.last.map_or(0, |last| last.index as usize + 1);
        assert!((shortest..=longest).contains(&found), "{found} entries found, {shortest}..={longest} may be");
        assert!(opened.recovered.committed.map(|id| id.index) <= self.model.committed);
        let checkpoint = &opened.recovered.checkpoint;
        assert!(checkpoint.last.map(|id| id.index) <= opened.recovered.committed.map(|id| id.index));
        assert_eq!(*checkpoint, self.state_after(checkpoint.next_index() as usize));
        self.model.entries.truncate(found);
        self.model.synced = found;
        // The writer does not remember the committed index over a restart.
        self.model.committed = opened.recovered.committed.map(|id| id.index);
        self.opened = Some(opened);
        self.check();
    }

    fn check(&mut self) {
        let checkpoint = self.state_after(self.model.entries.len());
        let opened = self.opened.as_ref().unwrap();
        let first = opened.reader.first_index();
        assert!(first <= self.model.purgeable);
        assert_eq!(opened.writer.last(), self.model.entries.last().map(|entry| entry.id));
        let read = opened.reader.entries(first, u64::MAX, usize::MAX).unwrap();
        assert_eq!(read.len(), self.model.entries.len() - first as usize);
        let mut before = self.state_after(first as usize);
        let mut records = [const { Vec::new() }; 3];
        for (read, entry) in read.iter().zip(&self.model.entries[first as usize..]) {
            let placement = before.state.decide(entry).unwrap().placement;
            before.apply(entry).unwrap();
            assert_eq!((read.id, read.kind, &read.payload), (entry.id, entry.kind, &entry.payload));
            assert_eq!(read.time_ms, before.state.time_ms);
            if placement.count > 0 {
                let written = Append::decode(&entry.payload).unwrap().batch.records(0).unwrap();
                records[placement.partition as usize].extend(
                    (placement.first_offset..)
                        .zip(written.iter_from(0).map(|it| written.bytes().slice_ref(it.unwrap().value.unwrap()))),
                );
            }
        }
        assert_eq!(before, checkpoint);
        for (partition, records) in checkpoint.state.topics.partitions().zip(records) {
            for (at, (offset, _)) in records.iter().enumerate() {
                let count = if at == 0 { records.len() } else { 2.min(records.len() - at) };
                let found =
                    opened.reader.values(partition.id, *offset, partition.next_offset, count, usize::MAX).unwrap();
                let found: Vec<_> = found.into_iter().map(|it| (it.offset, it.bytes)).collect();
                assert_eq!(found, records[at..at + count]);
            }
        }
    }
}

fn cases() -> ProptestConfig {
    ProptestConfig { max_shrink_iters: 4_000, failure_persistence: None, ..ProptestConfig::default() }
}

proptest! {
    #![proptest_config(cases())]

    #[test]
    fn the_log_is_a_list_whatever_happens_to_the_machine(
        config in config(),
        steps in prop::collection::vec(step(), 1..40),
    ) {
        let mut world = World::new(config);
        for step in &steps {
            world.run(step);
        }
        world.opened = None;
        world.disk.crash_process();
        prop_assert!(verify(&world.disk, &dir()).unwrap().is_sound());
    }

    #[test]
    fn kill_9_then_restart_then_power_loss_keeps_what_the_restart_reported(
        config in config(),
        steps in prop::collection::vec(step(), 1..12),
        last in prop::collection::vec(prop::collection::vec(0..300u16, 0..4), 1..5),
        fail_sync in any::<bool>(),
        power in any::<u64>(),
    ) {
        let mut world = World::new(config);
        for step in &steps {
            world.run(step);
        }
        // A batch that is not synced, or whose sync failed. The page cache contains it in both cases.
        world.apply(&Op::Append { sizes: last, new_term: false, sync: false });
        if fail_sync {
            crate::common::fail_next_sync(&world.disk);
            prop_assert!(world.log().writer.sync().is_err());
        }
        let written = world.model.entries.len();
        world.disk.crash_process();
        world.recover(written, written);
        // All entries that the restart reported must survive the power loss.
        world.opened = None;
        world.disk.power_loss(power);
        world.recover(written, written);
    }
}
