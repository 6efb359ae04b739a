//! `seedlog cluster erase-deleted` and `erasure`: remove deleted records from the disks, now or after a delay.

use crate::args::moment::Age;
use crate::connect::{self, ClusterConnection, Connection};
use crate::failure::{Exit, Failure};
use crate::output::{self, Output, progress, question};
use clap::Args;
use indicatif::{DecimalBytes, HumanDuration};
use seedlog_api::v1::{CompactDeletedResponse, SparedTopic};
use seedlog_client::{Cluster, Error, GetErasureResponse, UnerasedMember};
use seedlog_runtime::clock;
use serde_json::{Value, json};
use std::str::FromStr;
use std::time::Duration;
use tonic::Code;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

const OUT_OF_REACH: [&str; 6] = [
    "copies in backups, in mirrors, and on the disks of removed nodes",
    "objects in the bucket of tiered storage, for tier-delete-delay and for as long as they have a live record",
    "the deleted records of partly trimmed batches",
    "the records of aborted transactions, until retention or compaction deletes them",
    "overwritten values of keys that are not deleted, until compaction reaches them",
    "the values of deleted keys in topics that are not compacted, or no longer are",
];

#[derive(Debug, Args)]
#[command(after_help = "\
The cluster first compacts each compacted partition up to its newest tombstone. It then rewrites all live records, and
every node removes its older files. Clients keep working. The command returns when all members are done, and lists
what no erasure reaches. It exits with 1 if the value of a deleted key may remain, or if it cannot confirm the erasure.

Back up first: a backup cannot copy the erased part of the log afterwards.

Examples:
  seedlog cluster erase-deleted
  seedlog cluster erase-deleted --yes --timeout 10m")]
pub struct EraseDeletedArgs {
    /// Do not ask for confirmation
    #[arg(long, short)]
    pub yes: bool,

    /// Give up after this long without progress
    #[arg(long, value_name = "TIME", default_value = "1m")]
    pub timeout: Age,

    #[command(flatten)]
    pub connection: Connection,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Deleted records stay in the log's files until all older files are removed. If that has not happened after the delay,
the cluster erases them by rewriting all live records. `seedlog cluster erase-deleted` does so at once. The command
asks before it shortens the delay, because an erasure may then begin right away.

Examples:
  seedlog cluster erasure
  seedlog cluster erasure --delay 7d")]
pub struct ErasureArgs {
    /// Set how long deleted records wait for their erasure, such as 7d, or `never`; initially 30d
    #[arg(long, value_name = "TIME")]
    pub delay: Option<Delay>,

    /// Do not ask for confirmation
    #[arg(long, short)]
    pub yes: bool,

    #[command(flatten)]
    pub connection: Connection,
}

#[derive(Debug, Clone, Copy)]
pub struct Delay {
    /// `None` for `never`.
    ms: Option<u64>,
}

impl FromStr for Delay {
    type Err = String;

