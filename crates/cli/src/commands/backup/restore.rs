//! `seedlog backup restore`: creates the data directory of a new single-node cluster from a backup, optionally as of an
//! earlier point in time.

use crate::args::local_path;
use crate::args::moment::{self, Moment};
use crate::commands::agent::machine_name;
use crate::failure::{Exit, Failure};
use crate::logs::print_message;
use crate::node::{new_dir, report, tls_mark};
use crate::output::{self, Output};
use clap::Args;
use seedlog_agent::{NewCluster, voter_count};
use seedlog_backup::{PartitionRange, RestorePoint, RestoreSummary, RestoredAccess, Revocations, S3Bucket, plan_with};
use seedlog_client::DEFAULT_TOPIC;
use seedlog_runtime::disk::{Disk, RealDisk};
use seedlog_runtime::text::shell_word;
use seedlog_runtime::{blocking, clock};
use seedlog_state::State;
use seedlog_tier::{Folder, VerifyDepth};
use serde_json::json;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

#[derive(Debug, Args)]
#[command(after_help = "\
Creates the data directory of a new single-node cluster. Records keep their offsets, timestamps and producers. Start
a node on this directory, then join other nodes with empty data directories. Nodes of the old cluster cannot join.
The new cluster accepts writes once it has a majority of the old one's number of voters, and of --bootstrap-expect.
Users, passwords and ACLs are restored too, including those that were revoked after the backup. If the old cluster used
TLS, the new one does not start without it.

Use the --until flags for point-in-time recovery: all topics are restored to their state at that point. To undo a
trim, give the partition's end offset at the time of the trim. The offset must be on a batch boundary. Passwords
and permissions stay revoked if the backup shows that they were revoked later.

Examples:
  seedlog backup restore /mnt/backup/seedlog /var/lib/seedlog
  seedlog backup restore /mnt/backup/seedlog ./before --until-offset 51200 -t orders -p 2
  seedlog backup restore s3://my-bucket/seedlog ./before --until-time 2026-11-24T10:00:00Z")]
pub struct RestoreArgs {
    /// Backup location, as given to `seedlog backup create`
    pub target: String,

    /// The new data directory; must be empty or not exist yet
    pub data_dir: PathBuf,

    /// Restore all topics to the point when one partition reached this offset
    #[arg(long, value_name = "N", conflicts_with = "until_time")]
    pub until_offset: Option<u64>,

    /// The topic of --until-offset [default: default]
    #[arg(short, long, value_name = "NAME", requires = "until_offset", conflicts_with_all = ["until_time", "until_deletion"])]
    pub topic: Option<String>,

    /// The partition of --until-offset; required if the topic has several
    #[arg(short, long, value_name = "N", requires = "until_offset", conflicts_with_all = ["until_time", "until_deletion"])]
    pub partition: Option<u32>,

    /// Restore only what happened before this time: 2026-11-24T10:00:00Z, @SECONDS since 1970, or -1h
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub until_time: Option<Moment>,

    /// Restore all topics to the point just before this topic was last deleted
    #[arg(long, value_name = "NAME", conflicts_with_all = ["until_offset", "until_time"])]
    pub until_deletion: Option<String>,

    /// Restore even if records that existed at the chosen point would be missing
    #[arg(long)]
    pub partial: bool,

    /// Remove the retention limits from all topics, so that the new cluster neither deletes nor evicts restored records
    #[arg(long)]
    pub without_retention: bool,

    /// With --until flags, also restore the passwords and permissions that were revoked after that point
    #[arg(long)]
    pub with_revoked_access: bool,

    #[command(flatten)]
    pub voters: new_dir::VotersFlag,

    /// Check the evicted records at this copy of the tiered storage [default: the `tier` of the backed-up cluster]
    #[arg(long, value_name = "URL")]
    pub tier: Option<String>,

    /// Name of the new node, as for `seedlog agent` [default: the host name]
    #[arg(long, value_name = "NAME")]
    pub node_name: Option<String>,
}

