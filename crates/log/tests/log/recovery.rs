//! Tests of recovery: one test for each state in which it can find the files.

use crate::common::{append, checkpoint_in, dir, entry, position_of, records, reopen, stores, tiny, trim, values};
use seedlog_log::{
    Config, DataDir, Identity, OpenError, OpenedLog, PurgedFiles, ReadError, atomic_file, verify, verify_data_dir,
};
use seedlog_runtime::disk::{Disk, OpenMode, SimDisk};
use seedlog_runtime::ids::{ClusterId, NodeId};
use seedlog_state::entry::{EntryId, EntryKind};
use seedlog_state::{Command, FeatureLevel};
use std::path::Path;
use std::sync::Arc;

fn log_of(given: &[&str]) -> (SimDisk, OpenedLog) {
    let disk = SimDisk::new(1);
    let mut opened = reopen(&disk, &tiny()).unwrap();
    append(&mut opened, given);
    (disk, opened)
}

fn write_unsynced(opened: &mut OpenedLog, value: &str) {
    let index = opened.writer.last().map_or(0, |last| last.index + 1);
    opened.writer.write(&[records(1, index, &[value])]).unwrap();
}

#[test]
fn an_empty_directory_becomes_an_empty_log_and_stays_one() {
    let (disk, opened) = log_of(&[]);
    assert_eq!(opened.recovered.last, None);
    for _ in 0..2 {
        disk.power_loss(3);
        let again = reopen(&disk, &tiny()).unwrap();
        assert_eq!((again.recovered.last, values(&again)), (None, vec![]));
    }
}

#[test]
fn synced_records_survive_any_power_loss_across_many_segments() {
    let given: Vec<String> = (0..40).map(|n| format!("value {n}")).collect();
    let (disk, _) = log_of(&given.iter().map(String::as_str).collect::<Vec<_>>());
    assert!(stores(&disk).len() > 5);
    for seed in 0..20 {
        disk.power_loss(seed);
        assert_eq!(values(&reopen(&disk, &tiny()).unwrap()), given);
    }
}

#[test]
fn torn_tail_is_dropped_but_the_synced_prefix_survives() {
    let mut torn = 0;
    for seed in 0..200 {
        let (disk, mut opened) = log_of(&["a", "b"]);
        write_unsynced(&mut opened, &"long".repeat(400));
        disk.power_loss(seed);
        let again = reopen(&disk, &tiny()).unwrap();
        let found = values(&again);
        assert_eq!(found[..2], ["a", "b"]);
        assert!(found.len() <= 3);
        torn += u32::from(again.recovered.torn.is_some());
    }
    assert!(torn > 20, "only {torn} of 200 power losses tore the batch");
}

#[test]
fn after_kill_9_written_entries_are_there_and_survive_the_next_power_loss() {
    for seed in 0..50 {
        let (disk, mut opened) = log_of(&["a"]);
        write_unsynced(&mut opened, "unsynced");
        disk.crash_process();
        let reopened = reopen(&disk, &tiny()).unwrap();
        assert_eq!(reopened.recovered.last, Some(EntryId { term: 1, index: 1 }));
        disk.power_loss(seed);
        assert_eq!(values(&reopen(&disk, &tiny()).unwrap()), ["a", "unsynced"]);
    }
}

#[test]
fn a_flipped_byte_anywhere_before_the_last_batch_is_refused_and_named() {
    let (disk, _opened) = log_of(&["first", "second", "third", "fourth", "fifth", "sixth", "seventh"]);
    for (offset, value) in ["first", "second", "third", "fourth", "fifth", "sixth"].iter().enumerate() {
        disk.crash_process();
        let store = stores(&disk)
            .into_iter()
            .find(|store| {
                let bytes = disk.cached_bytes(store).unwrap();
                bytes.windows(value.len()).any(|window| window == value.as_bytes())
            })
            .unwrap();
        let position = position_of(&disk, &store, value);
        disk.corrupt(&store, position, 0x20);
        let before = disk.cached_bytes(&store);
        let Err(OpenError::Damaged(damage)) = reopen(&disk, &tiny()) else { panic!("{value} flipped and not refused") };
        assert_eq!((damage.file.as_path(), damage.first_index), (store.as_path(), offset as u64));
        assert!(damage.position <= position && position < damage.position + 160, "{damage}");
        assert_eq!(disk.cached_bytes(&store), before, "a refused start changed the file");
        assert!(!verify(&disk, &dir()).unwrap().is_sound());
        disk.corrupt(&store, position, 0x20);
        assert!(reopen(&disk, &tiny()).is_ok());
    }
}

