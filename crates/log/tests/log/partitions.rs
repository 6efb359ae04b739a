//! Several partitions share the segments: reads, retention and purges.

use crate::common::{entry, reopen, stores, tiny};
use bytes::Bytes;
use seedlog_log::{Config, LiveRange, OpenedLog};
use seedlog_runtime::disk::{Disk, OpenMode, SimDisk};
use seedlog_state::Command;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::{Append, EntryKind};
use seedlog_state::producers::ProducerSequence;
use seedlog_state::settings::TopicChange;
use seedlog_state::topics::PartitionState;

const THIN: u32 = 1;
const EXTENTS_MAX: usize = 25_000;
const LAST: u64 = 60;

/// Each segment has ten entries, and recovery checks only the last two.
pub fn config() -> Config {
    Config { segment_bytes_max: 1 << 20, index_rows_max: 10, start_check_bytes_max: 0, ..tiny() }
}

pub fn write(log: &mut OpenedLog, kind: EntryKind, payload: Bytes) {
    let index = log.reader.next_index();
    log.writer.write(&[entry(1, index, kind, payload)]).unwrap();
    log.writer.sync().unwrap();
    log.writer.set_committed(index);
}

/// The entries 1 to [`LAST`] have one record each, whose value is the index. The topic `thin` has four of them.
fn two_topics() -> (SimDisk, OpenedLog) {
    let disk = SimDisk::new(1);
    let mut log = reopen(&disk, &config()).unwrap();
    write(
        &mut log,
        EntryKind::Command,
        Command::CreateTopic { name: "thin".into(), settings: TopicChange::default() }.encode(),
    );
    for index in 1..=LAST {
        let partition = u32::from([2, 7, 35, 36].contains(&index));
        write(&mut log, EntryKind::Records, Append { partition, ..vec![format!("{index:02}").into()].into() }.encode());
    }
    (disk, log)
}

fn partition(log: &OpenedLog, id: u32) -> PartitionState {
    *log.writer.state().topics.partition(id).unwrap()
}

#[test]
fn a_row_with_a_wrong_partition_or_offset_neither_hides_a_record_nor_gives_another_one() {
    for (row, field, value) in (0..10).flat_map(|row| [(row, 4, 0), (row, 4, 1), (row, 8, 0), (row, 8, 9), (row, 0, 0)])
    {
        let (disk, _) = two_topics();
        let index = disk.open(&stores(&disk)[0].with_extension("index"), OpenMode::ReadWrite).unwrap();
        index.write_all_at(&[value, 0, 0, 0], row * 16 + field).unwrap();
        let log = reopen(&disk, &config()).unwrap();
        let read = log.reader.values(THIN, 0, 4, 9, usize::MAX).unwrap();
        assert_eq!(read.iter().map(|it| &it.bytes).collect::<Vec<_>>(), ["02", "07", "35", "36"], "{row} {field}");
    }
}

#[test]
fn an_age_or_a_time_cuts_each_partition_at_its_own_records() {
    let (_, log) = two_topics();
    for (index, offset) in [(0, 0), (2, 0), (3, 1), (20, 2), (35, 2), (36, 3), (LAST + 1, 4)] {
        assert_eq!(
            log.reader.trim_point_by_age(&partition(&log, THIN), &THIN.into(), index).unwrap(),
            offset,
            "{index}"
        );
        assert_eq!(log.reader.offset_at(THIN, 0..4, index * 10).unwrap(), offset, "{index}");
    }
}

#[test]
fn a_size_limit_counts_only_its_partition_and_keeps_at_least_its_size() {
    let (_, log) = two_topics();
    let record_bytes = partition(&log, THIN).appended_bytes / 4;
    let point = |id, records| {
        log.reader.trim_point_by_size(&partition(&log, id), &id.into(), LAST, records * record_bytes).unwrap()
    };
    assert_eq!([4, 3, 2, 1].map(|records| point(THIN, records)), [0, 0, 2, 2]);
    assert_eq!([56, 21, 20, 5, 1].map(|records| 56 - point(0, records)), [56, 21, 21, 11, 1]);
}

