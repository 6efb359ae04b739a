//! `seedlog group list` and `seedlog group describe`: print the members, committed offsets and lag of consumer groups.

use crate::args::parse_group_name;
use crate::connect::{self, Connection, RespondingNode};
use crate::failure::{Exit, Failure};
use crate::output::table::{or_dash, table};
use crate::output::{self, Output, counted};
use crate::printable;
use clap::Args;
use seedlog_api::json::GroupJson;
use seedlog_api::rounded_age;
use seedlog_api::v1::ShareGroup;
use seedlog_client::{BlockingTransaction, Group, GroupMember, GroupPartition, GroupTopic};
use serde_json::json;

const STALLED_SHOWN_MAX: usize = 5;

pub const LIST_HELP: &str = "\
Lists the groups that you have access to. LAG is the number of records between the committed offsets and the end
offsets. It includes records that compaction has removed, and all records of a partition without a committed offset.

BEHIND is the age of the oldest record that the group has not committed. PROGRESS is the node's verdict on the group's
recent commits: caught up, keeping up, catching up, measuring, blocked, stopped, not committing, falling behind or
stalled.

Examples:
  seedlog group list
  seedlog group list --output json | jq -r '.groups[] | select(.lag > 1000) | .name'";

#[derive(Debug, Args)]
#[command(after_help = "\
OFFSET is the committed offset, which is the next record to read. END is the end offset, which the next appended
record will get. BEHIND is the age of the record at OFFSET. The generation increases with each rebalance.

Examples:
  seedlog group describe workers
  seedlog group describe workers --output json | jq .lag")]
pub struct DescribeArgs {
    /// Consumer group name
    #[arg(value_parser = parse_group_name)]
    name: String,

    #[command(flatten)]
    connection: Connection,
}

pub async fn list(connection: Connection, format: Output) -> Exit {
    let RespondingNode { addr, client, .. } = connect::started_node(&connection, None).await?;
    let groups = client.list_groups().await.map_err(|error| Failure::call(&addr, error))?;
    if format == Output::Json {
        return output::result(format, &json!({ "groups": groups.iter().map(GroupJson::of).collect::<Vec<_>>() }), "");
    }

    let row = |group: &Group| {
        let topics: Vec<&str> = group.topics.iter().map(|topic| &*topic.name).collect();
        let members = group.members.len().to_string();
        let behind = age_cell(group.lag_ms());
        [
            group.name.clone(),
            state(group).into(),
            members,
            or_dash(group.lag()),
            behind,
            progress(group),
            topics.join(","),
        ]
    };
    let rows = table(["NAME", "STATE", "MEMBERS", "LAG", "BEHIND", "PROGRESS", "TOPICS"], groups.iter().map(row));
    output::result(format, &(), &rows)
}

pub async fn describe(args: DescribeArgs, format: Output) -> Exit {
    let RespondingNode { addr, client, .. } = connect::started_node(&args.connection, None).await?;
    let group = client.describe_group(&args.name).await.map_err(|error| Failure::call(&addr, error))?;
    output::result(format, &GroupJson::of(&group), &as_text(&group))
}