#[test]
fn a_sealed_last_batch_is_protected_too() {
    let (disk, mut opened) = log_of(&["only"]);
    opened.writer.seal().unwrap();
    assert!(!opened.writer.needs_seal());
    let store = stores(&disk).remove(0);
    let position = position_of(&disk, &store, "only");
    disk.crash_process();
    disk.corrupt(&store, position, 1);
    assert!(matches!(reopen(&disk, &tiny()), Err(OpenError::Damaged(_))));
}

#[test]
fn the_durable_committed_index_tells_damage_from_a_torn_tail() {
    let (disk, mut opened) = log_of(&["a", "b"]);
    opened.writer.set_committed(1);
    append(&mut opened, &["c"]);
    // The batch of "c" says that index 1 is committed. Damage "b", as a torn write would.
    let store = stores(&disk).remove(0);
    let position = position_of(&disk, &store, "b");
    disk.crash_process();
    let file = disk.open(&store, OpenMode::ReadWrite).unwrap();
    file.write_all_at(b"x", position).unwrap();
    file.sync_data().unwrap();
    assert!(matches!(reopen(&disk, &tiny()), Err(OpenError::Damaged(_))));
}

#[test]
fn the_index_is_rebuilt_from_the_store_alone() {
    let given = ["a", "b", "c", "d", "e", "f", "g", "h", "i"];
    for whole in [true, false] {
        let (disk, opened) = log_of(&given);
        drop(opened);
        disk.crash_process();
        for name in disk.list(&dir()).unwrap().iter().filter(|name| name.ends_with(".index")) {
            let path = dir().join(name);
            if whole {
                disk.remove(&path).unwrap();
            } else {
                let file = disk.open(&path, OpenMode::ReadWrite).unwrap();
                file.write_all_at(&[0xee; 40], 8).unwrap();
            }
        }
        assert_eq!(values(&reopen(&disk, &tiny()).unwrap()), given);
    }
}

#[test]
fn wrong_rows_of_a_segment_that_was_not_checked_at_start_are_corrected_by_the_first_read() {
    let given = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "m", "n", "o", "p", "q", "r"];
    let (disk, opened) = log_of(&given);
    drop(opened);
    disk.crash_process();
    for name in disk.list(&dir()).unwrap().iter().filter(|name| name.ends_with(".index")) {
        disk.open(&dir().join(name), OpenMode::ReadWrite).unwrap().write_all_at(&[0xee; 64], 0).unwrap();
    }
    let unchecked = Config { start_check_bytes_max: 0, ..tiny() };
    assert_eq!(values(&reopen(&disk, &unchecked).unwrap()), given);
}

#[test]
fn damage_in_a_segment_that_was_not_checked_at_start_is_never_served() {
    let given = ["first", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "m", "n", "o", "p", "q", "r"];
    let (disk, opened) = log_of(&given);
    drop(opened);
    disk.crash_process();
    let store = stores(&disk).remove(0);
    disk.corrupt(&store, position_of(&disk, &store, "first"), 1);
    let opened = reopen(&disk, &Config { start_check_bytes_max: 0, ..tiny() }).unwrap();
    let Err(ReadError::Damaged(damage)) = opened.reader.values(0, 0, 1, 1, 100) else { panic!("served") };
    assert_eq!((damage.file, damage.first_index), (store, 0));
    assert_eq!(opened.reader.values(0, 8, 9, 1, 100).unwrap()[0].bytes, "i");
}