#[test]
fn a_segment_goes_when_no_topic_needs_it_and_the_records_that_keep_it_are_known() {
    let (_, mut log) = two_topics();
    let mut after = |command: Command| {
        write(&mut log, EntryKind::Command, command.encode());
        let topics = &log.writer.state().topics;
        let start = log.reader.checkpoint_for_trim(topics, LAST).unwrap().map(|start| start.next_index());
        let live_ranges = log.reader.space(topics, LAST, EXTENTS_MAX, &mut Default::default()).unwrap().live_ranges;
        (start, live_ranges.into_iter().map(|need| (need.partition, need.offsets)).collect::<Vec<_>>())
    };
    assert_eq!(after(Command::Trim(vec![(0, 5)])), (None, vec![(0, 5..7), (THIN, 0..2)]));
    assert_eq!(after(Command::Trim(vec![(0, 50), (THIN, 1)])), (None, vec![(THIN, 1..2)]));
    assert_eq!(after(Command::Trim(vec![(THIN, 2)])).0, Some(30));
    assert_eq!(after(Command::DeleteTopic { topic: THIN }).0, Some(50));
}

/// Relocates the live records of the oldest segment, and purges, until the first `until` entries are gone.
fn relocate(log: &mut OpenedLog, until: u64, bytes_max: usize) {
    while log.reader.first_index() < until {
        let topics = log.writer.state().topics.clone();
        let index = log.reader.next_index() - 1;
        if let Some(start) = log.reader.checkpoint_for_trim(&topics, index).unwrap() {
            log.writer.purge(start.next_index() - 1).unwrap().remove().unwrap();
            continue;
        }
        let need =
            log.reader.space(&topics, index, EXTENTS_MAX, &mut Default::default()).unwrap().live_ranges.remove(0);
        let (relocation, body) = log.reader.relocation(&topics, need, None, bytes_max).unwrap();
        write(log, EntryKind::Command, relocation.payload(&body));
    }
}

#[test]
fn relocated_records_keep_their_offsets_and_times_also_after_a_second_relocation_and_a_restart() {
    let read = |log: &OpenedLog| {
        let location = log.writer.state().topics.location(THIN);
        let mut values = Vec::new();
        while values.len() < 3 {
            values.extend(log.reader.values(location.clone(), 1 + values.len() as u64, 4, 9, usize::MAX).unwrap());
        }
        let by_time = [0, 70, 71, 360, 361].map(|ms| log.reader.offset_at(location.clone(), 1..4, ms).unwrap());
        let by_age =
            [8, 36].map(|index| log.reader.trim_point_by_age(&partition(log, THIN), &location, index).unwrap());
        (values, by_time, by_age)
    };
    for bytes_max in [1, 1 << 20] {
        let (disk, mut log) = two_topics();
        write(&mut log, EntryKind::Command, Command::Trim(vec![(0, 56), (THIN, 1)]).encode());
        let before = read(&log);
        for until in [10, 60, 70, 90] {
            for _ in 0..20 {
                write(&mut log, EntryKind::Command, Command::CountTime { term: 1, ms: 1 }.encode());
            }
            relocate(&mut log, until, bytes_max);
            assert_eq!(read(&log), before, "{until}");
            assert_eq!(read(&reopen(&disk, &config()).unwrap()), before, "{until}");
        }
    }
}

#[test]
fn a_size_limit_deletes_an_extent_only_if_its_size_remains() {
    let (_, mut log) = two_topics();
    let record_bytes = partition(&log, THIN).appended_bytes / 4;
    write(&mut log, EntryKind::Command, Command::Trim(vec![(0, 56)]).encode());
    for _ in 0..20 {
        write(&mut log, EntryKind::Command, Command::CountTime { term: 1, ms: 1 }.encode());
    }
    relocate(&mut log, LAST, 1 << 20);
    // The offsets 0..2 and 2..4 are two extents.
    let points = [3, 2].map(|records| {
        let location = log.writer.state().topics.location(THIN);
        let index = log.reader.next_index() - 1;
        log.reader.trim_point_by_size(&partition(&log, THIN), &location, index, records * record_bytes).unwrap()
    });
    assert_eq!(points, [0, 2]);
}

