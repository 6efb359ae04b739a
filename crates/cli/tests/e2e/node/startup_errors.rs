//! Starts that fail: each error names the cause, the place and what to do, and the directory stays unchanged.

use crate::fixtures::node::{Node, SOON, must, run, seedlog, text};
use crate::fixtures::process::{Process, signal};
use crate::fixtures::wait::within;
use seedlog_log::atomic_file;
use seedlog_runtime::disk::RealDisk;
use std::collections::BTreeMap;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Output;

/// All files below `root` with their contents.
fn files(root: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(root).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.insert(path.clone(), Vec::new());
            found.append(&mut files(&path));
        } else {
            found.insert(path.clone(), std::fs::read(&path).unwrap());
        }
    }
    found
}

/// The data directory of a stopped node with one record.
fn stopped(root: &Path, name: &str) -> PathBuf {
    let data = root.join(name);
    let mut node = Node::agent(&["--data-dir", data.to_str().unwrap(), "--bootstrap"], &[]);
    must(&["produce", "--addr", &node.rpc], b"a record\n");
    assert_eq!(node.terminate(), Some(0));
    data
}

fn start(data: &Path, more: &[&str]) -> Output {
    let ports: &[&str] = if more.is_empty() {
        &["--bind-addr", "127.0.0.1:0", "--rpc-port", "0", "--http-addr", "127.0.0.1:0"]
    } else {
        more
    };
    run(&[&["agent", "--bootstrap", "--data-dir", data.to_str().unwrap()], ports].concat(), b"")
}

/// Checks that the node refuses to start with this error and changes nothing.
fn refused(data: &Path, more: &[&str], wanted: &[&str]) {
    let before = files(data);
    let output = start(data, more);
    let stderr = text(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    for part in wanted {
        assert!(stderr.contains(part), "{part:?} is not in {stderr}");
    }
    assert_eq!(files(data), before, "nothing may change");
}

#[test]
fn an_empty_directory_is_not_begun_without_bootstrap() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    for exists in [false, true] {
        let output = run(&["agent", "--data-dir", data.to_str().unwrap(), "--rpc-port", "0"], b"");
        let stderr = text(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{stderr}");
        assert!(stderr.contains("holds no log, and there is no cluster to join"), "{stderr}");
        assert!(stderr.contains(data.to_str().unwrap()) && stderr.contains("--bootstrap"), "{stderr}");
        assert_eq!(data.exists(), exists, "nothing is made");
        let _ = std::fs::create_dir(&data);
        assert_eq!(files(&data), BTreeMap::new());
    }
}

#[test]
fn a_directory_of_another_format_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let data = stopped(dir.path(), "data");
    let disk = RealDisk::new();
    let identity = data.join("identity");
    let magic = *b"SLIDENT1";
    let mut body = atomic_file::read(&disk, &identity, magic).unwrap().unwrap();
    for format in [1, u32::MAX] {
        // The file begins with the format.
        body[..4].copy_from_slice(&format.to_le_bytes());
        atomic_file::replace(&disk, &identity, magic, &body).unwrap();
        let wanted = format!("{} has data format {format}, but this version of seedlog reads only ", data.display());
        refused(&data, &[], &[&wanted]);
    }
}

