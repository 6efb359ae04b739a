//! Connects a command to the first of the nodes at `--addr` that responds, or through this node to the cluster.

pub mod credentials;
pub mod kafka_broker;
pub mod precedence;
pub mod profiles;
pub mod survey;

use crate::args::moment::Age;
use crate::failure::Failure;
use clap::Args;
use credentials::Credentials;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use seedlog_client::{BadAddress, Client, Cluster, ClusterOptions, Dialer, GetServersResponse, Options};
use seedlog_runtime::host_port::HostPort;
use seedlog_runtime::{Task, clock};
use std::cmp::Reverse;
use std::time::Duration;

pub const RPC_PORT: u16 = 8400;
pub const DEFAULT_ADDR: &str = "127.0.0.1:8400";
/// The environment variable with the nodes' addresses.
pub const ADDR: &str = "SEEDLOG_ADDR";
/// The names of `--addr` in Kafka's scripts and in rpk.
pub const ADDR_ALIASES: [&str; 2] = ["bootstrap-server", "brokers"];

/// How long `--timeout` is by default if the cluster has several nodes.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the only node may take to respond. There is no other node to try, and the disk may be slow.
const SINGLE_NODE_TIMEOUT: Duration = Duration::from_secs(60);
/// The minimum time to wait for a leader if `--timeout` is not given.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the command waits for the leader before it says why it waits. An election takes less time.
const WARNING_DELAY: Duration = Duration::from_secs(3);
/// The pause before the command asks starting nodes again.
const STARTING_PAUSE: Duration = Duration::from_millis(200);

/// How long the command waits for the other nodes at `--addr` after the first response. It does not notice a slower
/// node of another cluster.
const OTHER_NODES_TIMEOUT: Duration = Duration::from_secs(1);

/// The flags of a command that asks one node.
#[derive(Debug, Args)]
pub struct Connection {
    /// Comma-separated gRPC addresses of nodes; the first one that responds is used
    #[arg(long, env = ADDR, default_value = DEFAULT_ADDR, value_name = "HOST:PORT,...", value_delimiter = ',',
          value_parser = server_addr)]
    #[arg(short = 'b', aliases = ADDR_ALIASES)]
    pub addr: Vec<String>,

    #[command(flatten)]
    pub credentials: Credentials,
}

/// The flags of a command that talks to the whole cluster.
#[derive(Debug, Args)]
pub struct ClusterConnection {
    #[command(flatten)]
    pub servers: Connection,

    /// Give up after this long without progress, such as 1m [default: 30s; no retries on a single-node cluster]
    #[arg(long, value_name = "TIME")]
    pub timeout: Option<Age>,
}

/// Reads the address of a node. The port may be missing, and a scheme such as `http://` or `PLAINTEXT://` is ignored.
pub fn server_addr(given: &str) -> Result<String, String> {
    const SCHEMES: [&str; 6] = ["http", "https", "plaintext", "ssl", "sasl_plaintext", "sasl_ssl"];
    let bare = match given.trim().split_once("://") {
        Some((scheme, bare)) if SCHEMES.contains(&&*scheme.to_ascii_lowercase()) => bare,
        _ => given.trim(),
    };
    let bare = bare.strip_suffix('/').unwrap_or(bare);
    let with_port = || format!("{bare}:{RPC_PORT}").parse::<HostPort>();
    let parsed = bare.parse::<HostPort>().or_else(|_| with_port());
    parsed.map(|addr| addr.to_string()).map_err(|_| "expected HOST or HOST:PORT, such as localhost:8400".to_owned())
}

impl Connection {
    pub fn format_addrs(&self) -> String {
        self.addr.join(",")
    }
}

/// A node that responds.
pub struct RespondingNode {
    pub addr: String,
    pub client: Client,
    pub members: GetServersResponse,
}

impl RespondingNode {
    fn is_ready(&self) -> bool {
        self.members.own_entry().is_some_and(|own| own.not_ready.is_empty())
    }
}

/// A client of the node at `addr`. It connects at its first call.
pub fn client(addr: &str, dialer: &Dialer) -> Result<Client, BadAddress> {
    Client::connect_with(addr, Options { dialer: dialer.clone(), ..Options::default() })
}

/// Asks all nodes at `--addr`, and returns the first that is ready, or else the first that responds.
///
/// # Errors
/// As [`responding_nodes`] and [`check_one_cluster`].
pub async fn node(connection: &Connection) -> Result<RespondingNode, Failure> {
    let mut found = responding_nodes(connection).await?;
    check_one_cluster(&found)?;
    Ok(found.remove(0))
}

/// As [`node`], but if the nodes are still starting, waits up to `timeout` for one to become ready. `None` is the
/// default of `--timeout`.
pub async fn started_node(connection: &Connection, timeout: Option<Age>) -> Result<RespondingNode, Failure> {
    let deadline = clock::now() + timeout.map_or(DEFAULT_TIMEOUT, |Age(ms)| Duration::from_millis(ms));
    let starting = match node(connection).await {
        Err(failure) if failure.is_starting() => failure,
        result => return result,
    };

    let _warning = warn_if_slow(format!("waiting for a node to start; {starting}"));
    loop {
        clock::sleep(STARTING_PAUSE).await;
        let result = node(connection).await;
        let must_wait = match &result {
            Ok(found) => !found.is_ready(),
            Err(failure) => failure.is_starting() || failure.is_transient(),
        };
        if !must_wait || clock::now() >= deadline {
            return result;
        }
    }
}

