//! Every setting of `seedlog agent`. To add one, declare it here and use it in `config.rs`. `ci/docs --generate` then
//! adds it to docs/reference/configuration.md.

use super::declare::{SettingDeclaration, settings};
use super::error::SettingError;
use super::file::ConfigFile;
use super::layers::{Overrides, PrintableSetting, Setting, SettingField, SettingLayers, source_of};
use super::source::SettingSource;
use super::value::{Audiences, Host, HostNames, MaybeHostPort, NodeNames, SettingValue as _, Url};
use crate::args::moment::Age;
use crate::args::size::Size;
use clap::ArgMatches;
use seedlog_agent::{ClientAddrs, Config};
use seedlog_runtime::host_port::HostPort;
use seedlog_runtime::memory::{self, Budget};
use seedlog_trace::{Endpoint, Ratio};
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::LazyLock;

/// By default, a call that takes this long is traced even if it was not sampled.
const DEFAULT_TRACE_SLOW_MS: u64 = 500;

const DEFAULT_TIER_DELETE_DELAY_MS: u64 = 7 * 24 * 3_600_000;

settings! {
    "The node and its cluster" {
        /// Data directory (required); created if it does not exist
        data_dir: Option<Setting<PathBuf>>;
        /// Name of this node, unique within the cluster [default: the host name]
        node_name: Setting<String> = machine_name();
        /// Zone of this node (Kafka's broker.rack); Kafka consumers with the same client.rack read from it
        rack: Option<Setting<String>>;
        /// Start a new cluster with this node, unless the data directory already has a log; on a non-loopback address,
        /// use bootstrap-expect
        bootstrap: Setting<bool> = false;
        /// Names of the nodes that start a new cluster together; they wait until all of them are running
        bootstrap_expect: Option<Setting<NodeNames>>;
        /// Gossip addresses of nodes in the cluster to join; retried until one responds
        start_join_addrs: Option<Setting<Vec<HostPort>>>;
        /// Remove a voter that has been unreachable for this long, such as 30m or 7d, if at least three voters
        /// remain
        dead_server_grace: Setting<Age> = Age(defaults().dead_server_grace.as_millis() as u64), same;
        /// Leave the cluster permanently on SIGTERM; otherwise the cluster expects the node to come back
        leave_on_terminate: Setting<bool> = defaults().leave_on_stop;
        /// Create a topic automatically on the first write to it
        auto_create_topics: Setting<bool> = defaults().auto_create.is_enabled, same;
        /// Retention time that an automatically created topic gets, such as 7d; existing topics do not change
        auto_create_max_age: Option<Setting<Age>>, same;
        /// Size limit for each partition that an automatically created topic gets, such as 10GiB
        auto_create_max_bytes: Option<Setting<Size>>, same;
        /// Default partition count for topics created by Kafka clients (Kafka's num.partitions)
        kafka_partitions: Setting<u32> = defaults().kafka_partitions, same;
        /// Delete a consumer group and its offsets after this long with no members and no commits
        group_retention: Setting<Age> = Age(defaults().group_retention.as_millis() as u64), same;
        /// Remove a consumer with group.protocol=consumer from its group after this long without a heartbeat (Kafka's
        /// group.consumer.session.timeout.ms)
        group_session_timeout: Setting<Age> = Age(defaults().group_session_timeout.as_millis() as u64), same;
        /// Longest transaction.timeout.ms that a Kafka producer may request (Kafka's transaction.max.timeout.ms)
        transaction_timeout_max: Setting<Age> = Age(defaults().limits.transaction_timeout_ms_max.into()), same;
    }
    "Network" {
        /// Address to listen on for gossip (UDP); gRPC uses the same host
        bind_addr: Setting<HostPort> = loopback(8401);
        /// Host name or address advertised to other nodes and clients (the host in Kafka's advertised.listeners)
        /// [default: the host of bind-addr]
        advertise_host: Option<Setting<Host>>;
        /// IP address advertised to other nodes for gossip [default: advertise-host, resolved at startup]
        advertise_ip: Option<Setting<IpAddr>>;
        /// Address advertised to external clients: a single address, such as a load balancer; a pattern, such as
        /// {name}.log.example.org:8400; or a list, such as a=localhost:8400,b=localhost:8410 [default: none; 127.0.0.1
        /// and external-port or rpc-port for a single node in a container]
        advertise_client_addr: Option<Setting<ClientAddrs>>, same;
        /// Port for gRPC and the Kafka protocol, used by clients and other nodes; 0 picks a free port
        rpc_port: Setting<u16> = 8400;
        /// Second port for gRPC and the Kafka protocol, like an external listener in Kafka; its clients are given
        /// advertise-client-addr, and those of rpc-port are given advertise-host
        external_port: Option<Setting<u16>>;
        /// Address to listen on for HTTP/JSON, the web UI, health checks and metrics; `none` disables HTTP
        http_addr: Setting<MaybeHostPort> = MaybeHostPort(Some(loopback(8080)));
        /// Host names allowed in HTTP requests, in addition to localhost and the advertised host
        http_hosts: Option<Setting<HostNames>>;
    }
    "Security" {
        /// Allow listening on non-loopback addresses without TLS: anyone who can reach a port can then read and write
        insecure: Setting<bool> = false;
        /// Start without TLS although the data directory was last used with it: users, ACLs and the policy then no
        /// longer protect the data. Needed for one start only
        drop_access_control: Setting<bool> = false;
        /// Server certificate, presented to clients
        server_tls_cert_file: Option<Setting<PathBuf>>;
        /// Private key for the server certificate
        server_tls_key_file: Option<Setting<PathBuf>>;
        /// CA certificate for verifying clients
        server_tls_ca_file: Option<Setting<PathBuf>>;
        /// Access control model, in Casbin format
        acl_model_file: Option<Setting<PathBuf>>;
        /// Access control policy
        acl_policy_file: Option<Setting<PathBuf>>;
        /// Let clients log in with a user name and a password instead of a certificate; needs TLS
        passwords: Setting<bool> = defaults().passwords.is_enabled;
        /// Let Kafka clients log in without TLS (SASL_PLAINTEXT), in a network that you trust; needs passwords or
        /// oidc-issuer
        kafka_sasl_plaintext: Setting<bool> = false;
        /// Gossip encryption keys, one per line; can be used without TLS. All nodes need the same file
        gossip_key_file: Option<Setting<PathBuf>>;
        /// Peer certificate, presented to other nodes [default: server-tls-cert-file]
        peer_tls_cert_file: Option<Setting<PathBuf>>;
        /// Private key for the peer certificate [default: server-tls-key-file]
        peer_tls_key_file: Option<Setting<PathBuf>>;
        /// CA certificate for verifying other nodes [default: server-tls-ca-file]
        peer_tls_ca_file: Option<Setting<PathBuf>>;
    }
    "OAuth" {
        /// Let clients log in with the tokens of this issuer, such as https://login.example/realms/shop; it must equal
        /// their claim iss. Needs TLS
        oidc_issuer: Option<Setting<Url>>, same;
        /// A token must be meant for one of these audiences; required with oidc-issuer
        oidc_audience: Option<Setting<Audiences>>, same;
        /// The claim with a token's audience
        oidc_audience_claim: Setting<String> = "aud".to_owned(), same;
        /// The claim with the name of a token's user; users must not be able to change it
        oidc_user_claim: Setting<String> = "sub".to_owned(), same;
        /// URL or file with the issuer's public keys (JWKS) [default: the URL in the issuer's discovery document]
        oidc_keys: Option<Setting<Url>>;
        /// File with a token that the node sends when it fetches the issuer's keys, as Kubernetes requires
        oidc_keys_token_file: Option<Setting<PathBuf>>;
        /// CA certificate for verifying the issuer [default: the CAs of the system]
        oidc_ca_file: Option<Setting<PathBuf>>;
        /// Accept a token whose name a user with a password has too, and give it that user's permissions
        oidc_share_user_names: Setting<bool> = false, same;
    }
    "Limits" {
        /// Maximum size of a record with its key and headers, at least 64 bytes less than batch-bytes-max
        record_bytes_max: Setting<Size> = Size(defaults().limits.record_bytes_max as u64), same;
        /// Maximum size of an atomic batch of records, 1KiB to 6MiB
        batch_bytes_max: Setting<Size> = Size(defaults().limits.batch_bytes_max as u64), same;
        /// Memory budget, at least 192MiB; request and connection limits are derived from it [default: the container's
        /// limit, or a quarter of the machine's memory]
        memory: Setting<Size> = Size(memory::available());
        /// Maximum size of a segment file, 4KiB to 4GiB, and at most a sixteenth of memory [default: 64MiB, or a
        /// sixteenth of memory if that is less]
        segment_bytes_max: Setting<Size> = Size(defaults().log.segment_bytes_max);
        /// Reject writes when free disk space falls below this; reads continue. At least 33.25MiB, or less on nodes
        /// with little memory [default: 64MiB, growing with the log to what is needed to reclaim space on a full disk]
        reserve_bytes: Setting<Size> = Size(defaults().reserve_bytes);
        /// Leader heartbeat interval, 10 to 10000; the voters elect a new leader after 4 to 8 missed heartbeats
        heartbeat_ms: Setting<u64> = defaults().heartbeat.as_millis() as u64, same;
        /// Rate of the background check for damaged data, in bytes per second; 0 disables it
        scrub_rate: Setting<Size> = Size(defaults().scrub_bytes_per_s);
    }
    "Tiered storage" {
        /// Bucket and prefix for the records of tiered topics, such as s3://my-archive/tier; credentials, region and
        /// endpoint come from the AWS_* variables
        tier: Option<Setting<Url>>, same;
        /// How long the bucket keeps trimmed and deleted records; an older backup may lack them when it is restored
        tier_delete_delay: Setting<Age> = Age(DEFAULT_TIER_DELETE_DELAY_MS), same;
    }
    "Schemas" {
        /// Schema registry for showing and searching Avro, Protobuf and JSON Schema records, such as
        /// http://registry:8081
        schema_registry: Option<Setting<Url>>;
        /// File with USER:PASSWORD for the schema registry
        schema_registry_credentials_file: Option<Setting<PathBuf>>;
        /// CA certificate for verifying the schema registry [default: the CAs of the system]
        schema_registry_ca_file: Option<Setting<PathBuf>>;
    }
    "Traces" {
        /// Send request traces to an OpenTelemetry collector, such as http://127.0.0.1:4317
        otlp_endpoint: Option<Setting<Endpoint>>;
        /// Fraction of requests to trace when the client sends no trace context
        trace_ratio: Setting<Ratio> = Ratio::DEFAULT;
        /// Also trace every request that takes at least this long
        trace_slow_ms: Setting<u64> = DEFAULT_TRACE_SLOW_MS;
        /// Write metrics and all request traces to files in this directory; see `seedlog debug trace`
        debug_dir: Option<Setting<PathBuf>>;
    }
}

