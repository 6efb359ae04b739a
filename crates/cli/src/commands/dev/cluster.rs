//! `seedlog dev --nodes 3`: a cluster on loopback. Each node is a process, so that the user can kill one.

use super::certs_dir::{CertsDir, NodeAddrs, curl_lines};
use super::child::{NodeProcess, ProcessEvent, exit_status_text};
use super::demo;
use super::dir::DevDataDir;
use super::node_spec::NodeSpec;
use crate::connect::{self, ADDR};
use crate::failure::{Exit, Failure};
use crate::output::{self, Output};
use crate::signals::Signals;
use seedlog_client::{Role, Server};
use seedlog_runtime::clock;
use seedlog_runtime::disk::{Disk as _, RealDisk};
use serde_json::{Value, json};
use std::convert::Infallible;
use std::fmt::Write as _;
use std::io;
use std::process::{ExitCode, ExitStatus};
use std::time::Duration;
use tokio::sync::mpsc::{self, UnboundedReceiver};

/// An election takes one or two seconds, and adding a voter takes about as long.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// A node finishes the requests in progress, which takes a few seconds.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
/// How often the first node is asked whether all are voters.
const VOTERS_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How often the command checks for a leader change.
const LEADER_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The running nodes.
struct DevCluster<'a> {
    specs: &'a [NodeSpec],
    certs_dir: Option<&'a CertsDir>,
    has_demo: bool,
    children: Vec<NodeProcess>,
    events: UnboundedReceiver<ProcessEvent>,
}

pub async fn run(
    specs: &[NodeSpec],
    dir: DevDataDir,
    certs_dir: Option<&CertsDir>,
    has_demo: bool,
    log: Option<&str>,
    mut signals: Signals,
    format: Output,
) -> Exit {
    let (sender, events) = mpsc::unbounded_channel();
    let mut cluster = DevCluster { specs, certs_dir, has_demo, children: Vec::new(), events };
    let all_processors = std::thread::available_parallelism().map_or(1, usize::from);
    let processors = (all_processors / specs.len()).max(1);
    for (number, spec) in specs.iter().enumerate() {
        cluster.children.push(NodeProcess::start(number, spec, processors, log, sender.clone())?);
    }

    let ended = seedlog_runtime::select! {
        () = signals.next() => Ok(()),
        failed = cluster.supervise(&dir, format) => failed.map(|never| match never {}),
    };
    match &ended {
        Ok(()) => eprintln!("stopping all nodes: finishing in-flight requests (a second signal stops immediately)"),
        Err(failure) => eprintln!("stopping all nodes: {failure}"),
    }

    let stopped = cluster.stop(&mut signals).await;
    // The user may have restarted a node by hand. Such a node is still running, so its data must be kept.
    let is_used = |spec: &&NodeSpec| {
        let locked = RealDisk::new().lock_dir(&spec.data_dir);
        locked.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
    };
    let used: Vec<&str> = specs.iter().filter(is_used).map(|spec| spec.name.as_str()).collect();
    if !used.is_empty() {
        eprintln!(
            "{} was started by another command and is still running; the data stays in {}",
            used.join(", "),
            dir.path.display()
        );
        drop(dir.temporary.map(tempfile::TempDir::keep));
    }

    ended?;
    stopped?;
    Ok(ExitCode::SUCCESS)
}

