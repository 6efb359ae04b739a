//! The command line: the subcommands and the global flags. The flags of a subcommand are in its own module.

pub mod other_tools;
#[cfg(test)]
mod reference;

use crate::commands::{
    acl, agent, backup, bench, certs, client, cluster, completions, consume, debug, dev, doctor, group, k8s_hook,
    mirror, node, produce, profile, quota, status, tier, topic, transaction, user,
};
use crate::connect::Connection;
use crate::logs::LogFormat;
use crate::output::Output;
use clap::{CommandFactory as _, Parser, Subcommand};

/// The top-level help fits on one screen. The help of each command lists the global options.
const TEMPLATE: &str = "{about}\n{subcommands}\n\
                        Try `seedlog dev`. Usage: `seedlog COMMAND --help`. Exit codes: `seedlog man`.";

/// The end of the man page.
pub const MANUAL: &str = "\
To try it, start a node in one terminal and use it from another:
  seedlog dev                                    starts a node on loopback, with a temporary directory
  seedlog produce access.log                     appends each line as a record
  seedlog consume --from 10 -n 5                 prints five records, starting at offset 10
  seedlog consume --follow | grep ERROR          prints all records, then waits for new ones
  seedlog produce -t orders -m paid              appends a record to the topic orders
  seedlog consume -t orders --group workers      prints what the group workers has not read yet
  seedlog status                                 prints a table of the cluster's nodes

To run it as a service:
  seedlog agent --data-dir /var/lib/seedlog --bootstrap
  seedlog node verify /var/lib/seedlog           checks the data of a stopped node

`seedlog completions bash` prints a completion script, also for zsh and fish.

Results go to stdout, everything else to stderr.

Exit codes:
  0  success (even if the reader of stdout closed the pipe)
  1  failure, explained on stderr; `node verify`, `node scrub`: damage was found; `doctor`: findings;
     `status`: a problem; `acl check`: denied
  2  usage error; `node verify`: the directory was not checked
  3  unknown outcome: records, or a change of a topic, a group or the cluster, were sent but got no response,
     so they may still take effect
  130  interrupted by Ctrl-C; `dev`, `agent`, `mirror` and `consume --group --follow` shut down
     gracefully and exit with 0";

/// A small, durable, Kafka-compatible broker: a replicated commit log
#[derive(Debug, Parser)]
#[command(name = "seedlog", version = env!("SEEDLOG_VERSION"))]
#[command(max_term_width = 100, help_template = TEMPLATE)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,

    /// Output format for results on stdout
    #[arg(long, global = true, value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Output,

    /// Connection profile, or `none` [default: the one chosen with `seedlog profile use`]
    #[arg(long, global = true, env = "SEEDLOG_PROFILE", value_name = "NAME")]
    pub profile: Option<String>,

    /// Log filter for stderr, e.g. `info` or `seedlog_raft=debug` [default: warn; agent, mirror, k8s-hook: info]
    #[arg(long, global = true, env = "SEEDLOG_LOG", value_name = "FILTER")]
    pub log: Option<String>,

    /// Log format on stderr
    #[arg(long, global = true, value_enum, default_value_t, env = "SEEDLOG_LOG_FORMAT", value_name = "FORMAT")]
    pub log_format: LogFormat,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a local broker or cluster, for tests and to try out seedlog
    Dev(dev::DevArgs),
    /// Run a node as a service
    Agent(agent::args::AgentArgs),
    /// Append the lines of a file or of stdin as records
    Produce(produce::ProduceArgs),
    /// Print or search the records of a topic
    Consume(consume::args::ConsumeArgs),
    /// Show the health of the cluster and of each node
    #[command(after_help = status::HELP)]
    Status(Connection),
    /// Diagnose a cluster or a node, and suggest fixes
    Doctor(doctor::DoctorArgs),
    /// Create, list, describe, change, empty or delete topics
    #[command(subcommand)]
    Topic(TopicCommand),
    /// List, describe or delete consumer groups, or reset offsets
    #[command(subcommand)]
    Group(GroupCommand),
    /// List or abort the open transactions of Kafka producers
    #[command(subcommand)]
    Transaction(TransactionCommand),
    /// Add, list or delete users, who log in with a password
    #[command(subcommand)]
    User(UserCommand),
    /// Allow, remove, list or check access to topics and groups
    #[command(subcommand)]
    Acl(AclCommand),
    /// List the connected applications with their rates and shares
    #[command(subcommand)]
    Client(ClientCommand),
    /// Set, list or delete the byte-rate quotas of users and clients
    #[command(subcommand)]
    Quota(QuotaCommand),
    /// Manage cluster membership and leadership
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Check one node and its data, or set its log level
    #[command(subcommand)]
    Node(NodeCommand),
    /// Create, verify or restore a backup
    #[command(subcommand)]
    Backup(BackupCommand),
    /// Verify or claim the bucket of tiered storage
    #[command(subcommand)]
    Tier(TierCommand),
    /// Collect a debug bundle, or print traces
    #[command(subcommand)]
    Debug(DebugCommand),
    /// Copy the topics of another cluster into this one
    Mirror(mirror::MirrorArgs),
    /// Create and show certificates, keys and policy files
    Certs(certs::CertsArgs),
    /// Save and choose the addresses and credentials of clusters
    #[command(subcommand)]
    Profile(profile::ProfileCommand),
    /// Measure produce and consume throughput and latency
    Bench(bench::args::BenchArgs),
    /// Serve the Metacontroller hooks that create a Kubernetes service for each pod
    #[command(hide = true)]
    K8sHook(k8s_hook::HookArgs),
    /// Print a completion script for a shell
    #[command(hide = true)]
    Completions(completions::CompletionsArgs),
    /// Print a man page
    #[command(hide = true)]
    Man(completions::ManArgs),
}

