//! Fuzz target: damages some bytes of a sound log, and checks that the log notices it.

use super::Input;
use super::reopen::{check_opens, dir, disk_of, files, tiny_config};
use crate::StoredValue;
use crate::config::Config;
use crate::open::open;
use bytes::Bytes;
use seedlog_runtime::disk::{Disk, SimDisk};
use seedlog_state::Command;
use seedlog_state::entry::{Append, Entry, EntryId, EntryKind};
use std::sync::{Arc, OnceLock};

/// Two sound logs. The second one was also truncated and purged.
static LOGS: OnceLock<[SampleLog; 2]> = OnceLock::new();

struct SampleLog {
    files: Vec<(String, Vec<u8>)>,
    entries: Vec<Entry>,
    records: Vec<StoredValue>,
    /// The newest store, and the position of the seal at its end.
    seal: (String, usize),
}

/// Damages a sealed log and opens it. Checks that the log serves only entries that were appended. If recovery checks
/// all segments and the seal is intact, the log must serve all entries or refuse to open. Any damage to an index is
/// harmless.
///
/// ```text
/// | flags u8 | per change: file u8, kind of change u8, position u16, .. |
/// ```
/// Flags: 1 selects the log, 2 checks only the newest segments at startup, 8 cuts the power between two starts. Returns
/// whether the log opened.
pub fn damage(input: &[u8]) -> bool {
    let mut input = Input::new(input);
    let flags = input.u8();
    let log = &LOGS.get_or_init(|| [build_log(false), build_log(true)])[usize::from(flags & 1)];
    let mut changes =
        DamagedFiles { files: log.files.clone(), seal: log.seal.clone(), flips: 0, bursts: 0, is_detectable: true };
    while !input.is_empty() && changes.files.len() > 1 {
        changes.apply_damage(&mut input);
    }
    let disk = disk_of(changes.files.iter().map(|(name, bytes)| (name.as_str(), bytes.as_slice())));
    let checks_all = flags & 2 == 0;
    let start_check_bytes_max = if checks_all { u64::MAX } else { 0 };
    let power_loss = (flags & 8 != 0).then_some(flags.into());
    let Some(contents) = check_opens(&disk, &Config { start_check_bytes_max, ..tiny_config() }, power_loss) else {
        return false;
    };
    for entry in contents.entries.iter().flatten() {
        assert!(log.entries.contains(entry), "served, and never appended: {entry:?}");
    }
    for record in contents.records.iter().flatten() {
        assert!(log.records.contains(record), "served, and never appended: {record:?}");
    }
    if changes.is_detectable {
        assert_eq!((contents.entries.len(), contents.records.len()), (log.entries.len(), log.records.len()));
    }
    if changes.is_detectable && checks_all {
        assert!(contents.entries.iter().all(Option::is_some) && contents.records.iter().all(Option::is_some));
    }
    true
}

struct DamagedFiles {
    files: Vec<(String, Vec<u8>)>,
    seal: (String, usize),
    flips: u32,
    bursts: u32,
    /// True while the log must detect every change that was made so far.
    is_detectable: bool,
}

