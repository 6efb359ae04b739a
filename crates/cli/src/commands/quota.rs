//! `seedlog quota set`, `list` and `delete`: manage the byte-rate quotas of users and client ids.

use crate::args::size::Size;
use crate::connect::{self, Connection, RespondingNode};
use crate::failure::{Exit, Failure};
use crate::output::table::table;
use crate::output::{self, Output};
use clap::{ArgGroup, Args};
use seedlog_client::Quota;
use serde_json::{Value, json};

/// How the table shows the default user or client id, as `kafka-configs` does.
const DEFAULT_NAME: &str = "<default>";

pub const LIST_HELP: &str = "\
Rates are in bytes per second, for the whole cluster. With --output json, an empty name stands for the default.

Examples:
  seedlog quota list
  seedlog quota list --output json | jq '.quotas[]'";

/// The clients that a quota applies to.
#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
struct EntityArgs {
    /// The user, or CN=NAME for a certificate
    #[arg(long, value_name = "NAME", value_parser = parse_name)]
    for_user: Option<String>,

    /// Each user that has no quota of its own
    #[arg(long, conflicts_with = "for_user")]
    for_default_user: bool,

    /// The client.id of Kafka clients
    #[arg(long, value_name = "ID", value_parser = parse_name)]
    for_client_id: Option<String>,

    /// Each client id that has no quota of its own
    #[arg(long, conflicts_with = "for_client_id")]
    for_default_client_id: bool,
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("rates").required(true).multiple(true))]
#[command(after_help = "\
A client that exceeds its quota is slowed down, and gets no error. A quota holds for the whole cluster.
A rate that you leave out stays as it is, and 0 removes it.

Examples:
  seedlog quota set --for-user backfill --producer-rate 10MiB
  seedlog quota set --for-default-user --producer-rate 50MiB --consumer-rate 100MiB
  seedlog quota set --for-client-id replay --consumer-rate 5MiB")]
pub struct SetArgs {
    #[command(flatten)]
    entity: EntityArgs,

    /// Bytes per second that the clients may write together
    #[arg(long, value_name = "SIZE", group = "rates")]
    producer_rate: Option<Size>,

    /// Bytes per second that the clients may read together
    #[arg(long, value_name = "SIZE", group = "rates")]
    consumer_rate: Option<Size>,

    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Removes both rates. A less specific quota may then apply to the clients.

Examples:
  seedlog quota delete --for-user backfill
  seedlog quota delete --for-default-client-id")]
pub struct DeleteArgs {
    #[command(flatten)]
    entity: EntityArgs,

    #[command(flatten)]
    connection: Connection,
}

fn parse_name(name: &str) -> Result<String, &'static str> {
    match name {
        "" => Err("the name is empty"),
        DEFAULT_NAME => Err("use --for-default-user or --for-default-client-id for the default"),
        _ => Ok(name.to_owned()),
    }
}

impl EntityArgs {
    /// A quota without rates.
    fn into_quota(self) -> Quota {
        Quota {
            user: self.for_user.or(self.for_default_user.then(String::new)),
            client_id: self.for_client_id.or(self.for_default_client_id.then(String::new)),
            ..Quota::default()
        }
    }
}

pub async fn set(args: SetArgs, format: Output) -> Exit {
    let RespondingNode { addr, client, .. } = connect::started_node(&args.connection, None).await?;
    let quota = Quota {
        producer_byte_rate: args.producer_rate.map(|size| size.0),
        consumer_byte_rate: args.consumer_rate.map(|size| size.0),
        ..args.entity.into_quota()
    };
    client.set_quota(quota.clone()).await.map_err(|error| Failure::change(&addr, error))?;
    output::change(format, &as_json(&quota), &format!("set the quota of {}\n", describe_entity(&quota)))
}

pub async fn delete(args: DeleteArgs, format: Output) -> Exit {
    let RespondingNode { addr, client, .. } = connect::started_node(&args.connection, None).await?;
    let entity = args.entity.into_quota();
    let quotas = client.list_quotas().await.map_err(|error| Failure::call(&addr, error))?;
    let existing = quotas.iter().find(|quota| quota.user == entity.user && quota.client_id == entity.client_id);
    let description = describe_entity(&entity);
    let existing = existing.ok_or_else(|| Failure::new(format!("there is no quota for {description}")))?;

    let removal = Quota { producer_byte_rate: Some(0), consumer_byte_rate: Some(0), ..entity };
    client.set_quota(removal).await.map_err(|error| Failure::change(&addr, error))?;
    output::change(format, &as_json(existing), &format!("deleted the quota of {description}\n"))
}

pub async fn list(connection: Connection, format: Output) -> Exit {
    let RespondingNode { addr, client, .. } = connect::started_node(&connection, None).await?;
    let quotas = client.list_quotas().await.map_err(|error| Failure::call(&addr, error))?;

    let rate = |bytes: Option<u64>| bytes.map_or("-".to_owned(), |bytes| format!("{}/s", Size(bytes)));
    let row = |quota: &Quota| {
        [
            name_text(&quota.user),
            name_text(&quota.client_id),
            rate(quota.producer_byte_rate),
            rate(quota.consumer_byte_rate),
        ]
    };
    let text = if quotas.is_empty() {
        "There are no quotas; `seedlog quota set` adds one.\n".to_owned()
    } else {
        table(["USER", "CLIENT ID", "PRODUCER RATE", "CONSUMER RATE"], quotas.iter().map(row))
    };
    output::result(format, &json!({ "quotas": Vec::from_iter(quotas.iter().map(as_json)) }), &text)
}

fn name_text(name: &Option<String>) -> String {
    match name.as_deref() {
        None => "-".to_owned(),
        Some("") => DEFAULT_NAME.to_owned(),
        Some(name) => name.to_owned(),
    }
}

fn describe_entity(quota: &Quota) -> String {
    let parts = [("user", &quota.user), ("client id", &quota.client_id)];
    let given = parts.into_iter().filter(|(_, name)| name.is_some());
    Vec::from_iter(given.map(|(what, name)| format!("{what} {}", name_text(name)))).join(" with ")
}

fn as_json(quota: &Quota) -> Value {
    json!({
        "user": quota.user,
        "client_id": quota.client_id,
        "producer_byte_rate": quota.producer_byte_rate,
        "consumer_byte_rate": quota.consumer_byte_rate,
    })
}
