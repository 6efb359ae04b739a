//! `produce --resume`: appends each line of a file once, however many runs this takes.
//!
//! All runs use one producer id, and give each line the same partition and the same sequence. So the log knows how many
//! lines it has, and refuses a second copy. The log does not compare contents. Therefore a run saves the checksum of
//! its lines *before* it sends them, and the next run refuses a file in which these lines have changed.

// These lints are for the log's files. The input and its state are the user's.
#![allow(clippy::disallowed_types, clippy::disallowed_methods)]

mod position;
mod prefix;
mod state;

use super::input::Input;
use super::record::Parsed;
use crate::failure::Failure;
use crate::output::counted;
use crc_fast::Digest;
use position::Lost;
use seedlog_client::{Cluster, DescribeTopicResponse, ProducerSequence, Resume, partition_of_key};
use seedlog_runtime::{Mutex, blocking};
use state::{State, StateFile};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// This many lines without a key go to one partition, and the next ones to the next. Saved states depend on this
/// number.
const LINES_TOGETHER: u64 = 1000;

/// How far a file was sent.
pub struct Progress {
    input: PathBuf,
    file: Arc<Mutex<StateFile>>,
    state: State,
    /// The checksum of the sent lines.
    digest: Digest,
    /// The value of `--partition`.
    partition: Option<u32>,
    /// For each partition, how many of its next lines the log has already.
    to_skip: Vec<u32>,
}

impl Progress {
    /// Locks the state of the input file, and opens this file. `flags` must be the same in each run.
    ///
    /// # Errors
    /// If another run is under way, or if the flags or the sent lines have changed.
    pub async fn open(
        input: PathBuf,
        partition: Option<u32>,
        accepts_copy: bool,
        flags: Vec<String>,
    ) -> Result<(Progress, Input), Failure> {
        blocking(move || {
            if input.as_os_str() == "-" || input.metadata().is_ok_and(|found| !found.is_file()) {
                return Err(Failure::usage("--resume needs a regular file, because a later run reads it again"));
            }
            let input = state::resolve_link(input);
            let (file, state) = StateFile::open(&input, accepts_copy)?;
            let state = state.unwrap_or_else(|| State { flags: flags.clone(), ..State::default() });
            if state.flags != flags {
                let before = state.flags.join(" ");
                let now = flags.join(" ");
                return Err(refused(&input, &format!("the first run had `{before}`, and this run has `{now}`")));
            }
            let (digest, opened) = open_unchanged(&input, &state)?;
            let file = Arc::new(Mutex::new(file));
            Ok((Progress { input, file, state, digest, partition, to_skip: Vec::new() }, opened))
        })
        .await
    }

    /// Whether an earlier run may have sent lines.
    pub fn has_begun(&self) -> bool {
        self.state.sent_lines > 0
    }

    /// Asks the log which lines it has. Returns the topic, and where the producer continues.
    ///
    /// # Errors
    /// If the cluster does not respond, or cannot tell.
    pub async fn locate(&mut self, cluster: &Cluster, addr: &str) -> Result<(DescribeTopicResponse, Resume), Failure> {
        let (described, sequences) = position::find(cluster, &mut self.state).await.map_err(|lost| match lost {
            Lost::Call(error) => Failure::call(addr, error),
            lost => refused(&self.input, &lost.to_string()),
        })?;
        self.to_skip.clone_from(&sequences);
        // The state may have another producer or cluster now.
        if self.has_begun() {
            self.save().await?;
        }
        Ok((described, Resume { producer_id: self.state.producer_id, sequences }))
    }

    /// How many lines the log has. Valid between [`Progress::locate`] and the first [`Progress::route`].
    pub fn lines_in_the_log(&self) -> u64 {
        self.state.earlier_lines + self.to_skip.iter().copied().map(u64::from).sum::<u64>()
    }

    /// Whether no run has announced this line yet.
    pub fn is_new(&self, number: u64) -> bool {
        number > self.state.sent_lines
    }

