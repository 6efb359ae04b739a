//! Repairs that change where the log begins or ends: the newest store is lost, or the peers have trimmed the missing
//! entries.

use crate::common::{append, crash_after, dir, reopen, stores, tiny, values};
use crate::repair::{VALUES, all_values, cut, log, peer, remove, repair_fully, report};
use seedlog_log::{Config, OpenError, RepairPlan, diagnose, repair, verify};
use seedlog_runtime::disk::SimDisk;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::{Entry, EntryId};
use std::collections::BTreeMap;
use std::path::Path;

/// Found by seed 795919747 with `--mirror`: the newest store became unreadable between the diagnosis and the repair.
#[test]
fn a_log_whose_end_cannot_be_read_is_not_repaired_and_loses_nothing() {
    let config = Config { segment_bytes_max: 40 << 10, index_rows_max: 60, ..tiny() };
    let disk_of = || {
        let disk = SimDisk::new(1);
        let mut opened = reopen(&disk, &config).unwrap();
        for n in 0..30 {
            append(&mut opened, &[&format!("{n} {}", "x".repeat(2000))]);
        }
        opened.writer.seal().unwrap();
        disk.crash_process();
        disk
    };
    let peer = reopen(&disk_of(), &config).unwrap().reader.entries(0, u64::MAX, usize::MAX).unwrap();
    let peer: BTreeMap<u64, Entry> = peer.into_iter().map(|entry| (entry.id.index, entry)).collect();
    let stores = stores(&disk_of());
    let [first, newest] = &stores[..] else { panic!("{stores:?}") };
    let written = disk_of().cached_bytes(newest).unwrap();
    let used = written.iter().rposition(|byte| *byte != 0).unwrap() as u64;
    for position in (0..used).step_by(4096) {
        let disk = disk_of();
        cut(&disk, first, 150);
        assert!(!diagnose(&disk, &dir(), &config).unwrap().end_unknown);
        assert!(disk.break_sector(newest, position));
        assert!(diagnose(&disk, &dir(), &config).unwrap().end_unknown, "sector at {position}");
        for start in [None, Some(state_after(&peer, 25))] {
            let refused =
                repair(&disk, &dir(), &config, &RepairPlan { copies: peer.clone(), start, ..RepairPlan::default() });
            assert!(matches!(refused, Err(OpenError::Io { what: "read", .. })), "{refused:?}");
        }
        assert_eq!(disk.cached_bytes(newest).unwrap(), written, "sector at {position}");
    }
}

/// A log without its newest store keeps all its other entries. After a crash during the repair, a second repair
/// completes it.
#[test]
fn a_log_without_its_newest_store_ends_where_the_repair_plan_says() {
    let newest = stores(&log()).pop().unwrap();
    let loses: [fn(&SimDisk, &Path); 2] = [remove, |disk, store| assert!(disk.corrupt(store, 20, 0xff))];
    for (lose, operations) in loses.into_iter().flat_map(|lose| (0..1000).map(move |operations| (lose, operations))) {
        let disk = log();
        let left = |disk: &SimDisk| values(&reopen(disk, &tiny()).unwrap());
        lose(&disk, &newest);
        let report = report(&disk);
        assert!(report.damaged && report.end_unknown && report.end_lost, "{report:?}");
        let plan = |end_lost| RepairPlan { end: Some(report.end), end_lost, ..RepairPlan::default() };
        assert!(matches!(repair(&disk, &dir(), &tiny(), &plan(false)), Err(OpenError::Io { .. })));
        crash_after(&disk, operations);
        let done = repair(&disk, &dir(), &tiny(), &plan(true)).is_ok();
        disk.disarm_crash();
        disk.power_loss(operations);
        if !done && reopen(&disk, &tiny()).is_err() {
            // The end may be known by now. The second repair then only writes the store again.
            let now = diagnose(&disk, &dir(), &tiny()).unwrap();
            assert!(now.end == report.end && (now.end_lost || !now.end_unknown), "{now:?}");
            repair(
                &disk,
                &dir(),
                &tiny(),
                &RepairPlan { end: Some(now.end), end_lost: now.end_lost, ..RepairPlan::default() },
            )
            .unwrap();
        }
        let left = left(&disk);
        assert!(left.len() > 30 && left.len() < VALUES && all_values().starts_with(&left), "{left:?}");
        disk.crash_process();
        assert!(verify(&disk, &dir()).unwrap().is_sound());
        if done {
            break;
        }
    }
}

#[test]
fn a_log_can_be_cut_before_entries_that_no_peer_has() {
    for gone in [EntryId { term: 1, index: 30 }, EntryId { term: 1, index: 41 }] {
        let disk = log();
        let peer = peer();
        repair(&disk, &dir(), &tiny(), &RepairPlan { end: Some(gone.index), ..RepairPlan::default() }).unwrap();
        let opened = reopen(&disk, &tiny()).unwrap();
        assert_eq!(opened.recovered.last, Some(peer[&(gone.index - 1)].id));
        let entries = opened.reader.entries(0, u64::MAX, usize::MAX).unwrap();
        assert!(entries.iter().all(|entry| peer[&entry.id.index] == *entry));
        drop(opened);
        assert!(verify(&disk, &dir()).unwrap().is_sound());
    }
}

