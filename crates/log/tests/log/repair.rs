//! Repairs of a log that is not open, with entries from a peer: after each kind of damage, and after a crash at each
//! step of a repair.

use crate::common::{append, crash_after, dir, entry, position_stride, records, reopen, stores, tiny, trim, values};
use seedlog_log::{
    Config, DamageReport, EntrySource, MissingEntries, OpenError, RepairPlan, compare, diagnose, repair, verify,
};
use seedlog_runtime::disk::{Disk, OpenMode, SimDisk};
use seedlog_state::entry::{Entry, EntryKind};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub const VALUES: usize = 40;

/// A sealed log of 40 records and some other entries, in about twelve segments. No process uses it.
pub fn log() -> SimDisk {
    let disk = SimDisk::new(1);
    let mut opened = reopen(&disk, &tiny()).unwrap();
    for n in 0..VALUES {
        append(&mut opened, &[&format!("value {n}")]);
        if n % 7 == 3 {
            let index = opened.writer.last().unwrap().index + 1;
            let membership = entry(1, index, EntryKind::Membership, format!("members at {index}").into_bytes().into());
            opened.writer.write(&[membership, trim(1, index + 1, 0)]).unwrap();
            opened.writer.sync().unwrap();
        }
        opened.writer.set_committed(opened.writer.last().unwrap().index.saturating_sub(3));
    }
    opened.writer.seal().unwrap();
    assert!(stores(&disk).len() > 8);
    disk.crash_process();
    disk
}

pub fn all_values() -> Vec<String> {
    (0..VALUES).map(|n| format!("value {n}")).collect()
}

/// The entries of a peer with the same log.
pub fn peer() -> BTreeMap<u64, Entry> {
    let opened = reopen(&log(), &tiny()).unwrap();
    let entries = opened.reader.entries(0, u64::MAX, usize::MAX).unwrap();
    entries.into_iter().map(|entry| (entry.id.index, entry)).collect()
}

pub fn with(copies: BTreeMap<u64, Entry>) -> RepairPlan {
    RepairPlan { copies, ..RepairPlan::default() }
}

pub fn report(disk: &SimDisk) -> DamageReport {
    diagnose(disk, &dir(), &tiny()).unwrap()
}

/// Repairs the log as a node does: gets a few missing entries at a time, until the log opens.
pub fn repair_fully(disk: &SimDisk, peer: &BTreeMap<u64, Entry>) -> Result<Vec<String>, String> {
    for _ in 0..200 {
        match reopen(disk, &tiny()) {
            Ok(opened) => {
                let found = values(&opened);
                drop(opened);
                disk.crash_process();
                let report = verify(disk, &dir()).unwrap();
                assert!(report.is_sound(), "{report:?}");
                return Ok(found);
            }
            Err(error) => {
                let report = report(disk);
                if report.end_unknown {
                    return Err(error.to_string());
                }
                assert!(report.damaged, "no damage reported, but the log does not open: {error}");
                let mut copies = BTreeMap::new();
                for MissingEntries { from, to, anchor, .. } in &report.missing {
                    assert!(anchor.is_none_or(|anchor| peer[&anchor.index].id == anchor), "{anchor:?}");
                    // Nothing remains of the last entry. Only the batch after it shows that the entry was synced.
                    let last = *to == peer.len() as u64;
                    assert!(
                        last || anchor.is_some() || Some(*to - 1) <= report.committed,
                        "{from}..{to} proven by nothing"
                    );
                    copies.extend(peer.range(*from..*to).take(4).map(|(index, entry)| (*index, entry.clone())));
                }
                repair(disk, &dir(), &tiny(), &with(copies)).unwrap();
            }
        }
    }
    panic!("the repair does not end: {:?}", report(disk));
}

pub fn segment_files(disk: &SimDisk) -> Vec<PathBuf> {
    let mut names = disk.list(&dir()).unwrap();
    names.retain(|name| ["store", "state", "index"].iter().any(|extension| name.ends_with(extension)));
    names.iter().map(|name| dir().join(name)).collect()
}

pub fn cut(disk: &SimDisk, path: &Path, length: u64) {
    let file = disk.open(path, OpenMode::ReadWrite).unwrap();
    file.set_len(length).unwrap();
    file.sync_data().unwrap();
}

pub fn remove(disk: &SimDisk, path: &Path) {
    disk.remove(path).unwrap();
    disk.sync_dir(&dir()).unwrap();
}

