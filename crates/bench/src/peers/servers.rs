//! Starts the servers on free ports of the loopback interface, each with its own directory.

use super::place::{Point, What};
use crate::args::Shape;
use crate::error::{BenchError, io};
use crate::figures::Figures;
use crate::files::new_dir;
use crate::load::Load;
use crate::machine::stdout_of;
use crate::process::{Programs, Server, finished, free_ports, in_path, measured, succeeded};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

const NODES: u16 = 3;
/// When a tail is measured, this many records count as one call.
const READ: u32 = 1024;

/// The other servers that are installed, with their versions.
pub struct Found {
    etcd: Option<PathBuf>,
    nats: Option<PathBuf>,
    nats_sync: Option<NatsSync>,
    /// The versions, for the head of the page.
    pub versions: Vec<String>,
    pub nats_synced: &'static str,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NatsSync {
    /// `sync_interval: always`, available since NATS 2.10.
    Setting,
    /// The attribute `S` of the directory: the kernel syncs each write before it returns.
    Attribute,
}

impl Found {
    pub fn inspect(scratch: &Path) -> Result<Found, BenchError> {
        let etcd = in_path("etcd");
        let nats = in_path("nats-server");
        let nats_sync = match &nats {
            Some(nats) => nats_sync(nats, scratch)?,
            None => None,
        };

        let version = |name: &str, program: &Option<PathBuf>, flag: &str| match program {
            Some(program) => {
                let line = stdout_of(Command::new(program).arg(flag));
                let first = line.lines().next().unwrap_or_default();
                format!("{name} {}", first.rsplit([' ', 'v']).next().unwrap_or_default())
            }
            None => format!("{name} left out: not in PATH"),
        };
        let versions = vec![version("etcd", &etcd, "--version"), version("NATS", &nats, "--version")];
        let nats_synced = match nats_sync {
            Some(NatsSync::Setting) => "`sync_interval: always`",
            Some(NatsSync::Attribute) => {
                "its directory has the attribute `S`, so that the kernel syncs each write (this version knows no \
                 `sync_interval`)"
            }
            None => "left out: this version knows no `sync_interval`, and the file system no `chattr +S`",
        };
        Ok(Found { etcd, nats, nats_sync, versions, nats_synced })
    }
}

fn nats_sync(nats: &Path, scratch: &Path) -> Result<Option<NatsSync>, BenchError> {
    let config = scratch.join("sync.conf");
    let text = format!("jetstream {{ store_dir: \"{}\", sync_interval: always }}\n", scratch.join("never").display());
    std::fs::write(&config, text).map_err(io(config.display()))?;
    if succeeded(Command::new(nats).arg("-t").arg("-c").arg(&config)).is_ok() {
        return Ok(Some(NatsSync::Setting));
    }
    Ok(sync_each_write(&new_dir(scratch, "synced")?).ok().map(|()| NatsSync::Attribute))
}

fn sync_each_write(dir: &Path) -> Result<(), BenchError> {
    succeeded(Command::new("chattr").arg("+S").arg(dir)).map(drop)
}

#[derive(Default)]
pub struct Running {
    seedlog: Vec<Server>,
    etcd: Vec<Server>,
    nats: Vec<Server>,
    nats_synced: Vec<Server>,
    redis: Vec<Server>,
}

impl Running {
    /// Starts etcd and NATS first, because their clusters need time to elect a leader.
    pub fn start(programs: &Programs, found: &Found, dir: &Path) -> Result<Running, BenchError> {
        let made = |name| new_dir(dir, name);
        let mut running = Running::default();
        if let Some(program) = &found.etcd {
            running.etcd = etcd(program, &made("etcd")?)?;
        }
        if let Some(program) = &found.nats {
            running.nats = nats(program, &made("nats")?, None)?;
            if found.nats_sync.is_some() {
                running.nats_synced = nats(program, &made("nats-synced")?, found.nats_sync)?;
            }
        }
        if let Some(program) = &programs.redis {
            running.redis.push(Server::redis(program, &made("redis")?)?);
        }
        running.seedlog.push(Server::cluster(programs, &made("seedlog")?)?);
        Ok(running)
    }

