//! The entry point of the `seedlog` program: parses the command line (`command_line/`), sets up logging, and dispatches
//! to a module in `commands/`. Results go to stdout, everything else to stderr.

mod args;
mod command_line;
mod commands;
mod connect;
mod failure;
mod logs;
mod node;
mod output;
mod printable;
mod process;

use clap::error::{ContextKind, ContextValue};
use clap::parser::ValueSource;
use clap::{ArgMatches, CommandFactory as _, FromArgMatches as _};
use command_line::other_tools;
use command_line::{
    AclCommand, BackupCommand, Cli, ClientCommand, ClusterCommand, Command, DebugCommand, GroupCommand, NodeCommand,
    QuotaCommand, TierCommand, TopicCommand, TransactionCommand, UserCommand,
};
use commands::{
    acl, agent, backup, bench, certs, client, cluster, completions, consume, debug, dev, doctor, group, k8s_hook,
    mirror, produce, profile, quota, status, topic, transaction, user,
};
use connect::precedence::{self, ProfiledCommand};
use failure::{Exit, Failure};
use logs::{Logs, print_message};
use output::question;
use process::{host_names, runtime};
use std::process::ExitCode;

fn main() -> ExitCode {
    host_names::look_up_without_modules();
    let given = command_line::command().try_get_matches().unwrap_or_else(|error| exit_with(error));
    let ProfiledCommand { matches, cluster, skipped_profile } = match precedence::apply(&Cli::command(), given) {
        Ok(profiled) => profiled,
        Err(failure) => return report(&failure),
    };
    cluster.into_iter().for_each(question::name_cluster);
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    let is_service = matches!(cli.command, Command::Agent(_) | Command::Mirror(_) | Command::K8sHook(_));
    let logs = match Logs::start(cli.log.as_deref().unwrap_or_default(), cli.log_format, is_service) {
        Ok(logs) => logs,
        Err(error) => {
            let from_environment = matches.value_source("log") == Some(ValueSource::EnvVariable);
            let place = if from_environment { "the environment variable SEEDLOG_LOG is" } else { "--log" };
            eprintln!(
                "seedlog: {place} {:?}: {error}; for example: info,seedlog_raft=debug",
                cli.log.unwrap_or_default()
            );
            return ExitCode::from(failure::USAGE);
        }
    };
    seedlog_runtime::disk::fail_too_long_files();
    if let Err(error) = seedlog_runtime::disk::raise_open_files_max() {
        tracing::warn!(%error, "cannot raise the open file limit; the node accepts fewer connections");
    }

    let result = run(cli, &matches, logs);
    logs::flush();
    result.unwrap_or_else(|failure| {
        let exit_code = report(&failure);
        if let Some(name) = skipped_profile.filter(|_| failure.is_refusal()) {
            let word = seedlog_runtime::text::shell_word(&name);
            let advice = format!("to use its credentials here, add --profile {word}");
            print_message("ERROR", format_args!("seedlog: the profile {name:?} has other addresses; {advice}"));
        }
        exit_code
    })
}

fn report(failure: &Failure) -> ExitCode {
    print_message("ERROR", format_args!("seedlog: {failure}"));
    ExitCode::from(failure.exit_code())
}

/// clap quotes a wrong argument as it is, however long it is and whatever characters it has.
fn exit_with(mut error: clap::Error) -> ! {
    for kind in [ContextKind::InvalidValue, ContextKind::InvalidArg, ContextKind::InvalidSubcommand] {
        if let Some(ContextValue::String(given)) = error.get(kind) {
            error.insert(kind, ContextValue::String(printable::line(given)));
        }
    }
    let error = other_tools::with_hint(error);
    let message = error.to_string();
    let printable = printable::lines(printable::shortened(&message));
    if !error.use_stderr() || printable == message {
        error.exit();
    }
    eprint!("{printable}");
    std::process::exit(error.exit_code())
}