impl DevCluster<'_> {
    /// Runs until a node fails.
    async fn supervise(&mut self, dir: &DevDataDir, format: Output) -> Result<Infallible, Failure> {
        let late = |_| Failure::new(format!("the cluster has no leader or too few voters after {READY_TIMEOUT:?}"));
        let leader = clock::timeout(READY_TIMEOUT, self.wait_until_ready()).await.map_err(late)??;
        match format {
            Output::Text => eprint!("{}", self.suggestions(leader, dir)),
            Output::Json => _ = output::json(&self.as_json(leader, dir))?,
        }

        let addrs: Vec<_> = self.specs.iter().map(NodeSpec::rpc_addr).collect();
        let _demo = self.has_demo.then(|| demo::start(&addrs, self.certs_dir)).transpose()?;

        let mut leads = leader;
        loop {
            let event = seedlog_runtime::select! {
                event = self.events.recv() => event,
                () = clock::sleep(LEADER_POLL_INTERVAL) => {
                    if let Some(now) = self.leader().await.filter(|now| *now != leads) {
                        leads = now;
                        eprintln!("{} is now the leader", self.specs[now].name);
                    }
                    continue;
                }
            };
            match event {
                Some(ProcessEvent::Closed(number)) => self.handle_exit(number)?,
                Some(ProcessEvent::Ready) => {}
                None => unreachable!("the end of the last child is a failure, which returns above"),
            }
        }
    }

    /// The cluster continues if the user has killed or stopped the node, but not if the node has failed.
    fn handle_exit(&mut self, number: usize) -> Result<(), Failure> {
        let name = self.specs[number].name.clone();
        let status = self.reap(number)?;
        let all_ended = self.children.iter().all(NodeProcess::has_ended);
        if !matches!(status.code(), None | Some(0)) {
            return Err(unexpected_exit(&name, status));
        }
        if all_ended {
            let how = exit_status_text(status);
            return Err(Failure::new(format!("{name} exited ({how}), the last node that this command had started")));
        }

        eprintln!(
            "{name} exited ({}), the other nodes keep running; to restart it:\n  seedlog {}",
            exit_status_text(status),
            self.specs[number].arguments().join(" ")
        );
        Ok(())
    }

    /// Waits until all nodes are voters and one leads. Returns the leader's number.
    async fn wait_until_ready(&mut self) -> Result<usize, Failure> {
        let mut not_ready = self.specs.len();
        while not_ready > 0 {
            match self.events.recv().await {
                Some(ProcessEvent::Ready) => not_ready -= 1,
                Some(ProcessEvent::Closed(number)) => return Err(self.early_exit_failure(number)),
                None => unreachable!("a child that ends sends an event first"),
            }
        }

        loop {
            let pause = seedlog_runtime::select! {
                event = self.events.recv() => event,
                () = clock::sleep(VOTERS_POLL_INTERVAL) => None,
            };
            if let Some(ProcessEvent::Closed(number)) = pause {
                return Err(self.early_exit_failure(number));
            }
            if let Some(leader) = self.leader_if_all_vote().await {
                return Ok(leader);
            }
        }
    }

    fn early_exit_failure(&mut self, number: usize) -> Failure {
        match self.reap(number) {
            Ok(status) => unexpected_exit(&self.specs[number].name, status),
            Err(failure) => failure,
        }
    }

    fn reap(&mut self, number: usize) -> Result<ExitStatus, Failure> {
        let name = &self.specs[number].name;
        self.children[number].reap().map_err(|error| Failure::new(format!("cannot wait for {name}: {error}")))
    }

    async fn servers_known_to(&self, number: usize) -> Option<Vec<Server>> {
        let dialer = self.certs_dir.map(CertsDir::credentials).unwrap_or_default().dialer().ok()?;
        let addr = self.specs[number].rpc_addr().to_string();
        let client = connect::client(&addr, &dialer).ok()?;
        client.servers().await.ok()
    }

    /// The number of the leader, as a running node knows it.
    async fn leader(&self) -> Option<usize> {
        let running = self.children.iter().position(|child| !child.has_ended())?;
        let leader = self.servers_known_to(running).await?.into_iter().find(|server| server.is_leader)?;
        self.specs.iter().position(|spec| spec.name == leader.name)
    }

    /// The number of the leader, if all nodes are voters.
    async fn leader_if_all_vote(&self) -> Option<usize> {
        let servers = self.servers_known_to(0).await?;
        // The list includes uncommitted membership changes. Wait for the commit, which killing a node could prevent.
        let asked = servers.iter().find(|server| server.name == self.specs[0].name)?;
        if asked.committed_index < asked.last_index {
            return None;
        }

        let votes = |spec: &NodeSpec| {
            let server = servers.iter().find(|server| server.name == spec.name)?;
            matches!(server.role(), Role::Leader | Role::Voter).then_some(server)
        };
        let voting: Vec<_> = self.specs.iter().map(votes).collect::<Option<_>>()?;
        voting.iter().position(|server| server.is_leader)
    }

    fn signal_all(&self, signal: i32) {
        for child in &self.children {
            child.signal(signal);
        }
    }

    async fn stop(&mut self, signals: &mut Signals) -> Result<(), Failure> {
        clock::timeout(STOP_TIMEOUT, self.terminate_and_wait(signals)).await.unwrap_or_else(|_| {
            self.signal_all(libc::SIGKILL);
            Err(Failure::new(format!("some nodes had not stopped after {STOP_TIMEOUT:?} and were killed")))
        })
    }

    /// Stops all nodes at the same time, so that the leader transfers the leadership as rarely as possible.
    async fn terminate_and_wait(&mut self, signals: &mut Signals) -> Result<(), Failure> {
        self.signal_all(libc::SIGTERM);
        let mut failed = Ok(());
        while self.children.iter().any(|child| !child.has_ended()) {
            let event = seedlog_runtime::select! {
                event = self.events.recv() => event,
                () = signals.next() => {
                    self.signal_all(libc::SIGTERM);
                    continue;
                }
            };
            let Some(ProcessEvent::Closed(number)) = event else { continue };
            match self.reap(number) {
                Ok(status) if status.success() => {}
                Ok(status) => failed = Err(unexpected_exit(&self.specs[number].name, status)),
                Err(failure) => failed = Err(failure),
            }
        }
        failed
    }

    fn as_json(&self, leader: usize, dir: &DevDataDir) -> Value {
        let nodes = self.specs.iter().zip(&self.children).map(|(spec, child)| {
            json!({
                "name": spec.name,
                "rpc_addr": spec.rpc_addr().to_string(),
                "http_addr": spec.http_addr.to_string(),
                "data_dir": spec.data_dir.display().to_string(),
                "pid": child.pid(),
            })
        });
        json!({
            "nodes": nodes.collect::<Vec<_>>(),
            "leader": self.specs[leader].name,
            "data_dir": dir.path.display().to_string(),
            "pid": std::process::id(),
        })
    }

    fn suggestions(&self, leader: usize, dir: &DevDataDir) -> String {
        let mut text = format!("\na cluster of {} nodes on loopback:\n", self.specs.len());
        for (number, (spec, child)) in self.specs.iter().zip(&self.children).enumerate() {
            let leads = if number == leader { ", leader" } else { "" };
            let rpc = spec.rpc_addr();
            let http = spec.http_addr;
            let pid = child.pid();
            let _ = writeln!(text, "  {}  gRPC and Kafka {rpc}, HTTP {http}, process {pid}{leads}", spec.name);
        }

        let at = |spec: &NodeSpec| NodeAddrs { rpc: spec.rpc_addr(), http: spec.http_addr };
        let first = &self.specs[0];
        let last = &self.specs[self.specs.len() - 1];
        let page = if self.certs_dir.is_none() {
            format!("  http://{} in a browser (web UI)\n", first.http_addr)
        } else {
            String::new()
        };
        let addrs: Vec<String> = self.specs.iter().map(|spec| spec.rpc_addr().to_string()).collect();
        let demo = if self.has_demo { demo::suggestions("") } else { String::new() };
        let _ = write!(
            text,
            "data in {}{}\n\ntry:\n{page}{}  \
             export {ADDR}={}\n  \
             seq 1 100000 | seedlog produce\n  \
             seedlog consume --follow\n  \
             seedlog produce -t orders -k customer-7 -m paid\n  \
             seedlog topic list\n  \
             seedlog cluster nodes\n  \
             kill -9 {}; sleep 3; seedlog cluster nodes\n\n{demo}Ctrl-C stops all nodes\n\n",
            dir.path.display(),
            if dir.temporary.is_some() { " (removed at exit; keep it with --keep or --data-dir DIR)" } else { "" },
            curl_lines(at(first), at(last), self.certs_dir),
            addrs.join(","),
            self.children[leader].pid(),
        );
        text
    }
}

fn unexpected_exit(name: &str, status: ExitStatus) -> Failure {
    Failure::new(format!("{name} exited unexpectedly ({})", exit_status_text(status)))
}