#[test]
fn a_flipped_bit_anywhere_is_repaired() {
    let mut repaired = 0;
    let mut unknown = 0;
    let peer = peer();
    for file in segment_files(&log()) {
        let length = log().cached_bytes(&file).unwrap().len() as u64;
        for position in (0..length).step_by(5 * position_stride()) {
            let disk = log();
            disk.corrupt(&file, position, 0x10);
            match repair_fully(&disk, &peer) {
                Ok(found) => assert_eq!(found, all_values(), "{} at {position}", file.display()),
                Err(_) => {
                    assert!(file == *stores(&disk).last().unwrap() && position < 64, "{}", file.display());
                    unknown += 1;
                    continue;
                }
            }
            repaired += 1;
        }
    }
    assert!(repaired > 500 / position_stride() && unknown > 0, "{repaired} repaired");
}

#[test]
fn a_closed_store_cut_anywhere_is_repaired() {
    let peer = peer();
    let closed = stores(&log());
    for store in &closed[..closed.len() - 1] {
        let length = log().cached_bytes(store).unwrap().len() as u64;
        for at in (0..length).step_by(11 * position_stride()) {
            let disk = log();
            cut(&disk, store, at);
            assert_eq!(repair_fully(&disk, &peer).unwrap(), all_values(), "{} cut at {at}", store.display());
        }
    }
}

#[test]
fn any_file_that_is_gone_comes_back_and_so_do_whole_segments() {
    let peer = peer();
    let stores = stores(&log());
    let (newest, closed) = stores.split_last().unwrap();
    for file in segment_files(&log()) {
        let disk = log();
        remove(&disk, &file);
        match repair_fully(&disk, &peer) {
            Ok(found) => assert_eq!(found, all_values(), "without {}", file.display()),
            Err(_) => assert_eq!(file, *newest),
        }
    }
    for at in 0..closed.len() {
        for count in 1..=closed.len() - at {
            let disk = log();
            for store in &closed[at..at + count] {
                for extension in ["closed", "state", "index", "store"] {
                    remove(&disk, &store.with_extension(extension));
                }
            }
            assert_eq!(repair_fully(&disk, &peer).unwrap(), all_values(), "without {count} from {at} on");
        }
    }
}

#[test]
fn an_unreadable_sector_is_repaired() {
    // Large enough for several sectors.
    let config = Config { segment_bytes_max: 40 << 10, index_rows_max: 60, ..tiny() };
    let disk_of = || {
        let disk = SimDisk::new(1);
        let mut opened = reopen(&disk, &config).unwrap();
        for n in 0..40 {
            append(&mut opened, &[&format!("{n} {}", "x".repeat(2000))]);
        }
        opened.writer.set_committed(39);
        opened.writer.seal().unwrap();
        disk.crash_process();
        disk
    };
    let peer = reopen(&disk_of(), &config).unwrap().reader.entries(0, u64::MAX, usize::MAX).unwrap();
    let peer: BTreeMap<u64, Entry> = peer.into_iter().map(|entry| (entry.id.index, entry)).collect();
    let first = stores(&disk_of()).remove(0);
    let length = disk_of().cached_bytes(&first).unwrap().len() as u64;
    for position in (0..length).step_by(4096) {
        let disk = disk_of();
        assert!(disk.break_sector(&first, position));
        assert!(matches!(reopen(&disk, &config), Err(OpenError::Io { .. })), "sector at {position}");
        let report = diagnose(&disk, &dir(), &config).unwrap();
        assert!(report.damaged && !report.end_unknown);
        repair(&disk, &dir(), &config, &with(peer.clone())).unwrap();
        assert_eq!(values(&reopen(&disk, &config).unwrap()).len(), 40);
    }
}

#[test]
fn a_crash_at_any_step_of_a_repair_leaves_a_log_that_can_be_repaired() {
    let peer = peer();
    let damage = |disk: &SimDisk| {
        let stores = stores(disk);
        cut(disk, &stores[1], 150);
        for extension in ["state", "index", "store"] {
            remove(disk, &stores[3].with_extension(extension));
        }
        disk.corrupt(&stores[6], 200, 0xff);
        disk.corrupt(&stores[8].with_extension("state"), 30, 0xff);
    };
    for operations in 0..1000 {
        let disk = log();
        damage(&disk);
        crash_after(&disk, operations);
        let repaired = repair(&disk, &dir(), &tiny(), &with(peer.clone()));
        if repaired.is_ok() {
            assert!(operations > 30, "only {operations} operations");
            return;
        }
        disk.disarm_crash();
        disk.power_loss(operations);
        assert_eq!(repair_fully(&disk, &peer).unwrap(), all_values(), "crashed at operation {operations}");
    }
    panic!("it never came to an end");
}

