//! Limits how many threads do one kind of blocking work.

use crate::blocking;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// Runs blocking work with a permit. The work keeps the permit, because it continues when the caller stops waiting.
pub async fn blocking_with_permit<R: Send + 'static>(
    permits: Arc<Semaphore>,
    work: impl FnOnce() -> R + Send + 'static,
) -> R {
    let permit = permits.acquire_owned().await.expect("it is never closed");
    blocking(move || {
        let _permit = permit;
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
        let permits = Arc::new(Semaphore::new(1));
        let (release, released) = std::sync::mpsc::channel::<()>();
        assert_eq!(blocking_with_permit(permits.clone(), move || released.recv()).now_or_never(), None);
        assert_eq!(permits.available_permits(), 0);
        drop(release);
        assert_eq!(blocking_with_permit(permits, || 7).await, 7);
    }
}
