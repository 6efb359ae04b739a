//! The cost of closed segments, and what happens if their files change while a read opens them.

// The tests change files behind the log's back, and read while another thread writes.
#![allow(clippy::disallowed_methods)]

use crate::common::{append, checkpoint_in, entry, records, stores, tiny, values};
use crate::test_disk::TestDisk;
use seedlog_log::{Config, OpenedLog, ReadError, Scrub, ScrubOutcome, SegmentCondition, SegmentRepairer, open};
use seedlog_runtime::disk::{Disk, OpenMode, SimDisk};
use seedlog_state::Command;
use seedlog_state::entry::EntryKind;
use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::time::Duration;

struct Log {
    root: tempfile::TempDir,
    disk: Arc<TestDisk>,
    opened: OpenedLog,
}

fn reopen(disk: &Arc<TestDisk>, root: &Path, config: &Config) -> OpenedLog {
    open(disk.clone(), root, config.clone()).unwrap()
}

/// A log with the records "0", "1" and so on, in segments of up to six entries.
fn log_of(records: usize, config: &Config) -> Log {
    let root = tempfile::tempdir().unwrap();
    let disk = Arc::<TestDisk>::default();
    let mut opened = reopen(&disk, root.path(), config);
    for number in 0..records {
        append(&mut opened, &[&number.to_string()]);
        opened.writer.set_committed(number as u64);
    }
    opened.writer.seal().unwrap();
    Log { root, disk, opened }
}

fn numbers(to: usize) -> Vec<String> {
    (0..to).map(|number| number.to_string()).collect()
}

/// The first entry of the segment to which the file belongs. Here it is also the offset of the first record.
fn first_index(file: &Path) -> u64 {
    file.file_stem().unwrap().to_str().unwrap().parse().unwrap()
}

impl Log {
    fn files(&self, extension: &str) -> Vec<PathBuf> {
        let names = self.disk.list(self.root.path()).unwrap().into_iter();
        names.filter(|name| name.ends_with(extension)).map(|name| self.root.path().join(name)).collect()
    }

    fn repairer(&self, config: &Config) -> SegmentRepairer {
        let root = self.root.path().to_owned();
        SegmentRepairer::new(self.disk.clone(), root, config.clone(), self.opened.reader.clone())
    }
}

#[test]
fn only_a_few_closed_segments_have_open_files_and_a_start_opens_none() {
    let config = Config { open_segments_max: 3, start_check_bytes_max: 0, ..tiny() };
    let mut log = log_of(120, &config);
    assert!(log.opened.reader.segment_count() >= 20);
    assert_eq!(log.disk.open_now(), (4, 4));
    assert_eq!(values(&log.opened), numbers(120));
    assert_eq!(log.disk.open_now(), (4, 4));

    drop(log.opened);
    log.opened = reopen(&log.disk, log.root.path(), &config);
    assert_eq!(log.disk.open_now(), (1, 1));
    assert_eq!(values(&log.opened), numbers(120));
    assert_eq!(log.disk.open_now(), (4, 4));
    // The files of purged segments take up space until they are closed.
    log.opened.writer.purge(115).unwrap().remove().unwrap();
    assert!(log.disk.open_now().0 <= log.opened.reader.segment_count());
}

#[test]
fn the_scrub_leaves_a_purged_segment_at_once() {
    let mut log = log_of(60, &tiny());
    let mut scrub = Scrub::new(log.repairer(&tiny()));
    assert!(matches!(scrub.step(1), ScrubOutcome::Sound { .. }));
    log.opened.writer.purge(30).unwrap().remove().unwrap();
    log.disk.opened.lock().unwrap().clear();
    scrub.step(1);
    assert!(log.disk.opened.lock().unwrap().contains(&log.files(".store")[0]));
}

#[test]
fn a_start_reads_the_first_and_the_newest_states_and_the_scrub_reads_the_others() {
    let config = Config { start_check_bytes_max: 0, ..tiny() };
    let mut log = log_of(60, &config);
    let states: BTreeSet<PathBuf> = log.files(".state").into_iter().collect();
    let read = || {
        let opened = std::mem::take(&mut *log.disk.opened.lock().unwrap());
        opened.into_iter().filter(|path| states.contains(path)).collect::<BTreeSet<_>>()
    };
    drop(log.opened);
    read();
    log.opened = reopen(&log.disk, log.root.path(), &config);
    let newest = states.iter().rev().take(2);
    assert_eq!(read(), states.iter().take(1).chain(newest).cloned().collect());

    let mut scrub = Scrub::new(log.repairer(&config));
    while scrub.step(1 << 20) != ScrubOutcome::End {}
    assert_eq!(read(), states);
}

