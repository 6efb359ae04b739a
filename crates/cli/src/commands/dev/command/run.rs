//! One run: starts a broker, runs the command against it, and stops both.

use super::process::{CommandProcess, Streams};
use crate::args::moment::Age;
use crate::commands::dev::banner::Variables;
use crate::commands::dev::broker::DevBroker;
use crate::commands::dev::chaos::Chaos;
use crate::commands::dev::session::Audience;
use crate::failure::Failure;
use crate::process::signals::{OtherSignals, Signals};
use seedlog_runtime::{clock, select};
use std::ffi::c_int;
use std::fmt;
use std::future::pending;
use std::os::unix::process::ExitStatusExt as _;
use std::pin::pin;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio::sync::mpsc;

/// The exit code of `timeout`.
const TIMED_OUT: u8 = 124;
/// How long a command that has timed out may take to flush its output, and to say where it hangs.
const INTERRUPT_GRACE: Duration = Duration::from_secs(2);

pub struct Runner<'a> {
    pub broker: &'a DevBroker<'a>,
    signals: Signals,
    other_signals: OtherSignals,
    /// The first signal that this process has received.
    interruption: Option<c_int>,
}

pub struct Run {
    pub ending: Ending,
    /// Without the start of the broker.
    pub duration: Duration,
}

/// How the command has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    Exited { code: u8 },
    Signalled { signal: c_int },
    TimedOut { after: Duration },
}

impl<'a> Runner<'a> {
    pub fn new(broker: &'a DevBroker<'a>, signals: Signals) -> Result<Runner<'a>, Failure> {
        Ok(Runner { broker, signals, other_signals: OtherSignals::install()?, interruption: None })
    }

    /// # Errors
    /// If a signal has asked this process to stop.
    pub fn check_uninterrupted(&self) -> Result<(), Failure> {
        let stopped = |signal| Failure::with_exit_code(Ending::Signalled { signal }.exit_code(), "stopped by a signal");
        self.interruption.map(stopped).map_or(Ok(()), Err)
    }

    /// # Errors
    /// If the broker fails, or the command cannot be started.
    pub async fn run(
        &mut self,
        chaos: Option<Arc<Chaos>>,
        streams: &Streams,
        time_limit: Option<Duration>,
    ) -> Result<Run, Failure> {
        let (ready_sender, mut ready) = mpsc::unbounded_channel();
        let (stop, stop_signals) = mpsc::unbounded_channel();
        let broker = self.broker;
        let mut serving =
            pin!(broker.serve(chaos.clone(), Audience::Command(ready_sender), Signals::OfProgram(stop_signals)));

        let command = async {
            let variables = select! {
                signal = self.signals.next_number() => {
                    self.interruption = Some(signal);
                    return Ok(Run { ending: Ending::Signalled { signal }, duration: Duration::ZERO });
                }
                Some(variables) = ready.recv() => variables,
            };
            let started = clock::now();
            let ending = self.supervise(&variables, chaos.as_deref(), streams, time_limit).await?;
            Ok(Run { ending, duration: started.elapsed() })
        };
        let run = select! {
            ended = &mut serving => return Err(ended.err().unwrap_or_else(|| Failure::new("the broker has stopped"))),
            run = command => run,
        };

        let _ = stop.send(libc::SIGTERM);
        let _broker_exit_code = serving.await?;
        run
    }

    /// Runs the command until it ends, and restarts it after each kill by a fault.
    async fn supervise(
        &mut self,
        variables: &Variables,
        chaos: Option<&Chaos>,
        streams: &Streams,
        time_limit: Option<Duration>,
    ) -> Result<Ending, Failure> {
        let run_dir = TempDir::with_prefix("seedlog-run-")
            .map_err(|error| Failure::new(format!("cannot create a directory for the command: {error}")))?;
        let words = &self.broker.args.user_command;
        let start = || CommandProcess::start(words, variables, run_dir.path(), streams);
        let mut process = start()?;

        let limit = time_limit.unwrap_or(Duration::MAX);
        let deadline = clock::now() + limit;
        let mut calming = pin!(end_faults_after(time_with_faults(limit), chaos));
        loop {
            select! {
                signal = self.signals.next_number() => match (streams, signal) {
                    // The terminal has sent it to the command, too.
                    (Streams::Terminal, libc::SIGINT) => {}
                    _ if self.interruption.is_some() => process.signal(libc::SIGKILL),
                    _ => {
                        self.interruption = Some(signal);
                        process.signal(signal);
                    }
                },
                signal = self.other_signals.next() => process.signal(signal),
                // This comes before the exit, because the command may have seen its connection close.
                Some(kill) = async { Some(chaos?.injector.next_kill().await) }, if self.interruption.is_none() => {
                    process.kill().await;
                    drop(process);
                    kill.end_sessions().await;
                    process = start()?;
                }
                status = process.exit_status() => return Ok(status.into()),
                () = clock::sleep_until(deadline) => {
                    process.signal(libc::SIGINT);
                    let _ = clock::timeout(INTERRUPT_GRACE, process.exit_status()).await;
                    process.kill().await;
                    return Ok(Ending::TimedOut { after: limit });
                }
                never = &mut calming => never,
            }
        }
    }
}

/// Faults slow a correct command down. It hangs only if it does not end without them either.
pub fn time_with_faults(time_limit: Duration) -> Duration {
    time_limit / 2
}

async fn end_faults_after(time: Duration, chaos: Option<&Chaos>) -> ! {
    clock::sleep(time).await;
    if let Some(chaos) = chaos {
        chaos.end_faults("after half of the time limit").await;
    }
    pending().await
}

impl Ending {
    pub const SUCCESS: Ending = Ending::Exited { code: 0 };

    /// As a shell reports it.
    pub fn exit_code(self) -> u8 {
        match self {
            Ending::Exited { code } => code,
            Ending::Signalled { signal } => 128 + signal as u8,
            Ending::TimedOut { .. } => TIMED_OUT,
        }
    }
}

impl From<ExitStatus> for Ending {
    fn from(status: ExitStatus) -> Ending {
        match status.signal() {
            Some(signal) => Ending::Signalled { signal },
            None => Ending::Exited { code: status.code().map_or(u8::MAX, |code| code as u8) },
        }
    }
}

impl fmt::Display for Ending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Ending::SUCCESS => f.write_str("passed"),
            Ending::Exited { code } => write!(f, "failed with exit code {code}"),
            Ending::Signalled { signal } => write!(f, "was ended by signal {signal}"),
            Ending::TimedOut { after } => write!(f, "did not end within {} (--timeout)", Age(after.as_millis() as u64)),
        }
    }
}
