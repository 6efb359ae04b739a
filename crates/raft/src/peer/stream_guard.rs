//! Lets the sender of a gRPC request stream end it after handing it to the transport. `forward.rs` uses this when it
//! abandons a stream to the leader.

use futures_util::stream::{self, Stream, StreamExt as _};
use seedlog_runtime::select;
use tokio::sync::oneshot;

/// Ends a request stream when dropped, even if the transport still holds the stream. This keeps an abandoned stream
/// from consuming requests that belong to its replacement.
pub struct StreamGuard {
    _open: oneshot::Sender<!>,
}

/// Wraps `requests` in a stream that ends when the returned guard is dropped.
pub fn cancellable<S>(requests: S) -> (StreamGuard, impl Stream<Item = S::Item> + Send + 'static)
where
    S: Stream + Send + 'static,
    S::Item: Send,
{
    let (open, closed) = oneshot::channel();
    let state = Some((Box::pin(requests), closed));
    let requests = stream::unfold(state, |state| async move {
        let (mut requests, mut closed) = state?;
        let next = select! {
            _ = &mut closed => None,
            next = requests.next() => next,
        };
        next.map(|next| (next, Some((requests, closed))))
    });
    (StreamGuard { _open: open }, requests)
}
