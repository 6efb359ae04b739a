//! `produce --resume`: appends each line of a file once, however many runs this takes.
//!
//! All runs use the same producer id, and give each line the same partition and sequence number. The log therefore
//! knows how many lines it has, and rejects duplicates. It does not compare contents, however. So a run *announces*
//! lines before sending them, by saving their count and checksum in a state file, and the next run refuses to continue
//! if the announced lines have changed.

// Only the log's files must be accessed through the runtime's disk. The input and its state are accessed directly.
#![allow(clippy::disallowed_types, clippy::disallowed_methods)]

mod position;
mod prefix;
mod state;

use super::ProduceArgs;
use super::input::InputReader;
use super::record::ParsedLine;
use crate::failure::Failure;
use crate::output::counted;
use crc_fast::Digest;
use position::PositionError;
use seedlog_client::{DescribeTopicResponse, ProducerSequence, Resume, TopicClient, partition_of_key};
use seedlog_runtime::{Mutex, blocking};
use state::{ResumeState, StateFile};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Lines without a key move on to the next partition after this many lines. Changing it would break saved states.
const KEYLESS_RUN_LINES: u64 = 1000;

/// Tracks which lines of the input file have been sent, and which of them the log already has.
pub struct ResumeTracker {
    input_path: PathBuf,
    state_file: Arc<Mutex<StateFile>>,
    state: ResumeState,
    /// The checksum of the file up to `state.sent_bytes`, as it was last saved.
    digest: Digest,
    /// The bytes that were read after those of `digest`.
    undigested: Vec<u8>,
    /// How much of `undigested` belongs to new lines. Only blank lines follow.
    unannounced_bytes: usize,
    /// The number of lines that this run has routed.
    routed_lines: u64,
    /// The value of `--partition`.
    partition: Option<u32>,
    /// For each partition, how many of its next lines the log has already.
    to_skip: Vec<u32>,
}

pub enum LineRoute {
    To(u32),
    InTheLog,
}

