//! Names, directories and ports of the nodes of a development cluster.

use super::ports::{self, PORT_STEP, PortPicker};
use super::settings::DevSettings;
use crate::commands::agent::SettingSource;
use crate::failure::Failure;
use seedlog_runtime::host_port::HostPort;
use seedlog_runtime::text::shell_word;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

const LOGIN_FLAG: &str = "--logins-without-tls";

/// Where a node of the cluster keeps its data and listens.
pub struct NodeSpec {
    pub name: String,
    pub data_dir: PathBuf,
    pub rpc_addr: SocketAddr,
    gossip_addr: SocketAddr,
    pub http_addr: Option<SocketAddr>,
    /// The arguments of `seedlog dev node` that start this node, also after the node has stopped.
    pub arguments: Vec<String>,
    /// Whether `/readyz` must wait for `--topic` and `--user`.
    pub awaits_fixtures: bool,
}

impl NodeSpec {
    /// The command with which a user can start this node again. It is an ordinary agent, unless it needs more.
    pub fn restart_command(&self) -> String {
        let subcommand = if self.arguments.iter().any(|it| it == LOGIN_FLAG) { "dev node" } else { "agent" };
        format!("seedlog {subcommand} {}", Vec::from_iter(self.arguments.iter().map(shell_word)).join(" "))
    }
}

/// Assigns names, directories and ports to the nodes.
///
/// # Errors
/// If there are not enough ports, or if a node cannot run with the settings.
pub async fn specs(settings: &DevSettings<'_>, picker: &mut PortPicker) -> Result<Vec<NodeSpec>, Failure> {
    let public = settings.public_addrs;
    let first_rpc = if settings.has_proxy { (Ipv4Addr::LOCALHOST, 0).into() } else { public.rpc };
    let bind_addr = &settings.common.bind_addr;
    let first_gossip = if settings.has_proxy || bind_addr.from == SettingSource::Default {
        ports::offset(first_rpc, 1)?
    } else {
        SocketAddr::new(first_rpc.ip(), bind_addr.value.port)
    };

    let mut specs = Vec::new();
    for (number, name) in (0..).zip(settings.node_names()) {
        let of_node = |first| ports::offset(first, number * PORT_STEP);
        specs.push(NodeSpec {
            data_dir: settings.data_dir.join(&name),
            name,
            rpc_addr: picker.tcp(of_node(first_rpc)?)?,
            gossip_addr: picker.udp(of_node(first_gossip)?)?,
            http_addr: public.http.map(|first| picker.tcp(of_node(first)?)).transpose()?,
            arguments: Vec::new(),
            awaits_fixtures: settings.has_fixtures,
        });
    }

    // Each node knows all others, so that any node can rejoin after losing its directory.
    let gossip_addrs = specs.iter().map(|spec| spec.gossip_addr.to_string()).collect::<Vec<_>>().join(",");
    for spec in &mut specs {
        spec.arguments = arguments(spec, settings, &gossip_addrs).await?;
    }
    Ok(specs)
}

async fn arguments(spec: &NodeSpec, settings: &DevSettings<'_>, gossip_addrs: &str) -> Result<Vec<String>, Failure> {
    let mut own = vec![
        ("data-dir", spec.data_dir.display().to_string()),
        ("node-name", spec.name.clone()),
        ("rpc-port", spec.rpc_addr.port().to_string()),
        ("bind-addr", spec.gossip_addr.to_string()),
        ("bootstrap-expect", settings.node_names().join(",")),
        ("start-join-addrs", gossip_addrs.to_owned()),
    ];
    if let (Some(given), Some(addr)) = (&settings.common.http_addr.value.0, spec.http_addr) {
        own.push(("http-addr", HostPort { host: given.host.clone(), port: addr.port() }.to_string()));
    }

    let node = settings.of_node(own)?;
    if settings.certs_dir.is_none() {
        // Report an invalid value once and with its source, instead of from each node. With TLS, this would load and
        // watch the files.
        node.config().await?;
    }
    let login_flag = settings.accepts_logins_without_tls.then(|| LOGIN_FLAG.to_owned());
    Ok(login_flag.into_iter().chain(node.as_flags()).collect())
}
