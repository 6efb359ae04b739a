//! Takes back unsynced writes, as a power loss does. `ci/lib/faults.c` saves what each write replaces, until a sync.
//!
//! A power loss here is milder than a simulated one: of the unsynced writes to one file, the last ones disappear, and
//! the others survive. What a node writes through a memory map survives, and so do new, renamed and removed files.

use rand::RngExt as _;
use rand_chacha::ChaCha12Rng;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

/// What one write has replaced.
struct UndoRecord<'a> {
    file_bytes: u64,
    position: u64,
    bytes: &'a [u8],
}

/// Takes back the last unsynced writes to each file below `data_dir`. Returns how many.
pub fn undo_unsynced_writes(data_dir: &Path, unsynced: &Path, rng: &mut ChaCha12Rng) -> io::Result<usize> {
    let mut lost = 0;
    let mut paths = files(data_dir)?;
    paths.sort();
    for path in paths {
        let stat = fs::metadata(&path)?;
        let born = stat.created()?.duration_since(UNIX_EPOCH).map_err(io::Error::other)?;
        let saved = match fs::read(unsynced.join(format!("{}-{}", stat.ino(), born.subsec_nanos()))) {
            Ok(saved) => saved,
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => return Err(error),
        };
        let writes = parse(&saved);
        let survive = rng.random_range(0..=writes.len());
        let file = File::options().write(true).open(&path)?;
        for UndoRecord { file_bytes, position, bytes } in writes[survive..].iter().rev() {
            file.write_all_at(bytes, *position)?;
            file.set_len(*file_bytes)?;
            lost += 1;
        }
    }

    // The disk has no other unsynced data now.
    files(unsynced)?.iter().try_for_each(fs::remove_file)?;
    Ok(lost)
}

fn parse(mut saved: &[u8]) -> Vec<UndoRecord<'_>> {
    let mut writes = Vec::new();
    // A process that is killed may leave an incomplete entry. Its write did not happen.
    while let Some((head, rest)) = saved.split_first_chunk::<24>() {
        let number = |nth: usize| u64::from_ne_bytes(head[8 * nth..][..8].try_into().expect("eight bytes"));
        let Some((bytes, rest)) = rest.split_at_checked(number(2) as usize) else { break };
        writes.push(UndoRecord { file_bytes: number(0), position: number(1), bytes });
        saved = rest;
    }
    writes
}

fn files(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() { found.extend(files(&entry.path())?) } else { found.push(entry.path()) }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_runtime::rng::keyed;

    fn saved(file_bytes: u64, position: u64, bytes: &[u8]) -> Vec<u8> {
        let numbers = [file_bytes, position, bytes.len() as u64].map(u64::to_ne_bytes).concat();
        [numbers, bytes.to_vec()].concat()
    }

    #[test]
    fn the_last_unsynced_writes_are_taken_back() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        let unsynced = dir.path().join("unsynced");
        fs::create_dir(&data).unwrap();
        fs::create_dir(&unsynced).unwrap();
        let path = data.join("log");
        // "old" was synced; then came "new" in its place, and " end" after it.
        let states = ["old", "new", "new end"];
        for seed in 0..50 {
            fs::write(&path, "new end").unwrap();
            let stat = fs::metadata(&path).unwrap();
            let born = stat.created().unwrap().duration_since(UNIX_EPOCH).unwrap().subsec_nanos();
            let writes = [saved(3, 0, b"old"), saved(3, 3, b""), b"torn".to_vec()].concat();
            fs::write(unsynced.join(format!("{}-{born}", stat.ino())), writes).unwrap();
            let lost = undo_unsynced_writes(&data, &unsynced, &mut keyed(seed, &[])).unwrap();
            assert_eq!(fs::read_to_string(&path).unwrap(), states[2 - lost]);
            assert!(files(&unsynced).unwrap().is_empty());
        }
    }
}
