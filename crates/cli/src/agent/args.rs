//! The flags of `seedlog agent`. Their values stay text here: `settings.rs` reads the values of flags, environment and
//! file in the same way, so that an error names the place that the value comes from.

use super::telemetry::SLOW_MS;
use crate::size::Size;
use clap::{Args, ValueHint};
use seedlog_agent::Config;
use seedlog_trace::Ratio;
use std::path::PathBuf;

const AFTER_HELP: &str = "\
The value of a setting comes from its flag, or else from its environment variable, or else from the file, or
else it is the default. The keys of the file are the names of the flags. A size is a number of bytes or has a
unit, such as 64MiB:

  data-dir: /var/lib/seedlog          # agent.yaml; in agent.toml: data-dir = \"/var/lib/seedlog\"
  bootstrap: true
  segment-bytes-max: 128MiB

Examples:
  seedlog agent --data-dir /var/lib/seedlog --bootstrap     a new cluster, on loopback
  # joins an existing cluster
  seedlog agent --data-dir /var/lib/seedlog --bind-addr 10.0.0.2:8401 --insecure \\
      --start-join-addrs 10.0.0.1:8401
  seedlog agent --config-file /etc/seedlog/agent.yaml       all settings from a file
  # prints the settings and exits
  SEEDLOG_RPC_PORT=9000 seedlog agent --print-config

SIGINT and SIGTERM stop the node after the requests in progress (exit code 0). Exit code 2 means that a
setting is wrong. With --output json the command prints one line on stdout when it is ready: an object with
rpc_addr, http_addr, data_dir, node_name, node_id, cluster_id and pid.";

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub struct Agent {
    #[command(flatten)]
    pub flags: Flags,

    /// Print each setting and where its value comes from, then exit
    #[arg(long)]
    pub print_config: bool,
}

/// The settings, and the file with further ones.
#[derive(Debug, Args)]
pub struct Flags {
    /// A file with settings: YAML (.yaml, .yml) or TOML (.toml)
    #[arg(long, env = "SEEDLOG_CONFIG_FILE", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub config_file: Option<PathBuf>,

    /// The data directory; the node creates it if it does not exist
    #[arg(long, env = "SEEDLOG_DATA_DIR", value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub data_dir: Option<String>,

    /// A name for this node [default: the name of the machine]
    #[arg(long, env = "SEEDLOG_NODE_NAME", value_name = "NAME")]
    pub node_name: Option<String>,

    /// Start a new cluster with this node, unless the data directory already has a log; beyond loopback, use
    /// bootstrap-expect
    #[arg(long, env = "SEEDLOG_BOOTSTRAP", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          default_value = "false", value_name = "true|false")]
    pub bootstrap: String,

    /// Names of the nodes that start a new cluster together; they wait until all of them are running
    #[arg(long, env = "SEEDLOG_BOOTSTRAP_EXPECT", value_delimiter = ',', value_name = "NAME,..")]
    pub bootstrap_expect: Vec<String>,

    /// Remove a voter that has not answered for this long, such as 30m or 7d, if the cluster has a majority without it
    #[arg(long, env = "SEEDLOG_DEAD_SERVER_GRACE", default_value = "24h", value_name = "DURATION")]
    pub dead_server_grace: String,

