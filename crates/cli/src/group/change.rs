//! `seedlog group seek` and `seedlog group delete`.

use super::show;
use crate::connect::{self, Connection, Found};
use crate::consume::StartAt;
use crate::failure::{Exit, Failure};
use crate::output::{self, Output, counted};
use crate::question::confirm_current;
use crate::table::{or_dash, table};
use clap::Args;
use seedlog_client::{
    ApiError, Client, CommitOffsetsRequest, Error, Fetch, GroupPartition, PartitionOffset, Start, TopicOffsets,
};
use seedlog_runtime::clock;
use serde_json::json;
use std::time::Duration;

#[derive(Debug, Args)]
#[command(after_help = "\
Resets the group's committed offsets atomically. Stop all consumers in the group first. The old offsets are printed
so that you can undo the change. With --topic, the group is created if it does not exist.

A time selects the first record appended at or after that time. Give the time in RFC 3339 format
(2026-11-24T10:00:00Z), as a Unix timestamp (@1764000000) or relative to now (-1h).

Examples:
  seedlog group seek workers --to start                   reads everything again
  seedlog group seek workers --to -1h                     reads the last hour again
  seedlog group seek workers --to 1042 -t orders -p 3     skips the records before 1042
  seedlog group seek audit --to end -t orders             a new group, for new records only")]
pub struct Seek {
    /// Consumer group name
    #[arg(value_parser = super::name)]
    name: String,

    /// Position to reset to: `start`, `end`, an offset, `-N` for the last N offsets, or a time
    #[arg(long, value_name = "POSITION", allow_hyphen_values = true)]
    to: StartAt,

    /// Only this topic [default: all topics with committed offsets]
    #[arg(long, short, value_name = "NAME", value_parser = crate::topic::name)]
    topic: Option<String>,

    /// Only this partition [default: all]
    #[arg(long, short, value_name = "N")]
    partition: Option<u32>,

    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Args)]
#[command(after_help = "\
No records are deleted. A consumer that later uses the same group name starts a new group. Asks for confirmation;
use --yes in scripts.

Examples:
  seedlog group delete workers
  seedlog group delete workers -t orders --yes")]
pub struct Delete {
    /// Consumer group name
    #[arg(value_parser = super::name)]
    name: String,

    /// Delete only the offsets of this topic
    #[arg(long, short, value_name = "NAME", value_parser = crate::topic::name)]
    topic: Option<String>,

    /// Skip the confirmation prompt
    #[arg(long, short)]
    yes: bool,

    #[command(flatten)]
    connection: Connection,
}

pub async fn seek(args: Seek, format: Output) -> Exit {
    let Found { addr, client, .. } = connect::started_node(&args.connection, None).await?;
    let failed = |error| Failure::call(&addr, error);
    let names = topics_to_seek(&args, &client, &addr).await?;

    let mut request = CommitOffsetsRequest { group: args.name.clone(), ..Default::default() };
    let mut json = Vec::new();
    let mut rows = Vec::new();
    let now_ms = clock::wall_ms();
    for name in names {
        let topic = client.topic(&name).committed(&args.name).await.map_err(failed)?;
        let count = topic.partitions.len() as u32;
        if let Some(partition) = args.partition.filter(|number| *number >= count) {
            return Err(Failure::usage(ApiError::UnknownPartition { name, partition, partitions: count }));
        }
        let client = client.topic(&name).topic_id(topic.id);
        let mut partitions = Vec::new();
        for old in topic.partitions.iter().filter(|it| args.partition.is_none_or(|number| number == it.partition)) {
            let offset = offset_of(args.to, old, &client, now_ms).await.map_err(failed)?;
            let partition = old.partition;
            let kept = old.first_offset..=old.next_offset;
            if !kept.contains(&offset) {
                let what = format!("partition {partition} of {name:?} has no offset {offset}, expected {kept:?}");
                return Err(Failure::usage(format!("nothing was changed: {what}")));
            }
            partitions.push(PartitionOffset { partition, offset, metadata: String::new() });
            json.push(json!({ "topic": name, "partition": partition, "old_offset": old.offset, "offset": offset }));
            rows.push([name.clone(), partition.to_string(), or_dash(old.offset), offset.to_string()]);
        }
        request.topics.push(TopicOffsets { topic: name, topic_id: Some(topic.id), partitions, mirror_claim: None });
    }
    client.commit_offsets(request).await.map_err(|error| Failure::change(&addr, error))?;
    output::change(format, &json!({ "offsets": json }), &table(["TOPIC", "PARTITION", "OLD OFFSET", "OFFSET"], rows))
}

