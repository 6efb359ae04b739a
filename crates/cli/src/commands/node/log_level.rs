//! `seedlog node log-level`: shows or changes what running nodes write to their logs.

use crate::connect::{self, Connection, RespondingNode, survey};
use crate::failure::{Exit, Failure};
use crate::output::{self, Output};
use clap::Args;
use futures_util::future::join_all;
use serde_json::{Value, json};

#[derive(Debug, Args)]
#[command(after_help = "\
Applies to the node at --addr, or to every node with --all. The change lasts until the node stops; use `seedlog
agent --log` to set the levels at startup. The levels are off, error, warn, info, debug and trace.

Examples:
  seedlog node log-level                                     shows the levels
  seedlog node log-level seedlog_raft=debug --all
  seedlog node log-level warn seedlog_gossip=info audit=warn")]
pub struct LogLevelArgs {
    /// MODULE=LEVEL, or LEVEL for all modules without a level of their own [default: show the levels]
    #[arg(value_name = "MODULE=LEVEL", value_delimiter = ',')]
    pub levels: Vec<String>,

    /// Apply to all nodes in the cluster
    #[arg(long)]
    pub all: bool,

    #[command(flatten)]
    pub connection: Connection,
}

pub async fn run(args: LogLevelArgs, format: Output) -> Exit {
    let LogLevelArgs { levels, all, connection } = args;
    if !all && !levels.is_empty() && connection.addr.len() > 1 {
        let count = connection.addr.len();
        return Err(Failure::usage(format!("--addr lists {count} nodes: specify the one to change, or use --all")));
    }

    let RespondingNode { addr, client, members } = connect::node(&connection).await?;
    let mut targets = vec![(addr.clone(), client)];
    if all {
        let dialer = connection.credentials.dialer()?;
        let cluster_id = members.own_entry().map(|own| own.cluster_id.clone());
        let members = survey::ask_directly(members, &dialer).await;
        if survey::have_one_address(&members) {
            let what = "all nodes are behind one address, so the command cannot reach them individually";
            return Err(Failure::new(format!("nothing was changed: {what}; run it inside the nodes' network")));
        }
        targets = Vec::new();
        for member in members.iter().filter(|member| member.is_member()) {
            let addr = &member.listed.rpc_addr;
            let client = connect::client(addr, &dialer).map_err(Failure::new)?;
            targets.push((addr.clone(), client.of_cluster(cluster_id.as_deref())));
        }
    }

    let responses = join_all(targets.iter().map(|(_, client)| client.set_log_levels(&levels))).await;
    let mut json_output = Vec::<Value>::new();
    let mut text = String::new();
    let mut failures = Vec::new();
    for ((addr, _), response) in targets.iter().zip(responses) {
        match response {
            Ok(filter) => {
                json_output.push(json!({ "rpc_addr": addr, "filter": filter }));
                text += &format!("{addr}  {filter}\n");
            }
            Err(error) => failures.push(Failure::call(addr, error).to_string()),
        }
    }
    let done = output::result(format, &json_output, &text)?;
    if failures.is_empty() { Ok(done) } else { Err(Failure::new(failures.join("\n  "))) }
}
