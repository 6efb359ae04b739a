//! What `seedlog dev` does around its nodes, whether there is one or several.

use super::args::DevArgs;
pub use super::banner::RunningNode;
use super::banner::{Banner, Variables};
use super::chaos::Chaos;
use super::dir::DevDataDir;
use super::proxy::Proxy;
use super::settings::DevSettings;
use super::{certs_dir, control, demo, fixtures, ports, repeat};
use crate::failure::Failure;
use crate::logs::print_message;
use crate::output::{self, Output};
use seedlog_runtime::{Mutex, Task};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::sync::mpsc;

/// Who learns that the broker is ready, and its addresses.
pub enum Audience {
    User(Output),
    /// The user's command, through its environment.
    Command(mpsc::UnboundedSender<Variables>),
}

pub struct Session<'a> {
    args: &'a DevArgs,
    settings: &'a DevSettings<'a>,
    is_temporary: bool,
    audience: Audience,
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
        chaos: Option<Arc<Chaos>>,
        audience: Audience,
    ) -> Result<Session<'a>, Failure> {
        let listeners = if settings.has_proxy { Some(ProxyListeners::bind(args, settings).await?) } else { None };
        let is_temporary = dir.temporary.is_some();
        Ok(Session { args, settings, is_temporary, audience, chaos, listeners: Mutex::new(listeners) })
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
        if let Some(chaos) = self.chaos.as_ref().filter(|_| !self.is_quiet()) {
            chaos.print_seed();
        }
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
        match &self.audience {
            Audience::User(Output::Text) => eprint!("{}", banner.text()),
            Audience::User(Output::Json) => _ = output::json(&banner.json())?,
            Audience::Command(ready) => _ = ready.send(banner.variables()),
        }
        if self.is_quiet() {
            return Ok(());
        }

        if self.args.has_command() && self.args.keep {
            print_message("INFO", format_args!("note: the data stays in {}", banner.data_dir.display()));
        }
        for what in self.settings.ignored() {
            print_message("WARN", format_args!("note: {what}"));
        }
        Ok(())
    }

    /// A sweep starts many brokers, and prints its own report.
    pub fn is_quiet(&self) -> bool {
        self.args.is_sweep()
    }

    /// Call this when the nodes have stopped.
    pub fn end(&self) {
        let has_served = self.listeners.lock().is_none();
        if let Some(chaos) = self.chaos.as_ref().filter(|_| has_served && !self.is_quiet()) {
            let seed = ["--seed".to_owned(), chaos.seed().to_string()];
            chaos.print_summary(&repeat::command_line(&self.settings.common, &["--seed"], &seed));
        }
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
