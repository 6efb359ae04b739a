//! `seedlog dev --nodes 3`: a cluster of processes. The tests kill its leader.

use crate::fixtures::cluster::Cluster;
use crate::fixtures::node::{Node, SOON, members, must, run, seedlog, text};
use crate::fixtures::ports::free_ports;
use crate::fixtures::process::signal;
use crate::fixtures::wait::within;
use serde_json::{Value, json};
use std::io::Write;
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::{Duration, Instant};

/// The number of worker threads for each of three nodes, unless the environment sets it.
fn share_of_processors() -> Option<String> {
    let share = std::thread::available_parallelism().unwrap().get() / 3;
    std::env::var("TOKIO_WORKER_THREADS").ok().or_else(|| Some(share.max(1).to_string()))
}

#[test]
fn three_nodes_are_one_log_and_writes_continue_when_the_leader_is_killed() {
    let mut cluster = Cluster::start(&[]);
    let dir = PathBuf::from(cluster.ready["data_dir"].as_str().unwrap());
    for number in 0..3 {
        assert_eq!(cluster.threads(number), share_of_processors());
        assert_eq!(cluster.produce(number, ["YQ==", "Yg==", "Yw=="][number]), Some(number as u64));
        assert_eq!(cluster.consume((number + 1) % 3, number as u64), ["YQ==", "Yg==", "Yw=="][number]);
    }
    let leader = cluster.ready["leader"].as_str().unwrap().to_owned();
    for number in 0..3 {
        let servers = cluster.servers(number);
        let mut names: Vec<&str> = servers.iter().map(|server| server["name"].as_str().unwrap()).collect();
        names.sort_unstable();
        assert_eq!(names, ["node-1", "node-2", "node-3"]);
        assert_eq!(cluster.leaders(number), [leader.as_str()]);
        assert!(servers.iter().all(|server| server["lag"].is_u64()), "asked node {number}: {servers:?}");
    }

    let killed = cluster.number(&leader);
    signal("-KILL", &cluster.pid(killed));
    let one = (killed + 1) % 3;
    let other = (killed + 2) % 3;
    let offset = within(Duration::from_secs(20), || cluster.produce(one, "ZA=="));
    assert_eq!(cluster.consume(other, offset), "ZA==");
    for (offset, value) in ["YQ==", "Yg==", "Yw=="].into_iter().enumerate() {
        assert_eq!(cluster.consume(other, offset as u64), value);
    }
    let successors = cluster.leaders(one);
    assert!(successors.len() == 1 && successors[0] != leader, "{successors:?} after {leader}");

    // The health check of the container image succeeds while another node is down.
    must(&["node", "ping", "--addr", cluster.text(one, "rpc_addr")], b"");
    let status = run(&["status", "--addr", cluster.text(one, "rpc_addr")], b"");
    assert_eq!(status.status.code(), Some(1));
    let status = text(&status.stdout);
    let verdict = status.lines().next().unwrap();
    assert!(verdict.starts_with("The cluster has a problem: ") && verdict.contains("2 of 3 nodes ready"), "{status}");
    let states: Vec<bool> = status.lines().skip(3).map(|row| row.contains("  unreachable (gossip: ")).collect();
    assert_eq!(states.iter().filter(|is_unreachable| **is_unreachable).count(), 1, "{status}");
    assert!(status.lines().any(|row| row.contains(&leader) && row.contains("unreachable")), "{status}");

    // Transfer the leadership between the two remaining nodes: by name, and through the follower.
    let now = cluster.number(&successors[0]);
    let next = if now == one { other } else { one };
    let name = cluster.text(next, "name").to_owned();
    let handed = text(&must(&["cluster", "transfer-leader", &name, "--addr", cluster.text(next, "rpc_addr")], b""));
    assert!(handed.ends_with(&format!(" ({name}) is now the leader\n")), "{handed}");
    within(SOON, || (cluster.leaders(now) == [name.as_str()]).then_some(()));

    let leads = format!("\n{name} is now the leader\n");
    let said = within(SOON, || Some(cluster.stderr()).filter(|said| said.contains(&leads)));
    let ended = format!("{leader} exited (signal 9), the other nodes keep running; to restart it:\n  seedlog agent ");
    assert!(said.contains(&ended), "{said}");
    assert!((1..=3).all(|number| said.contains(&format!("\nnode-{number} | "))), "{said}");
    assert_eq!(cluster.terminate(), Some(0), "{}", cluster.stderr());
    assert!(!dir.exists(), "a temporary directory goes");
}

