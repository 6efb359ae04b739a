//! `seedlog cluster nodes`: the members of the cluster, which of them leads, and how far the others are behind.

use crate::connect::{Connection, survey};
use crate::failure::Exit;
use crate::output::table::{or_dash, table};
use crate::output::{self, Output};
use seedlog_api::health::{NodeRole, NodeStatus};
use serde_json::{Value, json};

pub const HELP: &str = "\
LAG is the number of log entries by which a node is behind, as seen by the leader. `seedlog status` shows more
detail for each node. With --output json the result is a list of objects with id, name, rpc_addr, is_leader, role,
matched_index and lag; unknown values are null.

Examples:
  seedlog cluster nodes
  seedlog cluster nodes --output json | jq -r '.[] | select(.is_leader).rpc_addr'";

pub async fn run(connection: Connection, format: Output) -> Exit {
    let mut members = survey::members(&connection).await?;
    members.retain(NodeStatus::is_member);
    if !members.iter().any(NodeStatus::is_ready) {
        eprintln!("seedlog: no reachable node is ready, so this list may be out of date; see `seedlog status`");
    }
    output::result(format, &members.iter().map(as_json).collect::<Vec<_>>(), &as_text(&members))
}

fn as_text(members: &[NodeStatus]) -> String {
    let row = |member: &NodeStatus| {
        let id = member.listed.id.clone();
        let addr = member.listed.rpc_addr.clone();
        [id, member.name().to_owned(), member.role.name().to_owned(), addr, or_dash(member.lag)]
    };
    table(["ID", "NAME", "ROLE", "ADDRESS", "LAG"], members.iter().map(row))
}

fn as_json(member: &NodeStatus) -> Value {
    json!({
        "id": member.listed.id,
        "name": member.listed.name,
        "rpc_addr": member.listed.rpc_addr,
        "is_leader": member.role == NodeRole::Leader,
        "role": member.role.name(),
        "matched_index": member.listed.matched_index,
        "lag": member.lag,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::status;

    #[test]
    fn the_leader_knows_the_lag_of_its_followers() {
        let members = status::tests::cluster();
        let wanted = "\
ID  NAME    ROLE     ADDRESS        LAG
1   node-1  leader   10.0.0.1:8400  0
2   node-2  voter    10.0.0.2:8400  2
3   node-3  learner  10.0.0.3:8400  8
";
        assert_eq!(as_text(&members[..3]), wanted);
        let second = as_json(&members[1]);
        assert_eq!((&second["lag"], &second["matched_index"]), (&json!(2), &json!(7)));
    }
}