#[test]
fn a_damaged_last_committed_entry_is_refused_before_anything_is_changed_however_far_back_it_is() {
    // The damaged segment is older than those that every start reads.
    let given = ["first", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "m", "n", "o", "p", "q", "r"];
    let (disk, mut opened) = log_of(&given[..1]);
    opened.writer.set_committed(0);
    append(&mut opened, &given[1..]);
    drop(opened);
    disk.crash_process();
    let store = stores(&disk).remove(0);
    let position = position_of(&disk, &store, "first");
    let unchecked = Config { start_check_bytes_max: 0, ..tiny() };
    disk.corrupt(&store, position, 1);
    let contents = || disk.paths().into_iter().map(|path| disk.cached_bytes(&path)).collect::<Vec<_>>();
    let before = contents();
    let Err(OpenError::Damaged(damage)) = reopen(&disk, &unchecked) else { panic!("flipped and not refused") };
    assert_eq!((damage.file, damage.first_index), (store.clone(), 0));
    assert!(contents() == before, "a refused start changed the disk");
    disk.corrupt(&store, position, 1);
    let again = reopen(&disk, &unchecked).unwrap();
    assert_eq!((values(&again).len(), again.recovered.committed), (18, Some(EntryId { term: 1, index: 0 })));
}

#[test]
fn a_lost_store_is_refused_not_taken_for_a_leftover() {
    let given = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k"];
    let count = stores(&log_of(&given).0).len();
    assert!(count > 2);
    for lost in 0..count {
        let (disk, opened) = log_of(&given);
        drop(opened);
        disk.crash_process();
        disk.remove(&stores(&disk)[lost]).unwrap();
        let Err(OpenError::DamagedFile { path, .. }) = reopen(&disk, &tiny()) else { panic!("store {lost} lost") };
        assert!(path.extension().is_some_and(|extension| extension == "store"));
    }
}

#[test]
fn a_lost_state_is_computed_again() {
    let given = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k"];
    let (disk, opened) = log_of(&given);
    drop(opened);
    disk.crash_process();
    for name in disk.list(&dir()).unwrap().iter().filter(|name| name.ends_with(".state")) {
        disk.remove(&dir().join(name)).unwrap();
    }
    assert_eq!(values(&reopen(&disk, &tiny()).unwrap()), given);
    assert_eq!(disk.list(&dir()).unwrap().iter().filter(|name| name.ends_with(".state")).count(), stores(&disk).len());
}

#[test]
fn a_lost_state_is_computed_again_also_where_nothing_else_is_checked_at_start() {
    // Recovery must read the previous segment, although it checks nothing else there.
    let given: Vec<String> = (0..40).map(|number| number.to_string()).collect();
    let given: Vec<&str> = given.iter().map(String::as_str).collect();
    let (disk, opened) = log_of(&given);
    drop(opened);
    disk.crash_process();
    let unchecked = Config { start_check_bytes_max: 0, ..tiny() };
    for store in &stores(&disk)[1..] {
        let state = store.with_extension("state");
        let bytes = disk.cached_bytes(&state);
        disk.remove(&state).unwrap();
        let opened = reopen(&disk, &unchecked).unwrap_or_else(|error| panic!("{}: {error}", state.display()));
        assert_eq!(values(&opened), given);
        assert_eq!(checkpoint_in(&disk.cached_bytes(&state).unwrap()), checkpoint_in(&bytes.unwrap()));
    }
}

#[test]
fn the_segment_before_proves_the_loss_of_the_newest_segments_with_all_their_files() {
    for (lost, loses_power) in [(1, false), (1, true), (2, false)] {
        let (disk, opened) = log_of(&["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"]);
        drop(opened);
        disk.crash_process();
        let mut kept = stores(&disk);
        if loses_power {
            disk.remove(&kept[kept.len() - 2].with_extension("closed")).unwrap();
            drop(reopen(&disk, &tiny()).unwrap());
            disk.crash_process();
        }
        for store in kept.split_off(kept.len() - lost) {
            for extension in ["store", "state", "index", "closed"] {
                disk.remove_if_exists(&store.with_extension(extension)).unwrap();
            }
        }
        let refused = reopen(&disk, &tiny()).err().expect("entries are lost").to_string();
        let wanted = format!("{} is damaged: the segment after it is missing", kept.last().unwrap().display());
        assert!(refused.contains(&wanted), "{refused}");
        assert_eq!(verify(&disk, &dir()).unwrap().damaged_files.len(), 1);

        // In a cluster, the node accepts the loss and gets the entries from its leader.
        let report = seedlog_log::diagnose(&disk, &dir(), &tiny()).unwrap();
        assert!(report.damaged && report.end_lost, "{report:?}");
        let plan = seedlog_log::RepairPlan { end: Some(report.end), end_lost: true, ..Default::default() };
        seedlog_log::repair(&disk, &dir(), &tiny(), &plan).unwrap();
        assert_eq!(reopen(&disk, &tiny()).unwrap().recovered.last.unwrap().index + 1, report.end);
    }
}

