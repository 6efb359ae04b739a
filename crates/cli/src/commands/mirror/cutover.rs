//! `seedlog mirror --cut-over`: verifies the copy, and makes it writable.

use super::events::EventLog;
use super::hints::to_failure;
use super::progress;
use crate::failure::{Exit, Failure, INTERRUPTED};
use crate::output::{self, Output, counted};
use crate::signals::Signals;
use seedlog_client::Topic;
use seedlog_client::mirror::{Cutover, CutoverReport};
use serde_json::{Map, Value, json};
use std::io::{self, Write as _};
use tempfile::NamedTempFile;

/// A rollback to Kafka needs this file to tell new records from copied ones.
const ENDS_FILE: &str = "cutover.json";

pub async fn run(cutover: Cutover, saves_ends: bool, format: Output) -> Exit {
    let ends_file = saves_ends.then(EndsFile::open).transpose().map_err(ends_file_failure)?;
    let mut signals = Signals::install()?;
    let ended = seedlog_runtime::select! {
        () = signals.next() => Err(Failure::with_exit_code(INTERRUPTED, "interrupted: run --cut-over again")),
        ended = verify_and_release(&cutover, ends_file) => ended,
        never = progress::show(|| cutover.progress()) => never,
    };

    match ended {
        Ok(report) => output::change(format, &report_json(&report), &report_text(&report, saves_ends)),
        Err(failure) => {
            seedlog_runtime::select! {
                () = signals.next() => {}
                aborted = cutover.abort() => if let Err(error) = aborted {
                    tracing::warn!("mirrors may skip the topics until you run --cut-over again: {error}");
                },
            }
            Err(failure)
        }
    }
}

async fn verify_and_release(cutover: &Cutover, ends_file: Option<EndsFile>) -> Result<CutoverReport, Failure> {
    let mut events = EventLog::default();
    let report = cutover.verify(|event| events.log(event)).await.map_err(to_failure)?;
    if let Some(file) = ends_file {
        file.save(&report).map_err(ends_file_failure)?;
    }
    let released = cutover.release(&report).await;
    released.map_err(|error| Failure::new(format!("{error}; some topics may be writable, so run --cut-over again")))?;
    Ok(report)
}

/// The next version of [`ENDS_FILE`]. It is created first, so that a read-only directory fails early.
struct EndsFile(NamedTempFile);

impl EndsFile {
    fn open() -> io::Result<EndsFile> {
        read_ends()?;
        NamedTempFile::with_prefix_in(ENDS_FILE, ".").map(EndsFile)
    }

    /// Keeps the topics of earlier cutovers.
    fn save(mut self, report: &CutoverReport) -> io::Result<()> {
        let mut topics = read_ends()?;
        for copy in report.topics.iter().map(|topic| &topic.copy) {
            let entry = json!({ "topic_id": copy.id, "ends": ends(copy), "source_ends": ends(copy) });
            topics.insert(copy.name.clone(), entry);
        }
        writeln!(self.0, "{}", Value::Object(topics))?;
        self.0.as_file().sync_all()?;
        self.0.persist(ENDS_FILE).map(drop).map_err(|failed| failed.error)
    }
}

#[allow(clippy::disallowed_methods, reason = "not a file of the log")]
fn read_ends() -> io::Result<Map<String, Value>> {
    match std::fs::read(ENDS_FILE) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Map::new()),
        read => Ok(serde_json::from_slice(&read?)?),
    }
}

fn ends_file_failure(error: io::Error) -> Failure {
    Failure::new(format!("cannot update {ENDS_FILE} in the current directory, so no topic was made writable: {error}"))
}

fn ends(topic: &Topic) -> Vec<u64> {
    topic.partitions.iter().map(|partition| partition.next_offset).collect()
}

fn report_json(report: &CutoverReport) -> Value {
    let topics = report.topics.iter().map(|topic| json!({ "name": topic.copy.name, "ends": ends(&topic.copy) }));
    json!({ "topics": Value::from_iter(topics), "released_earlier": report.released_earlier, "groups": report.groups })
}

fn report_text(report: &CutoverReport, saves_ends: bool) -> String {
    let mut text = String::new();
    if !report.topics.is_empty() {
        let topics = counted(report.topics.len() as u64, "topic");
        let groups = counted(report.groups.len() as u64, "group");
        text += &format!("verified and made writable: {topics}, with the offsets of {groups}\n");
        if saves_ends {
            text += &format!("keep {ENDS_FILE} for a rollback\n");
        }
    }
    if !report.released_earlier.is_empty() {
        text += &format!("cut over earlier: {}\n", counted(report.released_earlier.len() as u64, "topic"));
    }
    text
}
