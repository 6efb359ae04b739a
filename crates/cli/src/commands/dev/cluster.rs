//! `seedlog dev --nodes 3`: a cluster on loopback. Each node is a process, so that the user can kill one.

use super::certs_dir;
use super::chaos::FaultKind;
use super::chaos::leader::{KILLED_FOR, LeaderFault, PAUSED_FOR};
use super::child::{NodeProcess, ProcessEvent, exit_status_text};
use super::dir::DevDataDir;
use super::node_spec::{self, NodeSpec};
use super::ports::PortPicker;
use super::session::{RunningNode, Session};
use super::settings::DevSettings;
use crate::connect;
use crate::failure::{Exit, Failure};
use crate::process::signals::Signals;
use seedlog_client::{Dialer, Role, Server};
use seedlog_runtime::clock;
use seedlog_runtime::disk::{Disk as _, RealDisk};
use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{ExitCode, ExitStatus};
use std::time::Duration;
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};

/// An election takes one or two seconds, and adding a voter takes about as long.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// A node finishes the requests in progress, which takes a few seconds.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
/// How often the first node is asked whether all are voters.
const VOTERS_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How often the command checks for a leader change.
const LEADER_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The running nodes. A node's number is its index in `specs` and `children`.
struct DevCluster<'a> {
    specs: &'a [NodeSpec],
    dialer: Dialer,
    log: Option<&'a str>,
    children: Vec<NodeProcess>,
    events: UnboundedReceiver<ProcessEvent>,
    event_sender: UnboundedSender<ProcessEvent>,
}

pub async fn run(
    settings: &DevSettings<'_>,
    session: &Session<'_>,
    dir: &mut DevDataDir,
    log: Option<&str>,
    mut signals: Signals,
) -> Exit {
    let mut picker = PortPicker::default();
    let specs = &node_spec::specs(settings, &mut picker).await?;
    let _reservations = picker.finish();

    let dialer = certs_dir::dialer(settings.certs_dir.as_ref())?;
    let (event_sender, events) = mpsc::unbounded_channel();
    let mut cluster = DevCluster { specs, dialer, log, children: Vec::new(), events, event_sender };
    for number in 0..specs.len() {
        cluster.children.push(cluster.start_node(number)?);
    }

    let ended = seedlog_runtime::select! {
        () = signals.next() => Ok(()),
        failed = cluster.supervise(session) => failed.map(|never| never),
    };
    match &ended {
        Ok(()) if !signals.are_from_outside() => {}
        Ok(()) => eprintln!("stopping all nodes: finishing in-flight requests (a second signal stops immediately)"),
        Err(failure) => eprintln!("stopping all nodes: {failure}"),
    }

    let stopped = cluster.stop(&mut signals).await;
    keep_data_in_use(specs, dir);
    ended?;
    stopped?;
    Ok(ExitCode::SUCCESS)
}

/// The user may have restarted a node by hand. Such a node is still running, so its data must be kept.
fn keep_data_in_use(specs: &[NodeSpec], dir: &mut DevDataDir) {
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
        drop(dir.temporary.take().map(tempfile::TempDir::keep));
    }
}