#[test]
fn a_log_that_is_shorter_than_at_its_last_sync_has_lost_its_end() {
    for (is_zeroed, is_stopped) in [(false, false), (false, true), (true, false), (true, true)] {
        let disk = SimDisk::new(1);
        let mut opened = reopen(&disk, &Config::default()).unwrap();
        append(&mut opened, &["kept", "replaced"]);
        opened.writer.truncate_from(1).unwrap();
        append(&mut opened, &["first lost", "second lost"]);
        if is_stopped {
            opened.writer.note_stop().unwrap();
            disk.power_loss(1);
        }
        drop(opened);
        // An interrupted recovery does not write the mark again.
        drop(reopen(&disk, &Config::default()).unwrap());
        let store = stores(&disk).pop().unwrap();
        let file = disk.open(&store, OpenMode::ReadWrite).unwrap();
        let length = file.len().unwrap();
        file.set_len(position_of(&disk, &store, "first lost")).unwrap();
        if is_zeroed {
            file.set_len(length).unwrap();
        }
        assert!(matches!(reopen(&disk, &Config::default()), Err(OpenError::Damaged(_))));
        assert!(!verify(&disk, &dir()).unwrap().is_sound());

        let report = seedlog_log::diagnose(&disk, &dir(), &Config::default()).unwrap();
        assert!(report.damaged && report.end_lost, "{report:?}");
        let plan = seedlog_log::RepairPlan { end: Some(report.end), end_lost: true, ..Default::default() };
        seedlog_log::repair(&disk, &dir(), &Config::default(), &plan).unwrap();
        assert_eq!(values(&reopen(&disk, &Config::default()).unwrap()), ["kept"]);
        assert!(!disk.exists(&dir().join("synced_to")).unwrap());
    }
}

#[test]
fn a_flipped_bit_in_the_mark_does_not_hide_a_lost_end() {
    let disk = SimDisk::new(1);
    let mut opened = reopen(&disk, &Config::default()).unwrap();
    append(&mut opened, &["kept", "lost"]);
    drop(opened);
    let store = stores(&disk).pop().unwrap();
    let mark = dir().join("synced_to");
    disk.open(&store, OpenMode::ReadWrite).unwrap().set_len(position_of(&disk, &store, "lost")).unwrap();
    let sound = disk.cached_bytes(&mark).unwrap();
    for position in 0..sound.len() {
        let mut flipped = sound.clone();
        flipped[position] ^= 1;
        disk.tamper(&mark, flipped);
        assert!(matches!(reopen(&disk, &Config::default()), Err(OpenError::Damaged(_))), "byte {position}");
        assert!(!verify(&disk, &dir()).unwrap().is_sound(), "byte {position}");
    }
}

#[test]
fn a_log_that_is_cut_back_after_a_stop_is_sound() {
    let (disk, mut opened) = log_of(&["a", "b", "c"]);
    opened.writer.note_stop().unwrap();
    opened.writer.truncate_from(1).unwrap();
    drop(opened);
    disk.power_loss(1);
    assert_eq!(values(&reopen(&disk, &tiny()).unwrap()), ["a"]);
}

#[test]
fn any_file_that_is_left_of_a_lost_segment_proves_the_loss() {
    // A node whose newest store and state were lost gave the offsets of acknowledged records to new ones.
    for left in ["state", "index"] {
        let (disk, opened) = log_of(&["a", "b", "c", "d", "e", "f", "g", "h"]);
        drop(opened);
        disk.crash_process();
        let newest = stores(&disk).pop().unwrap();
        for extension in ["store", "state", "index"] {
            if extension != left {
                disk.remove(&newest.with_extension(extension)).unwrap();
            }
        }
        let refused = reopen(&disk, &tiny()).err().expect("entries are lost").to_string();
        assert!(refused.contains(newest.to_str().unwrap()), "{refused}");
        assert_eq!(verify(&disk, &dir()).unwrap().damaged_files.len(), 1);
    }
}