pub async fn run(args: RestoreArgs, format: Output) -> Exit {
    let mut target = super::parse_target(&args.target)?;
    let dir = local_path::absolute(&args.data_dir, "a local directory")?;

    let access = if args.with_revoked_access { RestoredAccess::AsItWas } else { RestoredAccess::WithRevocations };
    let mut plan = plan_with(&mut target, restore_point(&args), access).await.map_err(Failure::new)?;
    if args.without_retention {
        plan.remove_retention();
    }
    if !(plan.lacking().is_empty() || args.partial) {
        let what = "nothing was restored: the cluster deleted a part of its log before a backup had it. Choose another \
                    moment, or use --partial for a log without these records (`seedlog backup verify` shows whether \
                    the backup has them):";
        return Err(Failure::new(report::with_offset_list(what, plan.lacking())));
    }

    if let Err(what) = check_evicted_records(plan.state(), args.tier.as_deref()).await {
        if !args.partial {
            return Err(Failure::new(format!(
                "nothing was restored; use --partial to restore anyway, although {what}"
            )));
        }
        print_message("WARN", what);
    }

    let disk: Arc<dyn Disk> = Arc::new(RealDisk::new());
    let begun = blocking({
        let disk = disk.clone();
        let dir = dir.clone();
        move || begin_new_cluster(&disk, &dir)
    });

    let new = begun.await?;
    let restored = plan.write(&disk, &new.log_dir()).await.map_err(|error| new_dir::incomplete(&dir, error))?;
    tls_mark::store(&*disk, &dir, restored.used_tls).map_err(|error| new_dir::incomplete(&dir, error))?;
    let new = new.with_voters(args.voters.voters.or(Some(voter_count(&restored.latest_membership))));
    let name = args.node_name.unwrap_or_else(machine_name);
    // The address is left empty, because it is not known until the node starts.
    let founded = blocking(move || new.finish(&name, "")).await.map_err(|error| new_dir::incomplete(&dir, error))?;

    print_warnings(&restored);
    let RestoreSummary {
        cluster_id: old, topics, lacking, aborted, users, acls, revocations, used_tls, time_ms, ..
    } = restored;
    let revoked = revocation_lines(&revocations);
    let as_json = json!({
        "data_dir": dir.display().to_string(),
        "cluster_id": founded.identity.cluster_id.to_string(),
        "node_id": founded.identity.node_id.to_string(),
        "voters": founded.voters,
        "old_cluster_id": old,
        "topics": report::topics_json(&topics),
        "lacking": report::offsets_json(&lacking),
        "aborted_transactions": aborted,
        "users": users,
        "acls": acls,
        "revocations": revoked,
        "needs_tls": used_tls,
        "last_time_ms": time_ms,
    });

    let mut text = report::topics_table(&topics);
    text += &format!("restored these records, up to {}\n", moment::format_timestamp(time_ms as i64));
    if !revoked.is_empty() {
        text += "applied these later changes from the backup; --with-revoked-access skips them:\n";
        text.extend(revoked.iter().map(|line| format!("  {line}\n")));
    }
    if used_tls {
        text += "The old cluster used TLS, so the new one starts only with TLS, or with --drop-access-control.\n";
    } else {
        text += "This is the first node of a new cluster.\n";
    }
    text += &format!(
        "{}\nStart the node with its usual settings:\n  seedlog agent --data-dir {}\n",
        new_dir::first_write_text(&founded),
        shell_word(dir.display()),
    );
    output::change(format, &as_json, &text)
}

fn revocation_lines(
    Revocations { passwords, locked_users, removed_grants, added_denials }: &Revocations,
) -> Vec<String> {
    let mut lines = Vec::new();
    for of_user in passwords.chunk_by(|one, other| one.0 == other.0) {
        let mechanisms = Vec::from_iter(of_user.iter().map(|(_, mechanism)| mechanism.name())).join(", ");
        lines.push(format!("dropped the password of {:?} ({mechanisms})", of_user[0].0));
    }
    lines.extend(
        locked_users.iter().map(|(user, _)| format!("{user:?} cannot log in until `seedlog user add --replace`")),
    );
    lines.extend(removed_grants.iter().map(|acl| format!("dropped the ACL that allows {acl}")));
    lines.extend(added_denials.iter().map(|acl| format!("added the ACL that denies {acl}")));
    lines
}

