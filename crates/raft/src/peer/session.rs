//! A stream of requests that its sender can end.

use futures_util::stream::{self, Stream, StreamExt as _};
use seedlog_runtime::select;
use tokio::sync::oneshot;

/// Ends a stream of requests when it is dropped, even if the transport still holds the stream. So an old session does
/// not take requests that belong to the next one.
pub struct Session {
    _open: oneshot::Sender<std::convert::Infallible>,
}

pub fn cancellable<S>(requests: S) -> (Session, impl Stream<Item = S::Item> + Send + 'static)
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
    (Session { _open: open }, requests)
}