    fn from_str(given: &str) -> Result<Delay, String> {
        match given.parse() {
            Ok(Age(ms)) => Ok(Delay { ms: Some(ms) }),
            Err(_) if ["never", "none"].contains(&given) => Ok(Delay { ms: None }),
            Err(error) => Err(format!("{error}, or `never`")),
        }
    }
}

pub async fn show_or_set(args: ErasureArgs, format: Output) -> Exit {
    let connection = ClusterConnection { servers: args.connection, timeout: None };
    let node = connect::node(&connection.servers).await?;
    let addr = node.addr.clone();
    let client = node.client.clone();
    let (cluster, _) = connect::cluster_of(node, &connection).await?;
    let mut erasure = cluster.erasure().await.map_err(|error| Failure::call(&addr, error))?;
    if let Some(Delay { ms }) = args.delay {
        if let Some(shorter) = ms.filter(|ms| !args.yes && erasure.delay_ms.is_none_or(|current| *ms < current)) {
            let warning = "Older deletions are erased soon, and only a backup that has them can restore them.";
            question::confirm_action("shorten", "changed", &format!("the delay to {}", Age(shorter)), warning)?;
        }
        client.set_erasure_delay(ms).await.map_err(|error| Failure::change(&addr, error))?;
        erasure = cluster.erasure().await.map_err(|error| Failure::call(&addr, error))?;
    }
    output::result(format, &as_json(&erasure), &as_text(&erasure))
}

pub async fn erase_deleted(args: EraseDeletedArgs, format: Output) -> Exit {
    let connection = ClusterConnection { servers: args.connection, timeout: Some(args.timeout) };
    let node = connect::node(&connection.servers).await?;
    let addr = node.addr.clone();
    if !args.yes {
        let log_bytes = node.client.list_topics().await.map_err(|error| Failure::call(&addr, error))?.bytes;
        let warning = format!(
            "Each node rewrites up to {}. Afterwards, only an existing backup can restore them.",
            DecimalBytes(log_bytes)
        );
        question::confirm_action("erase", "erased", "all deleted records from the disks", &warning)?;
    }

    let (cluster, timeout) = connect::cluster_of(node, &connection).await?;
    let spared = compact_deleted_keys(&cluster, &addr, timeout).await?;
    cluster.erase_deleted().await.map_err(|error| Failure::change(&addr, error))?;
    wait_until_erased(&cluster, timeout).await?;

    let exception = if spared.is_empty() { "" } else { ", except for the values of some deleted keys" };
    let mut text = format!("all members have erased the deleted records{exception}\nAn erasure never reaches:\n");
    text.extend(OUT_OF_REACH.map(|what| format!("  {what}\n")));
    let spared_json = Value::from_iter(spared.iter().map(|it| json!({ "topic": it.name, "cause": it.cause })));
    let json = json!({ "is_erased": spared.is_empty(), "spared_topics": spared_json, "out_of_reach": OUT_OF_REACH });
    let exit_code = output::change(format, &json, &text)?;
    if spared.is_empty() {
        return Ok(exit_code);
    }
    let listed: String = spared.iter().map(|SparedTopic { name, cause }| format!("\n  {name:?}: {cause}")).collect();
    Err(Failure::new(format!(
        "these topics may still have values of deleted keys; run the command again later:{listed}"
    )))
}

/// Returns the topics that may still have values of deleted keys. Fails after `timeout` without any progress.
async fn compact_deleted_keys(cluster: &Cluster, addr: &str, timeout: Duration) -> Result<Vec<SparedTopic>, Failure> {
    let mut last = CompactDeletedResponse::default();
    let mut changed_at = clock::now();
    loop {
        let step = cluster.compact_deleted(last.end_index).await.map_err(|error| match error {
            Error::Status { code: Code::Unimplemented, .. } => {
                Failure::new("nothing was erased: upgrade the leader, whose version keeps the values of deleted keys")
            }
            error => Failure::call(addr, error),
        })?;
        if step.is_done {
            return Ok(step.spared_topics);
        }
        if step.steps != last.steps {
            changed_at = clock::now();
        } else if changed_at.elapsed() > timeout {
            let why = if step.obstacle.is_empty() { "see `seedlog status`" } else { &step.obstacle };
            return Err(Failure::new(format!("nothing was erased, because compaction makes no progress: {why}")));
        }
        last = step;
        clock::sleep(POLL_INTERVAL).await;
    }
}

/// Shows the progress of the slowest member. Fails with the reason after `timeout` without any progress.
async fn wait_until_erased(cluster: &Cluster, timeout: Duration) -> Result<(), Failure> {
    let unconfirmed =
        |why: String| Failure::new(format!("the erasure is not known to be complete, and continues: {why}"));
    let bar = progress::bar(Some(0), "{bar:40} {bytes}/{total_bytes} {msg}");
    let mut unerased = Vec::new();
    let mut changed_at = clock::now();
    loop {
        let erasure = cluster.erasure().await.map_err(|error| unconfirmed(error.to_string()))?;
        if !erasure.is_requested {
            bar.finish_and_clear();
            return Ok(());
        }

        if erasure.unerased_members != unerased {
            unerased.clone_from(&erasure.unerased_members);
            changed_at = clock::now();
        } else if changed_at.elapsed() > timeout {
            bar.finish_and_clear();
            return Err(unconfirmed(progress_lines(&erasure).join("; ")));
        }

        let remaining_bytes = unerased.iter().filter_map(|member| member.remaining_bytes).max().unwrap_or(0);
        let total_bytes = bar.length().unwrap_or(0).max(remaining_bytes);
        bar.set_length(total_bytes);
        bar.set_position(total_bytes - remaining_bytes);
        let silent = unerased.iter().filter(|member| member.remaining_bytes.is_none());
        bar.set_message(silent.map(member_text).collect::<Vec<_>>().join("; "));
        clock::sleep(POLL_INTERVAL).await;
    }
}

fn progress_lines(erasure: &GetErasureResponse) -> Vec<String> {
    let mut lines: Vec<String> = erasure.unerased_members.iter().map(member_text).collect();
    if erasure.is_requested && !erasure.is_running {
        lines.push("the leader has not begun the requested erasure".to_owned());
    }
    lines.extend(Some(erasure.obstacle.clone()).filter(|obstacle| !obstacle.is_empty()));
    lines
}

fn member_text(UnerasedMember { id, name, remaining_bytes }: &UnerasedMember) -> String {
    match remaining_bytes {
        Some(bytes) => format!("{name} ({id}) has {} left to remove", DecimalBytes(*bytes)),
        None => format!("{name} ({id}) does not respond"),
    }
}

fn as_text(erasure: &GetErasureResponse) -> String {
    let mut text = match erasure.delay_ms {
        Some(ms) => format!("An automatic erasure begins {} after a deletion.\n", Age(ms)),
        None => "Automatic erasures are turned off.\n".to_owned(),
    };
    text += &match erasure.oldest_deletion_age_ms.map(Duration::from_millis) {
        Some(age) => format!("Records that were deleted up to {} ago may still be on a disk.\n", HumanDuration(age)),
        None => "No deletion is waiting for an erasure. A deleted key counts only once compaction has reached it.\n"
            .to_owned(),
    };
    if erasure.is_running {
        text += "An erasure has begun.\n";
    }
    for line in progress_lines(erasure) {
        text += &format!("  {line}\n");
    }
    text
}

fn as_json(erasure: &GetErasureResponse) -> Value {
    let member = |it: &UnerasedMember| json!({ "id": it.id, "name": it.name, "remaining_bytes": it.remaining_bytes });
    json!({
        "delay_ms": erasure.delay_ms,
        "oldest_deletion_age_ms": erasure.oldest_deletion_age_ms,
        "is_requested": erasure.is_requested,
        "is_running": erasure.is_running,
        "unerased_members": erasure.unerased_members.iter().map(member).collect::<Vec<_>>(),
        "obstacle": Some(&erasure.obstacle).filter(|obstacle| !obstacle.is_empty()),
    })
}
