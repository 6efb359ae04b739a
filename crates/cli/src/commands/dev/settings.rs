//! Derives the settings of the nodes from those that the user gave. A setting is applied, refused or reported as
//! ignored, so that `seedlog dev` never opens or joins another cluster by accident.

use super::args::DevArgs;
use super::certs_dir::CertsDir;
use crate::commands::agent::security::CERTS_INIT_FILES;
use crate::commands::agent::{ListenAddrs, Overrides, SettingSource, Settings};
use crate::failure::Failure;
use clap::ArgMatches;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

const DATA_DIR_VARIABLE: &str = "SEEDLOG_DATA_DIR";
const DEFAULT_GOSSIP_PORT: u16 = 8401;

pub struct DevSettings<'a> {
    matches: &'a ArgMatches,
    /// What all nodes have in common.
    overrides: Overrides,
    /// The user's settings with `overrides`.
    pub common: Settings,
    pub data_dir: PathBuf,
    pub node_count: u16,
    /// Where clients reach the first node. A port may be 0.
    pub public_addrs: ListenAddrs,
    pub certs_dir: Option<CertsDir>,
    pub accepts_logins_without_tls: bool,
    /// Whether there are topics or users to create.
    pub has_fixtures: bool,
    /// Whether clients reach the nodes through the proxy.
    pub has_proxy: bool,
}

/// Refuses the settings that `seedlog dev` cannot apply.
pub fn check(args: &DevArgs, given: &Settings) -> Result<(), Failure> {
    let cluster_settings = [
        ("bootstrap", given.bootstrap.value.then_some(&given.bootstrap.from)),
        ("bootstrap-expect", given.bootstrap_expect.as_ref().map(|setting| &setting.from)),
        ("start-join-addrs", given.start_join_addrs.as_ref().map(|setting| &setting.from)),
    ];
    for (name, from) in cluster_settings {
        if let Some(from) = from {
            return Err(Failure::usage(format!(
                "{name} is set ({from}), but `seedlog dev` always runs a cluster of its own: remove the setting, or \
                 use `seedlog agent`"
            )));
        }
    }

    if let Some(port) = &given.external_port {
        return Err(Failure::usage(format!(
            "external-port is set ({}), but a node of `seedlog dev` has one port for all clients: remove the setting, \
             or use `seedlog agent`",
            port.from
        )));
    }

    if args.is_sweep() && data_dir_flag(given).is_some() {
        return Err(Failure::usage("--seeds cannot be used with --data-dir, because each run needs a new broker"));
    }

    let from = &given.node_name.from;
    if args.nodes > 1 && *from != SettingSource::Default {
        return Err(Failure::usage(format!("node-name is set ({from}), but the nodes are named node-1, node-2, ...")));
    }
    Ok(())
}

/// The data directory, if the command line names one.
pub fn data_dir_flag(given: &Settings) -> Option<&Path> {
    let setting = given.data_dir.as_ref().filter(|setting| matches!(setting.from, SettingSource::Flag(_)))?;
    Some(&setting.value)
}

