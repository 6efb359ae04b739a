//! The command line of `seedlog dev`.

use super::chaos::FaultKind;
use super::control::AdvertiseArgs;
use super::fixtures::{TopicFixture, UserFixture};
use crate::commands::agent;
use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use clap::{Arg, Args, Subcommand};

const AFTER_HELP: &str = "\
The command also accepts the other settings of `seedlog agent`, as flags, in the environment and in a file, except for
those that join or bootstrap a cluster. On SIGINT (Ctrl-C) or SIGTERM the nodes finish in-flight requests and shut
down. Only warnings and errors are logged by default; use --log info for more.

With --nodes 3 or 5, each node (node-1, node-2, ...) is a separate process with its own directory under --data-dir.
The Kafka and HTTP ports increase by 10 from one node to the next, and the gossip port is the Kafka port + 1. If you
kill or stop a node, the others keep running. If a node exits with an error, all nodes stop.

With --demo, the command writes the events of a small shop to the topics orders, payments, inventory and web-logs,
even if these already exist. The group billing keeps up, shipping falls behind, and nightly-report has no members.

With --chaos, Kafka clients often meet the faults that a correct cluster has rarely. The seed repeats the faults: the
same request of the same client id gets the same fault. It does not repeat the timing of your application.

When it is ready, the command prints \"seedlog is ready\" to stderr, or with --output json one line to stdout: an object
with bootstrap_servers, control_addr, seed, data_dir and pid. For a single node it also has rpc_addr and http_addr,
and for a cluster the leader and the list nodes.

Examples:
  seedlog dev                                 in a temporary directory
  seedlog dev --topic orders:6 --user app:secret     with a topic and a login
  seedlog dev --chaos --seed 7                with the faults of seed 7
  seedlog dev --demo                          with sample topics, live events and consumer groups
  seedlog dev --data-dir ./data               keeps the data
  seedlog dev --nodes 3                       a cluster: Kafka 8400, 8410, 8420; HTTP 8080, 8090, 8100
  seedlog dev --nodes 3 --tls                 the same with TLS, access control and encrypted gossip
  seedlog dev --debug-dir debug               writes metrics and traces to files, see `seedlog debug trace`
  seedlog dev --rpc-port 0 --http-addr 127.0.0.1:0 --output json     on free ports";

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP, args = node_flags(), args_conflicts_with_subcommands = true)]
#[command(disable_help_subcommand = true)]
pub struct DevArgs {
    #[command(subcommand)]
    pub command: Option<DevCommand>,

    /// Create this topic before reporting readiness, such as orders:6; can be repeated
    #[arg(long = "topic", value_name = "NAME[:PARTITIONS]")]
    pub topics: Vec<TopicFixture>,

    /// Create this user, who may do everything; can be repeated. Without TLS, Kafka clients can log in with
    /// SASL_PLAINTEXT, but need not
    #[arg(long = "user", value_name = "NAME:PASSWORD")]
    pub users: Vec<UserFixture>,

    /// The number of nodes
    #[arg(long, default_value = "1", value_name = "N",
          value_parser = PossibleValuesParser::new(["1", "3", "5"]).map(|nodes| nodes.parse::<u16>().unwrap_or(1)))]
    pub nodes: u16,

    /// Fill a few topics with live sample events, and run consumer groups that read them
    #[arg(long)]
    pub demo: bool,

    /// Do not delete the temporary directory
    #[arg(long, conflicts_with = "data-dir")]
    pub keep: bool,

    /// Use TLS, access control and encrypted gossip, and accept passwords; the certificates are in the data directory
    #[arg(long)]
    pub tls: bool,

    /// Port of the HTTP API for tests, which exists with --chaos, and beyond loopback without TLS [default: 8402, or a
    /// free port if rpc-port is 0]
    #[arg(long, value_name = "PORT")]
    pub control_port: Option<u16>,

    /// Inject faults into the requests of Kafka clients, and print a line for each
    #[arg(long, help_heading = "Faults")]
    pub chaos: bool,

    /// The seed from which the faults follow [default: a random one]
    #[arg(long, value_name = "N", requires = "chaos", help_heading = "Faults")]
    pub seed: Option<u64>,

    /// The kinds of fault to inject [default: all]
    #[arg(long, value_name = "KIND,...", value_delimiter = ',', requires = "chaos", help_heading = "Faults")]
    pub faults: Vec<FaultKind>,

    /// The probability of each kind for each request that it applies to, 0 to 1; with 0, there are only the faults that
    /// a test triggers [default: 0.005 to 0.1, depending on the kind]
    #[arg(long, value_name = "RATE", value_parser = parse_rate, requires = "chaos", help_heading = "Faults")]
    pub fault_rate: Option<f64>,
}

impl DevArgs {
    pub fn has_fixtures(&self) -> bool {
        !self.topics.is_empty() || !self.users.is_empty()
    }
}

#[derive(Debug, Subcommand)]
pub enum DevCommand {
    /// Set the address that a running `seedlog dev` in a container gives to Kafka clients outside
    Advertise(AdvertiseArgs),
    /// Run one node of `seedlog dev --nodes`
    #[command(hide = true)]
    Node(NodeArgs),
}

#[derive(Debug, Args)]
#[command(args = agent::args::flags())]
pub struct NodeArgs {
    #[command(flatten)]
    pub options: agent::DevOptions,
}

/// The flags of `seedlog agent`. The help shows only those that matter most here.
fn node_flags() -> impl Iterator<Item = Arg> {
    agent::args::flags().map(|flag| {
        let flag = flag.help_heading("Node settings");
        match flag.get_id().as_str() {
            "data-dir" => flag.env(None).help("Data directory [default: a temporary directory, deleted on exit]"),
            "rpc-port" => flag.help("Port for the Kafka protocol and gRPC; 0 picks a free port"),
            "bind-addr" => flag.help("Host to listen on for the Kafka protocol and gRPC, and the port for gossip"),
            "http-addr" => flag.help("Address for HTTP and the web UI; port 0 picks a free port"),
            "insecure" | "debug-dir" => flag,
            _ => flag.hide(true),
        }
    })
}

fn parse_rate(given: &str) -> Result<f64, &'static str> {
    given.parse().ok().filter(|rate| (0.0..=1.0).contains(rate)).ok_or("expected a number from 0 to 1, such as 0.05")
}