#[test]
fn a_cluster_that_was_stopped_starts_again_with_its_records_and_one_that_is_removed_is_sent_no_more() {
    let dir = tempfile::tempdir().unwrap();
    // The commands below do not outlast an election, which a pause on a busy machine would cause with a short heartbeat.
    let data_dir = ["--data-dir", dir.path().to_str().unwrap(), "--heartbeat-ms=1000"];
    let mut cluster = Cluster::start(&data_dir);
    assert_eq!(cluster.produce(1, "YQ=="), Some(0));
    let ids = |cluster: &Cluster| {
        let mut ids: Vec<String> = cluster.servers(0).iter().map(|server| server["id"].to_string()).collect();
        ids.sort();
        ids
    };
    let before = ids(&cluster);
    assert_eq!(cluster.terminate(), Some(0), "{}", cluster.stderr());
    let alone = run(&[&["dev"], &data_dir[..]].concat(), b"");
    assert_eq!(alone.status.code(), Some(2));
    assert!(text(&alone.stderr).contains("was made with --nodes 3"), "{}", text(&alone.stderr));

    // The nodes keep their identities even with other ports.
    let mut cluster = Cluster::start(&data_dir);
    assert_eq!((cluster.consume(2, 0), ids(&cluster)), ("YQ==".to_owned(), before));
    let gone = cluster.number(&cluster.leaders(0)[0]);
    let one = (gone + 1) % 3;
    let other = (gone + 2) % 3;
    let first =
        run(&["cluster", "remove", "--yes", cluster.text(gone, "name"), "--addr", cluster.text(one, "rpc_addr")], b"");
    assert!(first.status.success() && text(&first.stderr).contains("has 2 voters now"), "{first:?}");
    let offset = within(SOON, || cluster.produce(one, "Yg=="));
    assert_eq!(cluster.consume(other, offset), "Yg==");
    within(SOON, || (cluster.servers(one).len() == 2 && cluster.leaders(one).len() == 1).then_some(()));
    let again =
        run(&["cluster", "remove", "--yes", cluster.text(gone, "name"), "--addr", cluster.text(one, "rpc_addr")], b"");
    assert_eq!(again.status.code(), Some(1));
    assert!(text(&again.stderr).contains("no node has the id or the name"), "{}", text(&again.stderr));

    // The removed node still runs as a non-member, and then replaces another node.
    let gone_name = cluster.text(gone, "name");
    let one_name = cluster.text(one, "name");
    let other_name = cluster.text(other, "name");
    let addr = ["--addr", cluster.text(one, "rpc_addr")];
    // A node that is just replaced may be missing for a moment.
    let member = |name: &str| members(addr[1]).into_iter().find(|member| member["name"] == name).unwrap_or_default();
    let removed = member(gone_name);
    assert_eq!((&removed["role"], &removed["gossip"]["liveness"]), (&json!("non-member"), &json!("alive")));
    for (args, wanted) in [
        ([gone_name, one_name], "there is no node"),
        ([one_name, other_name], "is already a voter"),
        (["node-9", gone_name], "no node has the id or the name \"node-9\""),
        ([one_name, "00000000000000ff"], "there is no node 00000000000000ff in this cluster"),
    ] {
        let refused = run(&[&["cluster", "replace"], &args[..], &addr[..]].concat(), b"");
        assert_eq!(refused.status.code(), Some(1), "{args:?}");
        assert!(text(&refused.stderr).contains(wanted), "{args:?}: {}", text(&refused.stderr));
    }
    let replaced = text(&must(&[&["cluster", "replace", other_name, gone_name], &addr[..]].concat(), b""));
    assert!(replaced.contains(&format!("({gone_name}) replaces ")), "{replaced}");
    within(SOON, || {
        (member(other_name)["role"] == "non-member" && member(gone_name)["role"] != "non-member").then_some(())
    });
    let offset = within(SOON, || cluster.produce(gone, "Yw=="));
    assert_eq!(cluster.consume(one, offset), "Yw==");
    assert_eq!(cluster.terminate(), Some(0), "{}", cluster.stderr());
}

