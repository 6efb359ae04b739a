//! `seedlog dev`: runs one node or a cluster on loopback, and prints commands to try. A single node runs in this
//! process; the nodes of a cluster are child processes (`cluster.rs`).

mod certs_dir;
mod child;
mod cluster;
mod demo;
mod dir;
mod node_spec;

use crate::commands::agent::security::{SecuritySettings, security_flags_for};
use crate::commands::agent::telemetry::TelemetryFlags;
use crate::commands::doctor;
use crate::connect::RPC_PORT;
use crate::failure::{Exit, Failure};
use crate::foreground_node::{self, NotReadyPolicy};
use crate::host_port::HostPort;
use crate::logs::Logs;
use crate::output::{self, Output};
use crate::signals::Signals;
use certs_dir::{CertsDir, NodeAddrs, curl_lines};
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use dir::DevDataDir;
use seedlog_agent::{Agent, Config};
use seedlog_log::DataDir;
use seedlog_runtime::disk::RealDisk;
use serde_json::json;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

/// The highest value of `--nodes`.
const NODES_MAX: u16 = 5;
/// How long a single node may take to become ready after it has opened its log. It normally needs under a second.
const READY_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Args)]
#[command(after_help = "\
On SIGINT (Ctrl-C) or SIGTERM the nodes finish in-flight requests and shut down. Only warnings and errors are logged
by default; use --log info for more.

With --nodes 3 or 5, each node (node-1, node-2, ...) is a separate process with its own directory under --data-dir.
The gRPC and HTTP ports increase by 10 from one node to the next, and the gossip port is the gRPC port + 1. If you
kill or stop a node, the others keep running. If a node exits with an error, all nodes stop.

With --demo, the command writes the events of a small shop to the topics orders, payments, inventory and web-logs,
even if these already exist. The group billing keeps up, shipping falls behind, and nightly-report has no members.

With --output json the command prints one line to stdout when it is ready. For a single node, this is an object with
rpc_addr, http_addr, data_dir and pid. For a cluster, it has nodes (a list of such objects, each with a name),
leader, data_dir and pid.

Examples:
  seedlog dev                                 in a temporary directory
  seedlog dev --demo                          with sample topics, live events and consumer groups
  seedlog dev --data-dir ./data               keeps the data
  seedlog dev --nodes 3                       a cluster: gRPC 8400, 8410, 8420; HTTP 8080, 8090, 8100
  seedlog dev --nodes 3 --tls                 the same with TLS, access control and encrypted gossip
  seedlog dev --debug-dir debug               writes metrics and traces to files, see `seedlog debug trace`
  seedlog dev --rpc-port 0 --http-addr 127.0.0.1:0 --output json     on free ports")]
pub struct DevArgs {
    /// The data directory [default: a temporary directory, deleted on exit]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,

    /// The number of nodes
    #[arg(long, default_value = "1", value_name = "N",
          value_parser = PossibleValuesParser::new(["1", "3", "5"]).map(|nodes| nodes.parse::<u16>().unwrap_or(1)))]
    pub nodes: u16,

    /// Fill a few topics with live sample events, and run consumer groups that read them
    #[arg(long)]
    pub demo: bool,

    /// Do not delete the temporary directory
    #[arg(long, conflicts_with = "data_dir")]
    pub keep: bool,

    /// Port on 127.0.0.1 for gRPC and the Kafka protocol; 0 picks a free port
    #[arg(long, default_value_t = RPC_PORT, value_name = "PORT")]
    pub rpc_port: u16,

    /// Address for HTTP and the web UI; port 0 picks a free port
    #[arg(long, default_value = "127.0.0.1:8080", value_name = "HOST:PORT")]
    pub http_addr: HostPort,

    /// Use TLS, access control and encrypted gossip, and accept passwords; the certificates are in the data directory
    #[arg(long)]
    pub tls: bool,

    /// Allow a non-loopback --http-addr without TLS: anyone who can reach it can then read and write
    #[arg(long)]
    pub insecure: bool,

    #[command(flatten)]
    pub telemetry: TelemetryFlags,
}

