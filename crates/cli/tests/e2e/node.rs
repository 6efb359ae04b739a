//! Runs nodes and commands as processes. A node is killed at the end of its test.

use crate::process::LogFile;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

/// A test fails after this long instead of hanging.
pub const SOON: Duration = Duration::from_secs(60);

pub fn seedlog(args: &[&str]) -> Command {
    seedlog_of(None, args)
}

/// Like [`seedlog`], but runs `program` if it is given: another version of seedlog.
pub fn seedlog_of(program: Option<&Path>, args: &[&str]) -> Command {
    let mut command = Command::new(program.unwrap_or(Path::new(env!("CARGO_BIN_EXE_seedlog"))));
    command.args(args).stdin(Stdio::null());
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("SEEDLOG_")) {
        command.env_remove(name);
    }
    // The tests read the log as people do.
    command.env("SEEDLOG_LOG_FORMAT", "text");
    // The command would inherit that `nohup` ignores SIGHUP, and that a shell ignores SIGINT in the background.
    let heed_signals = || {
        for signal in [libc::SIGHUP, libc::SIGINT] {
            // SAFETY: the call only changes what this signal does.
            unsafe { libc::signal(signal, libc::SIG_DFL) };
        }
        Ok(())
    };
    // SAFETY: `signal` may be called between fork and exec.
    unsafe { command.pre_exec(heed_signals) };
    command
}

/// Runs a command to its end, with `input` on stdin.
pub fn run(args: &[&str], input: &[u8]) -> Output {
    let mut child = seedlog(args).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut stdin = child.stdin.take().unwrap();
    let input = input.to_vec();
    let feeding = std::thread::spawn(move || {
        // The command may end before it has read all of the input.
        let _ = stdin.write_all(&input);
    });
    let output = child.wait_with_output().unwrap();
    feeding.join().unwrap();
    output
}

/// Like [`run`], but the command must succeed. Returns its stdout.
pub fn must(args: &[&str], input: &[u8]) -> Vec<u8> {
    let output = run(args, input);
    assert!(output.status.success(), "{args:?}: {}: {}", output.status, text(&output.stderr));
    output.stdout
}

/// What `seedlog status` says of each node. The command fails if the cluster has a problem.
pub fn members(addr: &str) -> Vec<serde_json::Value> {
    let status = run(&["status", "--output", "json", "--addr", addr], b"");
    let said = serde_json::from_slice::<serde_json::Value>(&status.stdout).unwrap_or_default();
    said["members"].as_array().unwrap_or_else(|| panic!("{}", text(&status.stderr))).clone()
}

pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// A running `seedlog dev` or `seedlog agent`.
pub struct Node {
    child: Child,
    pub rpc: String,
    pub http: String,
    pub data_dir: PathBuf,
    /// The JSON object that the node prints when it is ready.
    pub ready: serde_json::Value,
    log: LogFile,
}

impl Node {
    pub fn start(data_dir: &Path) -> Node {
        Node::start_with(&["--data-dir", data_dir.to_str().unwrap()])
    }

    /// Starts a node with a limit of the shell's command `ulimit`, such as `-n 64` (open files).
    pub fn start_limited(limit: &str, subcommand: &str, args: &[&str]) -> Node {
        let limited = format!("ulimit {limit}; exec \"$0\" \"$@\"");
        let mut command = Command::new("sh");
        command.env("SEEDLOG_LOG_FORMAT", "text");
        command.args(["-c", &limited, env!("CARGO_BIN_EXE_seedlog")]);
        Node::spawn(command, subcommand, args)
    }

    pub fn start_with(args: &[&str]) -> Node {
        let mut command = seedlog(&[]);
        command.env("SEEDLOG_LOG", "info");
        Node::spawn(command, "dev", args)
    }

    /// Starts `seedlog agent` with these environment variables. `http` is empty if the node has no HTTP address.
    pub fn agent(args: &[&str], environment: &[(&str, &str)]) -> Node {
        let mut command = seedlog(&[]);
        // Tests run in parallel, so each node needs free ports.
        command.env("SEEDLOG_BIND_ADDR", "127.0.0.1:0").envs(environment.iter().copied());
        Node::spawn(command, "agent", args)
    }

    fn spawn(mut command: Command, subcommand: &str, args: &[&str]) -> Node {
        let log = LogFile::new(subcommand);
        let has_port = args.contains(&"--config-file") || args.contains(&"--rpc-port");
        let mut child = command
            .args([subcommand, "--output", "json"])
            .args(if has_port { &[][..] } else { &["--rpc-port", "0"] })
            .args(if args.contains(&"--http-addr") { &[][..] } else { &["--http-addr", "127.0.0.1:0"] })
            .args(args)
            .stdout(Stdio::piped())
            .stderr(log.writer())
            .spawn()
            .unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let ready: serde_json::Value = serde_json::from_str(&line).unwrap_or_else(|_| {
            let _ = child.kill();
            panic!("no ready line but {line:?}")
        });
        let field = |name: &str| ready[name].as_str().unwrap_or_default().to_owned();
        Node { rpc: field("rpc_addr"), http: field("http_addr"), data_dir: field("data_dir").into(), ready, child, log }
    }

    pub fn stderr(&self) -> String {
        self.log.read()
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Sends SIGKILL.
    pub fn kill(mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    /// Sends SIGTERM and returns the exit code.
    pub fn terminate(&mut self) -> Option<i32> {
        let pid = self.child.id().to_string();
        assert!(Command::new("kill").args(["-TERM", &pid]).status().unwrap().success());
        self.wait()
    }

    pub fn wait(&mut self) -> Option<i32> {
        let started = Instant::now();
        while started.elapsed() < SOON {
            if let Some(status) = self.child.try_wait().unwrap() {
                return status.code();
            }
            std::thread::sleep(Duration::from_millis(5));
        }
        panic!("still running after {SOON:?}: {}", self.stderr())
    }

    /// Sends `request` unchanged and returns the answer. The connection is closed after it.
    pub fn http(&self, request: &[u8]) -> Answer {
        let mut socket = TcpStream::connect(&self.http).unwrap();
        socket.set_read_timeout(Some(SOON)).unwrap();
        socket.write_all(request).unwrap();
        Answer::read(&mut socket)
    }

    /// Sends what `curl -X METHOD -d BODY` sends, including the wrong content type.
    pub fn curl(&self, method: &str, path: &str, body: &str) -> Answer {
        let length = body.len();
        self.http(
            format!(
                "{method} {path} HTTP/1.1\r\nHost: localhost:8080\r\nUser-Agent: curl/7.88.1\r\nAccept: */*\r\n\
                 Content-Length: {length}\r\nContent-Type: application/x-www-form-urlencoded\r\n\
                 Connection: close\r\n\r\n{body}"
            )
            .as_bytes(),
        )
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // In most tests the process has already ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[derive(Debug)]
pub struct Answer {
    pub status: u16,
    pub head: String,
    pub body: String,
}

impl Answer {
    pub fn read(socket: &mut TcpStream) -> Answer {
        let mut whole = Vec::new();
        socket.read_to_end(&mut whole).unwrap();
        let whole = text(&whole);
        let (head, body) = whole.split_once("\r\n\r\n").unwrap_or_else(|| panic!("no HTTP answer but {whole:?}"));
        let status = head.split(' ').nth(1).unwrap().parse().unwrap();
        Answer { status, head: head.to_lowercase(), body: body.to_owned() }
    }

    pub fn error(&self) -> serde_json::Value {
        serde_json::from_str::<serde_json::Value>(&self.body).unwrap()["error"].clone()
    }
}
