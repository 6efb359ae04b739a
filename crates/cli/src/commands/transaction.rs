//! `seedlog transaction list` and `seedlog transaction abort`: let an operator find and end an open transaction that
//! blocks consumers of committed records.

use crate::args::moment::Age;
use crate::connect::{self, Connection, RespondingNode};
use crate::failure::{Exit, Failure};
use crate::output::question::confirm_action;
use crate::output::table::table;
use crate::output::{self, Output, counted};
use clap::Args;
use seedlog_api::rounded_age;
use seedlog_client::{Transaction, TransactionTopic};
use serde_json::json;
use std::cmp::Reverse;

/// The most topics and groups that a row of the table names.
const NAMES_MAX: usize = 3;

pub const LIST_HELP: &str = "\
Lists the open transactions of Kafka producers, the oldest first. In each partition that a transaction has written to,
consumers of committed records wait until it ends. The leader aborts a transaction after its timeout.

Examples:
  seedlog transaction list
  seedlog transaction list --output json | jq -r '.transactions[].transactional_id'";

#[derive(Debug, Args)]
#[command(after_help = "\
Discards the records and offsets of the open transaction, as its timeout would, so that consumers continue. The
producer is fenced. Do not abort a transaction that a stopped Flink job has checkpointed: the job would commit it on
recovery, and does not write these records again. Asks for confirmation; use --yes in scripts.

Examples:
  seedlog transaction abort billing-0
  seedlog transaction abort billing-0 --yes")]
pub struct AbortArgs {
    /// The producer's transactional.id
    #[arg(value_name = "ID")]
    transactional_id: String,

    /// Skip the confirmation prompt
    #[arg(long, short)]
    yes: bool,

    #[command(flatten)]
    connection: Connection,
}

pub async fn list(connection: Connection, format: Output) -> Exit {
    let RespondingNode { addr, client, .. } = connect::started_node(&connection, None).await?;
    let mut transactions = client.list_transactions().await.map_err(|error| Failure::call(&addr, error))?;
    transactions.sort_by_key(|transaction| Reverse(transaction.age_ms));

    let row = |it: &Transaction| {
        let topics = it.topics.iter().map(topic_text).collect();
        [
            it.transactional_id.clone(),
            rounded_age(it.age_ms),
            Age(it.timeout_ms.into()).to_string(),
            abbreviated_list(topics),
            abbreviated_list(it.groups.clone()),
        ]
    };
    let text = if transactions.is_empty() {
        "There are no open transactions.\n".to_owned()
    } else {
        table(["TRANSACTIONAL ID", "OPEN FOR", "TIMEOUT", "TOPICS", "GROUPS"], transactions.iter().map(row))
    };
    output::result(format, &json!({ "transactions": transactions }), &text)
}

pub async fn abort(args: AbortArgs, format: Output) -> Exit {
    let RespondingNode { addr, client, .. } = connect::started_node(&args.connection, None).await?;
    let id = &args.transactional_id;
    let open = client.list_transactions().await.map_err(|error| Failure::call(&addr, error))?;
    let Some(transaction) = open.iter().find(|it| it.transactional_id == *id) else {
        let hint = "`seedlog transaction list` shows those that you have access to";
        return Err(Failure::new(format!("nothing was aborted: {id:?} has no open transaction; {hint}")));
    };

    let partitions = transaction.topics.iter().map(|topic| topic.partitions.len() as u64).sum();
    let what = format!(
        "the transaction of {id:?}, open for {}, with its records in {}",
        rounded_age(transaction.age_ms),
        counted(partitions, "partition")
    );
    if !args.yes {
        confirm_action("abort", "aborted", &what, "This cannot be undone.")?;
    }

    client.abort_transaction(transaction).await.map_err(|error| Failure::change(&addr, error))?;
    output::change(format, transaction, &format!("aborted {what}\n"))
}

fn topic_text(topic: &TransactionTopic) -> String {
    match topic.partitions[..] {
        [only] => format!("{}/{only}", topic.name),
        _ => format!("{} ({} partitions)", topic.name, topic.partitions.len()),
    }
}

fn abbreviated_list(names: Vec<String>) -> String {
    match names.len() {
        0 => "-".to_owned(),
        1..=NAMES_MAX => names.join(", "),
        count => format!("{} and {} more", names[..NAMES_MAX].join(", "), count - NAMES_MAX),
    }
}
