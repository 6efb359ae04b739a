//! `seedlog cluster remove`, `replace`, `transfer-leader` and `raise-level`: change the membership, the leader or the
//! feature level. Users may identify a node by its name, which these commands resolve to the id that the API expects.

use crate::connect::{self, Connection, RespondingNode};
use crate::failure::{Exit, Failure};
use crate::logs::print_message;
use crate::output::question::confirm_action;
use crate::output::{self, Output};
use clap::Args;
use seedlog_client::{GetServersResponse, Liveness, Role, Server};
use serde_json::{Value, json};

#[derive(Debug, Args)]
#[command(after_help = "\
--addr can be any member. The leader makes the change, and the command returns once it is committed. The leader
stops replicating to the removed node. Do not remove a node just because its address changes: it remains a member at
its new address. Asks for confirmation; use --yes in scripts.

Examples:
  seedlog cluster remove node-3
  seedlog cluster remove 00c0ffee00c0ffee --yes --addr 127.0.0.1:8410")]
pub struct RemoveArgs {
    /// Node id or unique node name; see `seedlog cluster nodes`
    #[arg(value_name = "ID")]
    pub node: String,

    /// Skip the confirmation prompt
    #[arg(long, short)]
    pub yes: bool,

    #[command(flatten)]
    pub connection: Connection,
}

#[derive(Debug, Args)]
#[command(after_help = "\
In a single membership change, NEW becomes a voter and OLD leaves the cluster. NEW must be a running node of this
cluster that is not a voter: either a learner or a previously removed node. NEW first has to catch up with the
leader; if that takes more than a few seconds, run the command again. The leader rejects the change unless a
majority of the new voters is running.

You do not need this command for a machine that comes back with an empty disk and its old name: it replaces itself
automatically. A node with a new name becomes a voter as soon as it has caught up; then run `seedlog cluster remove
OLD`.

Examples:
  seedlog cluster replace node-3 node-4
  seedlog cluster replace 00c0ffee00c0ffee node-3 --addr 127.0.0.1:8410")]
pub struct ReplaceArgs {
    /// Id or unique name of the voter to remove
    #[arg(value_name = "OLD")]
    pub old: String,

    /// Id or unique name of the node to promote to voter; see `seedlog status`
    #[arg(value_name = "NEW")]
    pub new: String,

    #[command(flatten)]
    pub connection: Connection,
}

#[derive(Debug, Args)]
#[command(after_help = "\
--addr can be any member. The command returns once the new leader has taken over.

Examples:
  seedlog cluster transfer-leader                   before the leader's machine is shut down
  seedlog cluster transfer-leader node-2")]
pub struct TransferLeaderArgs {
    /// Id or unique name of a voter [default: the voter with the longest log]
    #[arg(value_name = "ID")]
    pub node: Option<String>,

    #[command(flatten)]
    pub connection: Connection,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Run this command after upgrading all nodes, to enable the new features of the log format. Until then any node can be
downgraded; afterwards none can. If a member does not support the new level, the command reports that member and
changes nothing. `seedlog status` shows the feature levels. Asks for confirmation; use --yes in scripts.

Examples:
  seedlog cluster raise-level
  seedlog cluster raise-level --yes --output json | jq .feature_level")]
pub struct RaiseLevelArgs {
    /// Skip the confirmation prompt
    #[arg(long, short)]
    pub yes: bool,

