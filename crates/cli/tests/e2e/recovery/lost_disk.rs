//! A node that lost its disk and is started with its old command: it must join its cluster again, and not begin a
//! second one at the same address.

use crate::fixtures::agent::{Agent, value};
use crate::fixtures::cluster::Cluster;
use crate::fixtures::node::{Node, SOON, must, run, text};
use crate::fixtures::ports::free_ports;
use crate::fixtures::process::signal;
use crate::fixtures::wait::within;

/// The commands in docs/guides/operations.md that start a node.
fn documented() -> Vec<Vec<String>> {
    let page =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/guides/operations.md")).unwrap();
    let page = page.replace("\\\n", " ");
    let commands = page.lines().filter_map(|line| line.strip_prefix("seedlog "));
    let words = commands.map(|command| command.split_whitespace().map(str::to_owned).collect::<Vec<_>>());
    words.filter(|words| words[0] == "agent").collect()
}

fn has_the_record(rpc_addr: &str) -> Option<()> {
    let consumed = run(&["consume", "--timeout", "5s", "--addr", rpc_addr], b"");
    (consumed.status.success() && consumed.stdout == b"one\n").then_some(())
}

/// Writes a record as soon as all three nodes are voters.
fn write_the_record(rpc_addr: &str) {
    within(SOON, || {
        let servers = text(&run(&["cluster", "nodes", "--addr", rpc_addr], b"").stdout);
        (servers.matches(" voter ").count() == 2 && servers.contains(" leader ")).then_some(())
    });
    must(&["produce", "--addr", rpc_addr], b"one\n");
}

#[test]
fn the_documented_commands_are_safe_on_an_empty_disk() {
    let dir = tempfile::tempdir().unwrap();
    let mut commands = documented();
    assert_eq!(commands.len(), 2, "one for a single node, one for a cluster: {commands:?}");
    let cluster = commands.pop().unwrap();
    let mut alone = commands.pop().unwrap();

    // A single node has no other copy, so it begins a new log.
    let data_dir = dir.path().join("alone");
    *value(&mut alone, "--data-dir") = data_dir.display().to_string();
    let args: Vec<&str> = alone[1..].iter().map(String::as_str).collect();
    for _ in 0..2 {
        let node = Node::agent(&args, &[]);
        must(&["produce", "--addr", &node.rpc], b"one\n");
        has_the_record(&node.rpc).expect("it has one record");
        node.kill();
        std::fs::remove_dir_all(&data_dir).unwrap();
    }

    // The documented addresses, but on loopback.
    let mut nodes = ["a", "b", "c"].iter().zip(1..).map(|(name, number)| {
        let mut args: Vec<String> = cluster.iter().map(|arg| arg.replace("10.0.0.", "127.66.77.")).collect();
        *value(&mut args, "--node-name") = (*name).to_owned();
        *value(&mut args, "--bind-addr") = format!("127.66.77.{number}:8401");
        *value(&mut args, "--http-addr") = format!("127.66.77.{number}:8080");
        *value(&mut args, "--data-dir") = dir.path().join(name).display().to_string();
        Agent::start(args)
    });
    let mut first = nodes.next().unwrap();
    let _second = nodes.next().unwrap();
    let _third = nodes.next().unwrap();
    write_the_record("127.66.77.1:8400");
    first.lose_disk();
    within(SOON, || has_the_record("127.66.77.1:8400"));
}

#[test]
fn the_command_that_dev_prints_is_safe_on_an_empty_disk() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(&["--data-dir", dir.path().to_str().unwrap()]);
    let addr = cluster.text(0, "rpc_addr");
    must(&["produce", "--addr", addr], b"one\n");
    signal("-KILL", &cluster.pid(0));
    let arguments = cluster.restart_arguments(0);
    std::fs::remove_dir_all(dir.path().join("node-1")).unwrap();
    let _again = Agent::start(arguments);
    within(SOON, || has_the_record(addr));
}

#[test]
fn a_node_that_began_alone_and_knows_no_address_listens_for_the_nodes_that_joined_it() {
    let dir = tempfile::tempdir().unwrap();
    let (port, _) = free_ports();
    let first_gossip = format!("127.0.0.1:{}", port + 1);
    let start = |name: &str, port: u16, bind: &str, more: &[&str]| {
        let data_dir = dir.path().join(name);
        let rpc_port = port.to_string();
        let bind_addr = format!("{bind}:{}", port + 1);
        let args = ["agent", "--node-name", name, "--data-dir", data_dir.to_str().unwrap(), "--rpc-port", &rpc_port];
        let args = [&args[..], &["--bind-addr", &bind_addr, "--http-addr", "none"], more].concat();
        Agent::start(args.into_iter().map(str::to_owned).collect())
    };
    // The node listens on all addresses, so it must expect nodes on other machines.
    let open = ["--insecure", "--advertise-host", "127.0.0.1", "--bootstrap-expect", "a"];
    let mut first = start("a", port, "0.0.0.0", &open);
    let _second = start("b", port + 10, "127.0.0.1", &["--start-join-addrs", &first_gossip]);
    let _third = start("c", port + 20, "127.0.0.1", &["--start-join-addrs", &first_gossip]);
    let addr = format!("127.0.0.1:{port}");
    write_the_record(&addr);
    first.lose_disk();
    within(SOON, || has_the_record(&addr));
}
