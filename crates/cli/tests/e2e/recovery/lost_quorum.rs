//! The drill for a lost majority: two of three nodes are gone for good, and the third founds a new cluster.

use crate::fixtures::agent::Agent;
use crate::fixtures::node::{SOON, must, run, seedlog, text};
use crate::fixtures::wait::within;
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

const NAMES: [&str; 3] = ["a", "b", "c"];

fn host(number: usize) -> String {
    format!("127.66.78.{}", number + 1)
}

fn rpc(number: usize) -> String {
    format!("{}:8400", host(number))
}

/// Starts a node as docs/guides/operations.md does, with the data directory `dir`.
fn start(number: usize, dir: &Path) -> Agent {
    let joined: Vec<String> = (0..3).map(|number| format!("{}:8401", host(number))).collect();
    let args = [
        ["--data-dir", dir.to_str().unwrap()],
        ["--node-name", NAMES[number]],
        ["--bind-addr", &format!("{}:8401", host(number))],
        ["--http-addr", "none"],
        ["--bootstrap-expect", "a,b,c"],
        ["--start-join-addrs", &joined.join(",")],
    ];
    Agent::start([&["agent"], &args.concat()[..]].concat().into_iter().map(str::to_owned).collect())
}

fn json(args: &[&str]) -> Option<Value> {
    serde_json::from_slice(&run(&[args, &["--output", "json"]].concat(), b"").stdout).ok()
}

/// The number of the leader, once the cluster has one and three voters.
fn leader_of_three(asked: usize) -> usize {
    let servers = within(SOON, || {
        let servers = json(&["cluster", "nodes", "--addr", &rpc(asked)])?.as_array()?.clone();
        let count = |role: &str| servers.iter().filter(|server| server["role"] == role).count();
        ((count("leader"), count("voter")) == (1, 2)).then_some(servers)
    });
    let leader = servers.iter().find(|server| server["role"] == "leader").unwrap();
    NAMES.iter().position(|name| leader["name"] == *name).unwrap()
}

/// The records that this node has, in all topics.
fn kept_records(number: usize) -> Option<u64> {
    let status = json(&["status", "--addr", &rpc(number)])?;
    status["members"].as_array()?.iter().find(|member| member["name"] == NAMES[number])?["kept_records"].as_u64()
}

/// The content of all files below `dir`.
fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        if entry.is_dir() {
            found.extend(files(&entry));
        } else {
            found.insert(entry.clone(), std::fs::read(&entry).unwrap());
        }
    }
    found
}

fn line(number: u64) -> String {
    format!("line {number}\n")
}

#[test]
fn after_a_lost_majority_the_last_node_founds_a_cluster_with_every_record_that_it_acknowledged() {
    let dir = tempfile::tempdir().unwrap();
    let data_dir = |name: &str| dir.path().join(name);
    let mut nodes: Vec<Option<Agent>> = (0..3).map(|number| Some(start(number, &data_dir(NAMES[number])))).collect();
    let leader = leader_of_three(0);
    let lost = (leader + 1) % 3;
    let last = (leader + 2) % 3;

    let addrs = (0..3).map(rpc).collect::<Vec<_>>().join(",");
    let import = |lines: &str| {
        let file = dir.path().join("lines");
        std::fs::write(&file, lines).unwrap();
        must(&["produce", "-t", "import", "--resume", file.to_str().unwrap(), "--addr", &addrs], b"");
        assert_eq!(text(&must(&["consume", "-t", "import", "--addr", &addrs], b"")), lines);
    };
    import("before\n");

    // The load continues until the cluster is gone.
    let produce = ["produce", "--timeout", "2s", "--output", "json", "--addr", &addrs];
    let mut producer =
        seedlog(&produce).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut input = producer.stdin.take().unwrap();
    let feeding = std::thread::spawn(move || {
        let fed = (0..).take_while(|number| {
            std::thread::sleep(Duration::from_micros(200));
            input.write_all(line(*number).as_bytes()).is_ok()
        });
        fed.count() as u64
    });
    let some_more = |than: u64| within(SOON, || kept_records(last).filter(|next| *next > than + 200));
    let before = some_more(0);
    nodes[lost].take().unwrap().lose();
    // From now on, a majority is the leader and the last node.
    some_more(before);
    nodes[leader].take().unwrap().lose();
    let produced = producer.wait_with_output().unwrap();
    let lines = feeding.join().unwrap();
    assert_ne!(produced.status.code(), Some(0));
    let acked = serde_json::from_slice::<Value>(&produced.stdout).unwrap()["acked"].as_u64().unwrap();
    assert!(acked > before && acked <= lines, "{acked} of {lines}");

    let old = data_dir(NAMES[last]);
    let new = data_dir("new");
    let recover = ["cluster", "recover", "--from", old.to_str().unwrap(), new.to_str().unwrap()];
    let refused = run(&[&recover[..], &["--yes"]].concat(), b"");
    assert_eq!(refused.status.code(), Some(2));
    assert!(text(&refused.stderr).contains("it is in use by a running node: stop the node first"), "{refused:?}");
    nodes[last].take().unwrap().lose();
    let kept = files(&old);
    let around = run(&[&recover[..4], &[old.parent().unwrap().to_str().unwrap(), "--yes"]].concat(), b"");
    assert!(text(&around.stderr).contains("is not empty"), "{around:?}");
    let asked = run(&recover, b"yes\n");
    assert_eq!((asked.status.code(), new.exists()), (Some(2), false), "it asks on a terminal only");
    assert!(text(&asked.stderr).contains("to skip the confirmation prompt, use --yes"), "{asked:?}");
    let recovered = run(&[&recover[..], &["--yes", "--output", "json"]].concat(), b"");
    let said = text(&recovered.stderr);
    let shown = serde_json::from_slice::<Value>(&recovered.stdout).unwrap();
    let next = shown["survivor"]["topics"][0]["partitions"][0]["next_offset"].as_u64().unwrap();
    assert!(next >= acked, "{acked} records acknowledged, and {shown}");
    assert!(said.contains(&format!("default  0          0..{next}\nimport   0          0..1\n")), "{said}");
    assert!(said.contains("LOST: later records and topic changes, if there were any."), "{said}");
    assert_eq!(files(&old), kept, "the old directory is unchanged");
    assert_eq!(run(&[&recover[..], &["--yes"]].concat(), b"").status.code(), Some(2), "the new one is taken");

    // The other two nodes start with empty disks, and the producers send what the new cluster lacks.
    nodes[last] = Some(start(last, &new));
    for number in [leader, lost] {
        nodes[number] = Some(start(number, &data_dir(&format!("{}-again", NAMES[number]))));
    }
    assert_eq!(leader_of_three(leader), last);
    let input: String = (0..lines).map(line).collect();
    must(&["produce", "--addr", &addrs], (next..lines).map(line).collect::<String>().as_bytes());
    import("before\nafter\n");
    for (number, name) in NAMES.iter().enumerate() {
        let consumed = within(SOON, || {
            let consumed = must(&["consume", "--addr", &rpc(number)], b"");
            (consumed.len() == input.len()).then_some(consumed)
        });
        assert!(consumed == input.as_bytes(), "{name} has other records, or in another order");
    }
}
