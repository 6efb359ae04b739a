//! Three `seedlog agent` processes, each on its own host.

use super::network::{Cut, Host, SWITCH};
use crate::metrics::Metrics;
use crate::node::{must, seedlog_of, text};
use crate::process::LogFile;
use seedlog_client::{Client, Options, Role, Server, Start};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::runtime::{Builder, Runtime};

pub const NODES: usize = 3;
const NAMES: [&str; NODES] = ["a", "b", "c"];
/// How long a test waits for a condition. A node that was cut off for long under load needs the longest.
const BOUND: Duration = Duration::from_secs(120);
/// How often the condition is checked.
const POLL_EVERY: Duration = Duration::from_millis(20);
const ANSWER_MAX: Duration = Duration::from_millis(500);

/// The gRPC addresses of the nodes, by number. They change when a node moves.
pub type Addresses = Arc<Mutex<Vec<String>>>;

pub struct Cluster {
    nodes: Vec<Node>,
    pub addresses: Addresses,
    /// Its threads are on the switch, like the thread that made it.
    pub runtime: Runtime,
    segment_bytes_max: &'static str,
    /// What the next nodes to start run, instead of this version of seedlog.
    pub program: Option<&'static Path>,
    _scratch: tempfile::TempDir,
}

struct Node {
    host: Host,
    data_dir: PathBuf,
    process: Option<Child>,
    log: LogFile,
}

impl Cluster {
    /// Returns when all nodes are voters. Must be called on the switch.
    pub fn form() -> Cluster {
        Cluster::of("64MiB", None)
    }

    /// Like [`Cluster::form`], with this maximum size of a segment, and of nodes that run `program`.
    pub fn of(segment_bytes_max: &'static str, program: Option<&'static Path>) -> Cluster {
        let scratch = tempfile::tempdir().unwrap();
        let node = |number: usize| Node {
            host: Host::new(number, Ipv4Addr::new(10, 9, 0, number as u8 + 1)),
            data_dir: scratch.path().join(NAMES[number]),
            process: None,
            log: LogFile::new(NAMES[number]),
        };
        let nodes: Vec<Node> = (0..NODES).map(node).collect();
        let addresses = nodes.iter().map(|node| rpc_addr(node.host.ip)).collect();
        let runtime = Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        let addresses = Arc::new(Mutex::new(addresses));
        let mut cluster = Cluster { nodes, addresses, runtime, segment_bytes_max, program, _scratch: scratch };
        (0..NODES).for_each(|number| cluster.start(number));
        cluster.all_vote();
        cluster
    }