#[test]
fn a_state_that_is_damaged_in_use_is_computed_from_the_segment_before() {
    let config = Config { start_check_bytes_max: 0, ..tiny() };
    let mut log = log_of(60, &config);
    let states = log.files(".state");
    let sound: Vec<_> = states.iter().map(|state| std::fs::read(state).unwrap()).collect();
    // Two in a row, and the one after which the log will begin.
    for state in &states[3..5] {
        std::fs::write(state, b"damaged").unwrap();
    }
    // The trim needs the state before the repair does.
    let first_index = first_index(&states[4]);
    let mut trimmed = log.opened.writer.state().clone();
    trimmed.apply(&crate::common::trim(1, 60, first_index)).unwrap();
    let chosen = log.opened.reader.checkpoint_for_trim(&trimmed.topics, 60).unwrap().unwrap();
    assert_eq!((chosen.next_index(), chosen.decode().state.appended_records), (first_index, first_index));

    let repairer = log.repairer(&config);
    let mut scrub = Scrub::new(repairer.clone());
    let mut repaired = 0;
    loop {
        match scrub.step(1 << 20) {
            ScrubOutcome::End => break,
            ScrubOutcome::Sound { .. } => {}
            ScrubOutcome::Damaged { index } => {
                let SegmentCondition::Damaged(damaged) = repairer.examine(index).unwrap() else {
                    panic!("entry {index}")
                };
                assert_eq!(damaged.missing(), []);
                assert!(log.opened.writer.adopt(&damaged.rewrite(&BTreeMap::new()).unwrap()).unwrap());
                repaired += 1;
            }
        }
    }
    assert_eq!(repaired, 2);
    assert!(
        states
            .iter()
            .zip(sound)
            .all(|(state, sound)| checkpoint_in(&std::fs::read(state).unwrap()) == checkpoint_in(&sound))
    );
}

#[test]
fn a_segment_whose_files_are_gone_before_a_read_opens_them_is_trimmed_and_not_damaged() {
    let config = Config { start_check_bytes_max: 0, ..tiny() };
    for extension in ["store", "index"] {
        let Log { disk, opened, root } = log_of(60, &config);
        let OpenedLog { mut writer, reader, .. } = opened;
        let purge = move || writer.purge(30).unwrap().remove().unwrap();
        let first = root.path().join(format!("{:020}.{extension}", 0));
        *disk.before_open.lock().unwrap() = Some((first, Box::new(purge)));
        // The read finds the segment in the log, and the purge comes before it opens the file.
        let read = reader.values(0, 2, 60, 1, 100);
        assert!(disk.before_open.lock().unwrap().is_none());
        if extension == "store" {
            assert!(matches!(read, Err(ReadError::Trimmed { offset: 2, .. })), "{read:?}");
        }
        assert!(matches!(reader.values(0, 2, 60, 1, 100), Err(ReadError::Trimmed { offset: 2, .. })));
        assert!(matches!(reader.entries(2, 3, 100), Err(ReadError::Purged { index: 2, .. })));
    }
}

#[test]
fn a_store_that_is_gone_without_a_purge_is_damage() {
    let config = Config { start_check_bytes_max: 0, ..tiny() };
    let log = log_of(60, &config);
    let store = log.files(".store").remove(2);
    log.disk.remove(&store).unwrap();
    let index = first_index(&store);
    let Err(error) = log.opened.reader.entries(index, index + 1, 100) else { panic!("served") };
    assert_eq!(error.damaged_index(), Some(index));
    assert!(matches!(log.repairer(&config).examine(index).unwrap(), SegmentCondition::Damaged(_)));
}

#[test]
fn a_repair_waits_until_a_read_has_opened_all_files_of_the_segment() {
    let config = Config { start_check_bytes_max: 0, ..tiny() };
    let log = log_of(60, &config);
    let store = log.files(".store").remove(0);
    // Damage the payload of the first entry.
    let position = seedlog_log::format::STORE_HEADER_BYTES + 104;
    log.disk.open(&store, OpenMode::ReadWrite).unwrap().write_all_at(b"damage", position).unwrap();
    let sound = log_of(60, &config).opened.reader.entries(0, 60, usize::MAX).unwrap();
    let copies: BTreeMap<_, _> = sound.into_iter().map(|entry| (entry.id.index, entry)).collect();
    let SegmentCondition::Damaged(damaged) = log.repairer(&config).examine(0).unwrap() else { panic!("it is damaged") };
    let repaired = damaged.rewrite(&copies).unwrap();

    let OpenedLog { mut writer, reader, .. } = log.opened;
    let (done, replaced) = mpsc::channel();
    let while_opening = move || {
        std::thread::spawn(move || done.send(writer.adopt(&repaired).unwrap()));
        // The read has opened the old store, and opens the index next. The repair must not replace both meanwhile.
        assert!(replaced.recv_timeout(Duration::from_millis(50)).is_err());
        std::thread::spawn(move || assert!(replaced.recv().unwrap()));
    };
    *log.disk.before_open.lock().unwrap() = Some((store.with_extension("index"), Box::new(while_opening)));
    let read = reader.entries(0, 1, 100);
    assert!(log.disk.before_open.lock().unwrap().is_none());
    // The read may use the old files until its end. Later ones use the new files.
    assert!(matches!(read, Err(ReadError::Damaged(_))) || read.unwrap()[0] == copies[&0]);
    while reader.entries(0, 1, 100).is_err() {
        std::thread::yield_now();
    }
    assert_eq!(reader.entries(0, 60, usize::MAX).unwrap().len(), 60);
}

