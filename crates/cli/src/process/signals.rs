//! Waits for the signals that ask a process to stop, and for those that it passes on.

use crate::failure::Failure;
use std::ffi::c_int;
use std::future::pending;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc;

pub enum Signals {
    /// SIGINT (Ctrl-C), SIGTERM, and SIGHUP, which a closed terminal sends.
    OfProcess {
        interrupt: Signal,
        terminate: Signal,
        /// `None` if whoever started the process ignores SIGHUP, as `nohup` does.
        hangup: Option<Signal>,
    },
    /// Another part of the program decides when to stop.
    OfProgram(mpsc::UnboundedReceiver<c_int>),
}

impl Signals {
    /// After this call the signals no longer end the process by themselves.
    pub fn install() -> Result<Signals, Failure> {
        Ok(Signals::OfProcess {
            interrupt: install(SignalKind::interrupt())?,
            terminate: install(SignalKind::terminate())?,
            hangup: if is_hangup_ignored() { None } else { Some(install(SignalKind::hangup())?) },
        })
    }

    pub fn are_from_outside(&self) -> bool {
        matches!(self, Signals::OfProcess { .. })
    }

    pub async fn next(&mut self) {
        self.next_number().await;
    }

    pub async fn next_number(&mut self) -> c_int {
        match self {
            Signals::OfProcess { interrupt, terminate, hangup } => seedlog_runtime::select! {
                _ = interrupt.recv() => libc::SIGINT,
                _ = terminate.recv() => libc::SIGTERM,
                Some(()) = async { hangup.as_mut()?.recv().await } => libc::SIGHUP,
            },
            Signals::OfProgram(sent) => match sent.recv().await {
                Some(number) => number,
                None => pending().await,
            },
        }
    }
}

/// The signals whose meaning each program decides. A JVM prints its threads on SIGQUIT.
pub struct OtherSignals {
    quit: Signal,
    user1: Signal,
    user2: Signal,
}

impl OtherSignals {
    pub fn install() -> Result<OtherSignals, Failure> {
        Ok(OtherSignals {
            quit: install(SignalKind::quit())?,
            user1: install(SignalKind::user_defined1())?,
            user2: install(SignalKind::user_defined2())?,
        })
    }

    pub async fn next(&mut self) -> c_int {
        seedlog_runtime::select! {
            _ = self.quit.recv() => libc::SIGQUIT,
            _ = self.user1.recv() => libc::SIGUSR1,
            _ = self.user2.recv() => libc::SIGUSR2,
        }
    }
}

fn install(kind: SignalKind) -> Result<Signal, Failure> {
    signal(kind).map_err(|error| Failure::new(format!("cannot watch for signals: {error}")))
}

fn is_hangup_ignored() -> bool {
    let mut now = std::mem::MaybeUninit::<libc::sigaction>::zeroed();
    // SAFETY: the call changes nothing, and writes one structure of this type.
    let failed = unsafe { libc::sigaction(libc::SIGHUP, std::ptr::null(), now.as_mut_ptr()) } != 0;
    // SAFETY: all bits zero are a valid structure.
    !failed && unsafe { now.assume_init() }.sa_sigaction == libc::SIG_IGN
}
