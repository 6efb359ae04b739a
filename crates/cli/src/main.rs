//! The `seedlog` command. Results go to stdout, everything else to stderr.

mod admin;
mod agent;
mod args;
mod backup;
mod bench;
mod certs;
mod change;
mod connect;
mod consume;
mod debug_bundle;
mod dev;
mod doctor;
mod escapes;
mod failure;
mod host_names;
mod host_port;
mod k8s_hook;
mod log_level;
mod logs;
mod mirror;
mod moment;
mod node;
mod output;
mod own_trace;
mod ping;
mod produce;
mod recover;
mod scrub;
mod servers;
mod shell;
mod signals;
mod size;
mod status;
mod stopped;
mod table;
mod tls;
mod trace;
mod verify;

use args::{Cli, Command};
use clap::parser::ValueSource;
use clap::{ArgMatches, FromArgMatches as _};
use failure::Failure;
use logs::{Logs, tell};
use std::process::ExitCode;
use std::time::Duration;

/// Longer than any process runs.
const THREADS_STAY: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

fn main() -> ExitCode {
    host_names::look_up_without_modules();
    let given = args::command().get_matches();
    let cli = Cli::from_arg_matches(&given).unwrap_or_else(|error| error.exit());
    let is_service = matches!(cli.command, Command::Agent(_) | Command::Mirror(_) | Command::K8sHook(_));
    let default_filter = if is_service { "info" } else { "warn" };
    let logs = match Logs::start(cli.log.as_deref().unwrap_or(default_filter), cli.log_format, is_service) {
        Ok(logs) => logs,
        Err(error) => {
            let from_environment = given.value_source("log") == Some(ValueSource::EnvVariable);
            let place = if from_environment { "the environment variable SEEDLOG_LOG is" } else { "--log" };
            eprintln!(
                "seedlog: {place} {:?}: {error}; an example: info,seedlog_raft=debug",
                cli.log.unwrap_or_default()
            );
            return ExitCode::from(failure::USAGE);
        }
    };
    seedlog_runtime::disk::fail_too_long_files();
    if let Err(error) = seedlog_runtime::disk::raise_open_files_max() {
        tracing::warn!(%error, "cannot raise the limit of open files; the node accepts fewer connections");
    }
    // A thread that waits for work takes little memory. If idle threads ended, a limit on the number of threads could keep
    // a node from starting new ones, and its reads and votes would wait for ever.
    let runtime = tokio::runtime::Builder::new_multi_thread().thread_keep_alive(THREADS_STAY).enable_all().build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("seedlog: cannot start: {error}");
            return ExitCode::from(failure::FAILED);
        }
    };
    let done = runtime.block_on(run(cli, &given, logs));
    // A plain drop would wait for a thread that still reads from stdin.
    runtime.shutdown_background();
    match done {
        Ok(code) => code,
        Err(failure) => {
            tell("ERROR", format_args!("seedlog: {failure}"));
            ExitCode::from(failure.exit_code())
        }
    }
}

async fn run(cli: Cli, given: &ArgMatches, logs: Logs) -> Result<ExitCode, Failure> {
    match cli.command {
        Command::Agent(args) => agent::run(*args, given, logs, cli.output).await,
        Command::Dev(args) => dev::run(args, cli.output, cli.log.as_deref(), logs).await,
        Command::Produce(args) => produce::run(args, cli.output).await,
        Command::Consume(args) => consume::run(args, cli.output).await,
        Command::Status(args) => status::run(args, cli.output).await,
        Command::Ping(args) => ping::run(args, cli.output).await,
        Command::Servers(args) => servers::run(args, cli.output).await,
        Command::Doctor(args) => doctor::run(args, given, cli.output).await,
        Command::DebugBundle(args) => debug_bundle::run(args, cli.output).await,
        Command::LogLevel(args) => log_level::run(args, cli.output).await,
        Command::Remove(args) => change::remove(args, cli.output).await,
        Command::Replace(args) => change::replace(args, cli.output).await,
        Command::RaiseLevel(args) => change::raise_level(args, cli.output).await,
        Command::TransferLeader(args) => change::transfer_leader(args, cli.output).await,
        Command::Mirror(args) => mirror::run(args, cli.output).await,
        Command::Trace(args) => trace::run(args, cli.output).await,
        Command::Backup(args) => backup::run(args, cli.output).await,
        Command::VerifyBackup(args) => backup::verify::run(args, cli.output).await,
        Command::Restore(args) => backup::restore::run(args, cli.output).await,
        Command::Verify(args) => verify::run(args, cli.output).await,
        Command::Recover(args) => recover::run(args, cli.output).await,
        Command::Trim(args) => admin::trim(args, cli.output).await,
        Command::Scrub(args) => scrub::run(args, cli.output).await,
        Command::Describe(args) => admin::describe(args, cli.output).await,
        Command::Fence(args) => admin::fence(args, cli.output).await,
        Command::Retention(args) => admin::retention(args, cli.output).await,
        Command::Completions(args) => shell::completions(args, args::command()),
        Command::Man(args) => shell::man(args, args::command()),
        Command::Certs(args) => certs::run(args, cli.output),
        Command::K8sHook(args) => k8s_hook::run(args).await,
        Command::Bench(args) => bench::run(args, cli.output).await,
    }
}