/// Found by seed 3510031: an interrupted repair left a segment without its state, behind an incomplete one. The peers
/// send the missing entries only after the uncommitted end is cut, so the cut must not wait for them.
#[test]
fn the_end_is_cut_although_an_earlier_segment_is_incomplete() {
    let disk = log();
    let stores = stores(&disk);
    cut(&disk, &stores[2], 100);
    remove(&disk, &stores[3].with_extension("state"));
    // Each segment has more than one entry, so this is inside a segment.
    let end = stores[6].file_stem().unwrap().to_str().unwrap().parse::<u64>().unwrap() + 1;

    repair(&disk, &dir(), &tiny(), &RepairPlan { end: Some(end), ..RepairPlan::default() }).unwrap();
    repair_fully(&disk, &peer()).unwrap();
    assert_eq!(reopen(&disk, &tiny()).unwrap().recovered.last.unwrap().index, end - 1);
}

#[test]
fn entries_that_all_peers_have_trimmed_are_not_needed_any_more() {
    let peer = peer();
    let length = peer.len() as u64;
    for damaged in 0..3 {
        let damaged_log = || {
            let disk = log();
            let store = stores(&disk).remove(damaged);
            cut(&disk, &store, 150);
            disk
        };
        let gap = report(&damaged_log()).missing.remove(0);
        assert_eq!(report(&damaged_log()).end, length);
        for starts_at in gap.from + 1..length + 3 {
            let disk = damaged_log();
            // Missing entries after the new start are still needed.
            let start = state_after(&peer, starts_at.min(length));
            let start = Checkpoint { last: Some(EntryId { term: 1, index: starts_at - 1 }), ..start };
            let plan = RepairPlan { start: Some(start.clone()), ..RepairPlan::default() };
            repair(&disk, &dir(), &tiny(), &plan).unwrap();
            if starts_at < gap.to {
                assert!(reopen(&disk, &tiny()).is_err(), "from {starts_at} on");
                let copies = peer.range(starts_at..gap.to).map(|(index, entry)| (*index, entry.clone())).collect();
                repair(&disk, &dir(), &tiny(), &RepairPlan { copies, ..plan }).unwrap();
            }
            let opened = reopen(&disk, &tiny()).unwrap();
            assert_eq!(opened.reader.first_checkpoint(), start);
            assert_eq!(opened.recovered.last.map_or(0, |last| last.index + 1), starts_at.max(length));
            let entries = opened.reader.entries(starts_at, u64::MAX, usize::MAX).unwrap();
            assert!(entries.iter().all(|entry| peer[&entry.id.index] == *entry));
            assert_eq!(entries.len() as u64, length.saturating_sub(starts_at));
            drop(opened);
            assert!(verify(&disk, &dir()).unwrap().is_sound());
        }
    }
}

/// Found by seed 795922356: the first segment of a trimmed log was lost, and no other file contained the state before
/// it.
#[test]
fn the_start_of_a_trimmed_log_is_known_although_its_first_segment_is_lost() {
    let trimmed = || {
        let disk = log();
        let mut opened = reopen(&disk, &tiny()).unwrap();
        let entries = opened.reader.entries(0, u64::MAX, usize::MAX).unwrap();
        opened.writer.purge(entries[entries.len() / 2].id.index).unwrap().remove().unwrap();
        let start = opened.reader.first_checkpoint();
        drop(opened);
        disk.crash_process();
        (disk, start)
    };
    let (disk, start) = trimmed();
    assert!(start.next_index() > 0);
    let found = repair_fully(&disk, &peer()).unwrap();
    assert!(found.len() < VALUES && all_values().ends_with(&found), "{found:?}");
    let first = stores(&disk).remove(0);
    let files = ["store", "state", "index"].map(|extension| first.with_extension(extension));
    for lost in 1..1 << files.len() {
        let (disk, start) = trimmed();
        for (_, file) in files.iter().enumerate().filter(|(bit, _)| lost & 1 << bit != 0) {
            remove(&disk, file);
        }
        assert_eq!(repair_fully(&disk, &peer()).unwrap(), found, "{lost:b}");
        assert_eq!(reopen(&disk, &tiny()).unwrap().reader.first_checkpoint(), start);
    }
    for position in 0..disk.cached_bytes(&files[1]).unwrap().len() as u64 {
        let (disk, _) = trimmed();
        disk.corrupt(&files[1], position, 0x10);
        assert_eq!(repair_fully(&disk, &peer()).unwrap(), found, "the state at {position}");
    }
}

/// The state after the peer's entries before `index`.
fn state_after(peer: &BTreeMap<u64, Entry>, index: u64) -> Checkpoint {
    let mut checkpoint = Checkpoint::default();
    for entry in peer.range(..index).map(|(_, entry)| entry) {
        checkpoint.apply(entry).unwrap();
    }
    checkpoint
}
