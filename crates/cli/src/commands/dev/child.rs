//! A node of a development cluster: a child process, whose log lines are printed with the node's name.

use super::node_spec::NodeSpec;
use crate::failure::Failure;
use crate::node::foreground::STOPPING_MESSAGE;
use seedlog_runtime::{blocking, spawn};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Command, ExitStatus, Stdio};
use tokio::sync::mpsc::UnboundedSender;

/// The number of tokio's worker threads. The default, one per processor in every node, would make the nodes slow.
const WORKER_THREADS_VARIABLE: &str = "TOKIO_WORKER_THREADS";

/// What happened to a child process.
pub enum ProcessEvent {
    /// The node serves and knows a leader.
    Ready,
    /// The process with this number has closed its stdout. Call [`NodeProcess::reap`].
    Closed(usize),
}

pub struct NodeProcess {
    process: std::process::Child,
    exit_status: Option<ExitStatus>,
}

impl NodeProcess {
    /// `processors` is the node's share of the machine.
    pub fn start(
        number: usize,
        spec: &NodeSpec,
        processors: usize,
        log: Option<&str>,
        events: UnboundedSender<ProcessEvent>,
    ) -> Result<NodeProcess, Failure> {
        let failed = |error: io::Error| Failure::new(format!("cannot start {}: {error}", spec.name));
        let mut command = Command::new(std::env::current_exe().map_err(failed)?);
        // The arguments have all settings. The environment may have some that `seedlog dev` has replaced or ignored.
        for (name, _) in std::env::vars_os() {
            let name = name.to_string_lossy().into_owned();
            if name.starts_with("SEEDLOG_") && name != "SEEDLOG_LOG" {
                command.env_remove(name);
            }
        }

        if std::env::var_os(WORKER_THREADS_VARIABLE).is_none() {
            command.env(WORKER_THREADS_VARIABLE, processors.to_string());
        }

        command.args(["dev", "node"]).args(&spec.arguments);
        command.args(["--output", "json", "--log-format", "text"]);
        command.args(["--log", log.unwrap_or("warn")]);
        command.args(spec.awaits_fixtures.then_some("--await-fixtures"));
        command.arg(format!("--parent-pid={}", std::process::id()));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        // In its own process group the child gets no Ctrl-C from the terminal. The parent stops it.
        command.process_group(0);

        let mut process = command.spawn().map_err(failed)?;
        let stdout = process.stdout.take().expect("it was piped");
        let stderr = process.stderr.take().expect("it was piped");
        drop(spawn(blocking(move || {
            let mut lines = BufReader::new(stdout).lines().map_while(Result::ok);
            // The node prints its first line when it is ready.
            if lines.next().is_some() {
                let _ = events.send(ProcessEvent::Ready);
            }
            // Read until the process ends.
            lines.for_each(drop);
            let _ = events.send(ProcessEvent::Closed(number));
        })));

        let name = spec.name.clone();
        drop(spawn(blocking(move || forward_log_lines(&name, BufReader::new(stderr)))));
        Ok(NodeProcess { process, exit_status: None })
    }

    /// Tells the node that the topics and users exist, so that `/readyz` may succeed.
    pub fn confirm_fixtures(&mut self) {
        drop(self.process.stdin.take());
    }

    pub fn pid(&self) -> u32 {
        self.process.id()
    }

    pub fn has_ended(&self) -> bool {
        self.exit_status.is_some()
    }

    /// Waits for a process that has closed its stdout, and returns its exit status.
    pub fn reap(&mut self) -> io::Result<ExitStatus> {
        let status = self.process.wait()?;
        self.exit_status = Some(status);
        Ok(status)
    }

    pub fn signal(&self, signal: i32) {
        if self.has_ended() {
            return;
        }
        let pid = i32::try_from(self.process.id()).expect("process ids are positive");
        // SAFETY: the child was not waited for, so no other process can have its id.
        unsafe { libc::kill(pid, signal) };
    }
}

impl Drop for NodeProcess {
    /// Leaves no process behind.
    fn drop(&mut self) {
        if !self.has_ended() {
            self.signal(libc::SIGKILL);
            let _ = self.process.wait();
        }
    }
}

/// Prints each line in one piece, with the node's name.
fn forward_log_lines(name: &str, mut lines: impl BufRead) {
    let mut line = Vec::new();
    while matches!(lines.read_until(b'\n', &mut line), Ok(1..)) {
        let text = String::from_utf8_lossy(&line);
        // The cluster says that once for all nodes.
        if text.trim_end() != STOPPING_MESSAGE {
            let _ = io::stderr().lock().write_all(format!("{name} | {}\n", text.trim_end()).as_bytes());
        }
        line.clear();
    }
}

/// How a process ended, in words.
pub fn exit_status_text(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit code {code}"),
        (None, Some(signal)) => format!("signal {signal}"),
        (None, None) => status.to_string(),
    }
}
