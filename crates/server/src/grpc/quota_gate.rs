//! Makes a `Produce` call wait for its quota before tonic reads the request. A waiting call then holds no request
//! memory, and HTTP/2 flow control slows down its client.

use crate::service::Service;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use seedlog_state::quotas::QuotaKind;
use std::convert::Infallible;
use std::task::{Context, Poll};
use tonic::body::Body;
use tonic::codegen::Service as TowerService;
use tonic::codegen::http::{Request, Response};
use tonic::server::NamedService;

#[derive(Clone)]
pub(crate) struct QuotaGate<S> {
    pub inner: S,
    pub service: Service,
}

impl<S> TowerService<Request<Body>> for QuotaGate<S>
where
    S: TowerService<Request<Body>, Future = BoxFuture<'static, Result<Response<Body>, Infallible>>>,
    S: Clone + Send + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        if request.uri().path() != "/log.v1.Log/Produce" || self.service.monitor().quotas().is_empty() {
            return self.inner.call(request);
        }
        let service = self.service.called_by(request.extensions().get());
        let mut inner = self.inner.clone();
        async move {
            // This fails only if the node shuts down, which the handler reports.
            let _ = service.wait_for_quota(QuotaKind::Producer).await;
            inner.call(request).await
        }
        .boxed()
    }
}

impl<S: NamedService> NamedService for QuotaGate<S> {
    const NAME: &'static str = S::NAME;
}