#[derive(Debug, Subcommand)]
pub enum TopicCommand {
    /// Create a topic
    Create(topic::settings::CreateArgs),
    /// List topics and their sizes
    #[command(after_help = topic::show::LIST_HELP)]
    List(Connection),
    /// Show a topic's settings and partition offsets
    Describe(topic::show::DescribeArgs),
    /// Change a topic's retention or partitions, or make it writable
    #[command(aliases = ["alter-config", "alter"])]
    Set(topic::settings::SetArgs),
    /// Show or set the retention and message size of topics without their own
    Defaults(topic::defaults::DefaultsArgs),
    /// Delete the records before an offset
    Trim(topic::delete::TrimArgs),
    /// Delete all records, and keep the topic
    #[command(aliases = ["purge", "truncate"])]
    Empty(topic::delete::EmptyArgs),
    /// Delete one key from a compacted topic
    DeleteKey(topic::delete_key::DeleteKeyArgs),
    /// Reject writes from producers that have been replaced
    Fence(topic::settings::FenceArgs),
    /// Delete a topic with all its records
    Delete(topic::delete::DeleteArgs),
    /// The same as `seedlog consume`
    #[command(hide = true)]
    Consume(Box<consume::args::ConsumeArgs>),
    /// The same as `seedlog produce --topic TOPIC`
    #[command(hide = true)]
    Produce(Box<other_tools::TopicProduce>),
}

#[derive(Debug, Subcommand)]
pub enum GroupCommand {
    /// List consumer groups and their lag
    #[command(after_help = group::show::LIST_HELP)]
    List(Connection),
    /// Show a group's members, and its committed offset and lag for each partition
    Describe(group::show::DescribeArgs),
    /// Reset a group's offsets
    #[command(alias = "reset-offsets")]
    Seek(group::seek::SeekArgs),
    /// Change the settings of a share group
    Set(group::set::SetArgs),
    /// Delete an empty group and its committed offsets
    Delete(group::delete::DeleteArgs),
}

#[derive(Debug, Subcommand)]
pub enum TransactionCommand {
    /// List open transactions
    #[command(after_help = transaction::LIST_HELP)]
    List(Connection),
    /// Abort an open transaction that holds back consumers
    Abort(transaction::AbortArgs),
}

#[derive(Debug, Subcommand)]
pub enum UserCommand {
    /// Add a user, or replace its password
    #[command(alias = "create")]
    Add(user::AddArgs),
    /// List the users
    #[command(after_help = user::LIST_HELP)]
    List(Connection),
    /// Delete a user and its ACLs, and disconnect its clients
    Delete(user::DeleteArgs),
}

#[derive(Debug, Subcommand)]
pub enum ClientCommand {
    /// List the clients of all nodes by user, client id and host
    #[command(after_help = client::LIST_HELP)]
    List(Connection),
}

#[derive(Debug, Subcommand)]
pub enum QuotaCommand {
    /// Limit how fast a user or a client id may write and read
    Set(quota::SetArgs),
    /// List the quotas
    #[command(after_help = quota::LIST_HELP)]
    List(Connection),
    /// Remove the quota of a user or a client id
    Delete(quota::DeleteArgs),
}

#[derive(Debug, Subcommand)]
pub enum AclCommand {
    /// Grant access to a user or a certificate
    #[command(alias = "create")]
    Allow(acl::change::AllowArgs),
    /// Deny access, whatever other ACLs and the policy file allow
    Deny(acl::change::DenyArgs),
    /// Remove ACLs
    Remove(acl::change::RemoveArgs),
    /// List the ACLs that are stored in the cluster
    List(acl::show::ListArgs),
    /// Show which rule allows a request, or that none does
    Check(acl::show::CheckArgs),
}

