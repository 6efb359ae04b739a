//! Every setting of `seedlog agent`. To add one, declare it here and use it in `config.rs`. A test then prints its row
//! for docs/configuration.md.

use super::declare::{Declared, settings};
use super::error::BadSetting;
use super::file::File;
use super::layers::{Field, Layers, Set, Shown, source_of};
use super::source::Source;
use super::value::{HostNames, MaybeHostPort, Names, Value as _};
use crate::host_port::HostPort;
use crate::moment::Age;
use crate::size::Size;
use clap::ArgMatches;
use seedlog_agent::{ClientAddrs, Config};
use seedlog_runtime::memory::{self, Budget};
use seedlog_trace::{Endpoint, Ratio};
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::LazyLock;

/// A call that takes this long is traced in any case.
pub const SLOW_MS: u64 = 500;

settings! {
    "The node and its cluster" {
        /// The data directory, which is required; the node creates it if it does not exist
        data_dir: Option<Set<PathBuf>>;
        /// A name for this node; each node of a cluster needs its own [default: the name of the machine]
        node_name: Set<String> = machine_name();
        /// Start a new cluster with this node, unless the data directory already has a log; beyond loopback, use
        /// bootstrap-expect
        bootstrap: Set<bool> = false;
        /// Names of the nodes that start a new cluster together; they wait until all of them are running
        bootstrap_expect: Option<Set<Names>>;
        /// Gossip addresses of nodes of the cluster to join; the node tries them until one answers
        start_join_addrs: Option<Set<Vec<HostPort>>>;
        /// Remove a voter that has not answered for this long, such as 30m or 7d, if the cluster has a majority without
        /// it
        dead_server_grace: Set<Age> = Age(defaults().dead_server_grace.as_millis() as u64), same;
        /// On SIGTERM leave the cluster for good; otherwise the cluster expects the node to come back
        leave_on_terminate: Set<bool> = defaults().leave_on_stop;
        /// Let the first write to an unknown topic create it, without retention
        auto_create_topics: Set<bool> = defaults().auto_create_topics, same;
        /// Partitions of a topic that a Kafka client creates without a number of partitions (Kafka's num.partitions)
        kafka_partitions: Set<u32> = defaults().kafka_partitions, same;
        /// Delete a consumer group and its offsets when it has had neither a member nor a commit for this long
        group_retention: Set<Age> = Age(defaults().group_retention.as_millis() as u64), same;
    }
    "Network" {
        /// Address to listen on for gossip (UDP); gRPC uses the same host
        bind_addr: Set<HostPort> = loopback(8401);
        /// Name or address at which other nodes and clients reach this node [default: the host of bind-addr]
        advertise_host: Option<Set<String>>;
        /// IP address at which other nodes reach the gossip of this node [default: the address of advertise-host at the
        /// start]
        advertise_ip: Option<Set<IpAddr>>;
        /// Where clients outside the nodes' network reach them: one address, such as that of a load balancer; a
        /// pattern, such as {name}.log.example.org:8400; or a list, such as a=localhost:8400,b=localhost:8410
        /// [default: none; for a single node in a container 127.0.0.1 and rpc-port]
        advertise_client_addr: Option<Set<ClientAddrs>>, same;
        /// Port for gRPC and Kafka's protocol, for clients and other nodes; 0 takes a free port
        rpc_port: Set<u16> = 8400;
        /// Address to listen on for HTTP/JSON, health checks and metrics; `none` turns HTTP off
        http_addr: Set<MaybeHostPort> = MaybeHostPort(Some(loopback(8080)));
        /// Names by which clients reach HTTP, besides localhost and the advertised host; the node refuses other names
        http_hosts: Option<Set<HostNames>>;
    }
    "Security" {
        /// Allow addresses beyond loopback without TLS: everyone who reaches a port can then read and write
        insecure: Set<bool> = false;
        /// Certificate that the node shows to clients
        server_tls_cert_file: Option<Set<PathBuf>>;
        /// Private key of this certificate
        server_tls_key_file: Option<Set<PathBuf>>;
        /// Certificate authority of the clients
        server_tls_ca_file: Option<Set<PathBuf>>;
        /// Access control: the model, in casbin's format
        acl_model_file: Option<Set<PathBuf>>;
        /// Access control: the policy
        acl_policy_file: Option<Set<PathBuf>>;
        /// Keys that encrypt gossip, one per line, also without TLS; all nodes need the same file
        gossip_key_file: Option<Set<PathBuf>>;
        /// Certificate that the node shows to other nodes [default: server-tls-cert-file]
        peer_tls_cert_file: Option<Set<PathBuf>>;
        /// Private key of this certificate [default: server-tls-key-file]
        peer_tls_key_file: Option<Set<PathBuf>>;
        /// Certificate authority of the other nodes [default: server-tls-ca-file]
        peer_tls_ca_file: Option<Set<PathBuf>>;
    }
    "Limits" {
        /// Maximum size of a record with its key and headers, at least 64 bytes less than batch-bytes-max
        record_bytes_max: Set<Size> = Size(defaults().limits.record_bytes_max as u64), same;
        /// Maximum size of an atomic batch of records, 1KiB to 6MiB
        batch_bytes_max: Set<Size> = Size(defaults().limits.batch_bytes_max as u64), same;
        /// Memory of the node, at least 192MiB; its limits for requests and connections follow from it [default: the
        /// limit of the container, or a quarter of the machine's memory]
        memory: Set<Size> = Size(memory::available());
        /// Maximum size of a segment file, 4KiB to 4GiB, and at most a sixteenth of memory [default: 64MiB, or a
        /// sixteenth of memory if that is less]
        segment_bytes_max: Set<Size> = Size(defaults().log.segment_bytes_max);
        /// Refuse new records when the disk has less free space than this; reads go on. At least 33.25MiB, or less with
        /// little memory
        reserve_bytes: Set<Size> = Size(defaults().reserve_bytes);
        /// How often the leader sends a heartbeat, 10 to 10000; after 4 to 8 missed ones the voters elect a new leader
        heartbeat_ms: Set<u64> = defaults().heartbeat.as_millis() as u64, same;
        /// Bytes per second at which the node checks its log for damage, again and again; 0 turns the check off
        scrub_rate: Set<Size> = Size(defaults().scrub_bytes_per_s);
    }
    "Traces" {
        /// Send traces of calls to an OpenTelemetry collector, such as http://127.0.0.1:4317
        otlp_endpoint: Option<Set<Endpoint>>;
        /// Share of calls that are traced if their client has no trace of its own
        trace_ratio: Set<Ratio> = Ratio::DEFAULT;
        /// Also trace each call that takes at least this long
        trace_slow_ms: Set<u64> = SLOW_MS;
        /// Write the metrics and the traces of all calls to files in this directory; `seedlog debug trace` prints the
        /// traces
        debug_dir: Option<Set<PathBuf>>;
    }
}

