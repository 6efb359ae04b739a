//! `seedlog cluster erase-deleted` and `erasure`: remove deleted records from the disks, now or after a delay.

use crate::args::moment::Age;
use crate::connect::{self, ClusterConnection, Connection};
use crate::failure::{Exit, Failure};
use crate::output::{self, Output, progress, question};
use clap::Args;
use indicatif::{DecimalBytes, HumanDuration};
use seedlog_client::{Cluster, GetErasureResponse, UnerasedMember};
use seedlog_runtime::clock;
use serde_json::{Value, json};
use std::str::FromStr;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, Args)]
#[command(after_help = "\
The cluster rewrites all live records, and every node removes its older files. Clients keep working. The command
returns when all members are done, and exits with 1 if it cannot confirm that. The erasure then continues, as it does
if you interrupt the command.

Back up first: a backup cannot copy the erased part of the log afterwards. Existing backups and mirrors keep their
own copies of the deleted records. Values that compaction has not reached yet, the records of aborted transactions
and the rest of a partly trimmed batch do not count as deleted, and remain. Tiered storage keeps deleted records
for tier-delete-delay, and for as long as their object has a live record.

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
    cluster.erase_deleted().await.map_err(|error| Failure::change(&addr, error))?;
    wait_until_erased(&cluster, timeout).await?;
    let text = "all members have erased the deleted records; see --help for what remains, such as tiered storage\n";
    output::change(format, &json!({ "is_erased": true }), text)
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
        None => "No deletion is waiting for an erasure.\n".to_owned(),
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
