//! `seedlog node ping`: whether a node responds, whatever the rest of the cluster does.

use crate::connect::{self, Connection};
use crate::failure::Exit;
use crate::output::{self, Output};
use seedlog_runtime::clock;
use serde_json::json;

pub const HELP: &str = "\
Exits with 0 if a node at --addr responds, and with 1 otherwise. The container image uses this command as its health
check. To check the whole cluster, use `seedlog status`.

Examples:
  seedlog node ping
  seedlog node ping --addr 10.0.0.1:8400";

pub async fn run(connection: Connection, format: Output) -> Exit {
    let started_at = clock::now();
    let addr = connect::node(&connection).await?.addr;
    let ms = started_at.elapsed().as_secs_f64() * 1e3;
    output::result(format, &json!({ "addr": addr, "ms": ms }), &format!("{addr} responded in {ms:.1} ms\n"))
}