    /// Saves that these lines, the next new ones, may be sent from now on.
    ///
    /// # Errors
    /// If the state cannot be written, or a partition would get more lines than a producer has sequences.
    pub async fn announce(&mut self, lines: impl Iterator<Item = (&[u8], Parsed)>) -> Result<(), Failure> {
        let mut text = Vec::new();
        for (line, parsed) in lines {
            self.state.sent_lines += 1;
            let partition = self.partition_of(self.state.sent_lines, &parsed);
            let records = &mut self.state.sent_records[partition as usize];
            // After sequences have wrapped, the position in the log would fit several lines.
            if *records >= ProducerSequence::SEQUENCE_MAX {
                return Err(Failure::new(format!("--resume sends at most {records} lines of a file to one partition")));
            }
            *records += 1;
            text.extend_from_slice(line);
            text.push(b'\n');
        }

        if text.is_empty() {
            return Ok(());
        }

        self.digest.update(&text);
        self.state.sent_bytes += text.len() as u64;
        self.state.sent_checksum = self.digest.finalize();
        self.save().await
    }

    /// The partition to which line `number` must be sent, or `None` if the log has the line. Call this for each line.
    pub fn route(&mut self, number: u64, parsed: &Parsed) -> Option<u32> {
        assert!(!self.is_new(number), "line {number} was not announced");
        if number <= self.state.earlier_lines {
            return None;
        }
        let partition = self.partition_of(number, parsed);
        let to_skip = &mut self.to_skip[partition as usize];
        let is_missing = *to_skip == 0;
        *to_skip = to_skip.saturating_sub(1);
        is_missing.then_some(partition)
    }

    /// Ends a run after which the log has `acked` lines.
    ///
    /// # Errors
    /// If these are all sent lines, and the cluster was rolled back, the state cannot be written, or the file no longer
    /// begins with them.
    pub async fn finish(mut self, cluster: &Cluster, acked: u64) -> Result<(), Failure> {
        if acked != self.state.sent_lines {
            return Ok(());
        }
        // Without a response, the state stays as after a kill at this point, which the next run can handle.
        if let Some(bookmark) = position::bookmark_after_run(cluster, &self.state).await? {
            self.state.acked_lines = acked;
            self.state.bookmark = Some(bookmark.to_string());
            self.save().await?;
        }
        blocking(move || open_unchanged(&self.input, &self.state).map(drop)).await
    }

    fn partition_of(&self, number: u64, parsed: &Parsed) -> u32 {
        let partitions = self.state.sent_records.len() as u32;
        match (self.partition.or(parsed.partition), &parsed.record.key) {
            (Some(partition), _) => partition,
            (None, Some(key)) => partition_of_key(key, partitions),
            (None, None) => ((number - 1) / LINES_TOGETHER % u64::from(partitions)) as u32,
        }
    }

    async fn save(&self) -> Result<(), Failure> {
        let file = self.file.clone();
        let state = self.state.clone();
        blocking(move || file.lock().save(state)).await
    }
}

/// Opens the file if it begins with the sent lines. Also returns their checksum. Blocks.
fn open_unchanged(input: &Path, state: &State) -> Result<(Digest, Input), Failure> {
    let checked = File::open(input).and_then(|file| {
        let bytes = file.metadata()?.len();
        let (digest, file) = prefix::check(file, state.sent_bytes)?;
        Ok((bytes, digest, file))
    });
    match checked {
        Ok((bytes, digest, file)) if digest.finalize() == state.sent_checksum => {
            Ok((digest, Input::new(file, Some(bytes), prefix::BLOCK_BYTES)))
        }
        Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => {
            Err(Failure::new(format!("cannot read {}: {error}", input.display())))
        }
        _ => {
            let sent = format!("{} ({} bytes)", counted(state.sent_lines, "line"), state.sent_bytes);
            Err(refused(input, &format!("the file has changed in its first {sent}, which the log may have already")))
        }
    }
}

fn refused(input: &Path, why: &str) -> Failure {
    let state = state::path_of(input);
    let input = input.display();
    let state = state.display();
    Failure::new(format!(
        "cannot resume {input}: {why}. To append the whole file again, including lines already in the topic, delete \
         {state}"
    ))
}
