//! One `seedlog agent` process on its own host, and its files.

use super::network::Host;
use super::{RunPaths, power};
use crate::hosts::{RPC_PORT, ip};
use crate::plan::Config;
use rand_chacha::ChaCha12Rng;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};

pub const NODES: u32 = 3;

const GOSSIP_PORT: u16 = 8401;

fn name(number: u32) -> String {
    format!("node-{number}")
}

pub struct Node {
    pub host: Host,
    number: u32,
    dir: PathBuf,
    arguments: Vec<String>,
    program: PathBuf,
    faults: PathBuf,
    process: Option<Child>,
}

impl Node {
    /// Creates the node's host and directory, but does not start the process. Must be called inside
    /// `network::in_a_network`.
    pub fn new(number: u32, config: &Config, paths: &RunPaths) -> Node {
        let dir = paths.dir.join(name(number));
        fs::create_dir_all(dir.join("faults/unsynced")).expect("a new directory");
        let others = (1..=NODES).filter(|other| *other != number).map(|other| format!("{}:{GOSSIP_PORT}", ip(other)));
        let arguments = [
            ("node-name", name(number)),
            ("data-dir", dir.join("data").display().to_string()),
            ("bind-addr", format!("{}:{GOSSIP_PORT}", ip(number))),
            ("rpc-port", RPC_PORT.to_string()),
            ("http-addr", "none".to_owned()),
            ("start-join-addrs", others.collect::<Vec<_>>().join(",")),
            ("bootstrap-expect", (1..=NODES).map(name).collect::<Vec<_>>().join(",")),
            ("segment-bytes-max", config.segment_bytes_max.to_string()),
            ("heartbeat-ms", config.heartbeat_ms.to_string()),
        ];
        let host = Host::new(number as usize, ip(number));
        let arguments = arguments.map(|(name, value)| format!("--{name}={value}")).to_vec();
        let program = paths.program.clone();
        let faults = paths.faults.clone();
        Node { host, number, dir, arguments, program, faults, process: None }
    }

    pub fn start(&mut self) {
        assert!(self.process.is_none(), "{} runs already", name(self.number));
        let log =
            File::options().create(true).append(true).open(self.dir.join("node.log")).expect("the run's own file");
        let mut command = Command::new(&self.program);
        command.args(["agent", "--insecure"]).args(&self.arguments).stdout(Stdio::null()).stderr(log);
        command.env("FAULTS", self.dir.join("faults")).env("LD_PRELOAD", &self.faults);
        self.host.place(&mut command);
        self.process = Some(command.spawn().expect("the seedlog program"));
    }

    pub fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// Returns the exit status, once, if the process has ended.
    pub fn take_exit_status(&mut self) -> Option<ExitStatus> {
        let status = self.process.as_mut()?.try_wait().expect("a child process")?;
        self.process = None;
        Some(status)
    }

    pub fn signal(&self, signal: i32) {
        let Some(process) = &self.process else { return };
        // SAFETY: the call changes no memory of this process. The child was not waited for, so its id is still its own.
        unsafe { libc::kill(process.id() as libc::pid_t, signal) };
    }

    /// Sends SIGKILL.
    pub fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill().expect("a child process");
            process.wait().expect("a child process");
        }
    }

    /// Kills the process and takes back unsynced writes. Returns how many.
    pub fn lose_power(&mut self, rng: &mut ChaCha12Rng) -> usize {
        self.kill();
        let data = self.dir.join("data");
        if !data.exists() {
            return 0;
        }
        power::undo_unsynced_writes(&data, &self.unsynced_dir(), rng).expect("the run's own files")
    }

    fn unsynced_dir(&self) -> PathBuf {
        self.dir.join("faults/unsynced")
    }

    /// Begins a fault of `ci/lib/faults.c`.
    pub fn begin_fault(&self, fault: &str, contents: &str) {
        // The library may read the file at any time, so the file is created atomically.
        let new = self.dir.join("new-fault");
        fs::write(&new, contents).and_then(|()| fs::rename(&new, self.fault_file(fault))).expect("the run's own files");
    }

    /// Ends a fault of `ci/lib/faults.c`.
    pub fn end_fault(&self, fault: &str) {
        drop(fs::remove_file(self.fault_file(fault)));
    }

    fn fault_file(&self, fault: &str) -> PathBuf {
        self.dir.join("faults").join(fault)
    }

    /// Ends all faults of `ci/lib/faults.c`.
    pub fn end_all_faults(&self) {
        let all = fs::read_dir(self.dir.join("faults")).expect("the run's own files").flatten();
        // The directory `unsynced` stays.
        for path in all.map(|entry| entry.path()).filter(|path| path.is_file()) {
            drop(fs::remove_file(path));
        }
    }
}
