//! `seedlog backup create`, with `verify` and `restore` in submodules. The crate `seedlog_backup` does the copying;
//! these commands check the arguments and print the results.

pub mod restore;
pub mod verify;

use crate::args::local_path;
use crate::args::moment::Age;
use crate::connect::{self, Connection, RespondingNode};
use crate::failure::{Exit, Failure};
use crate::node::{permissions, report};
use crate::output::{self, Output, progress};
use clap::Args;
use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use seedlog_backup::{BackupSummary, Error, S3Bucket, Target, missed_between, take};
use seedlog_log::DataDir;
use seedlog_runtime::clock;
use seedlog_runtime::disk::RealDisk;
use serde_json::json;
use std::path::Path;
use std::sync::Arc;

const BUCKET_RETRIES_MAX: usize = 10;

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
    /// succeeded for this long, such as 1h, and SeedlogBackupGap if one has missed records
    #[arg(long, value_name = "TIME")]
    pub alert_after: Option<Age>,

    #[command(flatten)]
    pub connection: Connection,
}

/// The targets of this month and of the one before. They are the same without `{month}`.
struct Locations {
    current: String,
    previous: String,
}

/// A backup that has reached its target.
struct CreatedBackup {
    exit: Exit,
    has_gap: bool,
}

pub async fn run(args: BackupArgs, format: Output) -> Exit {
    let locations = Locations::at(&args.target, clock::wall_ms());
    let Some(Age(age_ms_max)) = args.alert_after else {
        let target = open_target(&locations.current)?;
        return create(target, &locations, &connect::node(&args.connection).await?, format).await?.exit;
    };

    // The node also learns of a target that cannot be opened.
    let node = connect::node(&args.connection).await?;
    let created = async { create(open_target(&locations.current)?, &locations, &node, format).await }.await;
    let reported = match &created {
        Ok(CreatedBackup { has_gap: true, .. }) => node.client.report_backup_gap().await,
        _ => node.client.report_backup(matches!(created, Ok(CreatedBackup { exit: Ok(_), .. })), age_ms_max).await,
    };
    if let Err(error) = reported {
        tracing::warn!("cannot report the result to {}, so its metrics lack it: {error}", node.addr);
    }
    // A gap does not change the exit code, because running the command again cannot close it.
    created?.exit
}

impl Locations {
    fn at(pattern: &str, now_ms: u64) -> Locations {
        let now = Timestamp::from_millisecond(now_ms.cast_signed()).unwrap_or_default();
        let first_day = TimeZone::UTC.to_datetime(now).date().first_of_month();
        let of = |day: Date| pattern.replace("{month}", &day.strftime("%Y-%m").to_string());
        Locations { current: of(first_day), previous: of(first_day.yesterday().unwrap_or(first_day)) }
    }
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

async fn create(
    mut target: Target,
    locations: &Locations,
    node: &RespondingNode,
    format: Output,
) -> Result<CreatedBackup, Failure> {
    let RespondingNode { addr, client, .. } = node;
    let bar = progress::bar(Some(0), "{bar:40} {pos}/{len} entries");
    let taken = take(&mut target, client, |done, all| {
        bar.set_length(all);
        bar.set_position(done);
    });

    let taken = taken.await.map_err(|error| match error {
        Error::Call(error) => Failure::call(addr, error),
        error => Failure::new(error),
    })?;
    bar.finish_and_clear();

    let BackupSummary {
        cluster_id,
        topics,
        new_records,
        new_bytes,
        mut missed_records,
        mut missed,
        is_confirmed,
        is_first,
    } = taken;
    if is_first && is_confirmed && locations.previous != locations.current {
        match missed_between(&mut parse_target(&locations.previous)?, &mut target).await {
            Ok((records, ranges)) => {
                missed_records += records;
                missed.extend(ranges);
            }
            // The next run does not compare the months again.
            Err(error) => {
                let what = format!("the backup is written, but may have a gap after that of the last month: {error}");
                return Ok(CreatedBackup { exit: Err(Failure::new(what)), has_gap: true });
            }
        }
    }
    if missed_records > 0 {
        report::warn(
            &format!("the backup lacks {missed_records} records that the cluster has deleted or evicted"),
            &missed,
        );
    }

    if let Some(readable) = permissions::open_to_others(Path::new(&locations.current)) {
        eprintln!("seedlog: {}; {}", readable.what, readable.advice);
    }

    let as_json = json!({
        "cluster_id": cluster_id,
        "topics": report::topics_json(&topics),
        "new_records": new_records,
        "new_bytes": new_bytes,
        "missed_records": missed_records,
        "evicted_records": report::evicted_records(&topics),
        "missed": report::offsets_json(&missed),
        "confirmed": is_confirmed,
    });

    let evicted = report::evicted_text(report::evicted_records(&topics));
    let text = format!("new records in the backup: {new_records}; topics: {}\n{evicted}", topics.len());
    let mut exit = output::change(format, &as_json, &text);
    if !is_confirmed {
        let what = format!("{addr} has no leader, so the backup may lack acknowledged records; try another node");
        exit = exit.and(Err(Failure::new(what)));
    }
    Ok(CreatedBackup { exit, has_gap: missed_records > 0 })
}

fn is_bucket(target: &str) -> bool {
    target.contains("://")
}

/// Reads the TARGET of a command.
fn parse_target(given: &str) -> Result<Target, Failure> {
    if is_bucket(given) {
        let invalid = |error| Failure::usage(format!("{given} is not a valid backup target: {error}"));
        return Ok(Target::bucket(Arc::new(S3Bucket::open(given, BUCKET_RETRIES_MAX).map_err(invalid)?)));
    }
    let dir = local_path::absolute(given.as_ref(), "a local directory or s3://BUCKET/FOLDER")?;
    let disk = Arc::new(RealDisk::new());
    if DataDir::exists(&*disk, &dir).unwrap_or(false) {
        return Err(Failure::usage(format!("{given:?} is the data directory of a node, and cannot hold a backup")));
    }
    Ok(Target::directory(disk, &dir))
}