/// Checks that the bucket has the records that the restored log has evicted. `url` replaces that of the state.
async fn check_evicted_records(state: &State, url: Option<&str>) -> Result<(), String> {
    let topics = &state.topics;
    let Some(folder) = state.tier.folder.as_ref().filter(|_| topics.local_records() < topics.kept_records()) else {
        return Ok(());
    };
    let unchecked = |error: &dyn Display| format!("the evicted records cannot be checked: {error}");
    let bucket = S3Bucket::open(url.unwrap_or(&folder.url), super::BUCKET_RETRIES_MAX).map_err(|it| unchecked(&it))?;
    let verified = seedlog_tier::verify(Folder::new(Arc::new(bucket), folder.id), topics, VerifyDepth::Listing, |_| {});
    let lost = verified.await.map_err(|error| unchecked(&error))?.lost;
    let lost: Vec<_> = lost.into_iter().filter_map(|(id, range)| PartitionRange::of(topics, id, range)).collect();
    if lost.is_empty() { Ok(()) } else { Err(report::with_offset_list("tiered storage lacks evicted records:", &lost)) }
}

/// The point in time that the `--until` flags select.
fn restore_point(args: &RestoreArgs) -> Option<RestorePoint> {
    if let Some(offset) = args.until_offset {
        let topic = args.topic.as_deref().unwrap_or(DEFAULT_TOPIC).to_owned();
        return Some(RestorePoint::Offset { topic, partition: args.partition, offset });
    }
    if let Some(time) = args.until_time {
        let ms = time.unix_ms(clock::wall_ms());
        // No record is from before 1970.
        return Some(RestorePoint::Time(u64::try_from(ms).unwrap_or_default()));
    }
    args.until_deletion.clone().map(RestorePoint::Deletion)
}

fn begin_new_cluster(disk: &Arc<dyn Disk>, dir: &Path) -> Result<NewCluster, Failure> {
    new_dir::check(&**disk, dir).map_err(Failure::new)?;
    NewCluster::begin(disk, dir).map_err(Failure::new)
}

fn print_warnings(restored: &RestoreSummary) {
    let RestoreSummary { topics, lacking, ends_early, aborted, users, acls, .. } = restored;
    if *users > 0 || *acls > 0 {
        let users = output::counted(*users as u64, "user");
        let acls = output::counted(*acls as u64, "ACL");
        let effect = "passwords and permissions that were revoked after the backup are valid again; check `seedlog user \
                      list` and `seedlog acl list`";
        print_message("WARN", format_args!("restored {users} and {acls} from the backup: {effect}"));
    }
    for id in aborted {
        print_message("WARN", format_args!("the transaction of {id:?} was open at that time, so it is aborted"));
    }
    if *ends_early {
        let result = "the deleted topic has all of its records, but other topics lack what happened later";
        print_message("WARN", format_args!("the log ends before a gap of the backup, not at the deletion: {result}"));
    }
    if !lacking.is_empty() {
        report::warn("the restored log lacks records that the cluster had at that time:", lacking);
    } else if topics.iter().flat_map(|topic| &topic.partitions).any(|partition| partition.first_offset > 0) {
        let undo = "--until-time or --until-offset before the trim brings back the records that the backup has. The \
                    trim has the time of the leader's clock";
        print_message("WARN", format_args!("the partitions that begin after offset 0 were trimmed; {undo}"));
    }

    if topics.iter().any(|topic| topic.settings.is_tiered()) || report::evicted_records(topics) > 0 {
        let what = "the new cluster shares the tiered storage of the old one, and needs the setting `tier`; when the old \
                    one is gone, run `seedlog tier claim`";
        print_message("WARN", what);
    }
    let limited = topics.iter().filter(|topic| !topic.settings.effective_retention().keeps_all()).count() as u64;
    if limited > 0 {
        let what = "the new cluster applies it immediately, and may delete restored records; see --without-retention";
        print_message("WARN", format_args!("retention is set for {}: {what}", output::counted(limited, "topic")));
    }
}
