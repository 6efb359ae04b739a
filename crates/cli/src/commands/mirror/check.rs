//! `seedlog mirror --check`: what would not work in a migration from Kafka.

use super::broker_settings::{self, DestinationSettings, MatchingSettings, node_setting};
use super::hints::{to_failure, with_hint};
use crate::args::size::Size;
use crate::commands::acl::commands::{acl_commands, add_user_command, has_command};
use crate::connect::{self, Connection};
use crate::failure::{Exit, Failure};
use crate::output::{self, Output, counted};
use indicatif::HumanBytes;
use seedlog_client::{Cluster, DiagnoseResponse, Error};
use seedlog_mirror::kafka::KafkaSource;
use seedlog_mirror::kafka::preflight::{self, Capacity, Finding, Inventory, Report, Severity, WithheldAcl};
use seedlog_mirror::{Mirror, MirrorOptions};
use seedlog_state::access::Effect;
use serde_json::{Value, json};

/// `mirror` and `source` read the same Kafka cluster.
pub async fn run(
    source: &KafkaSource,
    mirror: &Mirror,
    to: &Connection,
    options: &MirrorOptions,
    format: Output,
) -> Exit {
    let mut unknown = Vec::new();
    let (capacity, settings) = read_destination(to, &mut unknown).await?;
    let mut report = preflight::check(source, options, &capacity, has_command).await.map_err(to_failure)?;
    for text in unknown {
        report.add(Severity::Unknown, text);
    }

    // Only the mirror knows its conflicts with the destination's topics. Other obstacles would make it fail too.
    if report.count(Severity::Obstacle) == 0 {
        let errors = match mirror.status().await {
            Ok(status) => status.failed_topics.into_values().collect(),
            Err(error) => vec![error],
        };
        for error in &errors {
            report.add(Severity::Obstacle, with_hint(error));
        }
    }
    let matching = broker_settings::compare(&settings, &mut report);
    report.findings.sort_by_key(|finding| finding.severity);

    // In this order, no command allows more than Kafka does, even for a moment.
    let commands =
        [acl_commands(Effect::Deny, &report.acls.denied), acl_commands(Effect::Allow, &report.acls.allowed)].concat();
    let json = as_json(&report, &capacity, &commands, &matching);
    let exit_code = output::result(format, &json, &as_text(&report, &capacity, &commands, &matching))?;
    match report.count(Severity::Obstacle) {
        0 => Ok(exit_code),
        count => Err(Failure::new(format!("the check has found {}", counted(count as u64, "obstacle")))),
    }
}

/// Adds to `unknown` what the nodes do not tell.
async fn read_destination(
    to: &Connection,
    unknown: &mut Vec<String>,
) -> Result<(Capacity, DestinationSettings), Failure> {
    let node = connect::node(to).await?;
    let failed = |error| Failure::call(&node.addr, error);
    let cluster: Cluster = super::cluster_client(to, "--addr")?;
    let mut capacity = Capacity {
        existing_topics: cluster.list_topics().await.map_err(failed)?.topics,
        existing_groups: cluster.list_groups().await.map_err(failed)?.into_iter().map(|group| group.name).collect(),
        feature_level: node.members.servers.iter().map(|server| server.cluster_feature_level).max(),
        ..Capacity::default()
    };

    let topic_defaults = node.client.topic_defaults().await.map_err(failed)?;
    let mut nodes = Vec::new();
    let dialer = to.credentials.dialer()?;
    for server in &node.members.servers {
        let diagnosed: Result<_, Error> = match connect::client(&server.rpc_addr, &dialer) {
            Ok(client) if !server.is_own() => client.diagnose(true).await,
            _ => node.client.diagnose(true).await,
        };
        match diagnosed {
            Ok(diagnosis) => nodes.push(diagnosis),
            Err(error) => unknown.push(format!("the free space and the settings of {}: {error}", server.rpc_addr)),
        }
    }
    nodes.iter().for_each(|diagnosis| limit_to_node(&mut capacity, diagnosis));
    if capacity.disk_bytes.is_none() && !nodes.is_empty() {
        unknown.push("the free space of the nodes".to_owned());
    }
    Ok((capacity, DestinationSettings { nodes, topic_defaults }))
}