    pub fn name(&self, number: usize) -> &'static str {
        NAMES[number]
    }

    pub fn others(&self, than: usize) -> [usize; NODES - 1] {
        [(than + 1) % NODES, (than + 2) % NODES]
    }

    pub fn start(&mut self, number: usize) {
        let joined: Vec<String> =
            self.others(number).iter().map(|other| format!("{}:8401", self.nodes[*other].host.ip)).collect();
        let node = &self.nodes[number];
        let mut command = seedlog_of(self.program, &["agent", "--insecure", "--node-name", NAMES[number]]);
        command
            .arg("--data-dir")
            .arg(&node.data_dir)
            .args(["--bind-addr", &format!("{}:8401", node.host.ip), "--start-join-addrs", &joined.join(",")])
            .args(["--http-addr", &http_addr(node.host.ip)])
            .args(["--bootstrap-expect", &NAMES.join(","), "--segment-bytes-max", self.segment_bytes_max])
            .stdout(Stdio::null())
            .stderr(node.log.writer());
        node.host.place(&mut command);
        assert!(self.nodes[number].process.is_none(), "it runs already");
        self.nodes[number].process = Some(command.spawn().unwrap());
    }

    /// Sends SIGKILL.
    pub fn kill(&mut self, number: usize) {
        let mut process = self.nodes[number].process.take().unwrap();
        process.kill().unwrap();
        process.wait().unwrap();
    }

    /// Sends SIGTERM and checks the exit code.
    pub fn terminate(&mut self, number: usize) {
        self.signal(number, "-TERM");
        let mut process = self.nodes[number].process.take().unwrap();
        let status = eventually("the node ends", || process.try_wait().unwrap());
        assert_eq!(status.code(), Some(0), "{}", self.stderr(number));
    }

    /// Waits until a node that cannot run ends by itself. Returns the last line that it logged.
    pub fn gives_up(&mut self, number: usize) -> String {
        let mut process = self.nodes[number].process.take().unwrap();
        let status = eventually("the node gives up", || process.try_wait().unwrap());
        let said = self.stderr(number);
        assert_eq!(status.code(), Some(1), "{said}");
        said.lines().last().unwrap_or_default().to_owned()
    }

    pub fn signal(&self, number: usize, signal: &str) {
        let sent = Command::new("kill").args([signal, &self.pid(number).to_string()]).status().unwrap();
        assert!(sent.success());
    }

    pub fn pid(&self, number: usize) -> u32 {
        self.nodes[number].process.as_ref().unwrap().id()
    }

    /// Replaces the disk of a stopped node with an empty one.
    pub fn wipe(&self, number: usize) {
        assert!(self.nodes[number].process.is_none());
        std::fs::remove_dir_all(&self.nodes[number].data_dir).unwrap();
    }

    /// The directory of the log.
    pub fn group_dir(&self, number: usize) -> PathBuf {
        self.nodes[number].data_dir.join("groups/0")
    }

    /// Stops all nodes and compares their logs with `seedlog node verify`.
    pub fn end_alike(&mut self) {
        (0..NODES).for_each(|number| self.terminate(number));
        let dir = |number: usize| self.nodes[number].data_dir.to_str().unwrap();
        let compared = text(&must(&["node", "verify", dir(0), "--compare", dir(1), "--compare", dir(2)], b""));
        let last: Vec<&str> = compared.lines().rev().take(NODES - 1).collect();
        eprintln!("{}", last.join("\n"));
        assert!(last.iter().all(|line| line.starts_with("same ")), "{last:?}");
    }

    /// Gives a stopped node a new address.
    pub fn move_to(&mut self, number: usize, last_octet: u8) {
        assert!(self.nodes[number].process.is_none());
        let ip = Ipv4Addr::new(10, 9, 0, last_octet);
        self.nodes[number].host.move_to(ip);
        self.addresses.lock().unwrap()[number] = rpc_addr(ip);
    }

    /// Cuts the node off from its peers. Clients still reach it.
    pub fn cut_off(&self, number: usize, cut: Cut) {
        let peers = self.others(number).map(|other| self.nodes[other].host.ip);
        self.nodes[number].host.cut_off(&peers, cut);
    }

    /// Cuts the node off from its peers and from clients.
    pub fn unplug(&self, number: usize) {
        self.cut_off(number, Cut::Both);
        self.nodes[number].host.cut_off(&[SWITCH], Cut::Both);
    }

    /// The node's calls do not reach the node `to`, whose own calls still work.
    pub fn block_calls(&self, number: usize, to: usize) {
        self.nodes[number].host.block_calls(&self.address(to));
    }

    pub fn drop_large_packets(&self, number: usize) {
        self.nodes[number].host.drop_large_packets();
    }

    pub fn slow_down(&self, number: usize) {
        self.nodes[number].host.slow_down();
    }

    pub fn reconnect(&self, number: usize) {
        self.nodes[number].host.reconnect();
    }

    pub fn address(&self, number: usize) -> String {
        self.addresses.lock().unwrap()[number].clone()
    }

    /// The node's metrics. Waits until the node answers.
    pub fn metrics(&self, number: usize) -> Metrics {
        eventually("its numbers are shown", || Metrics::of(&http_addr(self.nodes[number].host.ip)))
    }

    /// Makes the node read its whole log, up to the first failure.
    pub fn read_through(&self, number: usize) {
        let address = self.address(number);
        drop(self.runtime.spawn(async move {
            let mut tail = Client::connect(&address).unwrap().consume_stream(Start::Offset(0)).await.unwrap();
            while tail.next().await.is_some_and(|record| record.is_ok()) {}
        }));
    }

    /// The members according to this node, if it answers.
    pub fn servers(&self, number: usize) -> Option<Vec<Server>> {
        let options = Options { response_timeout: ANSWER_MAX, ..Options::default() };
        self.runtime.block_on(async {
            let client = Client::connect_with(&self.address(number), options).unwrap();
            client.servers().await.ok()
        })
    }

    /// The leader, and the members according to it. A node is the leader only if the node itself and a majority say so.
    fn led(&self) -> Option<(usize, Vec<Server>)> {
        let seen: Vec<Option<Vec<Server>>> = (0..NODES).map(|number| self.servers(number)).collect();
        let says = |at: usize, leads: &str| {
            let servers = seen[at].as_ref()?;
            servers.iter().find(|server| server.is_leader && server.name == leads).map(|_| ())
        };
        let leader = (0..NODES).find(|leader| {
            let votes = (0..NODES).filter(|at| says(*at, NAMES[*leader]).is_some()).count();
            says(*leader, NAMES[*leader]).is_some() && votes > NODES / 2
        })?;
        Some((leader, seen[leader].clone()?))
    }

    pub fn leader(&self) -> usize {
        eventually("one leads", || self.led()).0
    }

    /// Waits until the node serves, is a voter and has nearly the whole log. Returns its id. Both the leader and the
    /// node must confirm this, because the leader notices the end of a node late.
    pub fn votes(&self, number: usize) -> String {
        /// Entries that may be in flight under load.
        const LAG_MAX: u64 = 100;
        eventually(&format!("{} votes and has caught up", NAMES[number]), || {
            let (_, servers) = self.led()?;
            let caught_up = servers.iter().find(|server| server.is_leader)?.last_index.saturating_sub(LAG_MAX);
            let seen = servers.iter().find(|server| {
                server.name == NAMES[number]
                    && server.rpc_addr == self.address(number)
                    && matches!(server.role(), Role::Leader | Role::Voter)
                    && (server.is_leader || server.matched_index.is_some_and(|matched| matched >= caught_up))
            })?;
            let own = self.servers(number)?;
            let is_there = own.iter().any(|server| server.id == seen.id && server.applied_index >= caught_up);
            is_there.then(|| seen.id.clone())
        })
    }

    pub fn all_vote(&self) {
        (0..NODES).for_each(|number| drop(self.votes(number)));
    }

    /// The ids of all members, according to the leader.
    pub fn ids(&self) -> Vec<String> {
        let (_, servers) = eventually("one leads", || self.led());
        servers.into_iter().map(|server| server.id).collect()
    }

    fn stderr(&self, number: usize) -> String {
        self.nodes[number].log.read()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for process in self.nodes.iter_mut().filter_map(|node| node.process.as_mut()) {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

fn rpc_addr(ip: Ipv4Addr) -> String {
    format!("{ip}:8400")
}

fn http_addr(ip: Ipv4Addr) -> String {
    format!("{ip}:8080")
}

/// Waits for a condition, but not longer than `WITHIN`.
pub fn eventually<T>(what: &str, mut seen: impl FnMut() -> Option<T>) -> T {
    let started = Instant::now();
    loop {
        if let Some(seen) = seen() {
            return seen;
        }
        assert!(started.elapsed() < BOUND, "not within {BOUND:?}: {what}");
        std::thread::sleep(POLL_EVERY);
    }
}
