//! `seedlog node verify DIR`: checks every entry of a stopped node's data directory and changes nothing.

use crate::failure::{DAMAGED, Exit, Failure};
use crate::node::report::topics_json;
use crate::node::report::{evicted_records, evicted_text};
use crate::node::stopped;
use crate::output::{self, Output};
use clap::Args;
use seedlog_agent::{StoppedNode, check_small_files};
use seedlog_log::{Comparison, DataDir, Difference, OpenError, VerifyReport};
use seedlog_runtime::disk::{Disk, Lock, RealDisk};
use seedlog_state::entry::EntryId;
use serde_json::{Value, json};
use std::cmp::Ordering;
use std::fmt::{Display, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

#[derive(Debug, Args)]
#[command(after_help = "\
Exit codes: 0 no damage, 1 damage found, 2 not checked (DIR is not a data directory, or is in use).

Examples:
  seedlog node verify /var/lib/seedlog
  seedlog node verify ./copy --output json | jq .damage")]
pub struct VerifyArgs {
    /// Data directory of a stopped node
    pub dir: PathBuf,
    /// Also check that the log matches the one in another node's data directory; may be repeated
    #[arg(long, value_name = "DIR")]
    pub compare: Vec<PathBuf>,
}

pub fn run(args: VerifyArgs, format: Output) -> Exit {
    let root = std::path::absolute(&args.dir).map_err(|error| not_checked(&args.dir, error))?;
    let mut report = check(&root)?;
    if report.is_sound()
        && let Err(OpenError::DamagedFile { path, what }) = check_small_files(Arc::new(RealDisk), &root)
    {
        report.damaged_files.push((path, what));
    }

    let compared: Vec<_> = args.compare.into_iter().map(|other| compare(&root, other)).collect::<Result<_, _>>()?;
    let is_tail_lost = is_tail_lost(&root);
    let mut text = as_text(&report, is_tail_lost);
    text.extend(compared.iter().map(compared_text));

    let mut json_output = as_json(&report);
    json_output["tail_lost"] = is_tail_lost.into();
    json_output["compared"] = compared.iter().map(compared_json).collect();
    let done = output::result(format, &json_output, &text)?;
    let is_sound = report.is_sound() && compared.iter().all(|other| other.comparison.is_same());
    Ok(if is_sound { done } else { ExitCode::from(DAMAGED) })
}

fn not_checked(dir: &Path, why: impl Display) -> Failure {
    Failure::usage(format!("{} was not checked: {why}", dir.display()))
}

/// The result of one `--compare`.
struct DirComparison {
    dir: PathBuf,
    comparison: Comparison,
}

/// Compares the entries of the two logs.
fn compare(root: &Path, other: PathBuf) -> Result<DirComparison, Failure> {
    let disk = RealDisk::new();
    let _own_lock = lock(&disk, root)?;
    let _other_lock = lock(&disk, &other)?;
    let cluster_of = |dir: &Path| match DataDir::read_identity(&disk, dir) {
        Ok(identity) => Ok(identity.unwrap_or_default().cluster_id),
        Err(error) => Err(not_checked(dir, error)),
    };
    let own = cluster_of(root)?;
    let theirs = cluster_of(&other)?;
    if own != theirs {
        let why = format!("it belongs to the cluster {theirs}, and {} to {own}", root.display());
        return Err(not_checked(&other, why));
    }

    let disk: Arc<dyn Disk> = Arc::new(disk);
    let comparison = seedlog_log::compare(&disk, &DataDir::raft_dir_of(root), &DataDir::raft_dir_of(&other));
    let comparison = comparison.map_err(|error| not_checked(&other, error))?;
    Ok(DirComparison { dir: other, comparison })
}

fn lock(disk: &RealDisk, root: &Path) -> Result<Box<dyn Lock>, Failure> {
    stopped::lock(disk, root).map_err(|why| not_checked(root, why))
}

fn compared_text(DirComparison { dir, comparison }: &DirComparison) -> String {
    let dir = dir.display();
    let Comparison { compared, differs, .. } = comparison;
    let entry_text = |id: Option<EntryId>| id.map_or("missing".to_owned(), |id| id.to_string());
    let differs = differs.map(|Difference { index, one, other }| {
        format!(
            "from index {index} on, where this log has entry {} and the other has {}",
            entry_text(one),
            entry_text(other)
        )
    });
    let [one, other] = comparison.last;
    let newer = match one.cmp(&other) {
        Ordering::Equal => String::new(),
        Ordering::Greater => format!("; this log is newer, with entry {} after {}", entry_text(one), entry_text(other)),
        Ordering::Less => format!("; {dir} is newer, with entry {} after {}", entry_text(other), entry_text(one)),
    };
    match differs {
        None => format!("same entries as {dir}: {}..{}{newer}\n", compared.start, compared.end),
        Some(differs) if comparison.is_same() => {
            format!("same committed entries as {dir}; uncommitted entries differ {differs}{newer}\n")
        }
        Some(differs) => format!("DIFFERENT from {dir} {differs}{newer}\n"),
    }
}

fn compared_json(DirComparison { dir, comparison }: &DirComparison) -> Value {
    let id = |id: Option<EntryId>| id.map(|id| json!({ "term": id.term, "index": id.index }));
    json!({
        "dir": dir.display().to_string(),
        "same": comparison.is_same(),
        "from_index": comparison.compared.start,
        "to_index": comparison.compared.end,
        "committed_index": comparison.committed,
        "last": id(comparison.last[0]),
        "their_last": id(comparison.last[1]),
        "differs": comparison.differs.map(|difference| json!({
            "index": difference.index,
            "here": id(difference.one),
            "there": id(difference.other),
        })),
    })
}

fn check(root: &Path) -> Result<VerifyReport, Failure> {
    let disk = RealDisk::new();
    let _lock = lock(&disk, root)?;
    seedlog_log::verify_data_dir(&disk, root).map_err(|error| not_checked(root, error))
}

/// Whether the node has recorded that it lost the end of its log. Read errors are ignored here, because the report
/// already lists unreadable files.
fn is_tail_lost(root: &Path) -> bool {
    let disk: Arc<dyn Disk> = Arc::new(RealDisk::new());
    let identity = DataDir::read_identity(&*disk, root).ok().flatten();
    identity.is_some_and(|me| StoppedNode::read(&disk, root, me, &[]).is_ok_and(|node| node.is_tail_lost))
}

/// Says which old records the log lacks.
pub fn missing_records_text(end: &seedlog_log::LogEnd) -> Option<String> {
    let topics: Vec<_> = end.lacking.iter().map(|(topic, records)| format!("{records} of {topic:?}")).collect();
    (!topics.is_empty()).then(|| {
        format!(
            "this node stopped while it was catching up, and lacks OLD records: {}. Another node may have them, even \
             one whose log is older.",
            topics.join(", ")
        )
    })
}

fn as_text(report: &VerifyReport, is_tail_lost: bool) -> String {
    let mut out = String::new();
    for segment in &report.segments {
        let _ = writeln!(
            out,
            "{}: {} entries from index {}, {} records, {} bytes",
            segment.store.display(),
            segment.entries,
            segment.first_index,
            segment.records,
            segment.bytes,
        );
    }

    if let Some(torn) = &report.torn {
        let _ = writeln!(
            out,
            "the last write is incomplete, and the next start of the node removes it; it was never acknowledged, \
             unless another program truncated the file: {torn}"
        );
    }
    if let Some(lacking) = report.end.as_ref().and_then(missing_records_text) {
        let _ = writeln!(out, "INCOMPLETE: {lacking}");
    }
    out += &evicted_text(report.end.as_ref().map_or(0, |end| evicted_records(&end.topics)));
    if is_tail_lost {
        out += "INCOMPLETE: this node lost the end of its log, and had not recovered the entries when it stopped. It \
                may lack acknowledged records.\n";
    }

    for damage in &report.damage {
        let _ = writeln!(out, "DAMAGE: {damage}");
    }

    for (file, what) in &report.damaged_files {
        let _ = writeln!(out, "DAMAGE: {}: {what}", file.display());
    }

    let found = report.damage.len() + report.damaged_files.len();
    let _ = match found {
        0 => writeln!(out, "ok: no damage in {}", output::counted(report.segments.len() as u64, "segment")),
        1 => writeln!(out, "damaged: 1 place; nothing was changed"),
        _ => writeln!(out, "damaged: {found} places; nothing was changed"),
    };
    out
}

fn as_json(report: &VerifyReport) -> Value {
    let path = |path: &PathBuf| path.display().to_string();
    json!({
        "sound": report.is_sound(),
        "evicted_records": report.end.as_ref().map(|end| evicted_records(&end.topics)),
        "segments": report.segments.iter().map(|segment| json!({
            "file": path(&segment.store),
            "first_index": segment.first_index,
            "entries": segment.entries,
            "records": segment.records,
            "bytes": segment.bytes,
        })).collect::<Vec<_>>(),
        "topics": report.end.as_ref().map(|end| topics_json(&end.topics)),
        "lacking": report.end.as_ref().map(|end| &end.lacking),
        "damage": report.damage.iter().map(|damage| json!({
            "file": path(&damage.file),
            "position": damage.position,
            "what": damage.what,
            "first_index": damage.first_index,
            "next_index": damage.next_index,
        })).collect::<Vec<_>>(),
        "damaged_files": report.damaged_files.iter()
            .map(|(file, what)| json!({"file": path(file), "what": what}))
            .collect::<Vec<_>>(),
        "torn": report.torn.as_ref().map(ToString::to_string),
    })
}
