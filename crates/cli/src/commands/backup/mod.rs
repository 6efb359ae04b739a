//! `seedlog backup create`, with `verify` and `restore` in submodules. The crate `seedlog_backup` does the copying;
//! these commands check the arguments and print the results.

pub mod report;
pub mod restore;
pub mod verify;

use crate::connect::{self, Connection, RespondingNode};
use crate::failure::{Exit, Failure};
use crate::local_path;
use crate::moment::Age;
use crate::output::{self, Output};
use crate::permissions;
use clap::Args;
use seedlog_backup::{BackupSummary, Error, Target, take};
use seedlog_log::DataDir;
use seedlog_runtime::clock;
use seedlog_runtime::disk::RealDisk;
use serde_json::json;
use std::path::Path;
use std::sync::Arc;

#[derive(Debug, Args)]
#[command(after_help = "\
Backs up all topics from a node at --addr, preferably a ready one. It continues to serve requests. Backups are
incremental: the next backup to the same target copies only new records. If a backup is interrupted, the previous
one stays intact; run the command again to resume.

For a bucket, set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION. For providers other than AWS, also set
AWS_ENDPOINT. See docs/guides/backup.md for details.

Examples:
  seedlog backup create /mnt/backup/seedlog --addr 10.0.0.2:8400
  seedlog backup create s3://my-bucket/seedlog --output json | jq .new_records")]
pub struct BackupArgs {
    /// A directory whose parent exists, or a folder in an S3-compatible bucket: s3://BUCKET/FOLDER. {month} stands for
    /// the current month in UTC, such as 2027-01, so that each month gets a new backup
    pub target: String,

    /// For scheduled backups: report the result to the node, so that the alert SeedlogBackupTooOld fires if none has
    /// succeeded for this long, such as 1h
    #[arg(long, value_name = "TIME")]
    pub alert_after: Option<Age>,

    #[command(flatten)]
    pub connection: Connection,
}

pub async fn run(args: BackupArgs, format: Output) -> Exit {
    let location = args.target.replace("{month}", &clock::format_timestamp(clock::wall_ms())[.."2027-01".len()]);
    let Some(Age(age_ms_max)) = args.alert_after else {
        let target = open_target(&location)?;
        return create(target, &location, &connect::node(&args.connection).await?, format).await;
    };

    // The node also learns of a target that cannot be opened.
    let node = connect::node(&args.connection).await?;
    let created = async { create(open_target(&location)?, &location, &node, format).await }.await;
    if let Err(error) = node.client.report_backup(created.is_ok(), age_ms_max).await {
        tracing::warn!("cannot report the result to {}, so its metrics lack it: {error}", node.addr);
    }
    created
}

fn open_target(location: &str) -> Result<Target, Failure> {
    let target = parse_target(location)?;
    // A missing parent may be an unmounted volume. Creating it would put the backup on the wrong disk.
    let parent = Path::new(location).parent().filter(|_| !is_bucket(location));
    if let Some(missing) = parent.filter(|dir| dir.join(".").try_exists().is_ok_and(|exists| !exists)) {
        return Err(Failure::usage(format!("{} does not exist: mount or create it first", missing.display())));
    }
    Ok(target)
}

async fn create(mut target: Target, location: &str, node: &RespondingNode, format: Output) -> Exit {
    let RespondingNode { addr, client, .. } = node;
    let bar = crate::progress::bar(Some(0), "{bar:40} {pos}/{len} entries");
    let taken = take(&mut target, client, |done, all| {
        bar.set_length(all);
        bar.set_position(done);
    });

    let taken = taken.await.map_err(|error| match error {
        Error::Call(error) => Failure::call(addr, error),
        error => Failure::new(error),
    })?;
    bar.finish_and_clear();

    let BackupSummary { cluster_id, topics, new_records, new_bytes, missed_records, missed, is_confirmed } = taken;
    if missed_records > 0 {
        report::warn(&format!("the backup lacks {missed_records} records that the cluster has deleted"), &missed);
    }

    if let Some(readable) = permissions::open_to_others(Path::new(location)) {
        eprintln!("seedlog: {}; {}", readable.what, readable.advice);
    }

    let as_json = json!({
        "cluster_id": cluster_id,
        "topics": report::topics_json(&topics),
        "new_records": new_records,
        "new_bytes": new_bytes,
        "missed_records": missed_records,
        "missed": report::offsets_json(&missed),
        "confirmed": is_confirmed,
    });

    let text = format!("new records in the backup: {new_records}; topics: {}\n", topics.len());
    let done = output::change(format, &as_json, &text)?;
    if !is_confirmed {
        return Err(Failure::new(format!(
            "{addr} has no leader, so the backup may lack acknowledged records; try another node"
        )));
    }
    Ok(done)
}

fn is_bucket(target: &str) -> bool {
    target.contains("://")
}

/// Reads the TARGET of a command.
fn parse_target(given: &str) -> Result<Target, Failure> {
    if is_bucket(given) {
        return Target::bucket(given).map_err(Failure::usage);
    }
    let dir = local_path::absolute(given.as_ref(), "a local directory or s3://BUCKET/FOLDER")?;
    let disk = Arc::new(RealDisk::new());
    if DataDir::exists(&*disk, &dir).unwrap_or(false) {
        return Err(Failure::usage(format!("{given:?} is the data directory of a node, and cannot hold a backup")));
    }
    Ok(Target::directory(disk, &dir))
}
