//! `log.v1.AdminService.Diagnose` and `SetLogLevels`: what is wrong with this node, and what it writes to its log.

use crate::findings::findings;
use crate::program::finding;
use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_api::v1::{
    Certainty, DiagnoseRequest, DiagnoseResponse, Finding, HeldBack, SetLogLevelsRequest, SetLogLevelsResponse,
};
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
pub(crate) async fn in_turn<R: Send + 'static>(turns: Arc<Semaphore>, work: impl FnOnce() -> R + Send + 'static) -> R {
    let turn = turns.acquire_owned().await.expect("it is never closed");
    blocking(move || {
        let _turn = turn;
        work()
    })
    .await
}

fn held_back(HeldBack { what, advice, .. }: HeldBack) -> Finding {
    finding("SPACE_HELD_BACK", Certainty::Certain, what, &advice)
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
