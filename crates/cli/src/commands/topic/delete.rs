//! The commands that delete records: `seedlog topic trim` (a partition up to an offset), `seedlog topic empty` (all
//! records) and `seedlog topic delete` (the topic itself). Each asks for confirmation unless `--yes` is given.

use super::lookup::{ExistingTopic, TopicArgs, describe};
use super::show;
use crate::args::{numbered_partitions, select_partition};
use crate::failure::{Exit, Failure};
use crate::output::question::{confirm, confirm_current};
use crate::output::{self, Output, counted};
use clap::Args;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use seedlog_client::{DEFAULT_TOPIC, Partition, Topic};
use serde_json::json;

/// Concurrent trims share their syncs.
const TRIMS_IN_FLIGHT_MAX: usize = 64;

#[derive(Debug, Args)]
#[command(after_help = "\
The record at OFFSET becomes the first record of the partition. If OFFSET is the end offset, all records are
deleted, and new records continue from that offset. Deleted records can only be restored from a backup. The oldest
segment's disk space is reclaimed once no topic has records in it. Asks for confirmation; use --yes in scripts.

Examples:
  seedlog topic trim default 1000                         deletes offsets 0 to 999
  seedlog topic trim orders 1000 -p 2 --yes               in partition 2, without confirmation
  seedlog topic trim default 1000 --yes --output json | jq .first_offset")]
pub struct TrimArgs {
    /// Partition to trim; required if the topic has more than one
    #[arg(long, short, value_name = "N")]
    partition: Option<u32>,

    /// Skip the confirmation prompt
    #[arg(long, short)]
    yes: bool,

    #[command(flatten)]
    topic: TopicArgs,

    /// Offset of the first record to keep
    #[arg(help_heading = None)]
    offset: u64,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Deletes the records that the topic has when the command starts, in all partitions. The topic keeps its settings and its
consumer groups, and new records continue from the current offsets. Deleted records can only be restored from a backup.
Asks for confirmation; use --yes in scripts.

Examples:
  seedlog topic empty orders
  seedlog topic empty orders --yes")]
pub struct EmptyArgs {
    /// Skip the confirmation prompt
    #[arg(long, short)]
    yes: bool,

    #[command(flatten)]
    topic: TopicArgs,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Asks for confirmation; use --yes in scripts. Active producers and consumers of the topic fail with an error. A later
write may create a new topic with the same name. The `default` topic cannot be deleted.

Examples:
  seedlog topic delete orders
  seedlog topic delete orders --yes")]
pub struct DeleteArgs {
    /// Skip the confirmation prompt
    #[arg(long, short)]
    yes: bool,

    #[command(flatten)]
    topic: TopicArgs,
}

pub async fn trim(args: TrimArgs, format: Output) -> Exit {
    let ExistingTopic { addr, client, topic, .. } = args.topic.open().await?;
    let (number, &Partition { first_offset, next_offset, first_open_offset, .. }) =
        select_partition(&topic, args.partition)?;
    if args.offset > next_offset {
        return Err(Failure::usage(format!("offset {} is past the partition's end, {next_offset}", args.offset)));
    }
    if let Some(open) = first_open_offset.filter(|open| args.offset > *open) {
        let hint = "trim up to there, or see `seedlog transaction list`";
        return Err(Failure::new(format!("nothing was deleted: an open transaction begins at offset {open}; {hint}")));
    }

    let unit = if topic.may_have_gaps() { "offset" } else { "record" };
    let deleted = args.offset.saturating_sub(first_offset);
    if deleted > 0 && !args.yes {
        // The log does not know the size of single records.
        let all = counted(next_offset - first_offset, unit);
        confirm(&format!("{deleted} of the {all} in partition {number} of {:?}", topic.name))?;
    }

    let first = client.partition(number).trim(args.offset).await.map_err(|error| Failure::change(&addr, error))?;
    let text = format!("deleted {}; the first offset is {first}\n", counted(deleted, unit));
    output::change(format, &json!({ "first_offset": first }), &text)
}

pub async fn empty(args: EmptyArgs, format: Output) -> Exit {
    let ExistingTopic { addr, client, topic, .. } = args.topic.open().await?;
    if let Some((number, _)) = numbered_partitions(&topic).find(|(_, it)| it.stable_end() < it.next_offset) {
        return Err(Failure::new(format!(
            "nothing was deleted: partition {number} has an open transaction; see `seedlog transaction list`"
        )));
    }

    let records = show::record_count(&topic);
    let what =
        format!("all records of {:?} ({}{})", topic.name, show::count_qualifier(&topic), counted(records, "record"));
    if records > 0 && !args.yes {
        confirm(&what)?;
    }

    // Trim to the end offsets from before the prompt, so that records appended since then are kept.
    let filled = numbered_partitions(&topic).filter(|(_, it)| it.first_offset < it.next_offset);
    let client = &client;
    let trims = filled.map(|(number, it)| async move { client.partition(number).trim(it.next_offset).await });
    let trimmed = stream::iter(trims).buffer_unordered(TRIMS_IN_FLIGHT_MAX).try_for_each(async |_| Ok(())).await;
    if let Err(error) = trimmed {
        if topic.partitions.len() > 1 {
            eprintln!("seedlog: some partitions may have been emptied; `seedlog topic describe` shows which");
        }
        return Err(Failure::change(&addr, error));
    }

    let first_offsets: Vec<u64> = topic.partitions.iter().map(|partition| partition.next_offset).collect();
    output::change(format, &json!({ "first_offsets": first_offsets }), &format!("deleted {what}\n"))
}

pub async fn delete(args: DeleteArgs, format: Output) -> Exit {
    if args.topic.name == DEFAULT_TOPIC {
        return Err(Failure::usage(
            "the topic \"default\" cannot be deleted; `seedlog topic empty` deletes its records",
        ));
    }

    let ExistingTopic { addr, client, .. } = args.topic.open().await?;
    let what = |topic: &Topic| {
        let records = counted(show::record_count(topic), "record");
        let size = if show::is_size_estimated(topic) {
            String::new()
        } else {
            format!(", about {} bytes", show::total_bytes(topic))
        };
        format!("the topic {:?} and its {}{records}{size}", topic.name, show::count_qualifier(topic))
    };
    if !args.yes {
        let deleted = async || {
            let (topic, _) = describe(&client, &addr).await?;
            Ok(Some(what(&topic)))
        };
        confirm_current(deleted).await?;
    }
    let deleted = client.delete_topic().await.map_err(|error| Failure::change(&addr, error))?;
    output::change(format, &show::as_json(&deleted), &format!("deleted {}\n", what(&deleted)))
}