impl DevCluster<'_> {
    fn start_node(&self, number: usize) -> Result<NodeProcess, Failure> {
        let all_processors = std::thread::available_parallelism().map_or(1, usize::from);
        let processors = (all_processors / self.specs.len()).max(1);
        NodeProcess::start(number, &self.specs[number], processors, self.log, self.event_sender.clone())
    }

    /// Runs until a node fails.
    async fn supervise(&mut self, session: &Session<'_>) -> Result<!, Failure> {
        let late = |_| Failure::new(format!("the cluster has no leader or too few voters after {READY_TIMEOUT:?}"));
        let mut leader = clock::timeout(READY_TIMEOUT, self.wait_until_ready()).await.map_err(late)??;
        let nodes = self.running_nodes(leader);
        session.create_fixtures(&nodes).await?;
        self.children.iter_mut().for_each(NodeProcess::confirm_fixtures);
        let _tasks = session.open(&nodes)?;

        loop {
            let next_fault = async { Some(session.chaos.as_ref()?.injector.leader_faults.next().await) };
            seedlog_runtime::select! {
                event = self.next_event() => if let ProcessEvent::Closed(number) = event {
                    self.handle_exit(number)?;
                },
                Some(fault) = next_fault => self.inject(fault).await?,
                () = clock::sleep(LEADER_POLL_INTERVAL), if !session.is_quiet() => {
                    if let Some(current) = self.leader().await.filter(|current| *current != leader) {
                        leader = current;
                        eprintln!("{} is now the leader", self.specs[leader].name);
                    }
                }
            }
        }
    }

    async fn next_event(&mut self) -> ProcessEvent {
        self.events.recv().await.expect("this value has a sender")
    }

    fn running_nodes(&self, leader: usize) -> Vec<RunningNode> {
        let nodes = self.specs.iter().enumerate().map(|(number, spec)| RunningNode {
            name: spec.name.clone(),
            rpc_addr: spec.rpc_addr,
            http_addr: spec.http_addr,
            data_dir: spec.data_dir.clone(),
            pid: self.children[number].pid(),
            is_leader: number == leader,
        });
        nodes.collect()
    }

    /// Kills or pauses the leader, and returns when it runs again. Does nothing unless all nodes run.
    async fn inject(&mut self, mut fault: LeaderFault) -> Result<(), Failure> {
        let Some(leader) = self.leader().await else { return Ok(()) };
        if self.children.iter().any(NodeProcess::has_ended) {
            return Ok(());
        }
        let name = &self.specs[leader].name;

        if fault.kind == FaultKind::PauseLeader {
            self.children[leader].signal(libc::SIGSTOP);
            fault.report(format!("paused {name} for {PAUSED_FOR:?}"));
            clock::sleep(PAUSED_FOR).await;
            self.children[leader].signal(libc::SIGCONT);
            return Ok(());
        }

        // The report comes first, because the kill can end the connection that waits to record it.
        fault.report(format!("killed {name}, which restarts in {KILLED_FOR:?}"));
        self.children[leader].signal(libc::SIGKILL);
        let late = |_| Failure::new(format!("{name} is not ready {READY_TIMEOUT:?} after it was killed"));
        clock::timeout(READY_TIMEOUT, self.restart(leader)).await.map_err(late)?
    }

    /// Starts a killed node again, and waits until it is ready.
    async fn restart(&mut self, killed: usize) -> Result<(), Failure> {
        loop {
            match self.next_event().await {
                ProcessEvent::Closed(number) if number == killed => break,
                ProcessEvent::Closed(number) => self.handle_exit(number)?,
                ProcessEvent::Ready => {}
            }
        }
        self.reap(killed)?;
        clock::sleep(KILLED_FOR).await;

        self.children[killed] = self.start_node(killed)?;
        self.children[killed].confirm_fixtures();
        while let ProcessEvent::Closed(number) = self.next_event().await {
            self.handle_exit(number)?;
        }
        Ok(())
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
            "{name} exited ({}), the other nodes keep running; to restart it:\n  {}",
            exit_status_text(status),
            self.specs[number].restart_command()
        );
        Ok(())
    }

    /// Waits until all nodes are voters and one leads. Returns the leader's number.
    async fn wait_until_ready(&mut self) -> Result<usize, Failure> {
        let mut not_ready = self.specs.len();
        while not_ready > 0 {
            match self.next_event().await {
                ProcessEvent::Ready => not_ready -= 1,
                ProcessEvent::Closed(number) => return Err(self.early_exit_failure(number)),
            }
        }

        loop {
            let event = seedlog_runtime::select! {
                event = self.events.recv() => event,
                () = clock::sleep(VOTERS_POLL_INTERVAL) => None,
            };
            if let Some(ProcessEvent::Closed(number)) = event {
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
        let client = connect::client(&self.specs[number].rpc_addr.to_string(), &self.dialer).ok()?;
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
        // A node may be paused.
        self.signal_all(libc::SIGCONT);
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
                // A fault may have killed the node just now.
                Ok(status) if status.success() || status.signal() == Some(libc::SIGKILL) => {}
                Ok(status) => failed = Err(unexpected_exit(&self.specs[number].name, status)),
                Err(failure) => failed = Err(failure),
            }
        }
        failed
    }
}

fn unexpected_exit(name: &str, status: ExitStatus) -> Failure {
    Failure::new(format!("{name} exited unexpectedly ({})", exit_status_text(status)))
}
