//! Builds HTTP responses. A JSON body is one object followed by a newline.

use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use serde::Serialize;

pub fn json(value: &impl Serialize) -> Response {
    json_with(StatusCode::OK, value)
}

pub fn json_with(status: StatusCode, value: &impl Serialize) -> Response {
    let mut body = serde_json::to_vec(value).expect("strings and numbers always encode");
    body.push(b'\n');
    // Only the length is charged to the connection, so the buffer must not be larger.
    body.shrink_to_fit();
    (status, [(header::CONTENT_TYPE, "application/json")], Body::from(body)).into_response()
}

/// Tells a gRPC client that it has the wrong port: a gRPC status without a body.
pub fn not_grpc(rpc_addr: &str) -> Response {
    let message = format!("this port is for HTTP/JSON, gRPC is at {rpc_addr}");
    let status = (tonic::Code::Unimplemented as i32).to_string();
    [("content-type", "application/grpc"), ("grpc-status", &status), ("grpc-message", &message)].into_response()
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// The status, and the body as text.
    pub async fn text(response: Response) -> (u16, String) {
        let status = response.status().as_u16();
        let body = axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap();
        (status, String::from_utf8(body.to_vec()).unwrap())
    }
}
