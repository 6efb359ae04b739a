//! `log.v1.AdminService.Diagnose` and `SetLogLevels`: what is wrong with this node, and what it writes to its log.

use crate::program::finding;
use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_api::v1::{
    Certainty, DiagnoseRequest, DiagnoseResponse, Finding, HeldBack, SetLogLevelsRequest, SetLogLevelsResponse,
};
use seedlog_raft::{Monitor, SyncLatency, Unready};
use seedlog_runtime::{blocking, clock};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// A disk that hangs must not hide the other findings.
const FILES_READ_MAX: Duration = Duration::from_secs(3);

impl Service {
    /// # Errors
    /// [`ApiError::Malformed`] names the wrong level.
    pub fn set_log_levels(&self, request: SetLogLevelsRequest) -> Result<SetLogLevelsResponse, ApiError> {
        self.open_cluster()?;
        let Some(program) = self.program() else {
            return Err(ApiError::Malformed { what: "this program does not control its log".to_owned() });
        };
        let filter = program.set_log_levels(&request.levels).map_err(|what| ApiError::Malformed { what })?;
        Ok(SetLogLevelsResponse { filter })
    }

    /// # Errors
    /// If the caller may not administrate the node.
    pub async fn diagnose(&self, request: DiagnoseRequest) -> Result<DiagnoseResponse, ApiError> {
        self.open_cluster()?;
        let mut answer = DiagnoseResponse { findings: findings(self.monitor()), ..DiagnoseResponse::default() };
        answer.findings.extend(self.held_back().map(held_back));
        {
            let _turn = self.turn_for_all_offsets().await;
            let (groups, topics) = self.monitor().groups();
            answer.findings.extend(crate::groups::findings(&groups, &topics, clock::wall_ms()));
        }
        if let Some(program) = self.program() {
            let looking = program.clone();
            let found = clock::timeout(FILES_READ_MAX, in_turn(self.diagnoses(), move || looking.findings())).await;
            answer.findings.extend(found.unwrap_or_else(|_| {
                let what = format!("the node could not read its files within {FILES_READ_MAX:?}");
                vec![finding("SLOW_DISK", Certainty::Likely, what, "check the disk, and what the kernel logs about it")]
            }));
            answer.settings = program.settings();
            if request.with_details {
                answer.log_lines = program.log_lines();
            }
        }
        #[cfg(feature = "http")]
        if request.with_details {
            answer.metrics = crate::http::metrics_page(&crate::endpoints::Stage::Serving(self.clone())).await;
        }
        // The last step, so that the caller can compare it with its own clock.
        answer.clock_ms = clock::wall_ms();
        Ok(answer)
    }
}

/// Runs blocking work with a permit. The work keeps the permit, because it goes on when the caller stops waiting.
async fn in_turn<R: Send + 'static>(turns: Arc<Semaphore>, work: impl FnOnce() -> R + Send + 'static) -> R {
    let turn = turns.acquire_owned().await.expect("it is never closed");
    blocking(move || {
        let _turn = turn;
        work()
    })
    .await
}

/// What the node itself knows.
fn findings(node: &Monitor) -> Vec<Finding> {
    let mut found: Vec<Finding> = node.why_not_ready().iter().map(unready).collect();
    let mut add = |holds: bool, reason, certainty, what: String, advice: &str| {
        if holds {
            found.push(finding(reason, certainty, what, advice));
        }
    };
    let latency @ SyncLatency { heartbeat, sync } = node.sync_latency();
    if let (Some(least), Some(sync)) = (latency.heartbeat_least(), sync) {
        let what = format!(
            "a sync of the disk takes {sync:?}, which is too long for a heartbeat of {heartbeat:?}: \
             the nodes may elect a new leader without need"
        );
        let advice = format!("set heartbeat-ms to at least {} on every node, or use a faster disk", least.as_millis());
        add(node.status().members.len() > 1, "SLOW_DISK", Certainty::Likely, what, &advice);
    }
    let damaged = "a segment of the log is damaged, and no peer has sent its entries yet";
    let advice = "check that the other nodes run; `seedlog node scrub` names the damage";
    add(node.damaged_since().is_some(), "DAMAGED", Certainty::Certain, damaged.to_owned(), advice);
    let abandoned = node.live_repairs().abandoned;
    let lost = format!("{abandoned} repairs of the log were abandoned, because no node has the entries");
    let advice = "`seedlog node scrub` names the damage; restore the file from a backup, and check the disk";
    add(abandoned > 0, "ENTRIES_LOST", Certainty::Certain, lost, advice);
    let tail = "the end of the log is lost, and the node does not vote until it has the entries again";
    let advice = "keep the other nodes running, and check this node's disk";
    add(node.is_tail_lost(), "TAIL_LOST", Certainty::Certain, tail.to_owned(), advice);
    let lost = node.silently_lost_entries();
    let what = format!("the disk has lost {lost} synced entries without an error");
    add(lost > 0, "DISK_LOSES_DATA", Certainty::Certain, what, "replace this disk");
    found
}

/// The certain findings that do not keep the node from being ready.
pub(crate) fn problems(node: &Monitor) -> Vec<String> {
    let is_problem = |it: &Finding| it.certainty() == Certainty::Certain && it.reason != "NOT_READY";
    let full = node.is_disk_full().then(|| "the disk is full".to_owned());
    full.into_iter().chain(findings(node).into_iter().filter(is_problem).map(|it| it.what)).collect()
}

fn held_back(HeldBack { what, advice, .. }: HeldBack) -> Finding {
    finding("SPACE_HELD_BACK", Certainty::Certain, what, &advice)
}

fn unready(why: &Unready) -> Finding {
    let (certainty, advice) = match why {
        Unready::Removed { .. } => (Certainty::Certain, "stop the node, or take it back as described"),
        Unready::NoMajority { .. } => {
            (Certainty::Certain, "start these nodes, and check that the nodes reach each other's gRPC port")
        }
        Unready::DiskFull => (Certainty::Certain, "free space on the disk, or trim the topics"),
        Unready::DiskStalled { .. } => (Certainty::Certain, "check the disk, and what the kernel logs about it"),
        Unready::NoLeader | Unready::CatchingUp => {
            (Certainty::Possible, "an election or a start takes some seconds: look again after a minute")
        }
    };
    finding("NOT_READY", certainty, format!("the node is not ready: {why}"), advice)
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;
    use futures_util::FutureExt as _;

    #[tokio::test]
    async fn work_that_hangs_keeps_its_turn_after_the_caller_has_left() {
        let turns = Arc::new(Semaphore::new(1));
        let (release, released) = std::sync::mpsc::channel::<()>();
        assert_eq!(in_turn(turns.clone(), move || released.recv()).now_or_never(), None);
        assert_eq!(turns.available_permits(), 0);
        drop(release);
        assert_eq!(in_turn(turns, || 7).await, 7);
    }
}
