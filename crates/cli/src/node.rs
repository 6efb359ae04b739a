//! Runs a node in the foreground until a signal stops it. `agent` and `dev` share this code.

use crate::failure::{Exit, Failure};
use crate::logs::print_message;
use crate::signals::Signals;
use seedlog_agent::{Agent, Config, Node, StartError, StopReason};
use seedlog_runtime::clock;
use seedlog_runtime::disk::{RealDisk, ReservingDisk};
use std::convert::Infallible;
use std::fmt::Display;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

/// A stop that takes longer waits for a disk that hangs. Kubernetes kills the process after 30 s.
const STOP_MAX: Duration = Duration::from_secs(18);

/// Starts the node. Returns none if a signal comes first: a node may wait long for a cluster to join.
pub async fn start(config: Config, signals: &mut Signals) -> Result<Option<Agent>, StartError> {
    // The last quarter of the reserve stays free, so that the node itself never fills the file system.
    // A large reserve is meant for other programs: the node needs only enough for the records in flight.
    let held = (config.reserve_bytes / 4 * 3).min(config.in_flight_bytes_max as u64 + (16 << 20));
    let disk = ReservingDisk::new(Arc::new(RealDisk::new()), &config.data_dir, held);
    Agent::start_unless(config, Arc::new(disk), signals.next()).await
}

/// The result after a signal has ended the start. `leaves`: the node was to leave its cluster on a signal.
pub fn not_started(leaves: bool) -> Exit {
    if leaves {
        return Err(not_left("the signal came before the node had started"));
    }
    print_message("INFO", "the node has stopped before it had started");
    Ok(ExitCode::SUCCESS)
}

fn not_left(why: impl Display) -> Failure {
    let what = "the node has stopped, and may still be a member of its cluster (see `seedlog cluster remove`)";
    Failure::new(format!("{what}: {why}"))
}

/// Runs until the node stops or a signal comes. Calls `print_ready` once the node serves.
pub async fn run(
    agent: &Agent,
    mut signals: Signals,
    if_not_ready: IfNotReady,
    print_ready: impl FnOnce(&Agent) -> Result<(), Failure>,
) -> Exit {
    let ended = seedlog_runtime::select! {
        () = signals.next() => None,
        reason = serve(agent, if_not_ready, print_ready) => Some(reason),
    };
    if ended.is_none() {
        print_message("INFO", "stopping: finishing the requests in progress (a second signal stops at once)");
    }
    let stopped = async {
        match ended {
            None => agent.terminate().await,
            // A node that has failed cannot leave its cluster.
            Some(_) => {
                agent.shutdown().await;
                Ok(())
            }
        }
    };
    seedlog_runtime::select! {
        left = stopped => left.map_err(not_left)?,
        () = signals.next() => {
            print_message("WARN", "stopped at once: acknowledged records are safe, others may be lost");
            if ended.is_none() && agent.leaves_on_stop() {
                return Err(not_left("a second signal came before the node had left"));
            }
        }
        () = clock::sleep(STOP_MAX) => {
            let advice = "its disk may hang. Acknowledged records are safe";
            return Err(Failure::new(format!("the node did not stop within {STOP_MAX:?}: {advice}")));
        }
    }
    // The last write of a stopping node can fail, too.
    match ended.or_else(|| agent.node().stop_reason().map(Ok)) {
        // An idle node has nothing to write, so its stop does not wait for a disk that hangs.
        None | Some(Ok(StopReason::Shutdown)) => match agent.node().monitor().disk_works() {
            Ok(()) => Ok(ExitCode::SUCCESS),
            Err(why) => Err(Failure::new(format!("the node has stopped, but {why}. Acknowledged records are safe"))),
        },
        Some(Ok(StopReason::Failed(why))) => Err(Failure::new(format!("the node has stopped: {why}"))),
        Some(Err(failure)) => Err(failure),
    }
}

/// An election takes about a second.
const ELECTION: Duration = Duration::from_secs(5);

/// What happens if the node knows no leader for a while.
#[derive(Debug, Clone, Copy)]
pub enum IfNotReady {
    FailAfter(Duration),
    /// The node goes on waiting for a leader.
    WarnEvery(Duration),
}

async fn serve(
    agent: &Agent,
    if_not_ready: IfNotReady,
    print_ready: impl FnOnce(&Agent) -> Result<(), Failure>,
) -> Result<StopReason, Failure> {
    loop {
        let (IfNotReady::FailAfter(after) | IfNotReady::WarnEvery(after)) = if_not_ready;
        match (clock::timeout(after, agent.node().monitor().ready()).await, if_not_ready) {
            (Ok(Ok(())), _) => break,
            (Ok(Err(_)), _) => return Ok(agent.stopped().await),
            (Err(_), IfNotReady::FailAfter(_)) => {
                return Err(Failure::new(format!("the node is not ready after {after:?}")));
            }
            (Err(_), IfNotReady::WarnEvery(_)) => {
                if let Some(why) = agent.node().monitor().why_not_ready() {
                    tracing::warn!("not ready: {why}");
                }
            }
        }
    }
    print_ready(agent)?;
    seedlog_runtime::select! {
        reason = agent.stopped() => Ok(reason),
        never = report_readiness(agent.node()) => match never {},
    }
}

/// Logs when the node cannot serve for longer than an election takes, and when it can serve again.
async fn report_readiness(node: &Node) -> Infallible {
    loop {
        node.monitor().unready().await;
        let was_short = clock::timeout(ELECTION, node.monitor().ready()).await;
        if was_short.is_err()
            && let Some(why) = node.monitor().why_not_ready()
        {
            tracing::warn!("not ready: {why}");
            if node.monitor().ready().await.is_ok() {
                tracing::info!("ready again");
            }
        }
        if node.stop_reason().is_some() {
            return std::future::pending().await;
        }
    }
}