thread_local! {
    static ALLOCATED: Cell<isize> = const { Cell::new(0) };
}

/// Counts the bytes that each thread has allocated and not freed.
struct Counting;

#[global_allocator]
static COUNTING: Counting = Counting;

// SAFETY: the system's allocator does all the work.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATED.set(ALLOCATED.get() + layout.size() as isize);
        // SAFETY: the caller keeps the promises of this function.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        ALLOCATED.set(ALLOCATED.get() - layout.size() as isize);
        // SAFETY: as above.
        unsafe { System.dealloc(pointer, layout) }
    }
}

#[test]
fn a_small_batch_does_not_keep_the_bytes_that_were_read_after_it() {
    let mut log = log_of(0, &Config { segment_bytes_max: 8 << 20, ..tiny() });
    append(&mut log.opened, &["small", &"x".repeat(2 << 20), "small"]);
    let batches = log.opened.reader.batches(0, 0, 3, 1 << 20).unwrap();
    assert_eq!(batches.len(), 1);
    let with_the_batch = ALLOCATED.get();
    drop(batches);
    assert!(with_the_batch - ALLOCATED.get() < 1_000, "{} bytes", with_the_batch - ALLOCATED.get());
}

/// Creates a log of sparse 64 MiB segments and opens it. Returns the allocated bytes that the open log keeps.
fn kept_by_a_log_of(segments: usize) -> isize {
    const SEGMENT_BYTES: u64 = 64 << 20;
    let config = Config { index_rows_max: 1, start_check_bytes_max: 0, open_segments_max: 8, ..tiny() };
    let root = tempfile::tempdir().unwrap();
    let disk = Arc::<TestDisk>::default();
    let mut opened = reopen(&disk, root.path(), &config);
    for index in 0..segments as u64 {
        // Many topics make the states large.
        let command = Command::CreateTopic { name: format!("{:0100}", index % 100), settings: Default::default() };
        opened.writer.write(&[entry(1, index, EntryKind::Command, command.encode())]).unwrap();
        opened.writer.sync().unwrap();
        opened.writer.set_committed(index);
    }
    drop(opened);
    for name in disk.list(root.path()).unwrap().iter().filter(|name| name.ends_with(".store")) {
        disk.open(&root.path().join(name), OpenMode::ReadWrite).unwrap().set_len(SEGMENT_BYTES).unwrap();
    }
    disk.opened.lock().unwrap().clear();
    disk.opened.lock().unwrap().shrink_to_fit();

    let before = ALLOCATED.get();
    let opened = reopen(&disk, root.path(), &config);
    let paths = std::mem::take(&mut *disk.opened.lock().unwrap());
    drop(paths);
    assert_eq!(opened.reader.segment_count(), segments);
    assert!(opened.reader.bytes().unwrap() > (segments as u64 - 1) * SEGMENT_BYTES);
    ALLOCATED.get() - before
}

#[test]
fn a_closed_segment_takes_less_than_a_hundred_bytes_of_memory() {
    let few = 300;
    let many = 1_500;
    let for_each = (kept_by_a_log_of(many) - kept_by_a_log_of(few)) / (many - few) as isize;
    assert!((1..100).contains(&for_each), "{for_each} bytes for each segment");
}

/// The writer copies short payloads together, and passes long ones to the disk as they are.
#[test]
fn a_write_batch_with_short_and_long_payloads_of_each_padding_is_read_back() {
    let written: Vec<String> = (3990..4060).flat_map(|length| ["x".repeat(length), length.to_string()]).collect();
    let entries: Vec<_> = (0..).zip(&written).map(|(index, value)| records(1, index, &[value])).collect();
    let root = tempfile::tempdir().unwrap();
    let disk = Arc::<TestDisk>::default();
    let mut opened = reopen(&disk, root.path(), &tiny());
    opened.writer.write(&entries).unwrap();
    opened.writer.sync().unwrap();
    opened.writer.seal().unwrap();
    drop(opened);
    assert_eq!(values(&reopen(&disk, root.path(), &tiny())), written);
}

#[test]
fn a_closed_segment_does_not_keep_the_zeros_that_were_written_ahead() {
    let disk = SimDisk::new(1);
    let config = Config { segment_bytes_max: 8 << 10, prewrite_bytes: 8 << 10, ..tiny() };
    let mut opened = crate::common::reopen(&disk, &config).unwrap();
    // The index is full long before the store.
    append(&mut opened, &["a"; 7]);

    let lengths: Vec<usize> = stores(&disk).iter().map(|store| disk.cached_bytes(store).unwrap().len()).collect();
    assert!(matches!(lengths[..], [..=2_000, 8_192]), "{lengths:?}");
}
