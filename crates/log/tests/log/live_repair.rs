//! Repairs of a log in use: the files are damaged under the reader and the writer, a scrub finds the damage, and the
//! segment is replaced.

use crate::common::{append, crash_after, dir, position_of, position_stride, reopen, stores, tiny, values};
use seedlog_log::{OpenError, OpenedLog, Scrub, ScrubOutcome, SegmentCondition, SegmentRepairer, verify};
use seedlog_runtime::disk::{Disk, OpenMode, SimDisk};
use seedlog_state::entry::Entry;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const VALUES: usize = 14;

struct InUse {
    disk: SimDisk,
    opened: OpenedLog,
    repairer: SegmentRepairer,
}

fn in_use() -> InUse {
    let disk = SimDisk::new(1);
    let mut opened = reopen(&disk, &tiny()).unwrap();
    for n in 0..VALUES {
        append(&mut opened, &[&format!("value {n}")]);
        opened.writer.set_committed(n as u64);
    }
    opened.writer.seal().unwrap();
    let repairer = SegmentRepairer::new(Arc::new(disk.clone()), dir(), tiny(), opened.reader.clone());
    assert!(stores(&disk).len() > 2 && opened.reader.next_index() == VALUES as u64);
    InUse { disk, opened, repairer }
}

fn all_values() -> Vec<String> {
    (0..VALUES).map(|n| format!("value {n}")).collect()
}

fn peer() -> BTreeMap<u64, Entry> {
    let entries = in_use().opened.reader.entries(0, u64::MAX, usize::MAX).unwrap();
    entries.into_iter().map(|entry| (entry.id.index, entry)).collect()
}

impl InUse {
    /// Runs a whole scrub. Returns one index per damaged segment.
    fn scrub(&self, bytes_max: usize) -> Vec<u64> {
        let mut scrub = Scrub::new(self.repairer.clone());
        let mut unsound = Vec::new();
        for _ in 0..10_000 {
            match scrub.step(bytes_max) {
                ScrubOutcome::Sound { .. } => {}
                ScrubOutcome::Damaged { index } => unsound.push(index),
                ScrubOutcome::End => return unsound,
            }
        }
        panic!("it comes to no end");
    }

    /// Repairs the segment that contains the entry `index`, as a node does. Returns the number of copies it needed.
    fn repair(&mut self, index: u64, peer: &BTreeMap<u64, Entry>) -> Result<usize, String> {
        for _ in 0..3 {
            match self.repairer.examine(index).map_err(|error| error.to_string())? {
                SegmentCondition::Gone => return Ok(0),
                SegmentCondition::Open => self.opened.writer.close(index).map_err(|error| error.to_string())?,
                SegmentCondition::Sound(same) => {
                    return self.opened.writer.adopt(&same).map(|_| 0).map_err(|error| error.to_string());
                }
                SegmentCondition::Damaged(damaged) => {
                    let missing = damaged.missing();
                    let copies: BTreeMap<u64, Entry> = missing
                        .iter()
                        .flat_map(|gap| peer.range(gap.from..gap.to))
                        .map(|(k, v)| (*k, v.clone()))
                        .collect();
                    let repaired = damaged.rewrite(&copies).map_err(|error| error.to_string())?;
                    assert!(self.opened.writer.adopt(&repaired).map_err(|error| error.to_string())?);
                    return Ok(copies.len());
                }
            }
        }
        panic!("it stays open");
    }

    /// The log must serve all values, accept new ones, and open again without damage.
    fn check_repaired(mut self, what: &str) {
        assert_eq!(values(&self.opened), all_values(), "{what}");
        assert_eq!(self.scrub(4096), [0_u64; 0], "{what}");
        append(&mut self.opened, &["one more"]);
        // The old seal was the end of the log. Damage in it shows only now that a batch follows.
        for index in self.scrub(4096) {
            assert_eq!(self.repair(index, &BTreeMap::new()), Ok(0), "{what}");
        }
        self.opened.writer.seal().unwrap();
        drop(self.opened);
        self.disk.crash_process();
        let report = verify(&self.disk, &dir()).unwrap();
        assert!(report.is_sound() && report.torn.is_none(), "{what}: {report:?}");
        let wanted: Vec<String> = all_values().into_iter().chain(["one more".to_owned()]).collect();
        assert_eq!(values(&reopen(&self.disk, &tiny()).unwrap()), wanted, "{what}");
    }
}

