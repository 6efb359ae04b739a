//! What `seedlog dev` does around its nodes, whether there is one or several.

use super::args::DevArgs;
use super::banner::Banner;
pub use super::banner::RunningNode;
use super::chaos::{Chaos, ChaosOptions};
use super::dir::DevDataDir;
use super::proxy::Proxy;
use super::settings::DevSettings;
use super::{certs_dir, control, demo, fixtures, ports};
use crate::commands::agent::SettingSource;
use crate::failure::Failure;
use crate::logs::print_message;
use crate::output::{self, Output};
use seedlog_runtime::text::shell_word;
use seedlog_runtime::{Mutex, Task};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use tokio::net::TcpListener;

pub struct Session<'a> {
    args: &'a DevArgs,
    settings: &'a DevSettings<'a>,
    is_temporary: bool,
    format: Output,
    pub chaos: Option<Arc<Chaos>>,
    /// `None` without a proxy, and once it serves.
    listeners: Mutex<Option<ProxyListeners>>,
}

/// Connections wait in the backlog of these listeners until the topics and users exist.
struct ProxyListeners {
    /// One for each node.
    kafka: Vec<TcpListener>,
    control: TcpListener,
}

impl<'a> Session<'a> {
    /// Binds the ports of the proxy, if there is one.
    pub async fn bind(
        args: &'a DevArgs,
        settings: &'a DevSettings<'a>,
        dir: &DevDataDir,
        format: Output,
    ) -> Result<Session<'a>, Failure> {
        let options = ChaosOptions { seed: args.seed, kinds: args.faults.clone(), rate: args.fault_rate };
        let chaos = args.chaos.then(|| Chaos::new(options, args.nodes).map(Arc::new)).transpose()?;
        let listeners = if settings.has_proxy { Some(ProxyListeners::bind(args, settings).await?) } else { None };
        let is_temporary = dir.temporary.is_some();
        Ok(Session { args, settings, is_temporary, format, chaos, listeners: Mutex::new(listeners) })
    }

    /// Creates the topics and users of the command line.
    pub async fn create_fixtures(&self, nodes: &[RunningNode]) -> Result<(), Failure> {
        let leader = nodes.iter().find(|node| node.is_leader).unwrap_or(&nodes[0]);
        let addr = on_this_machine(leader.rpc_addr).to_string();
        let certs_dir = self.settings.certs_dir.as_ref();
        let dialer = certs_dir::dialer(certs_dir)?;
        let default_partitions = self.settings.common.kafka_partitions.value;
        fixtures::create_topics(&self.args.topics, default_partitions, &addr, &dialer).await?;
        fixtures::create_users(&self.args.users, certs_dir.is_some(), &addr, &dialer).await
    }

    /// Lets clients in, and reports that the broker is ready. The proxy and the demo run until the tasks are dropped.
    pub fn open(&self, nodes: &[RunningNode]) -> Result<Vec<Task<()>>, Failure> {
        let private_addrs: Vec<SocketAddr> = nodes.iter().map(|node| on_this_machine(node.rpc_addr)).collect();
        let mut public_addrs = private_addrs.clone();
        let mut control_addr = None;
        let mut tasks = Vec::new();
        if let Some(ProxyListeners { kafka, control }) = self.listeners.lock().take() {
            public_addrs = kafka.iter().map(address_of).collect::<Result<_, _>>()?;
            control_addr = Some(address_of(&control)?);
            let proxy = Arc::new(Proxy::new(self.settings, &private_addrs, &public_addrs, self.chaos.clone())?);
            tasks.extend(proxy.serve(kafka));
            tasks.push(Task::spawn(control::serve(control, proxy)));
        }

        let certs_dir = self.settings.certs_dir.as_ref();
        let public_node = |(node, rpc_addr): (&RunningNode, SocketAddr)| RunningNode { rpc_addr, ..node.clone() };
        self.report_ready(&Banner {
            nodes: nodes.iter().zip(public_addrs).map(public_node).collect(),
            control_addr,
            seed: self.chaos.as_ref().map(|chaos| chaos.seed()),
            certs_dir,
            data_dir: &self.settings.data_dir,
            is_temporary: self.is_temporary,
            accepts_logins_without_tls: self.settings.accepts_logins_without_tls,
            has_demo: self.args.demo,
        })?;

        if self.args.demo {
            tasks.push(demo::start(&private_addrs, certs_dir)?);
        }
        Ok(tasks)
    }

    fn report_ready(&self, banner: &Banner<'_>) -> Result<(), Failure> {
        match self.format {
            Output::Text => eprint!("{}", banner.text()),
            Output::Json => _ = output::json(&banner.json())?,
        }
        for what in self.settings.ignored() {
            print_message("WARN", format_args!("note: {what}"));
        }
        if let Some(chaos) = &self.chaos {
            chaos.print_seed();
        }
        Ok(())
    }

    /// Call this when the nodes have stopped.
    pub fn end(&self) {
        let has_served = self.listeners.lock().is_none();
        if let Some(chaos) = self.chaos.as_ref().filter(|_| has_served) {
            chaos.print_summary(&self.command_with_seed(chaos.seed()));
        }
    }

    /// The command line of this run, with the settings from the environment and with the seed.
    fn command_with_seed(&self, seed: u64) -> String {
        let variables = self.settings.common.printable.iter().filter_map(|setting| match &setting.from {
            SettingSource::Environment(name) => Some(format!("{name}={}", shell_word(setting.text.as_ref()?))),
            _ => None,
        });
        let arguments = std::env::args_os().skip(1).map(|argument| shell_word(argument.display()));
        let seed_flag = self.args.seed.is_none().then(|| format!("--seed {seed}"));
        variables.chain(["seedlog".to_owned()]).chain(arguments).chain(seed_flag).collect::<Vec<_>>().join(" ")
    }
}

impl ProxyListeners {
    async fn bind(args: &DevArgs, settings: &DevSettings<'_>) -> Result<ProxyListeners, Failure> {
        let first = settings.public_addrs.rpc;
        let mut kafka = Vec::new();
        for number in 0..args.nodes {
            kafka.push(listen(ports::offset(first, number * ports::PORT_STEP)?, "Kafka (--rpc-port)").await?);
        }

        let default_port = if first.port() == 0 { 0 } else { control::DEFAULT_PORT };
        let control_addr = SocketAddr::new(first.ip(), args.control_port.unwrap_or(default_port));
        Ok(ProxyListeners { kafka, control: listen(control_addr, "the control API (--control-port)").await? })
    }
}

async fn listen(addr: SocketAddr, what: &'static str) -> Result<TcpListener, Failure> {
    let listener = seedlog_runtime::accept::listen(addr).await;
    listener.map_err(|error| seedlog_agent::StartError::Listen { what, addr, error }.into())
}

fn address_of(listener: &TcpListener) -> Result<SocketAddr, Failure> {
    let addr = listener.local_addr().map_err(|error| Failure::new(format!("cannot get a port's address: {error}")))?;
    Ok(on_this_machine(addr))
}

/// The address at which a program on this machine reaches a listener.
fn on_this_machine(addr: SocketAddr) -> SocketAddr {
    if addr.ip().is_unspecified() { (Ipv4Addr::LOCALHOST, addr.port()).into() } else { addr }
}
