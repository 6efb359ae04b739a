//! The command line of `seedlog dev`.

use super::chaos::{ChaosOptions, FaultChoice, FaultSource, PlacedFault, Setup};
use super::control::AdvertiseArgs;
use super::fixtures::{TopicFixture, UserFixture};
use crate::args::moment::Age;
use crate::commands::agent;
use crate::failure::Failure;
use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use clap::{Arg, Args, Subcommand};
use rand::RngExt as _;
use std::ffi::OsString;
use std::ops::Range;

const AFTER_HELP: &str = "\
The command also accepts the other settings of `seedlog agent`, as flags, in the environment and in a file, except for
those that join or bootstrap a cluster. On SIGINT (Ctrl-C) or SIGTERM the nodes finish in-flight requests and shut
down. Only warnings and errors are logged by default; use --log info for more.

With --nodes 3 or 5, each node (node-1, node-2, ...) is a separate process with its own directory under --data-dir.
The Kafka and HTTP ports increase by 10 from one node to the next, and the gossip port is the Kafka port + 1. If you
kill or stop a node, the others keep running. If a node exits with an error, all nodes stop.

With --demo, the command writes the events of a small shop to the topics orders, payments, inventory and web-logs,
even if these already exist. The group billing keeps up, shipping falls behind, and nightly-report has no members.

With a command after --, the broker uses free ports, and stops when the command ends. The command finds the broker in
KAFKA_BOOTSTRAP_SERVERS, and its exit code becomes that of `seedlog dev`.

With --chaos, Kafka clients often meet the faults that a correct cluster has rarely. The seed repeats the faults: the
same request of the same client id gets the same fault. It does not repeat the timing of your application.
With --seeds, the command runs without faults, and then with each seed until it fails. The result is the few faults
that make it fail, and a command line that repeats them.

Without a command, the broker prints \"seedlog is ready\" to stderr, or with --output json one line to stdout: an object
with bootstrap_servers, control_addr, seed, data_dir and pid. For a single node it also has rpc_addr and http_addr,
and for a cluster the leader and the list nodes.

Examples:
  seedlog dev                                 in a temporary directory
  seedlog dev --topic orders:6 --user app:secret     with a topic and a login
  seedlog dev --topic orders:6 -- pytest      runs the tests against a new broker
  seedlog dev --chaos --seeds 0..20 -- ./check.sh    looks for faults that make the script fail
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

    /// Run the command with each of these seeds, such as 0..20, until it fails; then find the faults that matter
    #[arg(long, value_name = "FIRST..END", value_parser = parse_seeds, requires_all = ["chaos", "user_command"],
          conflicts_with_all = ["seed", "keep", "only_faults"], help_heading = "Faults")]
    pub seeds: Option<Range<u64>>,

    /// The kinds of fault to inject
    #[arg(
        long,
        value_name = "KIND,...",
        value_delimiter = ',',
        default_value = "default",
        requires = "chaos",
        help_heading = "Faults"
    )]
    pub faults: Vec<FaultChoice>,

    /// The probability of each kind for each request that it applies to, 0 to 1; with 0, there are only the faults that
    /// a test triggers [default: drawn from the seed, and highest for the first requests of a client]
    #[arg(long, value_name = "RATE", value_parser = parse_rate, requires = "chaos", help_heading = "Faults")]
    pub fault_rate: Option<f64>,

    /// Inject only this fault, as --seeds prints it, such as lost-response:Produce:3:shop; can be repeated
    #[arg(long = "only-fault", value_name = "KIND:REQUEST:NUMBER:CLIENT", requires = "chaos",
          conflicts_with_all = ["faults", "fault_rate"], help_heading = "Faults")]
    pub only_faults: Vec<PlacedFault>,

    /// How long --seeds may repeat a failed run to find the faults that matter [default: 5m, or 20 times the
    /// failed run if that is longer]
    #[arg(long, value_name = "DURATION", requires = "seeds", help_heading = "Faults")]
    pub shrink_time: Option<Age>,

    /// End the command after this time, and exit with 124. The faults end after half of it [default: none; with
    /// --seeds, 2m plus four times the duration of the run without faults]
    #[arg(long, value_name = "DURATION", requires = "user_command")]
    pub timeout: Option<Age>,

    /// A command to run against the broker, with its arguments
    #[arg(last = true, value_name = "COMMAND")]
    pub user_command: Vec<OsString>,
}

impl DevArgs {
    pub fn has_fixtures(&self) -> bool {
        !self.topics.is_empty() || !self.users.is_empty()
    }

    pub fn has_command(&self) -> bool {
        !self.user_command.is_empty()
    }

    pub fn is_sweep(&self) -> bool {
        self.seeds.is_some()
    }

    fn setup(&self) -> Setup {
        Setup { is_cluster: self.nodes > 1, has_command: self.has_command() }
    }

    /// Refuses the kinds of fault that need more nodes or a command.
    pub fn check_faults(&self) -> Result<(), Failure> {
        let chosen = self.faults.iter().filter_map(FaultChoice::kind);
        let mut named = chosen.chain(self.only_faults.iter().map(|fault| fault.kind));
        named.try_for_each(|kind| self.setup().check_allows(kind)).map_err(Failure::usage)
    }

    pub fn chaos_options(&self) -> ChaosOptions {
        // A short seed is easy to copy, and JSON libraries keep it exact.
        let seed = self.seed.unwrap_or_else(|| seedlog_runtime::rng("chaos seed").random::<u32>().into());
        let source = if self.only_faults.is_empty() {
            FaultSource::Seed { choices: self.faults.clone(), rate: self.fault_rate }
        } else {
            FaultSource::List(self.only_faults.clone())
        };
        ChaosOptions { seed, source, setup: self.setup(), prints_faults: !self.is_sweep() }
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

fn parse_seeds(given: &str) -> Result<Range<u64>, &'static str> {
    let seeds = given.split_once("..").and_then(|(first, end)| Some(first.parse().ok()?..end.parse().ok()?));
    seeds.filter(|seeds| !seeds.is_empty()).ok_or("expected a range such as 0..20, which stands for the seeds 0 to 19")
}
