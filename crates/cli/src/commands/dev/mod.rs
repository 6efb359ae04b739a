//! `seedlog dev`: runs a broker or a cluster for tests and for trying out seedlog.
//!
//! `settings.rs` derives the settings of each node from those of the user. A single node runs in this process
//! (`single.rs`), and the nodes of a cluster are child processes (`cluster.rs`). Once they serve, `session.rs` creates
//! the topics and users, and reports that the broker is ready.
//!
//! With `--chaos`, and beyond loopback without TLS, the nodes stay on private ports, and clients reach them through
//! `proxy/`. It gives each Kafka client an address that this client can reach, and lets `chaos/` inject faults. Tests
//! steer both over HTTP (`control.rs`).
//!
//! With `-- COMMAND`, `command/` runs the user's command against a new broker, once or with many seeds.

mod args;
mod banner;
mod broker;
mod certs_dir;
mod chaos;
mod child;
mod cluster;
mod command;
mod control;
mod demo;
mod dir;
mod fixtures;
mod kafka_frame;
mod node_spec;
mod ports;
mod proxy;
mod repeat;
mod session;
mod settings;
mod single;

use crate::commands::agent::{self, DevOptions, Settings, environment};
use crate::connect::profiles::ProfileFile;
use crate::failure::Exit;
use crate::logs::Logs;
use crate::output::Output;
use crate::process::runtime;
use crate::process::signals::Signals;
pub use args::DevArgs;
use args::DevCommand;
use broker::DevBroker;
use chaos::Chaos;
use clap::ArgMatches;
use session::Audience;
use std::sync::Arc;

pub fn run(args: DevArgs, given: &ArgMatches, format: Output, log: Option<&str>, logs: Logs) -> Exit {
    let matches = given.subcommand_matches("dev").expect("the subcommand is `dev`");
    match args.command {
        Some(DevCommand::Advertise(args)) => return runtime::run(control::advertise(args)),
        Some(DevCommand::Node(args)) => return run_cluster_node(args.options, matches, format, logs),
        None => {}
    }

    let given = Settings::read(matches)?;
    environment::warn_of_misspelt();
    settings::check(&args, &given)?;
    args.check_faults()?;
    let broker = DevBroker { args: &args, matches, given: &given, log, logs };
    runtime::run_node(given.budget()?, async {
        let signals = Signals::install()?;
        match &args.seeds {
            Some(seeds) => command::sweep(&broker, seeds.clone(), format, signals).await,
            None if args.has_command() => command::run_once(&broker, signals).await,
            None => serve_until_signal(&broker, format, signals).await,
        }
    })
}

async fn serve_until_signal(broker: &DevBroker<'_>, format: Output, signals: Signals) -> Exit {
    if let Ok(ProfileFile { current: Some(name), .. }) = ProfileFile::read() {
        tracing::warn!("commands use the profile {name:?}; to reach this broker, export SEEDLOG_PROFILE=none");
    }
    let chaos = broker.args.chaos.then(|| Arc::new(Chaos::new(broker.args.chaos_options())));
    broker.serve(chaos, Audience::User(format), signals).await
}

fn run_cluster_node(options: DevOptions, dev_matches: &ArgMatches, format: Output, logs: Logs) -> Exit {
    let matches = dev_matches.subcommand_matches("node").expect("the subcommand is `node`");
    let settings = Settings::read(matches)?;
    runtime::run_node(settings.budget()?, agent::serve(settings, options, logs, format))
}
