//! Reports undecodable messages as client errors. tonic reports invalid protobuf as INTERNAL, and an oversized message
//! as OUT_OF_RANGE, which this API uses for offsets.

use tonic::{Code, Status};

/// Whether `status` says that the transport could not decode a message.
pub fn is_undecodable(status: &Status) -> bool {
    match status.code() {
        Code::Internal => status.message().starts_with("failed to decode Protobuf message"),
        Code::OutOfRange => status.message().contains("decoded message length too large"),
        _ => false,
    }
}

#[cfg(not(madsim))]
pub(super) use service::DecodeErrorMapper;

#[cfg(not(madsim))]
mod service {
    use super::is_undecodable;
    use crate::rpc::OnUndecodable;
    use std::convert::Infallible;
    use std::future::Future;
    use std::pin::Pin;
    use std::task::{Context, Poll};
    use tonic::body::Body;
    use tonic::codegen::Service;
    use tonic::codegen::http::{Request, Response};
    use tonic::server::NamedService;
    use tonic::{Code, Status};

    /// Returns INVALID_ARGUMENT if the wrapped server could not decode a request. In a stream of requests, the
    /// handler sees the status itself.
    #[derive(Clone)]
    pub struct DecodeErrorMapper<S> {
        pub service: S,
        pub on_undecodable: Option<OnUndecodable>,
    }

    impl<S> Service<Request<Body>> for DecodeErrorMapper<S>
    where
        S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
        S::Future: Send + 'static,
    {
        type Response = Response<Body>;
        type Error = Infallible;
        type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

        fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
            self.service.poll_ready(context)
        }

        fn call(&mut self, request: Request<Body>) -> Self::Future {
            let uri = request.uri().clone();
            let on_undecodable = self.on_undecodable.clone();
            let response = self.service.call(request);
            Box::pin(async move {
                let response = response.await?;
                // A response that consists only of a status has it in its headers.
                let status = Status::from_header_map(response.headers()).filter(is_undecodable);
                let Some(status) = status else { return Ok(response) };
                if let Some(notify) = on_undecodable {
                    notify(uri.path());
                }
                Ok(Status::new(Code::InvalidArgument, status.message()).into_http())
            })
        }
    }

    impl<S: NamedService> NamedService for DecodeErrorMapper<S> {
        const NAME: &'static str = S::NAME;
    }
}