#[test]
fn a_node_that_cannot_start_ends_them_all_and_is_named() {
    let (rpc_port, http_port) = free_ports();
    let _taken = TcpListener::bind(("127.0.0.1", rpc_port + 10)).unwrap();
    let rpc = rpc_port.to_string();
    let http = format!("127.0.0.1:{http_port}");
    let output = run(&["dev", "--nodes", "3", "--rpc-port", &rpc, "--http-addr", &http], b"");
    let said = text(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{said}");
    assert!(said.contains("node-2 exited unexpectedly (exit code "), "{said}");
    assert!(said.contains(&format!("node-2 | seedlog: cannot listen on 127.0.0.1:{}", rpc_port + 10)), "{said}");
    let refused = run(&["dev", "--nodes", "3", "--rpc-port", "65520"], b"");
    assert_eq!(refused.status.code(), Some(2));
    assert!(text(&refused.stderr).contains("port 65540; the limit is 65535"), "{}", text(&refused.stderr));
    assert_eq!(run(&["dev", "--nodes", "2"], b"").status.code(), Some(2));
    let dir = tempfile::tempdir().unwrap();
    let data_dir = ["--data-dir", dir.path().to_str().unwrap()];
    drop(Node::start_with(&data_dir));
    let several = run(&[&["dev", "--nodes", "3"], &data_dir[..]].concat(), b"");
    assert_eq!(several.status.code(), Some(2));
    assert!(text(&several.stderr).contains("was made with --nodes 1"), "{}", text(&several.stderr));
}

#[test]
fn commands_that_know_several_addresses_continue_when_the_leader_is_killed_and_give_up_without_a_majority() {
    const LINES: usize = 20_000;
    let cluster = Cluster::start(&[]);
    let addrs: Vec<&str> = (0..3).map(|number| cluster.text(number, "rpc_addr")).collect();
    let addr = ["--addr", &addrs.join(",")];
    let lines: Vec<String> = (0..LINES).map(|number| format!("line {number}\n")).collect();

    let mut producer = seedlog(&[&["produce", "--output", "json"], &addr[..]].concat())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let follower = seedlog(&[&["consume", "--follow", "-n", &LINES.to_string()], &addr[..]].concat())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = producer.stdin.take().unwrap();
    let fed = lines.clone();
    let (killed, is_killed) = std::sync::mpsc::channel();
    let feeding = std::thread::spawn(move || {
        let (before, after) = fed.split_at(LINES * 3 / 4);
        for some in before.chunks(100) {
            input.write_all(some.concat().as_bytes()).unwrap();
            // Slow enough that the leader is usually killed while it has lines to answer.
            std::thread::sleep(Duration::from_millis(10));
        }
        is_killed.recv().unwrap();
        input.write_all(after.concat().as_bytes()).unwrap();
    });
    let there = || {
        let described = must(&[&["topic", "describe", "default", "--output", "json"], &addr[..]].concat(), b"");
        serde_json::from_slice::<Value>(&described).unwrap()["records"].as_u64().unwrap()
    };
    within(SOON, || (there() > LINES as u64 / 10).then_some(()));
    let leader = cluster.number(&cluster.leaders(0)[0]);
    signal("-KILL", &cluster.pid(leader));
    killed.send(()).unwrap();

    feeding.join().unwrap();
    let output = producer.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    let summary: Value = serde_json::from_slice(&output.stdout).unwrap();
    let last = LINES - 1;
    let wanted = json!({
        "acked": LINES, "first_offset": 0, "last_offset": last, "partitions": [0],
        "repeated": 0, "not_written": 0, "unknown": 0,
    });
    assert_eq!(summary, wanted);
    let followed = follower.wait_with_output().unwrap();
    assert_eq!(followed.status.code(), Some(0), "{}", text(&followed.stderr));
    assert!(followed.stdout == lines.concat().as_bytes(), "{} bytes of others were followed", followed.stdout.len());
    let listed = text(&must(&[&["cluster", "nodes"], &addr[..]].concat(), b""));
    assert!(listed.contains(" leader "), "{listed}");

    let next = cluster.number(&cluster.leaders((leader + 1) % 3)[0]);
    signal("-KILL", &cluster.pid(next));
    let asked = Instant::now();
    let refused = run(&[&["produce", "--timeout", "2s"], &addr[..]].concat(), b"one too many\n");
    assert!(matches!(refused.status.code(), Some(1 | 3)), "{}", text(&refused.stderr));
    assert!(asked.elapsed() < SOON / 2, "{:?}", asked.elapsed());
    signal("-KILL", &cluster.pid((0..3).find(|number| ![leader, next].contains(number)).unwrap()));
    // A node that is being killed may still accept a connection for a moment.
    within(SOON, || {
        let without_servers = run(&[&["consume"], &addr[..]].concat(), b"");
        let said = text(&without_servers.stderr);
        assert_eq!(without_servers.status.code(), Some(1), "{said}");
        let named = |addr: &&str| said.contains(&format!("\n  cannot reach {addr}"));
        addrs.iter().all(named).then_some(())
    });
}