impl Settings {
    /// Reads all settings, and lowers the default segment size if it does not fit the memory budget.
    ///
    /// # Errors
    /// The first value of the wrong type, with its source.
    pub fn read(matches: &ArgMatches) -> Result<Settings, SettingError> {
        Settings::read_with(matches, &Overrides::new())
    }

    /// As [`Settings::read`], for a node of `seedlog dev`.
    pub fn read_with(matches: &ArgMatches, overrides: &Overrides) -> Result<Settings, SettingError> {
        let path = matches.get_one::<String>("config-file");
        let file = path.map(|path| ConfigFile::read(path.as_ref(), source_of(matches, "config-file"))).transpose()?;
        let names: Vec<&str> = names().collect();
        let layers = SettingLayers::new(matches, file, overrides, &names)?;
        let mut settings = Settings::from_layers(layers)?;
        let budget = Budget::new(settings.memory.value.0).unwrap_or(Budget::MIN);
        let segment = &mut settings.segment_bytes_max;
        let segment_limit = Size(budget.segment_bytes());
        if segment.from == SettingSource::Default && segment.value > segment_limit {
            segment.value = segment_limit;
            if let Some(printable) =
                settings.printable.iter_mut().find(|printable| printable.name == "segment-bytes-max")
            {
                printable.value = Some((segment_limit.to_json(), segment_limit.to_toml()));
            }
        }
        Ok(settings)
    }

    /// The flags with which another process gets these settings.
    pub fn as_flags(&self) -> Vec<String> {
        let given = self.printable.iter().filter(|setting| setting.from != SettingSource::Default);
        given.filter_map(|setting| Some(format!("--{}={}", setting.name, setting.text.as_ref()?))).collect()
    }
}

/// The names of all settings, in the order of the help.
pub fn names() -> impl Iterator<Item = &'static str> {
    ALL_SETTINGS.iter().map(|declared| &*declared.name)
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
