//! Limits how many threads do one kind of blocking work.

use crate::blocking;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// Runs blocking work with a permit. The work keeps the permit, because it continues when the caller stops waiting.
pub async fn in_turn<R: Send + 'static>(turns: Arc<Semaphore>, work: impl FnOnce() -> R + Send + 'static) -> R {
    let turn = turns.acquire_owned().await.expect("it is never closed");
    blocking(move || {
        let _turn = turn;
        work()
    })
    .await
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
