//! Feeds arbitrary bytes to the readers of the files `vote` and `identity`, and panics if they misbehave. The fuzz
//! target in `crates/fuzz` and a property test call the same functions. [`peer_messages`] does so for the messages
//! between nodes.

pub use crate::peer::fuzzing::peer_messages;

use crate::storage::vote::VoteFile;
use crate::types::Vote;
use seedlog_log::{DataDir, Identity, OpenError, atomic_file, verify_data_dir};
use seedlog_runtime::disk::{Disk, OpenMode, SimDisk};
use seedlog_runtime::ids::{ClusterId, NodeId};
use std::path::Path;
use std::sync::Arc;

const VOTE: [u8; 8] = *b"SLVOTE01";
const IDENTITY: [u8; 8] = *b"SLIDENT1";

/// Reads `bytes` as a vote file and as an identity file, with and without a matching checksum. Each read either fails
/// and names the file, or a rewritten file reads back the same.
pub fn atomic_files(bytes: &[u8]) {
    check_vote_file(bytes);
    check_identity_file(bytes);
}

fn check_vote_file(bytes: &[u8]) {
    let disk: Arc<dyn Disk> = Arc::new(SimDisk::new(1));
    let dir = Path::new("/data");
    disk.create_dir_all(dir).expect("an empty disk");
    let owner = Identity { cluster_id: ClusterId(3), node_id: NodeId(4) };
    let path = dir.join("vote");
    let file = VoteFile::new(disk.clone(), dir, owner);
    assert!(file.read().expect("there is none").is_none());
    let read = || atomic_file::read(&*disk, &path, VOTE);

    write(&*disk, &path, bytes);
    match read() {
        Ok(body) => {
            let body = body.expect("it is there");
            assert_eq!(atomic_file::check(&*disk, &path).ok(), Some(()));
            atomic_file::replace(&*disk, &path, VOTE, &body).expect("no fault is injected");
            assert_eq!(read().expect("written just now"), Some(body));
        }
        Err(OpenError::DamagedFile { path: named, .. }) => {
            assert_eq!(named, path);
            assert!(file.read().is_err());
        }
        Err(other) => panic!("{other}"),
    }

    atomic_file::replace(&*disk, &path, VOTE, bytes).expect("no fault is injected");
    assert_eq!(read().expect("written just now").as_deref(), Some(bytes));
    assert!(atomic_file::read(&*disk, &path, IDENTITY).is_err(), "another kind of file");
    match file.read() {
        Ok(vote) => {
            let vote: Vote = vote.expect("it is there");
            assert!(bytes.len() == 41 && bytes[16] == u8::from(vote.committed));
            file.save(&vote).expect("no fault is injected");
            assert_eq!(file.read().expect("written just now"), Some(vote));
            let body = read().expect("written just now").expect("it is there");
            assert_eq!(body, bytes);
        }
        Err(OpenError::DamagedFile { path: named, .. }) => {
            assert!(named == path && (bytes.len() != 41 || bytes[16] > 1));
        }
        Err(OpenError::Foreign { path: named, found, .. }) => {
            assert!(named == path && found != owner);
        }
        Err(other) => panic!("{other}"),
    }
    changed_bytes_are_noticed(&*disk, &path, bytes.len());
}

/// Flips one bit of the file, at a position derived from `length`, and asserts that the checksum detects it.
fn changed_bytes_are_noticed(disk: &dyn Disk, path: &Path, length: usize) {
    let file = disk.open(path, OpenMode::ReadWrite).expect("it is there");
    let position = (length * 31) as u64 % file.len().expect("no fault is injected");
    let mut byte = [0];
    file.read_exact_at(&mut byte, position).expect("within the file");
    file.write_all_at(&[byte[0] ^ 4], position).expect("no fault is injected");
    assert!(atomic_file::check(disk, path).is_err(), "byte {position}");
}

fn check_identity_file(bytes: &[u8]) {
    let disk: Arc<dyn Disk> = Arc::new(SimDisk::new(1));
    let root = Path::new("/data");
    disk.create_dir_all(root).expect("an empty disk");
    let path = root.join("identity");
    for behind_a_checksum in [false, true] {
        if behind_a_checksum {
            atomic_file::replace(&*disk, &path, IDENTITY, bytes).expect("no fault is injected");
        } else {
            write(&*disk, &path, bytes);
        }

        let fresh = || -> Identity { panic!("it has an identity, good or bad") };
        match DataDir::open(&disk, root, fresh) {
            Ok(data_dir) => {
                let read = DataDir::read_identity(&*disk, root).expect("it was open");
                assert_eq!(read, Some(data_dir.identity()));
                let report = verify_data_dir(&*disk, root).expect("every byte can be read");
                // The identity may claim a log, and there is none.
                assert_eq!(report.is_sound(), !data_dir.has_log());
            }
            Err(OpenError::DamagedFile { path: named, .. }) => {
                assert_eq!(named, path);
                assert!(!verify_data_dir(&*disk, root).expect("every byte can be read").is_sound());
            }
            Err(OpenError::UnsupportedFormat { found, supported, .. }) => assert_ne!(found, supported),
            Err(OpenError::Unfinished { path: named }) => assert_eq!(named, root),
            Err(other) => panic!("{other}"),
        }
    }
}

fn write(disk: &dyn Disk, path: &Path, bytes: &[u8]) {
    let file = disk.open(path, OpenMode::CreateNew).expect("it is not there");
    file.write_all_at(bytes, 0).expect("no fault is injected");
}

#[cfg(test)]
mod tests {
    use super::*;
    use base64::prelude::{BASE64_STANDARD, Engine as _};
    use proptest::prelude::*;

    #[test]
    fn the_kept_fuzzing_inputs_still_pass() {
        let corpus = include_str!("../../fuzz/corpus/atomic_files.base64");
        assert!(!corpus.is_empty());
        for line in corpus.lines() {
            atomic_files(&BASE64_STANDARD.decode(line).unwrap());
        }
    }

    #[test]
    fn the_samples_hold() {
        let disk = SimDisk::new(1);
        let root = Path::new("/data");
        let owner = Identity { cluster_id: ClusterId(3), node_id: NodeId(4) };
        let shared: Arc<dyn Disk> = Arc::new(disk.clone());
        DataDir::open(&shared, root, || owner).unwrap().note_log().unwrap();
        VoteFile::new(shared.clone(), root, owner).save(&Vote::new_committed(3, NodeId(4))).unwrap();
        for name in ["identity", "vote"] {
            let whole = disk.cached_bytes(&root.join(name)).unwrap();
            // The body alone is a sample, too.
            for sample in [&whole[..], &whole[16..]] {
                // ci/fuzz starts from these lines.
                println!("sample atomic_files {}", BASE64_STANDARD.encode(sample));
                atomic_files(sample);
            }
        }
    }

    proptest! {
        #[test]
        fn no_bytes_are_too_strange_for_an_atomic_file(
            bytes in prop::collection::vec(any::<u8>(), 0..40), last in prop::option::of(0..3_u8)
        ) {
            atomic_files(&bytes);
            // The lengths of a vote and of an identity; the last byte can be a flag.
            for length in [41, 29] {
                let mut bytes = bytes.clone();
                bytes.resize(length, last.unwrap_or(7));
                atomic_files(&bytes);
                bytes[..4].copy_from_slice(&[2, 0, 0, 0]);
                atomic_files(&bytes);
            }
        }
    }
}