impl<'a> DevSettings<'a> {
    /// # Errors
    /// If the settings contradict each other, or would expose a node without TLS.
    pub async fn new(args: &DevArgs, matches: &'a ArgMatches, data_dir: &Path) -> Result<DevSettings<'a>, Failure> {
        let given = Settings::read(matches)?;
        let certs_dir = args.tls.then(|| CertsDir::open_or_create(data_dir)).transpose()?;
        let mut overrides = certs_dir.as_ref().map(|certs_dir| tls_overrides(&given, certs_dir)).unwrap_or_default();

        if args.has_command() {
            overrides.extend(free_ports(&given));
        }

        let has_tls = args.tls || given.server_tls_cert_file.is_some();
        let wants_logins = !args.users.is_empty() || given.passwords.value || given.kafka_sasl_plaintext.value;
        let accepts_logins_without_tls = wants_logins && !has_tls;
        if accepts_logins_without_tls {
            // These settings would demand TLS.
            overrides.extend(["passwords", "kafka-sasl-plaintext"].map(|name| (name, Some("false".to_owned()))));
        }

        let common = Settings::read_with(matches, &overrides)?;
        let public_addrs = common.listen_addrs().await?;
        let is_exposed = !public_addrs.rpc.ip().to_canonical().is_loopback();
        if has_tls {
            check_works_with_tls(args, is_exposed)?;
        }
        let has_proxy = args.chaos || (is_exposed && !has_tls);
        if args.control_port.is_some() && !has_proxy {
            return Err(Failure::usage("--control-port needs --chaos, or a --bind-addr beyond loopback without TLS"));
        }

        Ok(DevSettings {
            matches,
            overrides,
            common,
            data_dir: data_dir.to_owned(),
            node_count: args.nodes,
            public_addrs,
            certs_dir,
            accepts_logins_without_tls,
            has_fixtures: args.has_fixtures(),
            has_proxy,
        })
    }

    /// The names of the nodes.
    pub fn node_names(&self) -> Vec<String> {
        match (self.node_count, &self.common.node_name.from) {
            (1, SettingSource::Default) => vec!["dev".to_owned()],
            (1, _) => vec![self.common.node_name.value.clone()],
            (count, _) => (1..=count).map(|number| format!("node-{number}")).collect(),
        }
    }

    /// The settings of a node that has these values of its own. Behind the proxy, the node listens on loopback, and the
    /// proxy applies the settings for addresses instead.
    pub fn of_node(&self, own: impl IntoIterator<Item = (&'static str, String)>) -> Result<Settings, Failure> {
        let mut overrides = self.overrides.clone();
        if self.has_proxy {
            overrides.extend(["advertise-host", "advertise-ip", "advertise-client-addr"].map(|name| (name, None)));
            overrides.insert("bind-addr", Some(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).to_string()));
            overrides.insert("rpc-port", Some("0".to_owned()));
            overrides.insert("http-hosts", self.http_hosts());
        }
        overrides.extend(own.into_iter().map(|(name, value)| (name, Some(value))));
        Ok(Settings::read_with(self.matches, &overrides)?)
    }

    /// As in `seedlog agent`, the advertised host is a valid name in HTTP requests.
    fn http_hosts(&self) -> Option<String> {
        let given = self.common.http_hosts.iter().flat_map(|setting| &setting.value.0);
        let names: Vec<String> =
            given.chain(self.common.advertise_host.iter().map(|it| &it.value.0)).cloned().collect();
        (!names.is_empty()).then(|| names.join(","))
    }

    /// Describes the settings that have no effect.
    pub fn ignored(&self) -> Vec<String> {
        let mut ignored = Vec::new();
        if data_dir_flag(&self.common).is_none() {
            let in_file = self.common.data_dir.as_ref().map(|setting| format!("data-dir in the {}", setting.from));
            let in_environment = std::env::var_os(DATA_DIR_VARIABLE).map(|_| DATA_DIR_VARIABLE.to_owned());
            let sources = in_environment.into_iter().chain(in_file);
            ignored.extend(sources.map(|source| format!("{source} is ignored; only --data-dir keeps the data")));
        }

        let bind_addr = &self.common.bind_addr;
        let uses_gossip_port = self.node_count > 1 && !self.has_proxy;
        if !uses_gossip_port && ![0, DEFAULT_GOSSIP_PORT].contains(&bind_addr.value.port) {
            let from = &bind_addr.from;
            ignored.push(format!("the port of bind-addr ({from}) is ignored; --rpc-port sets the port for Kafka"));
        }
        ignored
    }
}

/// Replaces the default ports, so that several commands can run side by side.
fn free_ports(given: &Settings) -> Overrides {
    let ports = [("rpc-port", "0"), ("http-addr", "127.0.0.1:0")].into_iter();
    ports.filter(|(name, _)| !is_given(given, name)).map(|(name, value)| (name, Some(value.to_owned()))).collect()
}

fn is_given(given: &Settings, name: &str) -> bool {
    given.printable.iter().any(|setting| setting.name == name && setting.from != SettingSource::Default)
}

/// The settings that `--tls` stands for, except for those that the user gave.
fn tls_overrides(given: &Settings, certs_dir: &CertsDir) -> Overrides {
    let files = CERTS_INIT_FILES.map(|(name, file)| (name, certs_dir.dir.join(file).display().to_string()));
    let defaults = files.into_iter().chain([("passwords", "true".to_owned())]);
    defaults.filter(|(name, _)| !is_given(given, name)).map(|(name, value)| (name, Some(value))).collect()
}

fn check_works_with_tls(args: &DevArgs, is_exposed: bool) -> Result<(), Failure> {
    if args.chaos {
        return Err(Failure::usage("--chaos cannot be used with TLS, because it has to read the requests"));
    }
    if args.nodes > 1 && is_exposed {
        return Err(Failure::usage(format!(
            "--nodes {} with TLS listens only on loopback: set --bind-addr 127.0.0.1:8401, or use `seedlog agent`",
            args.nodes
        )));
    }

    let calls_nodes = args.nodes > 1 || args.demo || args.has_fixtures();
    if calls_nodes && !args.tls {
        return Err(Failure::usage(
            "--nodes, --demo, --topic and --user need a client certificate that the nodes accept: use --tls instead of \
             your own certificates",
        ));
    }
    Ok(())
}