fn as_text(group: &Group) -> String {
    let facts = [
        ("state", format!("{}, {}", state(group), counted(group.members.len() as u64, "member"))),
        ("generation", group.generation.to_string()),
        ("protocol", text_or_dash(&group.protocol)),
        ("strategy", text_or_dash(&group.strategy)),
        ("lag", lag_text(group)),
        ("progress", progress(group)),
    ];

    let mut text: String = facts.iter().map(|(name, value)| format!("{name:10}  {value}\n")).collect();
    if let Some(share) = &group.share {
        let ShareGroup { redelivered_records, given_up_records, trimmed_records, letters_due, settings } = share;
        text += &format!(
            "records     {redelivered_records} redelivered, {given_up_records} given up, {trimmed_records} trimmed, \
             {letters_due} waiting for a dead letter\n"
        );
        text.extend(settings.iter().map(|(name, value)| format!("setting     {name}={}\n", printable::line(value))));
    }
    if !group.members.is_empty() {
        let row = |member: &GroupMember| {
            let count = partitions(group)
                .filter(|(_, it)| it.member_id == member.id || group.share.is_some() && it.member_id == "*")
                .count();
            [text_or_dash(&member.id), text_or_dash(&member.host), text_or_dash(&member.instance_id), count.to_string()]
        };
        let rows = table(["MEMBER", "HOST", "INSTANCE", "PARTITION COUNT"], group.members.iter().map(row));
        text += &format!("\n{rows}");
    }

    let row = |(topic, it): (&GroupTopic, &GroupPartition)| {
        let partition = it.partition.to_string();
        let end = it.next_offset.to_string();
        let member = text_or_dash(&it.member_id);
        [topic.name.clone(), partition, or_dash(it.offset), end, or_dash(it.lag), age_cell(it.lag_ms), member]
    };
    let rows = table(["TOPIC", "PARTITION", "OFFSET", "END", "LAG", "BEHIND", "MEMBER"], partitions(group).map(row));
    text += &format!("\n{rows}");
    for (topic, it) in partitions(group).filter(|(_, it)| it.stalled_ms.is_some()).take(STALLED_SHOWN_MAX) {
        let waited = age_cell(it.stalled_ms);
        text += &format!("\nPartition {} of {:?} is stalled: no commit for {waited}.\n", it.partition, topic.name);
    }
    for (topic, it) in blocking_transactions(group).take(STALLED_SHOWN_MAX) {
        let name = if it.transactional_id.is_empty() {
            "that you may not see".to_owned()
        } else {
            format!("{:?}", it.transactional_id)
        };
        let numbers = Vec::from_iter(it.partitions.iter().map(u32::to_string)).join(", ");
        let age = age_cell(Some(it.age_ms));
        text += &format!(
            "\nThe transaction {name}, open for {age}, blocks these partitions of {:?}: {numbers}.\n",
            topic.name
        );
    }
    if partitions(group).any(|(_, it)| it.offset > Some(it.next_offset)) {
        text += "\nAn offset is past the end, so the group may skip records. `seedlog group seek` corrects it.\n";
    }

    let missed = partitions(group).map(|(_, it)| it.first_offset.saturating_sub(it.offset.unwrap_or(u64::MAX)));
    match missed.fold(0, u64::saturating_add) {
        0 => text,
        missed => format!("{text}\nThe log has deleted {} that the group has not read.\n", counted(missed, "record")),
    }
}

fn text_or_dash(text: &str) -> String {
    if text.is_empty() { "-".to_owned() } else { printable::line(text) }
}

fn state(group: &Group) -> &'static str {
    match group.members.len() {
        0 => "empty",
        _ if group.is_rebalancing => "rebalancing",
        _ => "stable",
    }
}

pub fn partitions(group: &Group) -> impl Iterator<Item = (&GroupTopic, &GroupPartition)> {
    group.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |partition| (topic, partition)))
}

fn blocking_transactions(group: &Group) -> impl Iterator<Item = (&GroupTopic, &BlockingTransaction)> {
    group.topics.iter().flat_map(|topic| topic.blocking_transactions.iter().map(move |it| (topic, it)))
}

fn progress(group: &Group) -> String {
    group.status().name().replace('_', " ")
}

fn age_cell(ms: Option<u64>) -> String {
    or_dash(ms.map(rounded_age))
}

fn lag_text(group: &Group) -> String {
    let Some(lag) = group.lag() else { return "unknown: the group has no partitions".to_owned() };
    let records = counted(lag, "record");
    match partitions(group).filter(|(_, it)| it.lag.is_some() && it.has_records_but_no_offset()).count() {
        0 => records,
        count => format!("up to {records}: no committed offset in {}", counted(count as u64, "partition")),
    }
}
