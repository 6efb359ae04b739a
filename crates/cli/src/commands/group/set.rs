//! `seedlog group set`: changes the settings of a share group.

use crate::args::parse_group_name;
use crate::connect::{self, Connection, RespondingNode};
use crate::failure::{Exit, Failure};
use crate::output::table::table;
use crate::output::{self, Output};
use clap::Args;
use seedlog_api::v1::{ConfigChange, SetShareGroupRequest};
use serde_json::json;

#[derive(Debug, Args)]
#[command(after_help = "\
The group need not exist yet, and its settings stay when it is deleted. Prints the settings that differ from their
defaults. Dead letters are written with the permissions of the user who last changed one of their settings.

Examples:
  seedlog group set jobs -c share.auto.offset.reset=earliest
  seedlog group set jobs -c errors.deadletterqueue.topic.name=dlq.jobs -c share.delivery.count.limit=3
  seedlog group set jobs -c share.delivery.count.limit=default")]
pub struct SetArgs {
    /// Share group name
    #[arg(value_parser = parse_group_name)]
    name: String,

    /// One of Kafka's settings for share groups; the value `default` removes it
    #[arg(long, short, value_name = "NAME=VALUE", value_parser = parse_config)]
    config: Vec<ConfigChange>,

    #[command(flatten)]
    connection: Connection,
}

fn parse_config(given: &str) -> Result<ConfigChange, &'static str> {
    let (name, value) = given.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok(ConfigChange { name: name.trim().to_owned(), value: (value.trim() != "default").then(|| value.to_owned()) })
}

pub async fn run(args: SetArgs, format: Output) -> Exit {
    let RespondingNode { addr, client, .. } = connect::started_node(&args.connection, None).await?;
    let request = SetShareGroupRequest { group: args.name, configs: args.config, create: false };
    let settings = client.set_share_group(request).await.map_err(|error| Failure::change(&addr, error))?;
    let rows = table(["SETTING", "VALUE"], settings.iter().map(|(name, value)| [name.clone(), value.clone()]));
    output::change(format, &json!({ "settings": settings }), &rows)
}
