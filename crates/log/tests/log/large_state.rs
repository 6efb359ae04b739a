//! A log whose checkpoints are large: offset tables with several blocks, growing segments, and deferred writes.

use crate::common::{append, dir, reopen, stores, tiny, values};
use crate::partitions::{config, write};
use seedlog_log::{Config, OpenedLog, verify};
use seedlog_records::{Batch, Builder, Compression};
use seedlog_runtime::disk::{Disk, OpenMode, SimDisk};
use seedlog_state::Command;
use seedlog_state::entry::{Append, EntryKind};
use seedlog_state::settings::TopicChange;
use std::path::PathBuf;

const PARTITIONS: u32 = 200;

/// Entry 0 creates the partitions 1 to [`PARTITIONS`].
fn wide_log(disk: &SimDisk, config: &Config) -> OpenedLog {
    let mut log = reopen(disk, config).unwrap();
    let settings = TopicChange { partitions: Some(PARTITIONS), ..TopicChange::default() };
    write(&mut log, EntryKind::Command, Command::CreateTopic { name: "wide".into(), settings }.encode());
    log
}

fn write_record(log: &mut OpenedLog, partition: u32, timestamp_ms: i64) {
    write(
        log,
        EntryKind::Records,
        Append { partition, conditions: Default::default(), gap: 0, batch: batch(timestamp_ms) }.encode(),
    );
}

fn batch(timestamp_ms: i64) -> Batch {
    let mut builder = Builder::with_capacity(0);
    builder.push(timestamp_ms, None, Some(b"record"), std::iter::empty());
    builder.finish(Compression::None)
}

fn states(disk: &SimDisk) -> Vec<PathBuf> {
    stores(disk).iter().map(|store| store.with_extension("state")).collect()
}

/// The partition `n` has the entries `n` and `n` + [`PARTITIONS`].
fn two_records_in_each_partition() -> SimDisk {
    let disk = SimDisk::new(1);
    let mut log = wide_log(&disk, &config());
    for partition in (1..=PARTITIONS).chain(1..=PARTITIONS) {
        write_record(&mut log, partition, 0);
    }
    disk
}

fn assert_readable(log: &OpenedLog, partition: u32) {
    let indexes: Vec<u64> =
        log.reader.batches(partition, 0, 2, usize::MAX).unwrap().iter().map(|it| it.index).collect();
    assert_eq!(indexes, [partition, partition + PARTITIONS].map(u64::from));
}

#[test]
fn a_read_needs_no_checkpoint_and_no_segment_without_its_records() {
    let disk = two_records_in_each_partition();
    let log = reopen(&disk, &config()).unwrap();
    for state in states(&disk) {
        let file = disk.open(&state, OpenMode::ReadWrite).unwrap();
        file.set_len(file.len().unwrap() - 1).unwrap();
    }
    for (_, store) in stores(&disk).iter().enumerate().filter(|(number, _)| ![13, 33].contains(number)) {
        disk.remove(store).unwrap();
    }
    assert_readable(&log, 135);
}

#[test]
fn a_damaged_offset_table_hides_no_record() {
    for position in [16, 19, 25, 49, 70, 2500, 5000, 7200] {
        let disk = two_records_in_each_partition();
        let log = reopen(&disk, &config()).unwrap();
        for state in states(&disk).iter().skip(1).step_by(2) {
            disk.open(state, OpenMode::ReadWrite).unwrap().write_all_at(&[0x55; 36], position).unwrap();
        }
        for partition in 1..=PARTITIONS {
            assert_readable(&log, partition);
        }
    }
}

#[test]
fn a_timestamp_in_the_future_makes_only_its_own_segment_a_candidate() {
    let disk = SimDisk::new(1);
    let mut log = wide_log(&disk, &config());
    for offset in 0..55 {
        write_record(&mut log, 100, if offset == 12 { 1 << 50 } else { offset });
        // The writer must remember the timestamps of its segment.
        if offset == 14 {
            log = reopen(&disk, &config()).unwrap();
        }
    }
    let candidates = || {
        let log = reopen(&disk, &config()).unwrap();
        let partition = log.writer.state().topics.partition(100).unwrap();
        let found = log.reader.candidate_ranges(partition, &100.into(), 55, 0, 45, usize::MAX).unwrap();
        found.into_iter().map(|stretch| stretch.offsets).collect::<Vec<_>>()
    };
    assert_eq!(candidates(), [9..19, 39..49, 49..55]);

    disk.remove(&states(&disk)[3]).unwrap();
    assert_eq!(candidates(), [9..19, 19..29, 39..49, 49..55], "a recomputed file knows only the running maximum");
}

#[test]
fn a_segment_and_its_index_grow_to_eight_checkpoints_but_not_beyond_the_limit() {
    for (grown_segment_bytes_max, sizes) in [(1 << 30, 100_000..105_000), (20_000, 19_000..20_001)] {
        let disk = SimDisk::new(1);
        let config = Config { grown_segment_bytes_max, ..tiny() };
        let mut log = wide_log(&disk, &config);
        append(&mut log, &["record"; 700]);
        let bytes = disk.cached_bytes(&stores(&disk)[0]).unwrap().len();
        assert!(sizes.contains(&bytes), "{bytes}");
        assert_eq!(values(&log).len(), 700);
        assert_eq!(values(&reopen(&disk, &config).unwrap()).len(), 700);
    }
}

#[test]
fn appends_reads_and_a_restart_do_without_the_deferred_checkpoints() {
    let disk = SimDisk::new(1);
    let config = Config { deferred_checkpoint_bytes_min: 1000, ..config() };
    let mut log = wide_log(&disk, &config);
    append(&mut log, &["record"; 35]);
    assert_eq!(values(&log).len(), 35);
    drop(log.writer.purge(9).unwrap());
    assert!(!disk.exists(&states(&disk)[3]).unwrap() && !disk.exists(&dir().join("start")).unwrap());

    let mut log = reopen(&disk, &config).unwrap();
    assert_eq!(values(&log).len(), 35);
    log.writer.purge(9).unwrap().remove().unwrap();
    assert_eq!(values(&reopen(&disk, &config).unwrap()).len(), 26);
}

#[test]
fn a_deferred_checkpoint_does_not_outlive_the_truncation_of_its_segment() {
    let disk = SimDisk::new(1);
    let mut log = wide_log(&disk, &Config { deferred_checkpoint_bytes_min: 1000, ..config() });
    append(&mut log, &["record"; 12]);
    let deferred = log.writer.take_deferred().unwrap();
    log.writer.truncate_from(5).unwrap();
    deferred.finish().unwrap();
    assert!(verify(&disk, &dir()).unwrap().is_sound());
}

#[test]
fn a_lost_newest_segment_is_noticed_after_a_power_loss_without_its_deferred_checkpoint() {
    for power_seed in 0..50 {
        let disk = SimDisk::new(1);
        let config = Config { deferred_checkpoint_bytes_min: 1000, ..config() };
        let mut log = wide_log(&disk, &config);
        append(&mut log, &["record"; 12]);
        drop(log);

        disk.power_loss(power_seed);
        disk.lose(stores(&disk).last().unwrap());

        assert!(reopen(&disk, &config).is_err(), "synced entries are silently lost with the seed {power_seed}");
    }
}