    /// `None` if the server is not installed.
    pub fn measure(
        &mut self,
        programs: &Programs,
        point: Point,
        seconds: Duration,
    ) -> Result<Option<Figures>, BenchError> {
        let (shape, servers) = match point.what {
            What::SeedlogUnary => (Shape::Unary, &mut self.seedlog),
            What::SeedlogCallers | What::SeedlogProducer | What::SeedlogStream => (Shape::Stream, &mut self.seedlog),
            What::SeedlogTail => (Shape::Consume, &mut self.seedlog),
            What::Etcd => (Shape::Unary, &mut self.etcd),
            What::NatsR3 => (Shape::Stream, &mut self.nats),
            What::NatsR3Synced => (Shape::Stream, &mut self.nats_synced),
            What::NatsTailR3 | What::NatsTailR1 => (Shape::Consume, &mut self.nats),
            What::Redis => (Shape::Stream, &mut self.redis),
            What::RedisTail => (Shape::Consume, &mut self.redis),
        };
        if servers.is_empty() {
            return Ok(None);
        }
        for server in servers.iter_mut() {
            server.check_running()?;
        }

        let batch = if shape == Shape::Consume { READ } else { 1 };
        let load = Load { shape, in_flight: point.in_flight.unwrap_or(1), size: point.size, batch, seconds };
        let addrs = servers.iter().map(|server| server.addr.as_str()).collect::<Vec<_>>().join(",");
        let client = |load: &Load| match point.what {
            What::SeedlogCallers => load.seedlog_in_mode(programs, &addrs, "callers"),
            What::SeedlogProducer => load.seedlog_in_mode(programs, &addrs, "producer"),
            What::SeedlogUnary | What::SeedlogStream | What::SeedlogTail => load.seedlog(programs, &addrs),
            What::Etcd => load.of(programs, "etcd-client", &addrs),
            What::NatsR3 | What::NatsR3Synced | What::NatsTailR3 => load.of(programs, "nats-client", &addrs),
            What::NatsTailR1 => {
                let mut client = load.of(programs, "nats-client", &addrs);
                client.args(["--replicas", "1"]);
                client
            }
            What::Redis | What::RedisTail => load.of(programs, "redis-client", &addrs),
        };

        if shape == Shape::Consume {
            // Write the records before the measurement, so that it covers reading only.
            finished(&mut client(&Load { seconds: Duration::from_millis(1), ..load }))?;
        }
        measured(servers, &mut client(&load)).map(Some)
    }

    /// Ends seedlog with a signal, so that `seedlog dev` stops its child processes. All other servers are killed when
    /// they are dropped, because their data is deleted anyway.
    pub fn stop(mut self) -> Result<(), BenchError> {
        for server in self.seedlog.drain(..) {
            server.terminate()?;
        }
        Ok(())
    }
}

/// For each node, a port for clients and one for the other nodes.
fn ports() -> Result<Vec<(u16, u16)>, BenchError> {
    (0..NODES).map(|_| free_ports(&[0, 1]).map(|port| (port, port + 1))).collect()
}

fn etcd(program: &Path, dir: &Path) -> Result<Vec<Server>, BenchError> {
    let ports = ports()?;
    let name = |node: usize| format!("e{node}");
    let peers = ports.iter().enumerate().map(|(node, (_, peer))| format!("{}=http://127.0.0.1:{peer}", name(node)));
    let peers = peers.collect::<Vec<_>>().join(",");

    let start = |(node, (client, peer)): (usize, &(u16, u16))| {
        let addr = format!("127.0.0.1:{client}");
        let peer = format!("http://127.0.0.1:{peer}");
        let url = format!("http://{addr}");
        let mut command = Command::new(program);
        command.args(["--name", &name(node), "--log-level", "error", "--logger", "zap", "--data-dir"]);
        command.arg(dir.join(name(node))).args(["--initial-cluster-state", "new", "--initial-cluster", &peers]);
        command.args(["--listen-client-urls", &url, "--advertise-client-urls", &url]);
        command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
        Server::start_at(addr, command, "etcd")
    };
    ports.iter().enumerate().map(start).collect()
}

/// `max_pending` is large enough for all messages that the consumer has not read yet. With a smaller limit, NATS would
/// disconnect a consumer without flow control.
fn nats(program: &Path, dir: &Path, sync: Option<NatsSync>) -> Result<Vec<Server>, BenchError> {
    if sync == Some(NatsSync::Attribute) {
        sync_each_write(dir)?;
    }
    let setting = if sync == Some(NatsSync::Setting) { ", sync_interval: always" } else { "" };
    let ports = ports()?;
    let routes = ports.iter().map(|(_, peer)| format!("\"nats://127.0.0.1:{peer}\"")).collect::<Vec<_>>().join(", ");

    let start = |(node, (client, peer)): (usize, &(u16, u16))| {
        let addr = format!("127.0.0.1:{client}");
        let config = dir.join(format!("n{node}.conf"));
        let text = format!(
            "server_name: n{node}\nlisten: \"{addr}\"\nlogtime: false\nmax_pending: 1GB\nwrite_deadline: \"30s\"\n\
             jetstream {{ store_dir: \"{}\", max_file_store: 64GB{setting} }}\n\
             cluster {{ name: bench, listen: \"127.0.0.1:{peer}\", routes: [{routes}] }}\n",
            dir.join(format!("n{node}")).display(),
        );
        std::fs::write(&config, text).map_err(io(config.display()))?;
        let mut command = Command::new(program);
        command.arg("-c").arg(config);
        Server::start_at(addr, command, "nats-server")
    };
    ports.iter().enumerate().map(start).collect()
}