#[test]
fn a_relocated_batch_does_not_keep_the_rest_of_its_extent_in_memory() {
    let (_, mut log) = two_topics();
    for bytes in [17_000, 17_000, 100, 500_000] {
        write(&mut log, EntryKind::Records, Append { partition: THIN, ..vec![vec![0; bytes].into()].into() }.encode());
    }
    let until = log.reader.next_index();
    write(&mut log, EntryKind::Command, Command::Trim(vec![(0, 56), (THIN, 4)]).encode());
    for _ in 0..20 {
        write(&mut log, EntryKind::Command, Command::CountTime { term: 1, ms: 1 }.encode());
    }
    relocate(&mut log, until, 1 << 20);
    let read = log.reader.batches(log.writer.state().topics.location(THIN), 4, 8, 60_000).unwrap();
    assert_eq!(read.iter().map(|stored| stored.batch.bytes().is_unique()).collect::<Vec<_>>(), [true; 3]);
    assert_eq!(read[0].index, LAST + 1);
}

#[test]
fn damage_in_a_deleted_record_of_an_extent_neither_hides_the_others_nor_stops_their_relocation() {
    let (disk, mut log) = two_topics();
    for value in ["damaged", "sound"] {
        write(&mut log, EntryKind::Records, Append { partition: THIN, ..vec![value.into()].into() }.encode());
    }
    write(&mut log, EntryKind::Command, Command::Trim(vec![(0, 56), (THIN, 4)]).encode());
    let move_all = |log: &mut OpenedLog| {
        let until = log.reader.next_index();
        for _ in 0..20 {
            write(log, EntryKind::Command, Command::CountTime { term: 1, ms: 1 }.encode());
        }
        relocate(log, until, 1 << 20);
    };
    move_all(&mut log);
    write(&mut log, EntryKind::Command, Command::Trim(vec![(THIN, 5)]).encode());
    let damage = |store: &_| {
        let file = disk.open(store, OpenMode::ReadWrite).unwrap();
        let mut bytes = vec![0; file.len().unwrap() as usize];
        file.read_exact_at(&mut bytes, 0).unwrap();
        bytes.windows(7).position(|it| it == b"damaged").map(|at| file.write_all_at(b"?", at as u64).unwrap())
    };
    assert_eq!(stores(&disk).iter().filter_map(|store| damage(store)).count(), 1);
    for _ in 0..2 {
        let location = log.writer.state().topics.location(THIN);
        assert_eq!(log.reader.values(location, 5, 6, 9, usize::MAX).unwrap()[0].bytes, "sound");
        move_all(&mut log);
    }
}

#[test]
fn a_read_fails_only_at_the_damaged_offset() {
    for is_relocated in [false, true] {
        let (disk, mut log) = two_topics();
        for value in ["damaged", "sound"] {
            write(&mut log, EntryKind::Records, Append { partition: THIN, ..vec![value.into()].into() }.encode());
        }
        let until = log.reader.next_index();
        write(&mut log, EntryKind::Command, Command::Trim(vec![(0, 56)]).encode());
        for _ in 0..20 {
            write(&mut log, EntryKind::Command, Command::CountTime { term: 1, ms: 1 }.encode());
        }
        if is_relocated {
            relocate(&mut log, until, 1 << 20);
        }
        for store in stores(&disk) {
            let bytes = disk.cached_bytes(&store).unwrap();
            if let Some(position) = bytes.windows(7).position(|it| it == b"damaged") {
                disk.open(&store, OpenMode::ReadWrite).unwrap().write_all_at(b"?", position as u64).unwrap();
            }
        }

        let location = log.writer.state().topics.location(THIN);
        let count = |from| log.reader.read(&location, from..6, 9, usize::MAX).map(|it| it.next_offset - from).ok();
        assert_eq!([0, 4, 5].map(count), [Some(4), None, Some(1)], "relocated: {is_relocated}");
    }
}

/// Seed 1440289: a purge came before the seal of the relocation. A bit flipped, and the next start took the only copy
/// of the records for a torn tail.
#[test]
fn damage_in_a_relocation_is_no_torn_tail_once_the_old_segment_is_gone() {
    let (disk, mut log) = two_topics();
    write(&mut log, EntryKind::Records, Append { partition: THIN, ..vec!["the only copy".into()].into() }.encode());
    let until = log.reader.next_index();
    write(&mut log, EntryKind::Command, Command::Trim(vec![(0, 56), (THIN, 4)]).encode());
    for _ in 0..20 {
        write(&mut log, EntryKind::Command, Command::CountTime { term: 1, ms: 1 }.encode());
    }
    relocate(&mut log, until, 1 << 20);
    let store = stores(&disk).pop().unwrap();
    let position = crate::common::position_of(&disk, &store, "the only copy");
    disk.crash_process();
    disk.corrupt(&store, position, 1);
    assert!(matches!(reopen(&disk, &config()), Err(seedlog_log::OpenError::Damaged(_))));
}

