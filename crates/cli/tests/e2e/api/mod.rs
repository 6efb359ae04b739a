//! The gRPC and HTTP APIs of a node.

mod cross_site_requests;
mod grpc_health_and_reflection;
mod grpc_invalid_messages;
mod http_chapter_1;
mod http_tail;
mod http_v1;
mod invalid_input;
mod record_format;