#[test]
fn files_of_another_node_are_not_taken_for_this_ones() {
    let dir = tempfile::tempdir().unwrap();
    let cases = ["identity", "raft/0/vote", "raft/0/00000000000000000000.store"];
    for (number, file) in cases.into_iter().enumerate() {
        let data = stopped(dir.path(), &format!("own-{number}"));
        let other = stopped(dir.path(), &format!("other-{number}"));
        std::fs::copy(other.join(file), data.join(file)).unwrap();
        // The node first compares the changed identity with the vote.
        let named = data.join(if file == "identity" { "raft/0/vote" } else { file });
        let wanted = format!("{} belongs to node ", named.display());
        refused(&data, &[], &[&wanted, ", but this directory belongs to node ", "restore the file of this node"]);
    }
    let data = dir.path().join("own-2");
    let verify = run(&["node", "verify", data.to_str().unwrap()], b"");
    assert_eq!(verify.status.code(), Some(1), "{}", text(&verify.stdout));
    assert!(text(&verify.stdout).contains("it belongs to another node"), "{}", text(&verify.stdout));
    let [one, other] = ["other-0", "other-1"].map(|name| dir.path().join(name).display().to_string());
    let compared = run(&["node", "verify", &one, "--compare", &other], b"");
    assert_eq!(compared.status.code(), Some(2), "{}", text(&compared.stdout));
    assert!(text(&compared.stderr).contains("it belongs to the cluster "), "{}", text(&compared.stderr));
    // The complete directory belongs to one node and may be moved.
    let whole = dir.path().join("other-0");
    let moved = dir.path().join("moved");
    std::fs::rename(whole, &moved).unwrap();
    let mut node = Node::agent(&["--data-dir", moved.to_str().unwrap()], &[]);
    assert_eq!(text(&must(&["consume", "--addr", &node.rpc], b"")), "a record\n");
    assert_eq!(node.terminate(), Some(0));
}

#[test]
fn a_flipped_bit_in_a_state_file_does_not_stop_a_single_node() {
    let dir = tempfile::tempdir().unwrap();
    let data = stopped(dir.path(), "data");
    let state = data.join("raft/0/00000000000000000000.state");
    let sound = std::fs::read(&state).unwrap();
    for position in [0, 9, 13, sound.len() - 1] {
        let mut damaged = sound.clone();
        damaged[position] ^= 1;
        std::fs::write(&state, &damaged).unwrap();
        let verify = run(&["node", "verify", data.to_str().unwrap()], b"");
        assert_eq!(verify.status.code(), Some(1), "{}", text(&verify.stdout));
        assert!(text(&verify.stdout).contains(state.to_str().unwrap()), "{}", text(&verify.stdout));
        let mut node = Node::agent(&["--data-dir", data.to_str().unwrap()], &[]);
        assert_eq!(text(&must(&["consume", "--addr", &node.rpc], b"")), "a record\n");
        assert_eq!(node.terminate(), Some(0));
        assert!(node.stderr().contains("rebuilt a damaged state file"), "{}", node.stderr());
        assert_eq!(std::fs::read(&state).unwrap(), sound);
    }
}

#[test]
fn a_directory_in_use_is_refused_while_its_node_continues() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let mut node = Node::agent(&["--data-dir", data.to_str().unwrap(), "--bootstrap"], &[]);
    must(&["produce", "--addr", &node.rpc], b"a record\n");
    let output = start(&data, &[]);
    assert_eq!(output.status.code(), Some(1));
    let wanted = format!("seedlog: data directory: {} is in use by another process", data.display());
    assert!(text(&output.stderr).contains(&wanted), "{}", text(&output.stderr));
    // The error names the directory even if the ports are also in use.
    let output = start(&data, &["--rpc-port", node.rpc.rsplit(':').next().unwrap(), "--http-addr", &node.http]);
    assert!(text(&output.stderr).contains(&wanted), "{}", text(&output.stderr));
    must(&["produce", "--addr", &node.rpc], b"still here\n");
    assert_eq!(node.terminate(), Some(0));
}