fn files(disk: &SimDisk) -> Vec<PathBuf> {
    stores(disk).iter().flat_map(|store| [store.clone(), store.with_extension("state")]).collect()
}

#[test]
fn a_log_that_is_as_it_was_is_read_to_its_end_and_nothing_is_found() {
    let log = in_use();
    for bytes_max in [1, 64, 100, 4096] {
        assert_eq!(log.scrub(bytes_max), [0_u64; 0]);
    }
}

#[test]
fn damage_in_a_newest_segment_without_entries_is_found_and_repaired() {
    for kind in ["store", "state"] {
        let mut log = in_use();
        log.opened.writer.close(VALUES as u64 - 1).unwrap();
        log.disk.corrupt(&stores(&log.disk).last().unwrap().with_extension(kind), 10, 0x10);
        assert_eq!(log.scrub(200), [VALUES as u64], "{kind}");
        assert_eq!(log.repair(VALUES as u64, &BTreeMap::new()), Ok(0), "{kind}");
        log.check_repaired(kind);
    }
}

#[test]
fn a_flipped_bit_anywhere_is_found_and_repaired_under_the_reader() {
    let peer = peer();
    let mut found = 0;
    let mut needless = 0;
    for file in files(&in_use().disk) {
        let length = in_use().disk.cached_bytes(&file).unwrap().len() as u64;
        for position in (0..length).step_by(3 * position_stride()) {
            let mut log = in_use();
            let what = format!("{} at {position}", file.display());
            log.disk.corrupt(&file, position, 0x10);
            let unsound = log.scrub(200);
            match *unsound {
                // The flipped bit is in unused bytes, in the zeros written ahead, or in the seal at the end of a closed
                // store.
                [] => needless += 1,
                [index] => {
                    found += 1;
                    log.repair(index, &peer).unwrap();
                }
                _ => panic!("{what}: {unsound:?}"),
            }
            log.check_repaired(&what);
        }
    }
    assert!(found > 500 / position_stride() && needless < found / 3, "{found} found, {needless} not");
}

#[test]
fn a_store_that_is_gone_or_cut_short_is_put_back() {
    let peer = peer();
    for store in stores(&in_use().disk) {
        let mut log = in_use();
        log.disk.remove(&store).unwrap();
        let unsound = log.scrub(4096);
        assert_eq!(unsound.len(), 1, "without {}", store.display());
        assert!(log.repair(unsound[0], &peer).unwrap() > 0);
        log.check_repaired(&format!("without {}", store.display()));

        let mut log = in_use();
        let file = log.disk.open(&store, OpenMode::ReadWrite).unwrap();
        file.set_len(200).unwrap();
        let unsound = log.scrub(4096);
        assert_eq!(unsound.len(), 1, "{} cut", store.display());
        log.repair(unsound[0], &peer).unwrap();
        log.check_repaired(&format!("{} cut", store.display()));
    }
}

/// Damages the payload of the entry with this value. Its header stays sound, and shows which copy is right.
fn damage(log: &InUse, value: &str) -> PathBuf {
    let holds = |store: &PathBuf| {
        let bytes = log.disk.cached_bytes(store).unwrap();
        bytes.windows(value.len()).any(|window| window == value.as_bytes())
    };
    let store = stores(&log.disk).into_iter().find(holds).unwrap();
    log.disk.corrupt(&store, position_of(&log.disk, &store, value), 1);
    store
}

fn examine(log: &InUse, index: u64) -> Box<seedlog_log::DamagedSegment> {
    match log.repairer.examine(index).unwrap() {
        SegmentCondition::Damaged(damaged) => damaged,
        _ => panic!("entry {index} is well"),
    }
}

#[test]
fn a_copy_that_differs_from_the_lost_entries_is_refused_and_changes_nothing() {
    let log = in_use();
    damage(&log, "value 1");
    let mut copies = peer();
    copies.insert(1, crate::common::records(1, 1, &["value X"]));
    let before = log.disk.cached_bytes(&stores(&log.disk)[0]);
    assert!(matches!(examine(&log, 1).rewrite(&copies), Err(OpenError::BadCopy { .. })));
    assert!(matches!(examine(&log, 1).rewrite(&BTreeMap::new()), Err(OpenError::BadCopy { .. })));
    assert_eq!(log.disk.cached_bytes(&stores(&log.disk)[0]), before);
}

