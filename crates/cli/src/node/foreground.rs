//! Runs a node in the foreground until a signal stops it. `agent` and `dev` share this code.

use super::tls_mark;
use crate::failure::{Exit, Failure};
use crate::logs::print_message;
use crate::process::signals::Signals;
use seedlog_agent::{Agent, Config, Node, StartError, StopReason};
use seedlog_runtime::clock;
use seedlog_runtime::disk::{RealDisk, ReservingDisk};
use std::fmt::Display;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

pub const STOPPING_MESSAGE: &str = "stopping: finishing in-flight requests (a second signal stops immediately)";
/// A longer shutdown means that the disk hangs. Kubernetes kills the process after 30 s.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(18);

/// Starts the node. Returns none if a signal comes first: a node may wait long for a cluster to join.
pub async fn start(config: Config, signals: &mut Signals) -> Result<Option<Agent>, StartError> {
    // The size of the file that holds disk space in reserve. It takes at most three quarters of the configured reserve,
    // so that it never fills the file system, and no more than the records in flight need.
    let reserve_file_bytes = (config.reserve_bytes / 4 * 3).min(config.in_flight_bytes_max as u64 + (16 << 20));
    let disk = ReservingDisk::new(Arc::new(RealDisk::new()), &config.data_dir, reserve_file_bytes);
    let data_dir = config.data_dir.clone();
    let has_tls = config.tls.is_some();
    let started = Agent::start_unless(config, Arc::new(disk), signals.next()).await?;
    if started.is_some() {
        tls_mark::update(&data_dir, has_tls).await;
    }
    Ok(started)
}

/// The result when a signal interrupts startup. `leaves`: the node is configured to leave its cluster on a signal.
pub fn exit_during_startup(leaves: bool) -> Exit {
    if leaves {
        return Err(leave_failure("the signal arrived during startup"));
    }
    print_message("INFO", "the node was stopped during startup");
    Ok(ExitCode::SUCCESS)
}

fn leave_failure(why: impl Display) -> Failure {
    let what = "the node has stopped, and may still be a member of its cluster (see `seedlog cluster remove`)";
    Failure::new(format!("{what}: {why}"))
}

/// Runs until the node stops or a signal comes. Calls `on_ready` once the node serves, and drops its result before the
/// node shuts down.
pub async fn run<T>(
    agent: &Agent,
    mut signals: Signals,
    if_not_ready: NotReadyPolicy,
    on_ready: impl AsyncFnOnce(&Agent) -> Result<T, Failure>,
) -> Exit {
    let ended = seedlog_runtime::select! {
        () = signals.next() => None,
        reason = serve(agent, if_not_ready, on_ready) => Some(reason),
    };
    let is_signalled = ended.is_none();
    stop(agent, &mut signals, is_signalled).await?;

    let reason = match ended {
        Some(reason) => Some(reason?),
        // The last write of a stopping node can fail, too.
        None => agent.node().stop_reason(),
    };
    if let Some(StopReason::Failed(why)) = reason {
        return Err(Failure::new(format!("the node has stopped: {why}")));
    }

    // An idle node has nothing to write, so it can stop even if its disk hangs.
    if let Err(why) = agent.node().monitor().check_disk() {
        return Err(Failure::new(format!("the node has stopped, but {why}. Acknowledged records are safe")));
    }
    Ok(ExitCode::SUCCESS)
}

/// Shuts the node down gracefully. Gives up at the next signal, or after [`SHUTDOWN_TIMEOUT`].
async fn stop(agent: &Agent, signals: &mut Signals, is_signalled: bool) -> Result<(), Failure> {
    if is_signalled && signals.are_from_outside() {
        print_message("INFO", STOPPING_MESSAGE);
    }

    let stopped = async {
        if is_signalled {
            agent.terminate().await
        } else {
            // A node that has failed cannot leave its cluster.
            agent.shutdown().await;
            Ok(())
        }
    };

    seedlog_runtime::select! {
        left = stopped => left.map_err(leave_failure)?,
        () = signals.next() => {
            print_message("WARN", "stopped immediately: acknowledged records are safe, others may be lost");
            if is_signalled && agent.leaves_on_stop() {
                return Err(leave_failure("a second signal came before the node had left"));
            }
        }
        () = clock::sleep(SHUTDOWN_TIMEOUT) => {
            let advice = "its disk may be stalled. Acknowledged records are safe";
            return Err(Failure::new(format!("the node did not stop within {SHUTDOWN_TIMEOUT:?}: {advice}")));
        }
    }
    Ok(())
}

/// Shorter outages are not logged, because a normal election already takes about a second.
const OUTAGE_WARNING_DELAY: Duration = Duration::from_secs(5);

/// What happens if the node knows no leader for a while.
#[derive(Debug, Clone, Copy)]
pub enum NotReadyPolicy {
    FailAfter(Duration),
    /// The node keeps waiting for a leader.
    WarnEvery(Duration),
}

async fn serve<T>(
    agent: &Agent,
    if_not_ready: NotReadyPolicy,
    on_ready: impl AsyncFnOnce(&Agent) -> Result<T, Failure>,
) -> Result<StopReason, Failure> {
    let (NotReadyPolicy::FailAfter(after) | NotReadyPolicy::WarnEvery(after)) = if_not_ready;
    let ready = loop {
        if let Ok(ready) = clock::timeout(after, agent.node().monitor().ready()).await {
            break ready;
        }
        if matches!(if_not_ready, NotReadyPolicy::FailAfter(_)) {
            return Err(Failure::new(format!("the node is not ready after {after:?}")));
        }
        if let Some(why) = agent.node().monitor().why_not_ready() {
            tracing::warn!("not ready: {why}");
        }
    };
    if ready.is_err() {
        return Ok(agent.stopped().await);
    }

    let _while_serving = on_ready(agent).await?;
    seedlog_runtime::select! {
        reason = agent.stopped() => Ok(reason),
        never = report_readiness(agent.node()) => never,
    }
}

/// Logs when the node cannot serve for longer than an election takes, and when it can serve again.
async fn report_readiness(node: &Node) -> ! {
    loop {
        node.monitor().unready().await;
        let is_long_outage = clock::timeout(OUTAGE_WARNING_DELAY, node.monitor().ready()).await.is_err();
        if is_long_outage && let Some(why) = node.monitor().why_not_ready() {
            tracing::warn!("not ready: {why}");
            if node.monitor().ready().await.is_ok() {
                tracing::info!("ready again");
            }
        }
        if node.stop_reason().is_some() {
            std::future::pending::<!>().await;
        }
    }
}