impl ResumeTracker {
    /// Locks the state of the input file, and opens this file. The flags that shape the records must be the
    /// same in each run.
    ///
    /// # Errors
    /// If another run is under way, or if the flags or the sent lines have changed.
    pub async fn open(args: &ProduceArgs) -> Result<(ResumeTracker, InputReader), Failure> {
        let &ProduceArgs { partition, accept_copy, .. } = args;
        let input_path = args.file.clone();
        let flags = args.record_flags();
        blocking(move || {
            if input_path.as_os_str() == "-" || input_path.metadata().is_ok_and(|found| !found.is_file()) {
                return Err(Failure::usage("--resume needs a regular file, because a later run reads it again"));
            }
            let input_path = state::resolve_link(input_path);
            let (file, state) = StateFile::open(&input_path, accept_copy)?;
            let mut state = state.unwrap_or_else(|| ResumeState { flags: flags.clone(), ..ResumeState::default() });
            state.lenient_lines.get_or_insert(state.sent_lines);
            if state.flags != flags {
                let why =
                    format!("the first run had `{}`, and this run has `{}`", state.flags.join(" "), flags.join(" "));
                return Err(cannot_resume(&input_path, &why));
            }
            let (digest, opened) = open_unchanged(&input_path, &state)?;
            let tracker = ResumeTracker {
                input_path,
                state_file: Arc::new(Mutex::new(file)),
                state,
                digest,
                undigested: Vec::new(),
                unannounced_bytes: 0,
                routed_lines: 0,
                partition,
                to_skip: Vec::new(),
            };
            Ok((tracker, opened))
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
    pub async fn locate(
        &mut self,
        client: &TopicClient,
        addr: &str,
    ) -> Result<(DescribeTopicResponse, Resume), Failure> {
        let (described, sequences) =
            position::find(client, &mut self.state).await.map_err(|position_error| match position_error {
                PositionError::Call(error) => Failure::call(addr, error),
                position_error => cannot_resume(&self.input_path, &position_error.to_string()),
            })?;
        self.to_skip.clone_from(&sequences);
        // The state may have another producer or cluster now.
        if self.has_begun() {
            self.save().await?;
        }
        Ok((described, Resume { producer_id: self.state.producer_id, sequences }))
    }

    /// How many lines the log has. Valid between [`ResumeTracker::locate`] and the first [`ResumeTracker::route`].
    pub fn lines_in_the_log(&self) -> u64 {
        self.state.earlier_lines + self.to_skip.iter().copied().map(u64::from).sum::<u64>()
    }

    /// The number of leading lines that are parsed by the rules of version 0.2: see `ResumeState::lenient_lines`.
    pub fn lenient_lines(&self) -> u64 {
        self.state.lenient_lines.unwrap_or(0)
    }

    /// Whether no run has announced the next line.
    pub fn is_at_new_line(&self) -> bool {
        self.routed_lines == self.state.sent_lines
    }

    /// Takes the next line of the file, which is no record.
    pub fn pass_blank(&mut self, line: &[u8]) {
        if self.is_at_new_line() {
            self.undigested.extend_from_slice(line);
            self.undigested.push(b'\n');
        }
    }

    /// Takes the next line of the file. It may be sent only after [`ResumeTracker::announce`] has succeeded.
    ///
    /// # Errors
    /// If a partition would get more lines than a producer has sequences.
    pub fn route(&mut self, line: &[u8], parsed: &ParsedLine) -> Result<LineRoute, Failure> {
        let number = self.routed_lines + 1;
        let partition = self.partition_of(number, parsed);
        if self.is_at_new_line() {
            let records = &mut self.state.sent_records[partition as usize];
            // After sequences have wrapped, the position in the log would fit several lines.
            if *records >= ProducerSequence::SEQUENCE_MAX {
                return Err(Failure::new(format!("--resume sends at most {records} lines of a file to one partition")));
            }
            *records += 1;
            self.state.sent_lines += 1;
            self.undigested.extend_from_slice(line);
            self.undigested.push(b'\n');
            self.unannounced_bytes = self.undigested.len();
        }
        self.routed_lines = number;

        if number <= self.state.earlier_lines {
            return Ok(LineRoute::InTheLog);
        }
        let to_skip = &mut self.to_skip[partition as usize];
        if *to_skip == 0 {
            return Ok(LineRoute::To(partition));
        }
        *to_skip -= 1;
        Ok(LineRoute::InTheLog)
    }

    /// Records the new lines among the routed ones in the state file.
    ///
    /// # Errors
    /// If the state cannot be written.
    pub async fn announce(&mut self) -> Result<(), Failure> {
        let bytes = std::mem::take(&mut self.unannounced_bytes);
        if bytes == 0 {
            return Ok(());
        }
        self.digest.update(self.undigested.drain(..bytes).as_slice());
        self.state.sent_bytes += bytes as u64;
        self.state.sent_checksum = self.digest.finalize();
        self.save().await
    }

    /// Ends a run. If the `acked` lines are all the lines that were sent, records this in the state file.
    ///
    /// # Errors
    /// If the cluster was rolled back, the state cannot be written, or the sent lines have changed in the file.
    pub async fn finish(mut self, client: &TopicClient, acked: u64) -> Result<(), Failure> {
        if acked != self.state.sent_lines {
            return Ok(());
        }
        // Without a response, the state stays as after a kill at this point, which the next run can handle.
        if let Some(bookmark) = position::bookmark_after_run(client, &self.state).await? {
            self.state.acked_lines = acked;
            self.state.bookmark = Some(bookmark.to_string());
            self.save().await?;
        }
        blocking(move || open_unchanged(&self.input_path, &self.state).map(drop)).await
    }

    fn partition_of(&self, number: u64, parsed: &ParsedLine) -> u32 {
        let partitions = self.state.sent_records.len() as u32;
        match (self.partition.or(parsed.partition), &parsed.record.key) {
            (Some(partition), _) => partition,
            (None, Some(key)) => partition_of_key(key, partitions),
            (None, None) => ((number - 1) / KEYLESS_RUN_LINES % u64::from(partitions)) as u32,
        }
    }

    async fn save(&self) -> Result<(), Failure> {
        let file = self.state_file.clone();
        let state = self.state.clone();
        blocking(move || file.lock().save(state)).await
    }
}

/// Opens the file if it begins with the sent lines. Also returns their checksum. Blocks.
fn open_unchanged(input_path: &Path, state: &ResumeState) -> Result<(Digest, InputReader), Failure> {
    let checked = File::open(input_path).and_then(|file| {
        let bytes = file.metadata()?.len();
        let (digest, file) = prefix::check(file, state.sent_bytes)?;
        Ok((bytes, digest, file))
    });
    match checked {
        Ok((bytes, digest, file)) if digest.finalize() == state.sent_checksum => {
            Ok((digest, InputReader::new(file, Some(bytes), prefix::BLOCK_BYTES)))
        }
        Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => {
            Err(Failure::new(format!("cannot read {}: {error}", input_path.display())))
        }
        _ => {
            let sent = format!("{} ({} bytes)", counted(state.sent_lines, "line"), state.sent_bytes);
            let why = format!("the file has changed in its first {sent}, which the log may have already");
            Err(cannot_resume(input_path, &why))
        }
    }
}

fn cannot_resume(input_path: &Path, why: &str) -> Failure {
    let state = state::path_of(input_path);
    let input_path = input_path.display();
    let state = state.display();
    Failure::new(format!(
        "cannot resume {input_path}: {why}. To append the whole file again, including lines already in the topic, delete \
         {state}"
    ))
}
