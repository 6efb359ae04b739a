//! `seedlog dev --nodes 3`: a cluster on loopback. Each node is a process, so that the user can kill one.

use super::child::{Child, Event, ending};
use super::demo;
use super::dir::Dir;
use super::place::Place;
use super::secured::{NodeAddrs, Secured, curl_lines};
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
const READY_MAX: Duration = Duration::from_secs(60);
/// A node finishes the requests in progress, which takes a few seconds.
const STOP_MAX: Duration = Duration::from_secs(30);
/// How often the first node is asked whether all are voters.
const ASK_EVERY: Duration = Duration::from_millis(100);
/// How often the command checks for a leader change.
const POLL_EVERY: Duration = Duration::from_secs(1);

/// The running nodes.
struct Cluster<'a> {
    places: &'a [Place],
    secured: Option<&'a Secured>,
    has_demo: bool,
    children: Vec<Child>,
    events: UnboundedReceiver<Event>,
}

pub async fn run(
    places: &[Place],
    dir: Dir,
    secured: Option<&Secured>,
    has_demo: bool,
    log: Option<&str>,
    mut signals: Signals,
    format: Output,
) -> Exit {
    let (sender, events) = mpsc::unbounded_channel();
    let mut cluster = Cluster { places, secured, has_demo, children: Vec::new(), events };
    let all_processors = std::thread::available_parallelism().map_or(1, usize::from);
    let processors = (all_processors / places.len()).max(1);
    for (number, place) in places.iter().enumerate() {
        cluster.children.push(Child::start(number, place, processors, log, sender.clone())?);
    }

    let ended = seedlog_runtime::select! {
        () = signals.next() => Ok(()),
        failed = cluster.serve(&dir, format) => failed.map(|never| match never {}),
    };
    match &ended {
        Ok(()) => eprintln!("stopping all nodes: finishing in-flight requests (a second signal stops immediately)"),
        Err(failure) => eprintln!("stopping all nodes: {failure}"),
    }

    let stopped = cluster.stop(&mut signals).await;
    // The user may have started a node again, which is not a child of this process then.
    let is_used = |place: &&Place| {
        let locked = RealDisk::new().lock_dir(&place.data_dir);
        locked.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
    };
    let used: Vec<&str> = places.iter().filter(is_used).map(|place| place.name.as_str()).collect();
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

impl Cluster<'_> {
    /// Runs until a node fails.
    async fn serve(&mut self, dir: &Dir, format: Output) -> Result<Infallible, Failure> {
        let late = |_| Failure::new(format!("the cluster has no leader or too few voters after {READY_MAX:?}"));
        let leader = clock::timeout(READY_MAX, self.ready()).await.map_err(late)??;
        match format {
            Output::Text => eprint!("{}", self.suggestions(leader, dir)),
            Output::Json => _ = output::json(&self.as_json(leader, dir))?,
        }

        let addrs: Vec<_> = self.places.iter().map(Place::rpc_addr).collect();
        let _demo = self.has_demo.then(|| demo::start(&addrs, self.secured)).transpose()?;

        let mut leads = leader;
        loop {
            let event = seedlog_runtime::select! {
                event = self.events.recv() => event,
                () = clock::sleep(POLL_EVERY) => {
                    if let Some(now) = self.leader().await.filter(|now| *now != leads) {
                        leads = now;
                        eprintln!("{} is now the leader", self.places[now].name);
                    }
                    continue;
                }
            };
            match event {
                Some(Event::Closed(number)) => self.ended(number)?,
                Some(Event::Ready) => {}
                None => unreachable!("the end of the last child is a failure, which returns above"),
            }
        }
    }

    /// The cluster continues if the user has killed or stopped the node, but not if the node has failed.
    fn ended(&mut self, number: usize) -> Result<(), Failure> {
        let name = self.places[number].name.clone();
        let status = self.end(number)?;
        let all_ended = self.children.iter().all(Child::has_ended);
        if !matches!(status.code(), None | Some(0)) {
            return Err(ended(&name, status));
        }
        if all_ended {
            let how = ending(status);
            return Err(Failure::new(format!("{name} exited ({how}), the last node that this command had started")));
        }

        eprintln!(
            "{name} exited ({}), the other nodes keep running; to restart it:\n  seedlog {}",
            ending(status),
            self.places[number].arguments().join(" ")
        );
        Ok(())
    }

    /// Waits until all nodes are voters and one leads. Returns the leader's number.
    async fn ready(&mut self) -> Result<usize, Failure> {
        let mut not_ready = self.places.len();
        while not_ready > 0 {
            match self.events.recv().await {
                Some(Event::Ready) => not_ready -= 1,
                Some(Event::Closed(number)) => return Err(self.ended_early(number)),
                None => unreachable!("a child that ends sends an event first"),
            }
        }

        loop {
            let pause = seedlog_runtime::select! {
                event = self.events.recv() => event,
                () = clock::sleep(ASK_EVERY) => None,
            };
            if let Some(Event::Closed(number)) = pause {
                return Err(self.ended_early(number));
            }
            if let Some(leader) = self.leader_of_all().await {
                return Ok(leader);
            }
        }
    }

    fn ended_early(&mut self, number: usize) -> Failure {
        match self.end(number) {
            Ok(status) => ended(&self.places[number].name, status),
            Err(failure) => failure,
        }
    }

    fn end(&mut self, number: usize) -> Result<ExitStatus, Failure> {
        let name = &self.places[number].name;
        self.children[number].end().map_err(|error| Failure::new(format!("cannot wait for {name}: {error}")))
    }

    async fn ask(&self, number: usize) -> Option<Vec<Server>> {
        let dialer = self.secured.map(Secured::credentials).unwrap_or_default().dialer().ok()?;
        let addr = self.places[number].rpc_addr().to_string();
        let client = connect::client(&addr, &dialer).ok()?;
        client.servers().await.ok()
    }

    /// The number of the leader, as a running node knows it.
    async fn leader(&self) -> Option<usize> {
        let running = self.children.iter().position(|child| !child.has_ended())?;
        let leader = self.ask(running).await?.into_iter().find(|server| server.is_leader)?;
        self.places.iter().position(|place| place.name == leader.name)
    }

    /// The number of the leader, if all nodes are voters.
    async fn leader_of_all(&self) -> Option<usize> {
        let servers = self.ask(0).await?;
        // A node also lists voters that are not committed yet. If a node were killed now, they might never be.
        let asked = servers.iter().find(|server| server.name == self.places[0].name)?;
        if asked.committed_index < asked.last_index {
            return None;
        }

        let votes = |place: &Place| {
            let server = servers.iter().find(|server| server.name == place.name)?;
            matches!(server.role(), Role::Leader | Role::Voter).then_some(server)
        };
        let voting: Vec<_> = self.places.iter().map(votes).collect::<Option<_>>()?;
        voting.iter().position(|server| server.is_leader)
    }

    fn signal_all(&self, signal: i32) {
        for child in &self.children {
            child.signal(signal);
        }
    }

    async fn stop(&mut self, signals: &mut Signals) -> Result<(), Failure> {
        clock::timeout(STOP_MAX, self.all_ended(signals)).await.unwrap_or_else(|_| {
            self.signal_all(libc::SIGKILL);
            Err(Failure::new(format!("some nodes had not stopped after {STOP_MAX:?} and were killed")))
        })
    }

    /// Stops all nodes at the same time, so that the leader transfers the leadership as rarely as possible.
    async fn all_ended(&mut self, signals: &mut Signals) -> Result<(), Failure> {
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
            let Some(Event::Closed(number)) = event else { continue };
            match self.end(number) {
                Ok(status) if status.success() => {}
                Ok(status) => failed = Err(ended(&self.places[number].name, status)),
                Err(failure) => failed = Err(failure),
            }
        }
        failed
    }

    fn as_json(&self, leader: usize, dir: &Dir) -> Value {
        let nodes = self.places.iter().zip(&self.children).map(|(place, child)| {
            json!({
                "name": place.name,
                "rpc_addr": place.rpc_addr().to_string(),
                "http_addr": place.http_addr.to_string(),
                "data_dir": place.data_dir.display().to_string(),
                "pid": child.pid(),
            })
        });
        json!({
            "nodes": nodes.collect::<Vec<_>>(),
            "leader": self.places[leader].name,
            "data_dir": dir.path.display().to_string(),
            "pid": std::process::id(),
        })
    }

    fn suggestions(&self, leader: usize, dir: &Dir) -> String {
        let mut text = format!("\na cluster of {} nodes on loopback:\n", self.places.len());
        for (number, (place, child)) in self.places.iter().zip(&self.children).enumerate() {
            let leads = if number == leader { ", leader" } else { "" };
            let rpc = place.rpc_addr();
            let http = place.http_addr;
            let pid = child.pid();
            let _ = writeln!(text, "  {}  gRPC and Kafka {rpc}, HTTP {http}, process {pid}{leads}", place.name);
        }

        let at = |place: &Place| NodeAddrs { rpc: place.rpc_addr(), http: place.http_addr };
        let first = &self.places[0];
        let last = &self.places[self.places.len() - 1];
        let page = if self.secured.is_none() {
            format!("  http://{} in a browser (web UI)\n", first.http_addr)
        } else {
            String::new()
        };
        let addrs: Vec<String> = self.places.iter().map(|place| place.rpc_addr().to_string()).collect();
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
            curl_lines(at(first), at(last), self.secured),
            addrs.join(","),
            self.children[leader].pid(),
        );
        text
    }
}

fn ended(name: &str, status: ExitStatus) -> Failure {
    Failure::new(format!("{name} exited unexpectedly ({})", ending(status)))
}