    #[command(flatten)]
    pub connection: Connection,
}

pub async fn raise_level(args: RaiseLevelArgs, format: Output) -> Exit {
    let RespondingNode { addr, client, .. } = connect::node(&args.connection).await?;
    if !args.yes {
        let warning = "It cannot be lowered again, so the nodes can no longer be downgraded.";
        confirm_action("raise", "changed", "the cluster's feature level", warning)?;
    }
    let level = client.raise_feature_level().await.map_err(|error| Failure::change(&addr, error))?;
    output::change(format, &json!({ "feature_level": level }), &format!("the cluster has feature level {level}\n"))
}

pub async fn remove(args: RemoveArgs, format: Output) -> Exit {
    let RespondingNode { addr, client, members } = connect::node(&args.connection).await?;
    let servers = removal_candidates(members);
    let id = resolve_node_id(&args.node, &servers)?;
    let voters = servers.iter().filter(|server| is_voter(server) && server.id != id).count() as u64;
    let left = output::counted(voters, "voter");
    if !args.yes {
        let what = format!("the node {}, which leaves {left}", as_text(&id, &servers));
        confirm_action("remove", "removed", &what, "A removed node does not rejoin by itself.")?;
    }

    client.remove_server(&id).await.map_err(|error| Failure::change(&addr, error))?;
    if voters < 3 {
        print_message("WARN", format_args!("the cluster has {left} now, and cannot accept writes if one voter fails"));
    }
    output::change(format, &as_json(&id, &servers), &format!("removed {}\n", as_text(&id, &servers)))
}

fn is_voter(server: &Server) -> bool {
    matches!(server.role(), Role::Leader | Role::Voter)
}

/// Returns the members, plus any running non-member that shares its name with a member. Including the latter makes such
/// a name ambiguous, so that the operator has to give an id.
fn removal_candidates(GetServersResponse { mut servers, mut non_members }: GetServersResponse) -> Vec<Server> {
    let runs = |node: &Server| node.gossip.as_ref().is_some_and(|gossip| gossip.liveness() == Liveness::Alive);
    non_members.retain(|node| runs(node) && servers.iter().any(|member| member.name == node.name));
    servers.append(&mut non_members);
    servers
}

pub async fn replace(args: ReplaceArgs, format: Output) -> Exit {
    let RespondingNode { addr, client, members } = connect::node(&args.connection).await?;
    let GetServersResponse { servers, non_members } = members;
    let all = [servers, non_members].concat();
    let (voters, others): (Vec<Server>, Vec<Server>) = all.iter().cloned().partition(is_voter);
    let old = resolve_among(&args.old, &voters, &all)?;
    let new = resolve_among(&args.new, &others, &all)?;
    client.replace_server(&old, &new).await.map_err(|error| Failure::change(&addr, error))?;
    let json_output = json!({ "old": as_json(&old, &all), "new": as_json(&new, &all) });
    output::change(
        format,
        &json_output,
        &format!("{} replaces {} as a voter\n", as_text(&new, &all), as_text(&old, &all)),
    )
}

pub async fn transfer_leader(args: TransferLeaderArgs, format: Output) -> Exit {
    let RespondingNode { addr, client, members } = connect::node(&args.connection).await?;
    let servers = members.servers;
    let to = args.node.as_deref().map(|given| resolve_node_id(given, &servers)).transpose()?;
    let leader = client.transfer_leader(to.as_deref()).await.map_err(|error| Failure::change(&addr, error))?;
    match leader {
        Some(id) => {
            output::change(format, &as_json(&id, &servers), &format!("{} is now the leader\n", as_text(&id, &servers)))
        }
        None => {
            let text = "leadership transferred; `seedlog cluster nodes` shows the new leader\n";
            output::change(format, &json!({ "id": null, "name": null }), text)
        }
    }
}

fn has_id_or_name(given: &str, server: &Server) -> bool {
    server.id.eq_ignore_ascii_case(given) || (server.name == given && !given.is_empty())
}

/// Like [`resolve_node_id`], but prefers the `candidates`, the nodes that the command can apply to. Names can be
/// ambiguous, because a node that lost its disk comes back with a new id and its old name.
fn resolve_among(given: &str, candidates: &[Server], all: &[Server]) -> Result<String, Failure> {
    let is_candidate = candidates.iter().any(|server| has_id_or_name(given, server));
    resolve_node_id(given, if is_candidate { candidates } else { all })
}

/// The id of the node with this id or name.
fn resolve_node_id(given: &str, servers: &[Server]) -> Result<String, Failure> {
    if let Some(server) = servers.iter().find(|server| server.id.eq_ignore_ascii_case(given)) {
        return Ok(server.id.clone());
    }

    let named: Vec<&str> =
        servers.iter().filter(|server| has_id_or_name(given, server)).map(|server| server.id.as_str()).collect();
    match &named[..] {
        [id] => Ok((*id).to_owned()),
        // The leader may know a node that the asked node does not know yet.
        [] if given.len() == 16 && given.bytes().all(|byte| byte.is_ascii_hexdigit()) => Ok(given.to_owned()),
        [] => {
            let known: Vec<String> = servers.iter().map(|server| as_text(&server.id, servers)).collect();
            let known = known.join(", ");
            Err(Failure::new(format!("no node has the id or the name {given:?}; the nodes are {known}")))
        }
        ids => {
            let ids = ids.join(", ");
            Err(Failure::new(format!("several nodes have the name {given:?}; use one of these ids: {ids}")))
        }
    }
}

fn name_of<'a>(id: &str, servers: &'a [Server]) -> Option<&'a str> {
    let name = servers.iter().find(|server| server.id == id).map(|server| server.name.as_str());
    name.filter(|name| !name.is_empty())
}