#[test]
fn a_place_where_no_directory_can_be_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("file");
    std::fs::write(&file, b"not a directory").unwrap();
    for data in [file.clone(), file.join("data")] {
        let output = start(&data, &[]);
        let stderr = text(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{stderr}");
        assert!(stderr.contains("data directory: ") && stderr.contains(data.to_str().unwrap()), "{stderr}");
        assert!(stderr.contains("Not a directory") || stderr.contains("File exists"), "{stderr}");
    }
    assert_eq!(std::fs::read(&file).unwrap(), b"not a directory");
    // Not even root can create a directory in /proc.
    let output = start(Path::new("/proc/seedlog"), &[]);
    let stderr = text(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    assert!(stderr.contains("cannot create the data directory /proc/seedlog"), "{stderr}");
}

#[test]
fn a_port_in_use_is_named_with_the_settings_that_chose_it() {
    let dir = tempfile::tempdir().unwrap();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let addr = taken.local_addr().unwrap();
    let port = addr.port().to_string();
    let shown = addr.to_string();
    let rpc = ["--rpc-port", &port, "--http-addr", "127.0.0.1:0"];
    let http = ["--rpc-port", "0", "--http-addr", &shown];
    let cases = [
        (rpc, format!("cannot listen on {shown} for gRPC"), "(bind-addr: default; rpc-port: flag --rpc-port)"),
        (http, format!("cannot listen on {shown} for HTTP"), "(http-addr: flag --http-addr)"),
    ];
    let data = stopped(dir.path(), "data");
    for (ports, wanted, from) in cases {
        refused(&data, &ports, &[&wanted, "choose another port", from]);
        // The node creates no files in an empty directory.
        let fresh = dir.path().join("fresh");
        assert_eq!(start(&fresh, &ports).status.code(), Some(1));
        assert!(!fresh.exists());
    }
}

#[test]
fn an_address_of_another_machine_is_told_apart() {
    let dir = tempfile::tempdir().unwrap();
    let data = stopped(dir.path(), "data");
    // An address that no machine has (RFC 5737).
    let elsewhere = ["--bind-addr", "192.0.2.1:8401", "--insecure", "--http-addr", "none"];
    let join = ["--start-join-addrs", "192.0.2.1:8401"];
    refused(
        &data,
        &[&elsewhere[..], &join].concat(),
        &["192.0.2.1:8400", "does not have this address", "bind-addr: flag --bind-addr"],
    );
}

#[test]
fn a_node_waits_for_the_name_service_and_says_so() {
    let dir = tempfile::tempdir().unwrap();
    let mut agent = seedlog(&["agent", "--bind-addr", "no-such-host.invalid:8401", "--data-dir"]);
    let mut node = Process::start("agent", agent.arg(dir.path()));
    let warning = "bind-addr no-such-host.invalid:8400 (flag --bind-addr): ";
    within(SOON, || node.log.read().contains(warning).then_some(()));
    signal("-TERM", &node.child.id().to_string());
    assert_eq!(node.child.wait().unwrap().code(), Some(0));
}

#[test]
fn a_node_that_gets_a_signal_before_it_can_leave_says_so() {
    let ports = ["--rpc-port=0", "--http-addr=none", "--leave-on-terminate"];
    for (flags, waits) in [
        (&["--bind-addr=no-such-host.invalid:8401"][..], "as soon as this name resolves"),
        (&["--bind-addr=127.0.0.1:0", "--start-join-addrs=127.0.0.1:1"], "belongs to no cluster yet"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let mut agent = seedlog(&["agent", "--data-dir"]);
        let mut node = Process::start("agent", agent.arg(dir.path()).args(ports).args(flags));
        within(SOON, || node.log.read().contains(waits).then_some(()));
        signal("-TERM", &node.child.id().to_string());
        assert_eq!(node.child.wait().unwrap().code(), Some(1));
        assert!(node.log.read().contains("may still be a member"), "{}", node.log.read());
    }
}

#[test]
fn a_segment_that_is_too_large_for_the_memory_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let data = stopped(dir.path(), "data");
    let store = files(&data).into_keys().find(|path| path.extension().is_some_and(|it| it == "store")).unwrap();
    std::fs::File::options().write(true).open(&store).unwrap().set_len(100_000_000).unwrap();
    let args = ["--memory=200MiB", "--bind-addr=127.0.0.1:0", "--rpc-port=0", "--http-addr=none"];
    refused(&data, &args, &[".store has 100000000 bytes", "of the node's memory (83886080 bytes)"]);
}
