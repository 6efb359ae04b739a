//! Waits for the signals that ask a process to stop.

use crate::failure::Failure;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// SIGINT (Ctrl-C), SIGTERM, and SIGHUP, which a closed terminal sends.
pub struct Signals {
    interrupt: Signal,
    terminate: Signal,
    /// `None` if whoever started the process ignores SIGHUP, as `nohup` does.
    hangup: Option<Signal>,
}

impl Signals {
    /// After this call the signals no longer end the process by themselves.
    pub fn install() -> Result<Signals, Failure> {
        let install = |kind| signal(kind).map_err(|error| Failure::new(format!("cannot watch for signals: {error}")));
        Ok(Signals {
            interrupt: install(SignalKind::interrupt())?,
            terminate: install(SignalKind::terminate())?,
            hangup: if is_hangup_ignored() { None } else { Some(install(SignalKind::hangup())?) },
        })
    }

    pub async fn next(&mut self) {
        seedlog_runtime::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
            Some(()) = async { self.hangup.as_mut()?.recv().await } => {}
        }
    }
}

fn is_hangup_ignored() -> bool {
    let mut now = std::mem::MaybeUninit::<libc::sigaction>::zeroed();
    // SAFETY: the call changes nothing, and writes one structure of this type.
    let failed = unsafe { libc::sigaction(libc::SIGHUP, std::ptr::null(), now.as_mut_ptr()) } != 0;
    // SAFETY: all bits zero are a valid structure.
    !failed && unsafe { now.assume_init() }.sa_sigaction == libc::SIG_IGN
}