#[test]
fn a_segment_that_was_cut_meanwhile_is_not_put_back() {
    let mut log = in_use();
    damage(&log, "value 1");
    let repaired = examine(&log, 1).rewrite(&peer()).unwrap();
    log.opened.writer.truncate_from(1).unwrap();
    assert!(!log.opened.writer.adopt(&repaired).unwrap());
    append(&mut log.opened, &["another"]);
    assert_eq!(values(&log.opened), ["value 0", "another"]);
}

/// Seed 795919747: a truncation removed later segments before it had checked the one that it keeps.
#[test]
fn a_truncation_at_damaged_entries_fails_and_removes_no_file() {
    let mut log = in_use();
    damage(&log, "value 0");
    let before = stores(&log.disk);
    assert!(log.opened.writer.truncate_from(1).is_err());
    assert_eq!(stores(&log.disk), before);
}

#[test]
fn a_segment_that_was_purged_meanwhile_is_not_put_back() {
    let mut log = in_use();
    damage(&log, "value 1");
    let repaired = examine(&log, 1).rewrite(&peer()).unwrap();
    log.opened.writer.purge(7).unwrap().remove().unwrap();
    assert!(!log.opened.writer.adopt(&repaired).unwrap());
    assert!(matches!(log.repairer.examine(1).unwrap(), SegmentCondition::Gone));
}

#[test]
fn a_reader_of_the_old_files_is_not_disturbed() {
    let mut log = in_use();
    damage(&log, "value 1");
    assert!(log.opened.reader.values(0, 1, 2, 1, 100).is_err());
    let reader = log.opened.reader.clone();
    log.repair(1, &peer()).unwrap();
    assert_eq!(&reader.values(0, 1, 2, 1, 100).unwrap()[0].bytes[..], b"value 1");
}

#[test]
fn the_power_may_go_at_any_step() {
    let peer = peer();
    let mut steps = 0;
    for value in ["value 1", "value 13"] {
        for operations in 0..200 {
            let mut log = in_use();
            let store = damage(&log, value);
            let index = if value == "value 1" { 1 } else { 13 };
            crash_after(&log.disk, operations);
            let repaired = log.repair(index, &peer);
            if !log.disk.is_down() {
                assert!(repaired.is_ok(), "{repaired:?}");
                break;
            }
            steps += 1;
            drop(log.opened);
            log.disk.power_loss(operations);
            repair_at_start(&log.disk, &peer, &store);
            assert_eq!(values(&reopen(&log.disk, &tiny()).unwrap()), all_values(), "{value}, {operations}");
        }
    }
    assert!(steps > 15, "{steps}");
}

fn repair_at_start(disk: &SimDisk, peer: &BTreeMap<u64, Entry>, damaged: &Path) {
    for _ in 0..3 {
        match reopen(disk, &tiny()) {
            Ok(_) => return disk.crash_process(),
            Err(error) => {
                assert!(error.to_string().contains("damaged"), "{}: {error}", damaged.display());
                let plan = seedlog_log::RepairPlan { copies: peer.clone(), ..Default::default() };
                seedlog_log::repair(disk, &dir(), &tiny(), &plan).unwrap();
            }
        }
    }
    panic!("it does not open");
}

/// Seed 3460819: the scrub stopped at the last entry of a segment, before its seals.
#[test]
fn the_scrub_finds_a_damaged_seal_that_a_start_would_take_for_damage() {
    let mut log = in_use();
    let store = stores(&log.disk).pop().unwrap();
    log.opened.writer.seal().unwrap();
    log.opened.writer.close(VALUES as u64 - 1).unwrap();
    assert_eq!(log.scrub(64), [0_u64; 0]);
    // The last seal but one.
    let position = log.disk.cached_bytes(&store).unwrap().len() as u64 - 60;
    log.disk.corrupt(&store, position, 1);
    assert!(!verify(&log.disk, &dir()).unwrap().is_sound());
    let [index] = log.scrub(64)[..] else { panic!("the scrub finds one segment") };
    assert_eq!(log.repair(index, &BTreeMap::new()), Ok(0));
    assert!(verify(&log.disk, &dir()).unwrap().is_sound());
}
