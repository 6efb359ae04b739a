//! Limits the request size of each method of `log.v1.Log`, so that only writes can be large. tonic itself supports only
//! one limit for a whole service.
//!
//! A large request holds a memory reservation until it is answered. Without these limits, a client could pad a
//! long-polling read with unknown fields and so starve producers of memory.

use seedlog_api::v1::log_server::{Log, LogServer};
use seedlog_runtime::memory::RESERVED_FROM_BYTES;
use std::convert::Infallible;
use std::task::{Context, Poll};
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{Request, Response};
use tonic::server::NamedService;

/// Enough for a range in each partition of the largest topic. A search never waits for records.
const SEARCH_BYTES_MAX: usize = 512 << 10;

#[derive(Clone)]
pub(crate) struct PerMethodSizeLimit<T>(pub LogServer<T>);

impl<T: Log> Service<Request<Body>> for PerMethodSizeLimit<T> {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = <LogServer<T> as Service<Request<Body>>>::Future;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        match request.uri().path() {
            "/log.v1.Log/Produce" | "/log.v1.Log/ProduceStream" => self.0.call(request),
            "/log.v1.Log/Search" => self.0.clone().max_decoding_message_size(SEARCH_BYTES_MAX).call(request),
            _ => self.0.clone().max_decoding_message_size(RESERVED_FROM_BYTES - 1).call(request),
        }
    }
}

impl<T> NamedService for PerMethodSizeLimit<T> {
    const NAME: &'static str = LogServer::<T>::NAME;
}