/// Prints `warning` after a few seconds, unless the returned task is dropped first.
pub fn warn_if_slow(warning: String) -> Task<()> {
    Task::spawn(async move {
        clock::sleep(WARNING_DELAY).await;
        tracing::warn!("{warning}");
    })
}

/// As [`node`], but returns the node that has applied the most of the log.
pub async fn most_current_node(connection: &Connection) -> Result<RespondingNode, Failure> {
    let mut found = responding_nodes(connection).await?;
    check_one_cluster(&found)?;
    found.sort_by_key(|one| Reverse(one.members.own_entry().map(|own| own.applied_index)));
    Ok(found.remove(0))
}

/// # Errors
/// If the nodes belong to several clusters.
pub fn check_one_cluster(found: &[RespondingNode]) -> Result<(), Failure> {
    let clusters: Vec<_> =
        found.iter().filter_map(|one| Some((&one.addr, &one.members.own_entry()?.cluster_id))).collect();
    if clusters.iter().all(|(_, id)| *id == clusters[0].1) {
        return Ok(());
    }
    let listed: Vec<String> = clusters.iter().map(|(addr, id)| format!("{addr} belongs to {id}")).collect();
    Err(Failure::usage(format!("the nodes belong to different clusters: {}", listed.join(", "))))
}

/// The nodes at `--addr` that respond soon, at least one. Those that are ready come first.
///
/// # Errors
/// If no node responds: the failure of each.
pub async fn responding_nodes(connection: &Connection) -> Result<Vec<RespondingNode>, Failure> {
    let dialer = connection.credentials.dialer()?;
    let mut asked = FuturesUnordered::new();
    for addr in &connection.addr {
        asked.push(ask_for_members(addr.clone(), client(addr, &dialer)?));
    }

    let mut failures = Vec::new();
    while let Some(response) = asked.next().await {
        match response {
            Ok(first) => {
                let others: Vec<_> = asked.take_until(clock::sleep(OTHER_NODES_TIMEOUT)).collect().await;
                let mut found = vec![first];
                found.extend(others.into_iter().flatten());
                found.sort_by_key(|one| !one.is_ready());
                return Ok(found);
            }
            Err(failure) => failures.push(failure),
        }
    }

    if failures.len() == 1 {
        return Err(failures.remove(0));
    }
    Err(Failure::of_all_nodes(&failures))
}

async fn ask_for_members(addr: String, client: Client) -> Result<RespondingNode, Failure> {
    let members = client.members().await.map_err(|error| Failure::call(&addr, error))?;
    let cluster_id = members.own_entry().map(|own| &*own.cluster_id);
    let client = client.of_cluster(cluster_id);
    Ok(RespondingNode { addr, client, members })
}

/// Connects to the cluster and waits until its leader is known. Also returns how long a call may continue without
/// progress.
///
/// # Errors
/// As [`node`], and if no node names a leader in time.
pub async fn cluster(connection: &ClusterConnection) -> Result<(Cluster, Duration), Failure> {
    let found = started_node(&connection.servers, connection.timeout).await?;
    cluster_of(found, connection).await
}

/// As [`cluster`], when [`started_node`] has already found a node.
pub async fn cluster_of(found: RespondingNode, connection: &ClusterConnection) -> Result<(Cluster, Duration), Failure> {
    let ClusterConnection { servers, timeout } = connection;
    let RespondingNode { addr, members, .. } = found;

    let is_single = members.servers.len() == 1;
    let default = if is_single { Duration::ZERO } else { DEFAULT_TIMEOUT };
    let call_timeout = timeout.map_or(default, |Age(ms)| Duration::from_millis(ms));
    let mut options =
        ClusterOptions { dialer: servers.credentials.dialer()?, call_timeout, ..ClusterOptions::default() };
    if is_single {
        options.attempt_timeout = SINGLE_NODE_TIMEOUT;
    }
    let cluster = Cluster::connect_with(&servers.addr, options)?;

    let leader_timeout = if timeout.is_some() { call_timeout } else { call_timeout.max(LEADER_TIMEOUT) };
    let deadline = clock::now() + leader_timeout;
    if leader_timeout > WARNING_DELAY && cluster.ready(WARNING_DELAY).await.is_err() {
        let not_ready = members.own_entry().map(|own| &own.not_ready).filter(|why| !why.is_empty());
        let why = not_ready.map(|why| format!("; {addr} is not ready: {why}")).unwrap_or_default();
        tracing::warn!("waiting for a leader{why}");
    }

    let ready = cluster.ready(deadline - clock::now()).await;
    ready.map_err(|error| Failure::call(&servers.format_addrs(), error))?;
    Ok((cluster, call_timeout))
}

#[cfg(test)]
mod tests {
    use super::server_addr;

    #[test]
    fn a_server_is_a_host_with_or_without_a_port_or_a_url() {
        for (given, wanted) in [
            ("localhost", "localhost:8400"),
            ("10.0.0.1:8410", "10.0.0.1:8410"),
            ("http://node-1:8400/", "node-1:8400"),
            ("https://node-1", "node-1:8400"),
            ("PLAINTEXT://node-1:9092", "node-1:9092"),
            ("[::1]", "[::1]:8400"),
        ] {
            assert_eq!(server_addr(given).as_deref(), Ok(wanted), "{given}");
        }
        for given in ["", "http://", ":8400", "localhost:port", "localhost:8400/v1", "a b"] {
            assert!(server_addr(given).is_err(), "{given}");
        }
    }
}