#[test]
fn verify_lists_each_segment_also_without_its_state() {
    let (disk, opened) = log_of(&["a", "b", "c", "d", "e", "f", "g", "h"]);
    drop(opened);
    disk.crash_process();
    let whole = verify(&disk, &dir()).unwrap();
    for store in stores(&disk) {
        disk.remove(&store.with_extension("state")).unwrap();
    }
    assert_eq!(verify(&disk, &dir()).unwrap(), whole);
}

/// A log whose first segments were trimmed and purged, and the last purged entry.
fn purged_log() -> (SimDisk, OpenedLog, EntryId) {
    let (disk, mut opened) = log_of(&["a", "b", "c", "d", "e", "f", "g", "h", "i", "j"]);
    opened.writer.write(&[trim(1, 10, 7)]).unwrap();
    opened.writer.sync().unwrap();
    opened.writer.set_committed(10);
    append(&mut opened, &["k"]);
    let checkpoint = opened.reader.checkpoint_for_trim(&opened.writer.state().topics, 10).unwrap().unwrap();
    let last = checkpoint.outline().last.unwrap();
    opened.writer.purge(last.index).unwrap().remove().unwrap();
    (disk, opened, last)
}

#[test]
fn a_damaged_state_is_computed_again_wherever_the_damage_is() {
    // One flipped bit in the state of the first segment stopped a single node for good.
    let (whole, whole_opened) = log_of(&["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k"]);
    let (purged, purged_opened, _) = purged_log();
    for (disk, opened) in [(whole, whole_opened), (purged, purged_opened)] {
        let kept = values(&opened);
        drop(opened);
        disk.crash_process();
        let is_restored = |state: &Path, bytes: &[u8], config: &Config| {
            let opened = reopen(&disk, config).unwrap_or_else(|error| panic!("{error}"));
            let rewritten = &opened.recovered.rewritten_states;
            assert_eq!(rewritten.iter().map(|(path, _)| path.as_path()).collect::<Vec<_>>(), [state]);
            assert_eq!(values(&opened), kept);
            assert_eq!(checkpoint_in(&disk.durable_bytes(state).unwrap()), checkpoint_in(bytes));
            drop(opened);
            disk.crash_process();
        };
        let stores = stores(&disk);
        for (at, store) in stores.iter().enumerate() {
            // Every start reads the first state and the last two.
            let is_read = at == 0 || at + 2 >= stores.len();
            let config = Config { start_check_bytes_max: if is_read { 0 } else { u64::MAX }, ..tiny() };
            let state = store.with_extension("state");
            let bytes = disk.cached_bytes(&state).unwrap();
            for position in 0..bytes.len() as u64 {
                assert!(disk.corrupt(&state, position, 1 << (position % 8)));
                let report = verify(&disk, &dir()).unwrap();
                assert_eq!(report.damaged_files.iter().map(|(path, _)| path).collect::<Vec<_>>(), [&state]);
                is_restored(&state, &bytes, &config);
            }
            assert!(disk.break_sector(&state, 0));
            is_restored(&state, &bytes, &config);
            assert!(verify(&disk, &dir()).unwrap().is_sound());
        }
    }
}

