//! The HTTP/JSON API: the calls of `log.v1` under `/v1/`, health checks, metrics, the web UI, and at `/` the API from
//! chapter 1 of *Distributed Services with Go*.
//!
//! Start at [`routes`], which has the table of all paths; `proto/log/v1/openapi.json` documents them. Types named
//! `...In` and `...Out` are the JSON bodies of requests and responses.
//!
//! The simulation does not include HTTP: every route ends at the same handler as its gRPC call.

mod access;
mod activity;
mod admin;
mod body;
mod chapter_1;
mod clients;
mod diagnose;
mod events;
mod failure;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
mod groups;
mod health;
pub(crate) mod hosts;
mod integer;
mod large_body;
mod listener;
mod login;
mod openapi;
mod producers;
mod query;
mod records;
pub(crate) mod response;
pub(crate) mod routes;
mod schemas;
mod search;
mod servers;
mod tls_port;
mod topics;
mod transactions;
mod web_ui;

pub use listener::HttpListener;
pub use tls_port::on_tls_port;