fn as_text(id: &str, servers: &[Server]) -> String {
    name_of(id, servers).map_or_else(|| id.to_owned(), |name| format!("{id} ({name})"))
}

fn as_json(id: &str, servers: &[Server]) -> Value {
    json!({ "id": id, "name": name_of(id, servers) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_two_with_one_name_the_voter_is_replaced_and_the_other_takes_its_place() {
        let server = |id: &str, name: &str, role: Role| Server {
            id: id.into(),
            name: name.into(),
            role: role.into(),
            ..Server::default()
        };
        let voter = server("00000000000000aa", "a", Role::Voter);
        let again = server("00000000000000bb", "a", Role::Unspecified);
        let all = [voter.clone(), again.clone()];
        let meant = |given: &str, of: &Server| resolve_among(given, std::slice::from_ref(of), &all).unwrap();
        assert_eq!((meant("a", &voter), meant("a", &again)), (voter.id.clone(), again.id.clone()));
        // The leader refuses a node that the command cannot apply to.
        assert_eq!(meant("00000000000000bb", &voter), again.id);
    }

    #[test]
    fn a_name_that_a_running_non_member_has_too_removes_no_member() {
        let removed = |liveness: Liveness| {
            let member = Server { id: "aa".into(), name: "a".into(), ..Server::default() };
            let mut other = Server { id: "bb".into(), ..member.clone() };
            other.gossip.get_or_insert_default().set_liveness(liveness);
            resolve_node_id(
                "a",
                &removal_candidates(GetServersResponse { servers: vec![member], non_members: vec![other] }),
            )
            .ok()
        };
        assert_eq!([Liveness::Alive, Liveness::Dead].map(removed), [None, Some("aa".to_owned())]);
    }

    #[test]
    fn a_server_is_meant_by_its_id_or_by_a_name_that_only_it_has() {
        let server = |id: &str, name: &str| Server { id: id.into(), name: name.into(), ..Server::default() };
        let servers = [
            server("00000000000000aa", "a"),
            server("00000000000000bb", "b"),
            server("00000000000000cc", "b"),
            server("00000000000000dd", "00000000000000aa"),
            server("00000000000000ee", ""),
        ];
        let meant = |given: &str| resolve_node_id(given, &servers).map_err(|failure| failure.to_string());
        assert_eq!(meant("a"), Ok("00000000000000aa".into()));
        assert_eq!(meant("00000000000000AA"), Ok("00000000000000aa".into()));
        assert_eq!(meant("00000000000000ff"), Ok("00000000000000ff".into()));
        let shared = meant("b").unwrap_err();
        assert!(shared.contains("00000000000000bb, 00000000000000cc"), "{shared}");
        for unknown in ["c", "", "aa"] {
            let error = meant(unknown).unwrap_err();
            assert!(error.contains(&format!("{unknown:?}")) && error.contains("00000000000000aa (a)"), "{error}");
        }
    }
}