#[test]
fn a_copy_of_something_else_is_refused_and_nothing_is_changed() {
    let stores = stores(&log());
    for change in [
        |entry: &mut Entry| entry.id.term = 0,
        |entry: &mut Entry| entry.payload = records(1, 0, &["something else"]).payload,
        |entry: &mut Entry| entry.time_ms += 5,
        |entry: &mut Entry| entry.kind = EntryKind::Blank,
    ] {
        let disk = log();
        // Damage the payload of the second entry, and keep its header.
        let store = disk.cached_bytes(&stores[0]).unwrap();
        let at = store.windows(7).position(|window| window == b"value 1").unwrap() as u64;
        disk.corrupt(&stores[0], at, 1);
        let before = disk.cached_bytes(&stores[0]);
        let mut copies = peer();
        change(copies.get_mut(&1).unwrap());
        let refused = repair(&disk, &dir(), &tiny(), &with(copies));
        assert!(matches!(refused, Err(OpenError::BadCopy { .. })), "{refused:?}");
        assert_eq!(disk.cached_bytes(&stores[0]), before);
    }
}

#[test]
fn a_whole_segment_of_something_else_is_held_against_the_state_behind_it() {
    let disk = log();
    let store = stores(&disk).remove(2);
    remove(&disk, &store);
    let first_index = store.file_stem().unwrap().to_str().unwrap().parse::<u64>().unwrap();
    let mut copies = peer();
    copies.insert(first_index, records(1, first_index, &["two", "records"]));
    let refused = repair(&disk, &dir(), &tiny(), &with(copies));
    assert!(matches!(refused, Err(OpenError::BadCopy { .. })), "{refused:?}");
    assert!(!disk.exists(&store).unwrap());
}

#[test]
fn a_damaged_log_serves_its_sound_entries() {
    let disk = log();
    let peer = peer();
    let store = stores(&disk).remove(1);
    cut(&disk, &store, 150);
    let gap = report(&disk).missing.remove(0);
    assert_eq!(gap.before, Some(peer[&(gap.from - 1)].id));
    let source = EntrySource::new(Arc::new(disk), &dir(), &tiny()).unwrap();
    let mut served = Vec::new();
    let mut next = 0;
    loop {
        let entries = source.entries(next, gap.from + 3, 20).unwrap();
        let Some(last) = entries.last() else { break };
        next = last.id.index + 1;
        served.extend(entries);
    }
    assert_eq!(next, gap.from);
    assert!(served.iter().all(|entry| peer[&entry.id.index] == *entry));
    assert!(source.entries(gap.from, gap.to, 100).unwrap().is_empty());
    assert!(!source.entries(gap.to, gap.to + 2, 100).unwrap().is_empty());
    assert!(source.entries(1 << 40, 1 << 41, 100).unwrap().is_empty());
}

#[test]
fn two_logs_are_the_same_or_differ_at_the_first_entry_that_one_of_them_lacks_or_has_otherwise() {
    let compared = |change: &dyn Fn(&SimDisk)| {
        let disk = log();
        // A copy of the log in another directory.
        let other = dir().with_file_name("other");
        disk.create_dir_all(&other).unwrap();
        for path in segment_files(&disk) {
            let copy = disk.open(&other.join(path.file_name().unwrap()), OpenMode::CreateNew).unwrap();
            copy.write_all_at(&disk.cached_bytes(&path).unwrap(), 0).unwrap();
        }
        change(&disk);
        compare(&(Arc::new(disk) as Arc<dyn Disk>), &dir(), &other).unwrap()
    };
    let same = compared(&|_| {});
    assert!(same.is_same() && same.differs.is_none());
    assert_eq!(same.compared, 0..peer().len() as u64);

    let lost = compared(&|disk| cut(disk, &stores(disk)[1], 150));
    let difference = lost.differs.unwrap();
    assert!(!lost.is_same() && difference.one.is_none() && difference.other.is_some(), "{lost:?}");

    let end = peer().len() as u64;
    let uncommitted = compared(&|disk| {
        let plan = RepairPlan { end: Some(end - 2), ..RepairPlan::default() };
        repair(disk, &dir(), &tiny(), &plan).unwrap();
        let mut opened = reopen(disk, &tiny()).unwrap();
        opened.writer.write(&[entry(2, end - 2, EntryKind::Blank, Default::default())]).unwrap();
        opened.writer.sync().unwrap();
    });
    assert_eq!(uncommitted.differs.map(|difference| difference.index), Some(end - 2));
    assert!(uncommitted.is_same() && uncommitted.committed < Some(end - 2), "{uncommitted:?}");
}