    /// On SIGTERM leave the cluster for good; otherwise the cluster expects the node to come back
    #[arg(long, env = "SEEDLOG_LEAVE_ON_TERMINATE", num_args = 0..=1, require_equals = true,
          default_missing_value = "true", default_value = "false", value_name = "true|false")]
    pub leave_on_terminate: String,

    /// Let the first write to an unknown topic create it, without retention
    #[arg(long, env = "SEEDLOG_AUTO_CREATE_TOPICS", num_args = 0..=1, require_equals = true,
          default_missing_value = "true", default_value = "true", value_name = "true|false")]
    pub auto_create_topics: String,

    /// Partitions of a topic that a Kafka client creates without a number of partitions (Kafka's num.partitions)
    #[arg(long, env = "SEEDLOG_KAFKA_PARTITIONS", default_value = "1", value_name = "N")]
    pub kafka_partitions: String,

    /// Delete a consumer group and its offsets when it has had neither a member nor a commit for this long
    #[arg(long, env = "SEEDLOG_GROUP_RETENTION", default_value = "7d", value_name = "DURATION")]
    pub group_retention: String,

    /// Gossip addresses of nodes of the cluster to join; the node tries them until one answers
    #[arg(
        long,
        env = "SEEDLOG_START_JOIN_ADDRS",
        value_delimiter = ',',
        value_name = "HOST:PORT,..",
        help_heading = "Network"
    )]
    pub start_join_addrs: Vec<String>,

    /// Address to listen on for gossip; gRPC uses the same host
    #[arg(
        long,
        env = "SEEDLOG_BIND_ADDR",
        default_value = "127.0.0.1:8401",
        value_name = "HOST:PORT",
        help_heading = "Network"
    )]
    pub bind_addr: String,

    /// Name or address at which other nodes and clients reach this node [default: the host of bind-addr]
    #[arg(long, env = "SEEDLOG_ADVERTISE_HOST", value_name = "HOST", help_heading = "Network")]
    pub advertise_host: Option<String>,

    /// IP address at which other nodes reach the gossip of this node [default: the address of advertise-host at the
    /// start]
    #[arg(long, env = "SEEDLOG_ADVERTISE_IP", value_name = "IP", help_heading = "Network")]
    pub advertise_ip: Option<String>,

    /// Where clients outside the nodes' network reach them, the same on all nodes: one address, such as that of a load
    /// balancer; a pattern, such as {name}.log.example.org:8400; or a list, such as a=localhost:8400,b=localhost:8410
    /// [default: none; for a single node in a container 127.0.0.1 and rpc-port]
    #[arg(long, env = "SEEDLOG_ADVERTISE_CLIENT_ADDR", value_name = "HOST:PORT", help_heading = "Network")]
    pub advertise_client_addr: Option<String>,

    /// Port for gRPC and Kafka's protocol; 0 takes a free port
    #[arg(long, env = "SEEDLOG_RPC_PORT", default_value = "8400", value_name = "PORT", help_heading = "Network")]
    pub rpc_port: String,

    /// Address to listen on for HTTP/JSON; `none` turns HTTP off
    #[arg(
        long,
        env = "SEEDLOG_HTTP_ADDR",
        default_value = "127.0.0.1:8080",
        value_name = "HOST:PORT",
        help_heading = "Network"
    )]
    pub http_addr: String,

    /// Names by which clients reach HTTP, besides localhost and the advertised host; the node refuses other names
    #[arg(long, env = "SEEDLOG_HTTP_HOSTS", value_delimiter = ',', value_name = "NAME,..", help_heading = "Network")]
    pub http_hosts: Vec<String>,

    /// Allow addresses beyond loopback without TLS: everyone who reaches a port can then read and write
    #[arg(long, env = "SEEDLOG_INSECURE", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          default_value = "false", value_name = "true|false", help_heading = "Security")]
    pub insecure: String,

    /// Access control: the model
    #[arg(long, env = "SEEDLOG_ACL_MODEL_FILE", value_name = "FILE", value_hint = ValueHint::FilePath,
          help_heading = "Security")]
    pub acl_model_file: Option<String>,

    /// Access control: the policy
    #[arg(long, env = "SEEDLOG_ACL_POLICY_FILE", value_name = "FILE", value_hint = ValueHint::FilePath,
          help_heading = "Security")]
    pub acl_policy_file: Option<String>,

    /// Certificate that the node shows to clients
    #[arg(long, env = "SEEDLOG_SERVER_TLS_CERT_FILE", value_name = "FILE", value_hint = ValueHint::FilePath,
          help_heading = "Security")]
    pub server_tls_cert_file: Option<String>,

    /// Private key of this certificate
    #[arg(long, env = "SEEDLOG_SERVER_TLS_KEY_FILE", value_name = "FILE", value_hint = ValueHint::FilePath,
          help_heading = "Security")]
    pub server_tls_key_file: Option<String>,

    /// Certificate authority of the clients
    #[arg(long, env = "SEEDLOG_SERVER_TLS_CA_FILE", value_name = "FILE", value_hint = ValueHint::FilePath,
          help_heading = "Security")]
    pub server_tls_ca_file: Option<String>,

    /// Certificate that the node shows to other nodes
    #[arg(long, env = "SEEDLOG_PEER_TLS_CERT_FILE", value_name = "FILE", value_hint = ValueHint::FilePath,
          help_heading = "Security")]
    pub peer_tls_cert_file: Option<String>,

    /// Private key of this certificate
    #[arg(long, env = "SEEDLOG_PEER_TLS_KEY_FILE", value_name = "FILE", value_hint = ValueHint::FilePath,
          help_heading = "Security")]
    pub peer_tls_key_file: Option<String>,

    /// Certificate authority of the other nodes
    #[arg(long, env = "SEEDLOG_PEER_TLS_CA_FILE", value_name = "FILE", value_hint = ValueHint::FilePath,
          help_heading = "Security")]
    pub peer_tls_ca_file: Option<String>,

    /// Keys that encrypt gossip, one per line; all nodes need the same file. The node reads it again when it changes
    #[arg(long, env = "SEEDLOG_GOSSIP_KEY_FILE", value_name = "FILE", value_hint = ValueHint::FilePath,
          help_heading = "Security")]
    pub gossip_key_file: Option<String>,

    /// Maximum size of a record: value, key and headers
    #[arg(long, env = "SEEDLOG_RECORD_BYTES_MAX", default_value_t = size(defaults().limits.record_bytes_max as u64),
          value_name = "SIZE", help_heading = "Limits")]
    pub record_bytes_max: String,

    /// Maximum size of an atomic batch of records
    #[arg(long, env = "SEEDLOG_BATCH_BYTES_MAX", default_value_t = size(defaults().limits.batch_bytes_max as u64),
          value_name = "SIZE", help_heading = "Limits")]
    pub batch_bytes_max: String,

    /// Memory of the node; its limits for requests and connections follow from it [default: the limit of the container,
    /// or a quarter of the machine's memory]
    #[arg(long, env = "SEEDLOG_MEMORY", value_name = "SIZE", help_heading = "Limits")]
    pub memory: Option<String>,

    /// Maximum size of a segment file, at most 4GiB
    #[arg(long, env = "SEEDLOG_SEGMENT_BYTES_MAX", default_value_t = size(defaults().log.segment_bytes_max),
          value_name = "SIZE", help_heading = "Limits")]
    pub segment_bytes_max: String,

    /// Refuse new records when the disk has less free space than this; reads go on
    #[arg(long, env = "SEEDLOG_RESERVE_BYTES", default_value_t = size(defaults().reserve_bytes),
          value_name = "SIZE", help_heading = "Limits")]
    pub reserve_bytes: String,

    /// How often the leader sends a heartbeat; after several missed heartbeats the voters elect a new leader
    #[arg(long, env = "SEEDLOG_HEARTBEAT_MS", default_value_t = defaults().heartbeat.as_millis().to_string(),
          value_name = "MILLISECONDS", help_heading = "Limits")]
    pub heartbeat_ms: String,

    /// Bytes per second at which the node checks its log for damage, again and again; 0 turns the check off
    #[arg(long, env = "SEEDLOG_SCRUB_RATE", default_value_t = size(defaults().scrub_bytes_per_s),
          value_name = "SIZE", help_heading = "Limits")]
    pub scrub_rate: String,

    /// Send traces of calls to an OpenTelemetry collector, such as http://127.0.0.1:4317
    #[arg(long, env = "SEEDLOG_OTLP_ENDPOINT", value_name = "URL", help_heading = "Traces")]
    pub otlp_endpoint: Option<String>,

    /// Share of calls that are traced if their client has no trace of its own
    #[arg(long, env = "SEEDLOG_TRACE_RATIO", default_value_t = Ratio::DEFAULT.share().to_string(),
          value_name = "0..1", help_heading = "Traces")]
    pub trace_ratio: String,

    /// Also trace each call that takes at least this long
    #[arg(long, env = "SEEDLOG_TRACE_SLOW_MS", default_value_t = SLOW_MS.to_string(), value_name = "MILLISECONDS",
          help_heading = "Traces")]
    pub trace_slow_ms: String,

    /// Write the metrics and the traces of all calls to files in this directory; `seedlog debug trace` prints the
    /// traces
    #[arg(long, env = "SEEDLOG_DEBUG_DIR", value_name = "DIR", value_hint = ValueHint::DirPath,
          help_heading = "Traces")]
    pub debug_dir: Option<String>,
}

