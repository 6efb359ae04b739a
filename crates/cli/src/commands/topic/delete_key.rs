//! `seedlog topic delete-key`: writes a tombstone to each partition that has a key. Clients hash keys in different ways,
//! and a topic can gain partitions, so only a search can tell which these are.

use crate::args::{numbered_partitions, parse_topic_name};
use crate::connect::{self, ClusterConnection};
use crate::failure::{Exit, Failure};
use crate::output::question::confirm;
use crate::output::{self, Output};
use bytes::Bytes;
use clap::Args;
use seedlog_client::{Record, SearchRequest, TopicClient};
use seedlog_runtime::text::shell_word;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Args)]
#[command(after_help = "\
Searches the whole topic for the key, and writes a tombstone to each partition in which it has a value. A partition with
an open transaction gets one too, because the search cannot see its newest records. Compaction later removes the old
values. The topic must be compacted, and you need the permissions to read and to write it.

Exits with 1 if no record has the key. Asks for confirmation; use --yes in scripts.

Examples:
  seedlog topic delete-key profiles cust-7
  seedlog topic delete-key profiles cust-7 --decode --yes   the keys are Avro or Protobuf")]
pub struct DeleteKeyArgs {
    /// Topic name
    #[arg(value_parser = parse_topic_name)]
    topic: String,

    /// The key to delete
    key: String,

    /// Also match the JSON of keys that name a schema, as `seedlog consume --decode` prints it
    #[arg(long)]
    decode: bool,

    /// Skip the confirmation prompt
    #[arg(long, short)]
    yes: bool,

    #[command(flatten)]
    cluster: ClusterConnection,
}

/// A key as it is stored in one partition. With `--decode`, several can have the same JSON.
type StoredKey = (u32, Bytes);

pub async fn run(args: DeleteKeyArgs, format: Output) -> Exit {
    let DeleteKeyArgs { topic: name, key, .. } = &args;
    let addr = args.cluster.servers.format_addrs();
    let client = connect::cluster(&args.cluster).await?.0.topic(name);
    let topic = client.info().await.map_err(|error| Failure::call(&addr, error))?;
    if !topic.is_compacted() {
        return Err(Failure::new(format!(
            "nothing was deleted: {name:?} is not compacted, so a tombstone would remove nothing; see `seedlog topic \
             set {} --cleanup-policy compact`",
            shell_word(name)
        )));
    }

    let client = client.topic_id(topic.id);
    let has_value = find_key(&client, &args).await?;
    let in_transaction = numbered_partitions(&topic).filter(|(_, it)| it.first_open_offset.is_some());
    let unsearched: Vec<u32> = in_transaction.map(|(number, _)| number).collect();
    if has_value.is_empty() {
        let scope = if unsearched.is_empty() { "" } else { ", apart from those that an open transaction may hide" };
        let hint = if args.decode { "" } else { "; if the keys name a schema, use --decode" };
        return Err(Failure::new(format!(
            "nothing was deleted: no record of {name:?} has the key {key:?}{scope}{hint}"
        )));
    }

    let mut targets: BTreeSet<StoredKey> =
        has_value.iter().filter(|(_, has)| **has).map(|(at, _)| at.clone()).collect();
    for (_, stored_key) in has_value.keys() {
        targets.extend(unsearched.iter().map(|partition| (*partition, stored_key.clone())));
    }
    let partitions: BTreeSet<u32> = targets.iter().map(|(partition, _)| *partition).collect();
    let numbers = Vec::from_iter(partitions.iter().map(u32::to_string)).join(", ");
    let what =
        format!("the key {key:?} in partition{} {numbers} of {name:?}", if partitions.len() == 1 { "" } else { "s" });
    if !targets.is_empty() && !args.yes {
        confirm(&what)?;
    }
    for (partition, key) in targets {
        let tombstone = Record { key: Some(key), tombstone: true, ..Record::default() };
        client.partition(partition).produce(tombstone).await.map_err(|error| Failure::change(&addr, error))?;
    }

    let text = if partitions.is_empty() {
        format!("the key {key:?} is already deleted\n")
    } else {
        format!("deleted {what}\n")
    };
    output::change(format, &json!({ "partitions": partitions }), &text)
}

/// Says for each partition with the key whether its newest record there has a value.
async fn find_key(client: &TopicClient, args: &DeleteKeyArgs) -> Result<BTreeMap<StoredKey, bool>, Failure> {
    let key = Some(args.key.clone().into());
    let mut request = SearchRequest { key, decode: args.decode, max_records: u32::MAX, ..SearchRequest::default() };
    let mut has_value = BTreeMap::new();
    loop {
        let step = client.search(request.clone()).await;
        let step = step.map_err(|error| Failure::call(&args.cluster.servers.format_addrs(), error))?;
        if step.undecoded_records() > 0 {
            return Err(Failure::new(format!("nothing was deleted: cannot decode the key at {}", step.decode_error)));
        }
        // Within a partition, the records ascend.
        has_value
            .extend(step.records.into_iter().map(|it| ((it.partition, it.key.unwrap_or_default()), !it.tombstone)));
        if step.remaining.is_empty() {
            return Ok(has_value);
        }
        request.ranges = step.remaining;
    }
}