#[test]
fn a_damaged_state_is_not_computed_from_a_damaged_segment() {
    let (disk, opened) = log_of(&["first", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k"]);
    drop(opened);
    disk.crash_process();
    let stores = stores(&disk);
    // Recovery reads the state of the last segment but one, and would read the segment before only because of it.
    let [.., damaged, last_but_one, _] = &stores[..] else { panic!("{stores:?}") };
    disk.corrupt(&last_but_one.with_extension("state"), 20, 1);
    disk.corrupt(damaged, seedlog_log::format::STORE_HEADER_BYTES + 50, 1);
    let contents = || disk.paths().into_iter().map(|path| disk.cached_bytes(&path)).collect::<Vec<_>>();
    let before = contents();
    let unchecked = Config { start_check_bytes_max: 0, ..tiny() };
    let Err(OpenError::Damaged(damage)) = reopen(&disk, &unchecked) else { panic!("damaged and not refused") };
    assert_eq!(damage.file, *damaged);
    assert!(contents() == before, "a refused start changed the disk");
}

#[test]
fn a_purged_log_starts_where_it_was_told_and_its_state_continues() {
    let (disk, opened, last) = purged_log();
    let kept = values(&opened);
    assert_eq!(kept.last().unwrap(), "k");
    assert!(kept.len() < 11 && kept.contains(&"h".to_owned()));
    for seed in 0..10 {
        disk.power_loss(seed);
        let again = reopen(&disk, &tiny()).unwrap();
        assert_eq!((values(&again), again.recovered.last_purged), (kept.clone(), Some(last)));
        assert!(again.reader.entries(0, 1, 10).unwrap_err().to_string().contains("the log starts at entry"));
    }
}

#[test]
fn a_failed_sync_is_final() {
    let (disk, mut opened) = log_of(&["a"]);
    write_unsynced(&mut opened, "b");
    crate::common::fail_next_sync(&disk);
    let first = opened.writer.sync().unwrap_err().to_string();
    assert!(first.contains(".store"), "{first}");
    assert_eq!(opened.writer.sync().unwrap_err().to_string(), first);
    assert_eq!(opened.writer.seal().unwrap_err().to_string(), first);
}

#[test]
fn a_salted_store_is_not_fooled_by_records_that_look_like_batches() {
    // A torn record contains a whole store of the same log. Without salt and position in the checksums, the batches in
    // the record would prove that the torn batch had been synced.
    let (disk, _) = log_of(&["a", "b", "c"]);
    let copy = disk.cached_bytes(&stores(&disk)[0]).unwrap();
    for seed in 0..100 {
        let (disk, mut opened) = log_of(&["a"]);
        let record = bytes::Bytes::from([vec![b'x'; 600], copy.clone()].concat());
        let batch = seedlog_state::entry::Append::from(vec![record]).encode();
        opened.writer.write(&[crate::common::entry(1, 1, seedlog_state::entry::EntryKind::Records, batch)]).unwrap();
        disk.power_loss(seed);
        reopen(&disk, &tiny()).unwrap();
    }
}

#[test]
fn an_installed_checkpoint_replaces_the_log_and_survives_a_crash_anywhere_in_it() {
    let checkpoint = seedlog_state::checkpoint::Checkpoint {
        last: Some(EntryId { term: 5, index: 90 }),
        state: seedlog_state::State { appended_records: 80, time_ms: 1, ..Default::default() },
        ..Default::default()
    };
    for ops in 0..60 {
        for power in [None, Some(ops)] {
            let (disk, mut opened) = log_of(&["a", "b", "c", "d", "e", "f", "g", "h"]);
            crate::common::crash_after(&disk, ops);
            let done = opened.writer.install(&checkpoint).and_then(PurgedFiles::remove).is_ok();
            disk.clear_faults();
            power.map_or_else(|| disk.crash_process(), |seed| disk.power_loss(seed));
            let again = reopen(&disk, &tiny()).unwrap();
            let old = values(&again) == ["a", "b", "c", "d", "e", "f", "g", "h"];
            let new = again.recovered.last == checkpoint.last && again.recovered.checkpoint == checkpoint;
            assert!(if done { new } else { old || new }, "crash after {ops} operations");
        }
    }
}

#[test]
fn a_frame_that_lacks_only_its_padding_is_a_torn_tail() {
    // Found by the model test: the file ended inside the padding, and the frame was accepted.
    let (disk, mut opened) = log_of(&["a"]);
    write_unsynced(&mut opened, "b");
    let store = stores(&disk).remove(0);
    disk.crash_process();
    let sound = position_of(&disk, &store, "b") + 1;
    disk.open(&store, OpenMode::ReadWrite).unwrap().set_len(sound).unwrap();
    let again = reopen(&disk, &tiny()).unwrap();
    assert!(again.recovered.torn.is_some());
    assert_eq!(values(&again), ["a"]);
}

#[test]
fn a_log_that_was_there_and_is_gone_is_lost_not_new() {
    let disk = SimDisk::new(1);
    let again = Config { create: false, ..tiny() };
    assert!(matches!(reopen(&disk, &again), Err(OpenError::Lost { .. })));
    drop(reopen(&disk, &tiny()).unwrap());
    assert!(reopen(&disk, &again).is_ok());
    disk.crash_process();
    for name in disk.list(&dir()).unwrap() {
        disk.remove(&dir().join(name)).unwrap();
    }
    assert!(matches!(reopen(&disk, &again), Err(OpenError::Lost { .. })));
    assert_eq!(disk.list(&dir()).unwrap(), Vec::<String>::new());
}

#[test]
fn verify_reads_the_atomic_files_too() {
    let (disk, opened) = log_of(&["a"]);
    drop(opened);
    let path = dir().join("vote");
    atomic_file::replace(&disk, &path, *b"SLVOTE01", b"a vote").unwrap();
    assert!(verify(&disk, &dir()).unwrap().is_sound());
    disk.corrupt(&path, 20, 1);
    assert_eq!(verify(&disk, &dir()).unwrap().damaged_files[0].0, path);
}

#[test]
fn the_index_of_a_full_disk_is_an_error_and_no_bus_error_later() {
    let (disk, opened) = log_of(&["a"]);
    drop(opened);
    disk.crash_process();
    disk.remove(&dir().join(format!("{:020}.index", 0))).unwrap();
    disk.sync_dir(&dir()).unwrap();
    disk.set_space_bytes(Some(disk.used_bytes()));
    let refused = reopen(&disk, &Config { index_rows_max: 1 << 12, ..tiny() });
    assert!(matches!(refused, Err(OpenError::Io { error, .. }) if error.kind() == std::io::ErrorKind::StorageFull));
    disk.set_space_bytes(None);
    assert_eq!(values(&reopen(&disk, &tiny()).unwrap()), ["a"]);
}

#[test]
fn a_data_directory_knows_that_it_had_a_log() {
    let disk: Arc<dyn Disk> = Arc::new(SimDisk::new(1));
    let root = Path::new("/data");
    let fresh = || Identity { cluster_id: ClusterId(7), node_id: NodeId(9) };
    let mut data_dir = DataDir::open(&disk, root, fresh).unwrap();
    assert!(!data_dir.has_log());
    data_dir.note_log().unwrap();
    drop(data_dir);
    let again = DataDir::open(&disk, root, || unreachable!("it has an identity")).unwrap();
    assert!(again.has_log());
    assert_eq!(again.identity(), fresh());
    assert!(!verify_data_dir(&*disk, root).unwrap().is_sound());
}

#[test]
fn a_log_of_a_later_feature_level_is_refused_and_not_taken_for_a_damaged_one() {
    let later = FeatureLevel(FeatureLevel::SUPPORTED.0 + 1);
    // With ten more records, the state files have the later level, too.
    for more in [0, 10] {
        let (disk, mut opened) = log_of(&["a"]);
        let raise = Command::RaiseLevel { term: 1, level: later }.encode();
        opened.writer.write(&[entry(1, 1, EntryKind::Command, raise)]).unwrap();
        opened.writer.sync().unwrap();
        append(&mut opened, &vec!["b"; more]);
        for _ in 0..2 {
            let refused = reopen(&disk, &tiny()).err().unwrap();
            assert!(matches!(refused, OpenError::TooNew { level, .. } if level == later), "{refused}");
        }
    }
}

#[test]
fn a_start_scans_only_a_few_segments_however_small_they_are() {
    let (disk, mut opened) = log_of(&["the oldest"]);
    append(&mut opened, &["a"; 200]);
    opened.writer.set_committed(200);
    opened.writer.seal().unwrap();
    let store = stores(&disk).remove(0);
    disk.corrupt(&store, position_of(&disk, &store, "the oldest"), 1);
    assert!(reopen(&disk, &seedlog_log::Config { start_check_bytes_max: 1 << 20, ..tiny() }).is_ok());
    assert!(matches!(reopen(&disk, &tiny()), Err(OpenError::Damaged(_))));
}