/// The names of all settings, in the order of the help: the keys that a file may have.
pub const NAMES: [&str; 38] = [
    "data-dir",
    "node-name",
    "bootstrap",
    "bootstrap-expect",
    "dead-server-grace",
    "leave-on-terminate",
    "auto-create-topics",
    "kafka-partitions",
    "group-retention",
    "start-join-addrs",
    "bind-addr",
    "advertise-host",
    "advertise-ip",
    "advertise-client-addr",
    "rpc-port",
    "http-addr",
    "http-hosts",
    "insecure",
    "acl-model-file",
    "acl-policy-file",
    "server-tls-cert-file",
    "server-tls-key-file",
    "server-tls-ca-file",
    "peer-tls-cert-file",
    "peer-tls-key-file",
    "peer-tls-ca-file",
    "gossip-key-file",
    "record-bytes-max",
    "batch-bytes-max",
    "memory",
    "segment-bytes-max",
    "reserve-bytes",
    "heartbeat-ms",
    "scrub-rate",
    "otlp-endpoint",
    "trace-ratio",
    "trace-slow-ms",
    "debug-dir",
];

/// The defaults of a node. The flags show the same values.
fn defaults() -> Config {
    Config::new(PathBuf::new(), ([127, 0, 0, 1], 0).into())
}

fn size(bytes: u64) -> String {
    Size(bytes).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_setting_has_a_flag_and_a_variable_of_its_name_and_nothing_else_is_one() {
        let agent = Flags::augment_args(clap::Command::new("agent"));
        let flags: Vec<(&str, Option<String>)> = agent
            .get_arguments()
            .map(|arg| (arg.get_long().unwrap(), arg.get_env().map(|env| env.to_str().unwrap().to_owned())))
            .filter(|(name, _)| *name != "config-file")
            .collect();
        let wanted = NAMES.map(|name| (name, Some(crate::agent::layers::variable(name))));
        assert_eq!(flags, wanted);
    }
}
