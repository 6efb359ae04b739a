//! `seedlog group delete`: deletes a consumer group that has no members, or only its committed offsets for one topic.

use super::show;
use crate::args::{parse_group_name, parse_topic_name};
use crate::connect::{self, Connection, RespondingNode};
use crate::failure::{Exit, Failure};
use crate::output::question::confirm_current;
use crate::output::{self, Output, counted};
use clap::Args;

#[derive(Debug, Args)]
#[command(after_help = "\
No records are deleted. A consumer that later uses the same group name starts a new group. Asks for confirmation;
use --yes in scripts.

Examples:
  seedlog group delete workers
  seedlog group delete workers -t orders --yes")]
pub struct DeleteArgs {
    /// Consumer group name
    #[arg(value_parser = parse_group_name)]
    name: String,

    /// Delete only the offsets of this topic
    #[arg(long, short, value_name = "NAME", value_parser = parse_topic_name)]
    topic: Option<String>,

    /// Skip the confirmation prompt
    #[arg(long, short)]
    yes: bool,

    #[command(flatten)]
    connection: Connection,
}

pub async fn run(args: DeleteArgs, format: Output) -> Exit {
    let RespondingNode { addr, client, .. } = connect::started_node(&args.connection, None).await?;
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
    output::change(format, &seedlog_api::json::GroupJson::of(&group), &format!("deleted {what}\n"))
}
