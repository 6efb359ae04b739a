//! `seedlog doctor`: diagnoses a running cluster (`cluster.rs`) or the configuration of a stopped node
//! (`configuration.rs`). Each problem is reported as a [`Finding`] with a reason code, a certainty and advice.

mod addresses;
mod certificates;
pub mod cluster;
mod compare;
mod configuration;
pub mod diagnosis;
mod files;
mod machine;
pub mod node;
mod space;

use crate::commands::agent::args::flags;
use crate::connect::Connection;
use crate::failure::{Exit, FINDINGS};
use crate::output::{self, Output};
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args};
use cluster::ClusterReport;
use diagnosis::LocatedFinding;
use seedlog_api::json::FindingJson;
use seedlog_client::Finding;
use serde_json::{Value, json};
use std::process::ExitCode;

const AFTER_HELP: &str = "\
Discovers the cluster through the node at --addr, and has each node check its own state, files and machine. It then
compares the nodes and tests the addresses that they advertise to Kafka clients. To troubleshoot a client, run it on
the client's machine with the client's bootstrap address. Each finding has a confidence level (certain, likely,
possible), a description and a suggested fix.

With --config-file or any other `seedlog agent` flag, it checks that configuration and this machine instead. This
needs no running node and changes nothing. Run it as the user that runs the node. It does not check records; use
`seedlog node verify` for that.

Exits with 0 if there are no findings, and with 1 if there are findings or the command fails.

Examples:
  seedlog doctor
  seedlog doctor --output json | jq -r '.findings[].reason'
  seedlog doctor --config-file /etc/seedlog/agent.yaml
  seedlog doctor --data-dir /var/lib/seedlog --bootstrap";

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP, args = flags().map(hide_setting_flag))]
pub struct DoctorArgs {
    #[command(flatten)]
    pub connection: Connection,
}

/// Hides the flag of a node setting, because the help of `seedlog agent` already describes it.
fn hide_setting_flag(arg: Arg) -> Arg {
    if arg.get_id() == "config-file" { arg.alias("config") } else { arg.hide(true) }
}

pub async fn run(args: DoctorArgs, given: &ArgMatches, format: Output) -> Exit {
    let given = given.subcommand_matches("doctor").expect("the subcommand is `doctor`");
    let is_given = |flag: Arg| given.value_source(flag.get_id().as_str()) == Some(ValueSource::CommandLine);
    let (findings, checked) = if flags().any(is_given) {
        let found = configuration::findings(given).await;
        let found = found.into_iter().map(|finding| LocatedFinding { node: None, finding });
        (found.collect(), "the configuration and this machine, not the records (see `seedlog node verify`)".to_owned())
    } else {
        let ClusterReport { findings, responses, .. } = cluster::examine(&args.connection, false).await?;
        let asked: Vec<&str> = responses.iter().map(|response| &*response.node).collect();
        (findings, asked.join(", "))
    };

    let json_output: Vec<Value> = findings.iter().map(as_json).collect();
    let text =
        if findings.is_empty() { format!("no problems found; checked: {checked}\n") } else { as_text(&findings) };
    let done = output::result(format, &json!({ "findings": json_output }), &text)?;
    Ok(if findings.is_empty() { done } else { ExitCode::from(FINDINGS) })
}

pub fn as_text(findings: &[LocatedFinding]) -> String {
    let one = |LocatedFinding { node, finding }: &LocatedFinding| {
        let certainty = FindingJson::of(finding).certainty;
        let Finding { reason, what, advice, .. } = finding;
        let node = node.as_ref().map_or_else(String::new, |node| format!("{node}: "));
        format!("{reason} ({certainty})\n  {node}{what}\n  What to do: {advice}\n")
    };
    findings.iter().map(one).collect::<Vec<_>>().join("\n")
}

fn as_json(LocatedFinding { node, finding }: &LocatedFinding) -> Value {
    let mut json = json!(FindingJson::of(finding));
    json["node"] = json!(node);
    json
}