/// The topic given with `--topic`, or else all topics for which the group has committed offsets.
async fn topics_to_seek(args: &Seek, client: &Client, addr: &str) -> Result<Vec<String>, Failure> {
    if let Some(name) = &args.topic {
        return Ok(vec![name.clone()]);
    }

    let group = client.describe_group(&args.name).await.map_err(|error| Failure::call(addr, error))?;
    let visible_offsets = show::partitions(&group).filter(|(_, partition)| partition.offset.is_some()).count();
    if visible_offsets < group.offsets as usize {
        let what = format!("the group {:?} has offsets for topics that you cannot access", args.name);
        return Err(Failure::usage(format!("nothing was changed: {what}; choose a topic with --topic")));
    }

    let names: Vec<String> = group.topics.into_iter().map(|topic| topic.name).collect();
    let needs_single_topic = args.partition.is_some() || matches!(args.to, StartAt::Offset(_));
    if names.is_empty() || (names.len() > 1 && needs_single_topic) {
        let topics = if names.is_empty() { "no topic".to_owned() } else { counted(names.len() as u64, "topic") };
        let message = format!("the group {:?} has offsets for {topics}: choose one with --topic", args.name);
        return Err(Failure::usage(message));
    }
    Ok(names)
}

async fn offset_of(to: StartAt, of: &GroupPartition, topic: &Client, now_ms: u64) -> Result<u64, Error> {
    Ok(match to {
        StartAt::Earliest => of.first_offset,
        StartAt::Latest => of.stable_end(),
        StartAt::Offset(offset) => offset,
        StartAt::Last(count) => of.stable_end().saturating_sub(count).max(of.first_offset),
        StartAt::Time(moment) => {
            let start = Start::Time(moment.unix_ms(now_ms));
            let fetch = Fetch { start, records_max: 1, bytes_max: 0, wait: Duration::ZERO };
            match topic.partition(of.partition).fetch(fetch).await {
                Err(error) if error.out_of_range().is_some() => of.stable_end(),
                found => found?.first().map_or(of.stable_end(), |record| record.offset.min(of.next_offset)),
            }
        }
    })
}

pub async fn delete(args: Delete, format: Output) -> Exit {
    let Found { addr, client, .. } = connect::started_node(&args.connection, None).await?;
    let describe = async || {
        let group = client.describe_group(&args.name).await.map_err(|error| Failure::call(&addr, error))?;
        if !group.members.is_empty() {
            let members = counted(group.members.len() as u64, "member");
            return Err(Failure::new(format!("nothing was deleted: the group {:?} has {members}", group.name)));
        }
        let offsets = |count| counted(count, "committed offset");
        let what = match &args.topic {
            Some(topic) => {
                let chosen = show::partitions(&group).filter(|(of, it)| of.name == *topic && it.offset.is_some());
                format!("{} of the group {:?} in {topic:?}", offsets(chosen.count() as u64), group.name)
            }
            None => format!("the group {:?} and its {}", group.name, offsets(group.offsets.into())),
        };
        Ok((group, what))
    };
    if !args.yes {
        let deleted = async || {
            let (_, what) = describe().await?;
            Ok(Some(what))
        };
        confirm_current(deleted).await?;
    }

    let (group, what) = describe().await?;
    client.delete_group(&args.name, args.topic.as_deref()).await.map_err(|error| Failure::change(&addr, error))?;
    output::change(format, &show::as_json(&group), &format!("deleted {what}\n"))
}