#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// List the nodes with their roles and replication lag
    #[command(after_help = cluster::nodes::HELP)]
    Nodes(Connection),
    /// Remove a node from the cluster
    Remove(cluster::change::RemoveArgs),
    /// Replace a voter with another node
    Replace(cluster::change::ReplaceArgs),
    /// Transfer leadership to another node
    TransferLeader(cluster::change::TransferLeaderArgs),
    /// Raise the cluster's feature level after upgrading all nodes
    RaiseLevel(cluster::change::RaiseLevelArgs),
    /// Erase all deleted records from the disks now
    EraseDeleted(cluster::erasure::EraseDeletedArgs),
    /// Show whether deleted records are still on the disks, or set when they are erased
    Erasure(cluster::erasure::ErasureArgs),
    /// Create a new cluster from a surviving node after a permanent loss of quorum
    Recover(cluster::recover::RecoverArgs),
    /// The same as `seedlog status`
    #[command(hide = true, alias = "info", after_help = status::HELP)]
    Health(Connection),
}

#[derive(Debug, Subcommand)]
pub enum NodeCommand {
    /// Check whether a node responds
    #[command(after_help = node::ping::HELP)]
    Ping(Connection),
    /// Check the log of a running node and repair damage
    #[command(after_help = node::scrub::HELP)]
    Scrub(Connection),
    /// Check the data directory of a stopped node (read-only)
    Verify(node::verify::VerifyArgs),
    /// Show or change the log levels of running nodes
    LogLevel(node::log_level::LogLevelArgs),
}

#[derive(Debug, Subcommand)]
pub enum TierCommand {
    /// Check that the bucket has all evicted records
    Verify(tier::VerifyArgs),
    /// Declare that no other cluster uses the bucket, or that it has moved
    Claim(tier::ClaimArgs),
}

#[derive(Debug, Subcommand)]
pub enum BackupCommand {
    /// Take an incremental backup to a directory or a bucket
    Create(backup::BackupArgs),
    /// Check the integrity of a backup
    Verify(backup::verify::VerifyBackupArgs),
    /// Restore a backup into a new cluster
    Restore(backup::restore::RestoreArgs),
}

#[derive(Debug, Subcommand)]
pub enum DebugCommand {
    /// Collect diagnostics for a bug report into one file
    Bundle(debug::bundle::DebugBundleArgs),
    /// Print the requests in a node's trace files as span trees with timings
    Trace(debug::trace::TraceArgs),
}

/// The command line with its help texts. clap wraps each line for the terminal, so a paragraph becomes one line.
pub fn command() -> clap::Command {
    let mut command = with_joined_paragraphs(Cli::command());
    // Building adds the subcommand `help`, for which the first screen has no room.
    command.build();
    command.mut_subcommand("help", |help| help.hide(true))
}

fn with_joined_paragraphs(mut command: clap::Command) -> clap::Command {
    if let Some(help) = command.get_after_help() {
        let joined = join_paragraph_lines(&help.to_string());
        command = command.after_help(joined);
    }
    command.mut_subcommands(with_joined_paragraphs)
}

/// Joins the lines of a paragraph. Tables are indented, and stay as they are. The note behind an example becomes a line
/// before it, so that the command itself is not wrapped.
fn join_paragraph_lines(text: &str) -> String {
    /// A line of at least this length is assumed to continue on the next one.
    const WRAPPED_LINE_LEN_MIN: usize = 80;
    let mut out = String::new();
    let mut before = "";
    for line in text.lines() {
        if let Some((example, note)) = line.trim_start().split_once("  ")
            && example.starts_with("seedlog ")
        {
            out += &format!("\n  # {}\n  {example}", note.trim_start());
            before = "";
            continue;
        }
        let is_text = |line: &str| !line.is_empty() && !line.starts_with(' ');
        let joins = before.len() >= WRAPPED_LINE_LEN_MIN && is_text(before) && is_text(line);
        if !out.is_empty() {
            out += if joins { " " } else { "\n" };
        }
        out += line;
        before = line;
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        command().debug_assert();
    }

    #[test]
    fn only_the_lines_of_a_paragraph_are_joined() {
        let full = "word ".repeat(17);
        let text = format!("{}\nend.\nNext:\n  {full}\n  b", full.trim_end());
        assert_eq!(join_paragraph_lines(&text), format!("{}end.\nNext:\n  {full}\n  b", full));
        assert_eq!(join_paragraph_lines("Examples:\n  seedlog dev   a node"), "Examples:\n  # a node\n  seedlog dev");
    }

    #[test]
    fn the_first_help_fits_one_screen() {
        let help = command().term_width(80).render_long_help().to_string();
        assert!(help.lines().count() <= 24 && help.contains("seedlog dev"), "{help}");
    }
}