fn run(cli: Cli, matches: &ArgMatches, logs: Logs) -> Exit {
    let format = cli.output;
    match cli.command {
        Command::Agent(args) => agent::run(args, matches, logs, format),
        Command::Dev(args) => dev::run(args, matches, format, cli.log.as_deref(), logs),
        Command::Produce(args) => runtime::run(produce::run(args, format)),
        Command::Consume(args) => runtime::run(consume::run(args, format)),
        Command::Status(args) | Command::Cluster(ClusterCommand::Health(args)) => {
            runtime::run(status::run(args, format))
        }
        Command::Node(NodeCommand::Ping(args)) => runtime::run(commands::node::ping::run(args, format)),
        Command::Cluster(ClusterCommand::Nodes(args)) => runtime::run(cluster::nodes::run(args, format)),
        Command::Doctor(args) => runtime::run(doctor::run(args, matches, format)),
        Command::Debug(DebugCommand::Bundle(args)) => runtime::run(debug::bundle::run(args, format)),
        Command::Node(NodeCommand::LogLevel(args)) => runtime::run(commands::node::log_level::run(args, format)),
        Command::Cluster(ClusterCommand::Remove(args)) => runtime::run(cluster::change::remove(args, format)),
        Command::Cluster(ClusterCommand::Replace(args)) => runtime::run(cluster::change::replace(args, format)),
        Command::Cluster(ClusterCommand::RaiseLevel(args)) => runtime::run(cluster::change::raise_level(args, format)),
        Command::Cluster(ClusterCommand::TransferLeader(args)) => {
            runtime::run(cluster::change::transfer_leader(args, format))
        }
        Command::Mirror(args) => runtime::run(mirror::run(args, format)),
        Command::Debug(DebugCommand::Trace(args)) => debug::trace::run(args, format),
        Command::Backup(BackupCommand::Create(args)) => runtime::run(backup::run(args, format)),
        Command::Backup(BackupCommand::Verify(args)) => runtime::run(backup::verify::run(args, format)),
        Command::Backup(BackupCommand::Restore(args)) => runtime::run(backup::restore::run(args, format)),
        Command::Tier(TierCommand::Verify(args)) => runtime::run(commands::tier::verify(args, format)),
        Command::Tier(TierCommand::Claim(args)) => runtime::run(commands::tier::claim(args, format)),
        Command::Node(NodeCommand::Verify(args)) => commands::node::verify::run(args, format),
        Command::Cluster(ClusterCommand::EraseDeleted(args)) => {
            runtime::run(cluster::erasure::erase_deleted(args, format))
        }
        Command::Cluster(ClusterCommand::Erasure(args)) => runtime::run(cluster::erasure::show_or_set(args, format)),
        Command::Cluster(ClusterCommand::Recover(args)) => cluster::recover::run(args, format),
        Command::Node(NodeCommand::Scrub(args)) => runtime::run(commands::node::scrub::run(args, format)),
        Command::Topic(TopicCommand::Create(args)) => runtime::run(topic::settings::create(args, format)),
        Command::Topic(TopicCommand::List(args)) => runtime::run(topic::show::list(args, format)),
        Command::Topic(TopicCommand::Describe(args)) => runtime::run(topic::show::describe(args, format)),
        Command::Topic(TopicCommand::Set(args)) => runtime::run(topic::settings::set(args, format)),
        Command::Topic(TopicCommand::Defaults(args)) => runtime::run(topic::defaults::run(args, format)),
        Command::Topic(TopicCommand::Trim(args)) => runtime::run(topic::delete::trim(args, format)),
        Command::Topic(TopicCommand::Empty(args)) => runtime::run(topic::delete::empty(args, format)),
        Command::Topic(TopicCommand::DeleteKey(args)) => runtime::run(topic::delete_key::run(args, format)),
        Command::Topic(TopicCommand::Consume(args)) => runtime::run(consume::run(*args, format)),
        Command::Topic(TopicCommand::Produce(args)) => runtime::run(produce::run(args.into_produce(), format)),
        Command::Topic(TopicCommand::Fence(args)) => runtime::run(topic::settings::fence(args, format)),
        Command::Topic(TopicCommand::Delete(args)) => runtime::run(topic::delete::delete(args, format)),
        Command::Group(GroupCommand::List(args)) => runtime::run(group::show::list(args, format)),
        Command::Group(GroupCommand::Describe(args)) => runtime::run(group::show::describe(args, format)),
        Command::Group(GroupCommand::Seek(args)) => runtime::run(group::seek::run(args, format)),
        Command::Group(GroupCommand::Set(args)) => runtime::run(group::set::run(args, format)),
        Command::Group(GroupCommand::Delete(args)) => runtime::run(group::delete::run(args, format)),
        Command::Transaction(TransactionCommand::List(args)) => runtime::run(transaction::list(args, format)),
        Command::Transaction(TransactionCommand::Abort(args)) => runtime::run(transaction::abort(args, format)),
        Command::User(UserCommand::Add(args)) => runtime::run(user::add(args, format)),
        Command::User(UserCommand::List(args)) => runtime::run(user::list(args, format)),
        Command::User(UserCommand::Delete(args)) => runtime::run(user::delete(args, format)),
        Command::Client(ClientCommand::List(args)) => runtime::run(client::list(args, format)),
        Command::Quota(QuotaCommand::Set(args)) => runtime::run(quota::set(args, format)),
        Command::Quota(QuotaCommand::List(args)) => runtime::run(quota::list(args, format)),
        Command::Quota(QuotaCommand::Delete(args)) => runtime::run(quota::delete(args, format)),
        Command::Acl(AclCommand::Allow(args)) => runtime::run(acl::change::allow(args, format)),
        Command::Acl(AclCommand::Deny(args)) => runtime::run(acl::change::deny(args, format)),
        Command::Acl(AclCommand::Remove(args)) => runtime::run(acl::change::remove(args, format)),
        Command::Acl(AclCommand::List(args)) => runtime::run(acl::show::list(args, format)),
        Command::Acl(AclCommand::Check(args)) => runtime::run(acl::show::check(args, format)),
        Command::Completions(args) => completions::completions(args, command_line::command()),
        Command::Man(args) => completions::man(args, command_line::command().after_help(command_line::MANUAL)),
        Command::Certs(args) => certs::run(args, format),
        Command::Profile(command) => profile::run(command, format),
        Command::K8sHook(args) => runtime::run_on_one_thread(k8s_hook::run(args)),
        Command::Bench(args) => runtime::run(bench::run(args, format)),
    }
}