pub async fn run(args: DevArgs, format: Output, log: Option<&str>, logs: Logs) -> Exit {
    let mut signals = Signals::install()?;
    let http_addr = args.http_addr.resolve().await;
    let http_addr = http_addr.map_err(|why| Failure::new(format!("--http-addr {}: {why}", args.http_addr)))?;
    if !args.insecure && !args.tls && !http_addr.ip().to_canonical().is_loopback() {
        return Err(Failure::usage(format!(
            "HTTP would listen on {http_addr} without TLS, and anyone who can reach this address could read and write. \
             Either stay on loopback with --http-addr 127.0.0.1:8080, or allow it with --insecure"
        )));
    }

    let dir = DevDataDir::choose(args.data_dir.as_deref(), args.keep)?;
    check_node_count(&dir.path, args.nodes).await?;
    let certs_dir = if args.tls { Some(CertsDir::open_or_create(&dir.path)?) } else { None };
    if args.nodes > 1 {
        let mut specs = node_spec::specs(args.nodes, args.rpc_port, http_addr, args.http_addr.name(), &dir.path)?;
        for spec in &mut specs {
            spec.security = certs_dir.as_ref().map(|certs_dir| security_flags_for(&certs_dir.dir));
            spec.telemetry = args.telemetry.arguments();
        }
        return cluster::run(&specs, dir, certs_dir.as_ref(), args.demo, log, signals, format).await;
    }

    let mut config = Config::new(dir.path.to_owned(), (Ipv4Addr::LOCALHOST, args.rpc_port).into());
    config.http_addr = Some(http_addr);
    config.http_hosts = args.http_addr.name().into_iter().collect();
    config.node_name = "dev".to_owned();

    let security = certs_dir.as_ref().map(|certs_dir| SecuritySettings::in_dir(&certs_dir.dir));
    if let Some(security) = &security {
        security.apply(&mut config).await.map_err(Failure::usage)?;
    }

    let telemetry = args.telemetry.settings().start(&mut config).await.map_err(Failure::usage)?;
    let checked = doctor::node::LocalChecks::new(&config, security.as_ref())?;
    let diagnostics = doctor::node::ProcessDiagnostics::start(checked, Vec::new(), logs);
    config.program = Some(diagnostics.clone());

    let Some(agent) = foreground_node::start(config, &mut signals).await? else { return Ok(ExitCode::SUCCESS) };
    let on_ready = |agent: &Agent| {
        print_ready(agent, &dir, certs_dir.as_ref(), args.demo, format)?;
        args.demo.then(|| demo::start(&[agent.rpc_addr()], certs_dir.as_ref())).transpose()
    };
    diagnostics.watch_files();
    let serving = foreground_node::run(&agent, signals, NotReadyPolicy::FailAfter(READY_TIMEOUT), on_ready);
    telemetry.export_during(&agent, serving).await
}

fn print_ready(
    agent: &Agent,
    dir: &DevDataDir,
    certs_dir: Option<&CertsDir>,
    has_demo: bool,
    format: Output,
) -> Result<(), Failure> {
    if format == Output::Json {
        let ready = json!({
            "rpc_addr": agent.rpc_addr().to_string(),
            "http_addr": agent.http_addr().map(|addr| addr.to_string()),
            "data_dir": dir.path.display().to_string(),
            "pid": std::process::id(),
        });
        output::json(&ready)?;
    } else {
        eprint!("{}", suggestions(agent, dir, certs_dir, has_demo));
    }
    Ok(())
}

/// Rejects a directory that was created with an incompatible `--nodes`. A single node and a cluster use different
/// directory layouts, and a cluster restarted with fewer nodes may lack a majority. Adding nodes is allowed.
async fn check_node_count(dir: &Path, nodes: u16) -> Result<(), Failure> {
    let root = dir.to_owned();
    let existing_count = seedlog_runtime::blocking(move || {
        // If the directory cannot be read, the node reports the error when it starts.
        let exists = |dir: &Path| DataDir::exists(&RealDisk::new(), dir).unwrap_or(false);
        let alone = exists(&root).then_some(1);
        // If the first start failed, some of the directories may be missing.
        let several = (1..=NODES_MAX).rev().find(|number| exists(&root.join(format!("node-{number}"))));
        if nodes > 1 {
            alone.or(several.filter(|existing_count| *existing_count > nodes))
        } else {
            several.map(|existing_count| existing_count.max(3))
        }
    });
    if let Some(existing_count) = existing_count.await {
        let dir = dir.display();
        return Err(Failure::usage(format!(
            "{dir} was made with --nodes {existing_count} and cannot be used with --nodes {nodes}: use the same number or \
             another directory"
        )));
    }
    Ok(())
}

fn suggestions(agent: &Agent, dir: &DevDataDir, certs_dir: Option<&CertsDir>, has_demo: bool) -> String {
    let rpc = agent.rpc_addr();
    let addr = if rpc.port() == RPC_PORT { String::new() } else { format!(" --addr {rpc}") };
    let node = agent.http_addr().map(|http| NodeAddrs { rpc, http });
    let http = node.map_or_else(String::new, |node| curl_lines(node, node, certs_dir));
    let page = agent.http_addr().filter(|_| certs_dir.is_none());
    let page = page.map_or_else(String::new, |http| format!("  http://{http} in a browser (web UI)\n"));
    let demo = if has_demo { demo::suggestions(&addr) } else { String::new() };
    format!(
        "\none node on loopback: gRPC and Kafka {rpc}{}; data in {}{}\n\ntry:\n{page}{http}  \
         seq 1 100000 | seedlog produce{addr}\n  \
         seedlog consume --from 10 -n 5{addr}\n  \
         seedlog consume --follow{addr}\n  \
         seedlog produce -t orders -k customer-7 -m paid{addr}\n  \
         seedlog topic list{addr}\n  \
         seedlog status{addr}\n\n{demo}Ctrl-C stops it\n\n",
        agent.http_addr().map_or_else(String::new, |http| format!(", HTTP {http}")),
        dir.path.display(),
        if dir.temporary.is_some() { " (removed at exit; keep it with --data-dir DIR)" } else { "" },
    )
}