impl Settings {
    /// # Errors
    /// The first value of the wrong type, with its source.
    pub fn read(matches: &ArgMatches) -> Result<Settings, BadSetting> {
        let path = matches.get_one::<String>("config-file");
        let file = path.map(|path| File::read(path.as_ref(), source_of(matches, "config-file"))).transpose()?;
        let mut settings = Settings::of_layers(Layers::new(matches, file, &names().collect::<Vec<_>>())?)?;
        let budget = Budget::new(settings.memory.value.0).unwrap_or(Budget::MIN);
        let (segment, most) = (&mut settings.segment_bytes_max, Size(budget.segment_bytes()));
        if segment.from == Source::Default && segment.value > most {
            segment.value = most;
            let shown = settings.shown.iter_mut().filter(|shown| shown.name == "segment-bytes-max");
            shown.for_each(|shown| shown.value = Some((most.shown(), most.written())));
        }
        Ok(settings)
    }
}

/// The names of all settings, in the order of the help.
pub fn names() -> impl Iterator<Item = &'static str> {
    ALL.iter().map(|declared| &*declared.name)
}

/// The default of `--node-name`.
pub fn machine_name() -> String {
    gethostname::gethostname().to_string_lossy().into_owned()
}

fn defaults() -> Config {
    Config::new(PathBuf::new(), ([127, 0, 0, 1], 0).into())
}

fn loopback(port: u16) -> HostPort {
    HostPort { host: "127.0.0.1".to_owned(), port }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_documentation_has_one_table_for_each_heading() {
        let row = |setting: &Declared| {
            let default = setting.default.as_ref().map_or("none".to_owned(), |value| format!("`{value}`"));
            let (help, default) = setting.described_default().unwrap_or((&setting.help, &default));
            format!("| `{}` | {default} | {help}. |\n", setting.name)
        };
        let table = |of: &[Declared]| format!("|---|---|---|\n{}\n", of.iter().map(row).collect::<String>());
        let tables = ALL.chunk_by(|one, next| one.heading == next.heading).map(table);
        let missing: String =
            tables.filter(|it| !include_str!("../../../../docs/configuration.md").contains(it)).collect();
        assert!(missing.is_empty(), "docs/configuration.md lacks these rows:\n{missing}");
    }
}