#[test]
fn a_log_that_begins_after_old_records_and_lacks_their_relocation_names_them() {
    let (disk, mut log) = two_topics();
    write(&mut log, EntryKind::Command, Command::Trim(vec![(0, 56)]).encode());
    log.writer.purge(29).unwrap().remove().unwrap();
    let dir = stores(&disk)[0].parent().unwrap().to_owned();
    assert_eq!(seedlog_log::verify(&disk, &dir).unwrap().end.unwrap().lacking, [("thin".to_owned(), 2)].into());
}

/// The first segment has 127 records of each of 100 partitions. Each round relocates one record of each partition.
#[test]
fn a_small_last_extent_is_relocated_again_with_the_next_records_once_half_of_the_extents_are_used() {
    let roomy = Config { index_rows_max: 12_701, segment_bytes_max: 1 << 30, ..config() };
    let mut log = reopen(&SimDisk::new(1), &roomy).unwrap();
    let write_all = |log: &mut OpenedLog, kind, payloads: Vec<Bytes>| {
        let entries: Vec<_> =
            (log.reader.next_index()..).zip(payloads).map(|(at, it)| entry(1, at, kind, it)).collect();
        log.writer.write(&entries).unwrap();
        log.writer.sync().unwrap();
    };
    let live_ranges = |log: &OpenedLog| {
        let topics = &log.writer.state().topics;
        let last = log.reader.next_index() - 1;
        log.reader.space(topics, last, EXTENTS_MAX, &mut Default::default()).unwrap().live_ranges
    };
    let relocate = |log: &mut OpenedLog, live_ranges: Vec<LiveRange>, bytes_max| {
        let read = |need| log.reader.relocation(&log.writer.state().topics, need, None, bytes_max).unwrap();
        let payloads = live_ranges.into_iter().map(read).map(|(relocation, body)| relocation.payload(&body)).collect();
        write_all(log, EntryKind::Command, payloads);
    };
    let settings = TopicChange { partitions: Some(100), ..TopicChange::default() };
    write(&mut log, EntryKind::Command, Command::CreateTopic { name: "wide".into(), settings }.encode());
    let record = |at: u32| Append { partition: 1 + at % 100, ..vec![Bytes::new()].into() }.encode();
    write_all(&mut log, EntryKind::Records, (0..12_700).map(record).collect());
    for round in 0..126 {
        let live_ranges = live_ranges(&log);
        assert_eq!(live_ranges[0].offsets, round..127);
        relocate(&mut log, live_ranges, 1);
    }
    let merged = live_ranges(&log);
    assert_eq!(merged[0].offsets, 125..127);
    relocate(&mut log, merged, 1 << 20);
    assert_eq!((log.writer.state().topics.extent_count(), live_ranges(&log)), (12_600, Vec::new()));
}

/// The encoding follows from the declarations of the state's types, so it can change by mistake.
#[test]
fn the_bytes_of_a_checkpoint_change_only_with_the_data_format() {
    let (_, mut log) = two_topics();
    let mut append = Append::from(vec![Bytes::new()]);
    append.batch = append.batch.with_producer(Some(ProducerSequence { id: 9, epoch: 2, sequence: 0 }));
    write(&mut log, EntryKind::Command, Command::RegisterProducer { id: 9 }.encode());
    write(&mut log, EntryKind::Records, append.encode());
    write(&mut log, EntryKind::Command, Command::Trim(vec![(THIN, 3)]).encode());
    write(&mut log, EntryKind::Command, Command::CountTime { term: 1, ms: 8 }.encode());
    let checkpoint = Checkpoint { last: log.writer.last(), state: log.writer.state().clone(), ..Default::default() };
    assert_eq!(seedlog_log::format::crc32c(&checkpoint.encode()), 3_936_629_113);
}
