//! The processes of the user's command: the one that `seedlog dev` starts, and all that this one starts.

#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "these are no files of the log")]

use crate::commands::dev::banner::Variables;
use crate::failure::Failure;
use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, Shared};
use seedlog_runtime::blocking;
use std::ffi::{OsString, c_int};
use std::fs::File;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};

/// Names a directory that is new for each run. The processes of a run inherit it, and are recognised by it.
const RUN_DIR_VARIABLE: &str = "SEEDLOG_RUN_DIR";
/// The exit codes of a shell.
const CANNOT_EXECUTE: u8 = 126;
const NOT_FOUND: u8 = 127;

/// Where the input and the output of the command are.
pub enum Streams {
    /// The command shares our process group, so that it can read from the terminal and gets Ctrl-C from there.
    Terminal,
    /// Like ours. The command has a process group of its own.
    Inherited,
    /// No input, and all output in this file.
    Captured(File),
}

/// Dropping it kills all processes of the command.
pub struct CommandProcess {
    /// The argument of `kill`: a process, or a process group if it is negative.
    target: libc::pid_t,
    /// The entry of [`RUN_DIR_VARIABLE`] in the environment of each process.
    mark: Vec<u8>,
    exit: Shared<LocalBoxFuture<'static, ExitStatus>>,
}

impl CommandProcess {
    /// Call this on the main thread: Linux kills the command when the calling thread ends.
    pub fn start(
        words: &[OsString],
        variables: &Variables,
        run_dir: &Path,
        streams: &Streams,
    ) -> Result<CommandProcess, Failure> {
        let failed = |error: io::Error| {
            let exit_code = if error.kind() == io::ErrorKind::NotFound { NOT_FOUND } else { CANNOT_EXECUTE };
            Failure::with_exit_code(exit_code, format!("cannot run {:?}: {error}", words[0]))
        };
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).envs(variables.iter().cloned()).env(RUN_DIR_VARIABLE, run_dir);
        if let Streams::Captured(file) = streams {
            command.stdin(Stdio::null());
            command.stdout(file.try_clone().map_err(failed)?).stderr(file.try_clone().map_err(failed)?);
        }

        let has_own_group = !matches!(streams, Streams::Terminal);
        if has_own_group {
            command.process_group(0);
        }
        end_with_this_process(&mut command);

        let mut child = command.spawn().map_err(failed)?;
        let pid = libc::pid_t::try_from(child.id()).expect("process ids are positive");
        let wait = blocking(move || child.wait().unwrap_or(ExitStatus::from_raw(libc::SIGKILL)));
        Ok(CommandProcess {
            target: if has_own_group { -pid } else { pid },
            mark: [RUN_DIR_VARIABLE.as_bytes(), b"=", run_dir.as_os_str().as_bytes()].concat(),
            exit: wait.boxed_local().shared(),
        })
    }

    /// Waits until the first process has ended.
    pub async fn exit_status(&self) -> ExitStatus {
        self.exit.clone().await
    }

    pub fn signal(&self, signal: c_int) {
        // The id of a process is free again once it has ended. That of a group stays taken while it has members.
        if self.target < 0 || self.exit.peek().is_none() {
            send(self.target, signal);
        }
    }

    /// Kills all processes of the command, and waits for the first.
    pub async fn kill(&self) {
        self.kill_all();
        self.exit_status().await;
    }

    fn kill_all(&self) {
        self.signal(libc::SIGKILL);
        // A process may start another before its signal arrives.
        let mut killed = Vec::new();
        loop {
            let found: Vec<_> = marked_processes(&self.mark).filter(|pid| !killed.contains(pid)).collect();
            if found.is_empty() {
                return;
            }
            found.iter().for_each(|pid| send(*pid, libc::SIGKILL));
            killed.extend(found);
        }
    }
}

impl Drop for CommandProcess {
    fn drop(&mut self) {
        self.kill_all();
    }
}

fn send(target: libc::pid_t, signal: c_int) {
    // SAFETY: the call takes only numbers.
    unsafe { libc::kill(target, signal) };
}

/// Finds the processes that have left the group, as those of `timeout` and daemons do. Only Linux shows them.
fn marked_processes(mark: &[u8]) -> impl Iterator<Item = libc::pid_t> {
    std::fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(move |entry| {
        let pid = entry.file_name().to_str()?.parse().ok()?;
        let environment = std::fs::read(entry.path().join("environ")).ok()?;
        environment.split(|byte| *byte == 0).any(|variable| variable == mark).then_some(pid)
    })
}

#[cfg(target_os = "linux")]
fn end_with_this_process(command: &mut Command) {
    let request = || {
        // SAFETY: the call takes only numbers.
        unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL as libc::c_ulong) };
        Ok(())
    };
    // SAFETY: `request` makes one system call, which is allowed between fork and exec.
    unsafe { command.pre_exec(request) };
}

#[cfg(not(target_os = "linux"))]
fn end_with_this_process(_: &mut Command) {}