fn limit_to_node(capacity: &mut Capacity, diagnosis: &DiagnoseResponse) {
    let metric = |series: &str| {
        let value = diagnosis.metrics.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '))?;
        value.parse::<f64>().ok().map(|value| value as u64)
    };
    let room = |limit: &str| {
        let max = metric(&format!("seedlog_limit_max{{limit=\"{limit}\"}}"))?;
        Some(max.saturating_sub(metric(&format!("seedlog_limit_used{{limit=\"{limit}\"}}"))?))
    };
    let batch_bytes_max = node_setting(diagnosis, "batch-bytes-max").map(|Size(bytes)| bytes);

    let lower = |lowest: &mut Option<u64>, value: Option<u64>| *lowest = lowest.iter().copied().chain(value).min();
    lower(&mut capacity.disk_bytes, metric("seedlog_disk_free_bytes"));
    lower(&mut capacity.topics, room("topics"));
    lower(&mut capacity.partitions, room("partitions"));
    lower(&mut capacity.groups, room("groups"));
    lower(&mut capacity.group_bytes, room("group_bytes"));
    lower(&mut capacity.batch_bytes_max, batch_bytes_max);
}

fn severity_name(severity: Severity) -> &'static str {
    match severity {
        Severity::Obstacle => "obstacle",
        Severity::Warning => "warning",
        Severity::Unknown => "unknown",
    }
}

fn as_text(report: &Report, capacity: &Capacity, commands: &[String], matching: &MatchingSettings) -> String {
    let Inventory { topics, partitions, groups, group_offsets, bytes } = report.inventory;
    let size = |bytes: Option<u64>| bytes.map_or("unknown".to_owned(), |bytes| HumanBytes(bytes).to_string());
    let mut rows = vec![
        ("topics", format!("{topics}, with {}", counted(partitions, "partition"))),
        ("groups", format!("{groups}, with {}", counted(group_offsets, "offset"))),
        ("size", size(bytes)),
        ("disk", format!("needed on each node: {}, free: {}", size(report.required_bytes), size(capacity.disk_bytes))),
    ];
    rows.extend(report.findings.iter().map(|Finding { severity, text }| (severity_name(*severity), text.clone())));
    for WithheldAcl { description, reason } in &report.acls.withheld {
        rows.push(("withheld", format!("the ACL {description}: {reason}")));
    }
    let mut text: String = rows.iter().map(|(name, value)| format!("{name:8}  {value}\n")).collect();

    if !matching.node_settings.is_empty() {
        text += "\nThese settings match Kafka's. Put them into the YAML file of each node:\n";
        // Indented lines would continue the last value of the file.
        text.extend(matching.node_settings.iter().map(|line| format!("{line}\n")));
    }
    for command in matching.commands() {
        text +=
            &format!("\nThis command sets Kafka's defaults, for all topics without their own values:\n  {command}\n");
    }
    if !report.users.is_empty() {
        text += "\nKafka cannot export passwords. These commands add the users with new ones:\n";
        text.extend(report.users.iter().map(|user| format!("  {}\n", add_user_command(user))));
    }
    if !commands.is_empty() {
        text += "\nThese commands recreate the ACLs. Review them, and run them in this order:\n";
        text.extend(commands.iter().map(|command| format!("  {command}\n")));
    }
    if report.count(Severity::Obstacle) == 0 {
        text += &format!("\n{}\n", conclusion(report));
    }
    text
}

/// The last line of a report without obstacles.
fn conclusion(report: &Report) -> String {
    let to_review = (report.count(Severity::Warning) + report.acls.withheld.len()) as u64;
    match (report.count(Severity::Unknown) as u64, to_review) {
        (0, 0) => "no obstacles found; records are checked when they are copied".to_owned(),
        (0, _) => format!("review {} above; records are checked when they are copied", counted(to_review, "finding")),
        (unknown, _) => format!("the check is incomplete: {} could not be checked", counted(unknown, "item")),
    }
}

fn as_json(report: &Report, capacity: &Capacity, commands: &[String], matching: &MatchingSettings) -> Value {
    let Inventory { topics, partitions, groups, group_offsets, bytes } = report.inventory;
    let findings = report.findings.iter().map(|it| json!({ "severity": severity_name(it.severity), "text": it.text }));
    let withheld = report.acls.withheld.iter().map(|it| json!({ "acl": it.description, "reason": it.reason }));
    json!({
        "topics": topics,
        "partitions": partitions,
        "groups": groups,
        "group_offsets": group_offsets,
        "bytes": bytes,
        "required_bytes": report.required_bytes,
        "free_bytes": capacity.disk_bytes,
        "findings": Value::from_iter(findings),
        "node_settings": matching.node_settings,
        "setting_commands": matching.commands(),
        "users": report.users,
        "acl_commands": commands,
        "withheld_acls": Value::from_iter(withheld),
    })
}
