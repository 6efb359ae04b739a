//! Runs servers and clients as separate processes, so that none shares a heap or a runtime with another. All of them
//! end with the benchmark, even if it is killed.

use crate::error::{BenchError, io};
use crate::figures::Figures;
use std::fs::File;
use std::io::{BufRead, BufReader, Seek as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

/// Much longer than the largest log takes to open.
const READY_MAX: Duration = Duration::from_secs(120);

/// A running server. Dropping it kills the process.
pub struct Server {
    child: Child,
    program: String,
    /// What the server wrote to stderr, shown if it fails.
    stderr: File,
    pub addr: String,
    /// The time from the start of the process until it was ready.
    pub ready_after: Duration,
}

/// The paths of the programs.
pub struct Programs {
    pub seedlog: PathBuf,
    pub bench: PathBuf,
}

impl Programs {
    pub fn find(seedlog: &Path) -> Result<Programs, BenchError> {
        let bench = std::env::current_exe().map_err(io("the path of this program"))?;
        Ok(Programs { seedlog: seedlog.to_owned(), bench })
    }
}

impl Server {
    pub fn echo(programs: &Programs) -> Result<Server, BenchError> {
        let mut command = Command::new(&programs.bench);
        command.arg("echo-server").stdin(Stdio::piped());
        Server::start(command, "the echo server", |line| Some(line.to_owned()))
    }

    pub fn node(programs: &Programs, data_dir: &Path) -> Result<Server, BenchError> {
        Server::node_as(Command::new(&programs.seedlog), data_dir, &[])
    }

    /// Starts a node that creates its certificates in `data_dir`, see [`crate::load::with_tls`].
    pub fn node_with_tls(programs: &Programs, data_dir: &Path) -> Result<Server, BenchError> {
        Server::node_as(Command::new(&programs.seedlog), data_dir, &["--tls"])
    }

    /// Starts a node with `command`, and adds the node's arguments to it.
    pub fn node_as(mut command: Command, data_dir: &Path, flags: &[&str]) -> Result<Server, BenchError> {
        command.args(["dev", "--rpc-port", "0", "--http-addr", "127.0.0.1:0", "--output", "json", "--log", "warn"]);
        command.arg("--data-dir").arg(data_dir).args(flags);
        Server::start(command, "seedlog dev", |line| {
            let ready: serde_json::Value = serde_json::from_str(line).ok()?;
            ready["rpc_addr"].as_str().map(str::to_owned)
        })
    }

    /// Starts a server and waits until `ready` finds its address in a line of its stdout.
    fn start(
        mut command: Command,
        program: &str,
        ready: impl Fn(&str) -> Option<String>,
    ) -> Result<Server, BenchError> {
        let started = Instant::now();
        let mut server = Server::spawn(command.stdout(Stdio::piped()), program)?;
        let stdout = server.child.stdout.take().expect("it was piped");
        let (sender, lines) = mpsc::channel();
        // Read the output to its end, so that the server never blocks on a full pipe.
        std::thread::spawn(move || {
            for line in BufReader::new(stdout).lines().map_while(Result::ok) {
                let _ = sender.send(line);
            }
        });

        let deadline = started + READY_MAX;
        loop {
            match lines.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
                Ok(line) => {
                    if let Some(addr) = ready(&line) {
                        server.ready_after = started.elapsed();
                        server.addr = addr;
                        return Ok(server);
                    }
                }
                Err(mpsc::RecvTimeoutError::Timeout) => {
                    return Err(BenchError::NotReady { program: server.program.clone(), after: READY_MAX });
                }
                Err(mpsc::RecvTimeoutError::Disconnected) => {
                    let status = server.child.wait().map_err(io(server.program.clone()))?;
                    return Err(server.ended(status));
                }
            }
        }
    }

    /// Call this from the main thread: the kernel ends the server when the thread that started it ends.
    fn spawn(command: &mut Command, program: &str) -> Result<Server, BenchError> {
        let program = program.to_owned();
        end_with_parent(command);
        let failed = |error| BenchError::Start { program: program.clone(), error };
        let stderr = tempfile::tempfile().map_err(failed)?;
        let child = command.stderr(stderr.try_clone().map_err(failed)?).spawn().map_err(failed)?;
        Ok(Server { child, program, stderr, addr: String::new(), ready_after: Duration::ZERO })
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Runs `client` against this server, and adds the server's processor time per record to the figures.
    pub fn measured(&self, client: &mut Command) -> Result<Figures, BenchError> {
        let before = cpu(self.pid());
        let mut figures: Figures = finished(client)?;

        let records = figures.records + figures.warm_up_records;
        let used =
            before.zip(cpu(self.pid())).filter(|_| records > 0).map(|(before, after)| after.saturating_sub(before));
        figures.server_cpu_us = used.map(|used| used.as_secs_f64() * 1e6 / records as f64);
        Ok(figures)
    }

    /// Asks the server to end, and waits for it.
    pub fn terminate(mut self) -> Result<(), BenchError> {
        let pid = i32::try_from(self.child.id()).expect("process ids are positive");
        // SAFETY: sends a signal to a child that was not waited for, so its id is still valid.
        unsafe { libc::kill(pid, libc::SIGTERM) };
        let status = self.child.wait().map_err(io(self.program.clone()))?;
        if status.success() { Ok(()) } else { Err(self.ended(status)) }
    }

    fn ended(&self, status: ExitStatus) -> BenchError {
        let stderr = (&self.stderr).rewind().and_then(|()| std::io::read_to_string(&self.stderr));
        let stderr = stderr.unwrap_or_default().trim_end().to_owned();
        BenchError::Ended { program: self.program.clone(), status: status.to_string(), stderr }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The processor time of a process, user and system. `None` if the system does not provide it.
fn cpu(pid: u32) -> Option<Duration> {
    let pid = pid.try_into().ok()?;
    let mut id = 0;
    // SAFETY: the call only fills in `id`.
    let status = unsafe { libc::clock_getcpuclockid(pid, &mut id) };
    if status == 0 { clock(id) } else { None }
}

/// The time of a clock of the system. `None` if there is no such clock.
fn clock(id: libc::clockid_t) -> Option<Duration> {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the call only fills in `time`.
    let is_read = unsafe { libc::clock_gettime(id, &mut time) } == 0;
    is_read.then(|| Duration::new(time.tv_sec as u64, time.tv_nsec as u32))
}

#[cfg(target_os = "linux")]
fn end_with_parent(command: &mut Command) {
    use std::os::unix::process::CommandExt as _;
    // SAFETY: between fork and exec, this makes one system call, which allocates no memory and takes no lock.
    unsafe {
        command.pre_exec(|| match libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGTERM) {
            0 => Ok(()),
            _ => Err(std::io::Error::last_os_error()),
        });
    }
}

/// On other systems, a server may outlive a benchmark that was killed.
#[cfg(not(target_os = "linux"))]
fn end_with_parent(_: &mut Command) {}

/// Runs a program to its end, and returns its stdout.
pub fn succeeded(command: &mut Command) -> Result<Vec<u8>, BenchError> {
    let program = format!("{command:?}");
    let output = command.output().map_err(|error| BenchError::Start { program: program.clone(), error })?;
    if output.status.success() {
        return Ok(output.stdout);
    }
    let stderr = String::from_utf8_lossy(&output.stderr).trim_end().to_owned();
    Err(BenchError::Ended { program, status: output.status.to_string(), stderr })
}

/// Runs a client to its end and returns its figures.
pub fn finished(client: &mut Command) -> Result<Figures, BenchError> {
    let stdout = succeeded(client.stdin(Stdio::null()))?;
    serde_json::from_slice(&stdout).map_err(|_| BenchError::Unexpected {
        program: format!("{client:?}"),
        output: String::from_utf8_lossy(&stdout).into_owned(),
        wanted: "what was measured, as JSON",
    })
}