impl DamagedFiles {
    fn apply_damage(&mut self, input: &mut Input<'_>) {
        let at = input.below(self.files.len());
        let what = input.u8() % 16;
        let (name, bytes) = &mut self.files[at];
        if bytes.is_empty() {
            return;
        }
        let position = input.below(bytes.len());
        if name.ends_with(".index") {
            let new = input.take(what.into());
            match what {
                0 => drop(self.files.remove(at)),
                1 => bytes.truncate(position),
                _ => replace(bytes, position, new),
            }
            return;
        }
        let sector = position / 512 * 512..(position / 512 * 512 + 512).min(bytes.len());
        let changed = match what {
            // CRC-32C detects up to three flipped bits for sure, and any single burst of four bytes.
            0..=7 if self.flips < 3 && self.bursts == 0 => {
                self.flips += 1;
                bytes[position] ^= 1 << what;
                position..position + 1
            }
            8..=10 if self.flips == 0 && self.bursts == 0 => {
                self.bursts += 1;
                let end = (position + 4).min(bytes.len());
                replace(bytes, position, input.take(end - position));
                position..end
            }
            // The disk lost a sector (11), or wrote it to a wrong place (12).
            11 => {
                bytes[sector.clone()].fill(0);
                sector
            }
            12 => {
                let to = input.below(bytes.len()) / 512 * 512;
                let copy = bytes[sector].to_vec();
                replace(bytes, to, &copy);
                to..to + copy.len()
            }
            // A missing state is computed again. The log does not promise to notice a file that was truncated (14) or
            // deleted (15).
            13 if name.ends_with(".state") => {
                self.files.remove(at);
                return;
            }
            14 => {
                bytes.truncate(position);
                self.is_detectable = false;
                return;
            }
            15 => {
                self.files.remove(at);
                self.is_detectable = false;
                return;
            }
            _ => return,
        };
        if *name == self.seal.0 && changed.end > self.seal.1 {
            self.is_detectable = false;
        }
    }
}

fn replace(bytes: &mut [u8], position: usize, new: &[u8]) {
    let end = (position + new.len()).min(bytes.len());
    bytes[position..end].copy_from_slice(&new[..end - position]);
}

fn build_log(purged: bool) -> SampleLog {
    let disk = SimDisk::new(1);
    let mut opened = open(Arc::new(disk.clone()), &dir(), tiny_config()).expect("an empty disk");
    let writer = &mut opened.writer;
    let mut append = |entries: Vec<Entry>| {
        for batch in entries.chunk_by(|one, other| one.time_ms == other.time_ms) {
            writer.write(batch).expect("no fault is injected");
            writer.sync().expect("no fault is injected");
            writer.set_committed(batch[0].id.index.saturating_sub(1));
        }
    };
    let entry = |term: u64, index: u64, kind, payload| {
        // Three entries per batch.
        Entry { id: EntryId { term, index }, kind, time_ms: 100 + index / 3, payload: Bytes::into(payload) }
    };
    let records = |term, index: u64| {
        let record = |at: u64| Bytes::from(vec![b'a' + (index % 26) as u8; (index * 37 + at * 11) as usize % 150]);
        let records: Vec<_> = (0..1 + index % 3).map(record).collect();
        entry(term, index, EntryKind::Records, Append::from(records).encode())
    };
    append(vec![entry(1, 0, EntryKind::Membership, "members".into()), entry(1, 1, EntryKind::Blank, Bytes::new())]);
    append((2..20).map(|index| records(1, index)).collect());
    if purged {
        append(vec![entry(1, 20, EntryKind::Command, Command::Trim(vec![(0, 12)]).encode())]);
        append(vec![records(1, 21), records(1, 22)]);
        opened.writer.truncate_from(22).expect("nothing of it is committed");
        let rest: Vec<_> = (22..30).map(|index| records(2, index)).collect();
        for one in rest {
            opened.writer.write(&[one]).expect("no fault is injected");
            opened.writer.sync().expect("no fault is injected");
        }
        let purged = opened.writer.purge(9).expect("no fault is injected");
        purged.remove().expect("no fault is injected");
    }
    opened.writer.seal().expect("no fault is injected");
    let reader = &opened.reader;
    let entries = reader.entries(reader.first_index(), u64::MAX, usize::MAX).expect("it is sound");
    let end = opened.writer.checkpoint.state.default_partition().next_offset;
    let records = reader.values(0, reader.first_offset_kept(0), end, usize::MAX, usize::MAX).expect("it is sound");
    let store = opened.writer.active.store_path.file_name().expect("a file").to_string_lossy().into_owned();
    let table = reader.segments.table();
    let before = reader.segments.checkpoint(&table, table.segments.len() - 1).expect("it is sound");
    let seal = table.active.scan(&before).expect("it can be read").last_batch.expect("the seal").position;
    assert!(reader.segment_count() > 3 && records.len() > 10);
    disk.sync_dir(&dir()).expect("no fault is injected");
    SampleLog { files: files(&disk), entries, records, seal: (store, seal as usize) }
}
