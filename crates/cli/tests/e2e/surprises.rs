//! No command or request destroys what it does not name, and the exit code says what has happened.

use crate::cluster::within;
use crate::node::{Node, SOON, must, run, seedlog, text};
use crate::preloaded::json_of;
use serde_json::{Value, json};
use std::io::Read as _;
use std::os::unix::process::CommandExt as _;
use std::process::Stdio;

#[test]
fn without_a_terminal_nothing_is_deleted_without_yes() {
    let node = Node::start_with(&[]);
    must(&["produce", "--addr", &node.rpc], b"a\nb\n");
    let limits = json_of(&node, &["topic", "set", "default", "--max-age", "7d"]);
    for (args, amount) in [
        (&["topic", "trim", "default", "2"][..], "to delete 2 of the "),
        (&["topic", "set", "default", "--max-bytes", "10"], "to delete the oldest records, up to about "),
        (&["topic", "set", "default", "--max-age", "1s"], "to delete the records older than 1s (at most 2 records)"),
    ] {
        let refused = run(&[args, &["--addr", &node.rpc]].concat(), b"n\n");
        let stderr = text(&refused.stderr);
        assert!(refused.status.code() == Some(2) && stderr.contains(amount) && stderr.contains("--yes"), "{stderr}");
    }
    let log = json_of(&node, &["topic", "describe", "default"]);
    assert_eq!((&log["records"], &log["retention"]), (&json!(2), &limits["retention"]));
}

#[test]
fn a_request_keeps_the_settings_that_it_leaves_out() {
    let node = Node::start_with(&[]);
    for (change, wanted) in [
        (json!({"fencing_token": 1, "token_required": true}), json!([1, true, 0, 0])),
        (json!({"fencing_token": 2}), json!([2, true, 0, 0])),
        (json!({"age_ms_max": 60_000}), json!([2, true, 60_000, 0])),
        (json!({"bytes_max": 9}), json!([2, true, 60_000, 9])),
        (json!({"age_ms_max": 0}), json!([2, true, 0, 9])),
    ] {
        let topic: Value =
            serde_json::from_str(&node.curl("PATCH", "/v1/topics/default", &change.to_string()).body).unwrap();
        let settings = ["fencing_token", "token_required", "age_ms_max", "bytes_max"].map(|name| &topic[name]);
        assert_eq!(json!(settings), wanted, "after {change}");
    }
}

#[test]
fn a_change_succeeds_although_its_result_cannot_be_printed_and_a_question_fails() {
    let node = Node::start_with(&[]);
    for (args, code, said) in [
        (&["produce", "-m", "a"][..], 0, "1 record acknowledged"),
        (&["topic", "trim", "default", "1", "--yes"], 0, "the first offset is 1"),
        (&["topic", "describe", "default"], 1, "cannot write to stdout"),
    ] {
        let full = std::fs::File::create("/dev/full").unwrap();
        let output = seedlog(args).args(["--addr", &node.rpc]).stdout(full).output().unwrap();
        assert!(output.status.code() == Some(code) && text(&output.stderr).contains(said), "{output:?}");
    }
}

#[test]
fn a_reader_whose_records_were_trimmed_is_told_an_offset_that_exists() {
    let node = Node::start_with(&[]);
    // More than the buffers between the node and the reader take.
    must(&["produce", "--addr", &node.rpc], format!("{}\n", "x".repeat(500_000)).repeat(80).as_bytes());
    let mut consume = seedlog(&["consume", "--addr", &node.rpc]);
    let mut reader = consume.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    reader.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    json_of(&node, &["topic", "trim", "default", "79", "--yes"]);
    let stderr = text(&reader.wait_with_output().unwrap().stderr);
    assert!(stderr.contains("..79 were trimmed, and `--from 79` continues"), "{stderr}");
}

#[test]
fn a_reader_of_several_partitions_notices_a_trim_and_another_history_before_a_later_one() {
    let dir = tempfile::tempdir().unwrap();
    let [data, copy] = ["data", "copy"].map(|name| dir.path().join(name).display().to_string());
    let port = crate::cluster::free_ports().0.to_string();
    let start = |data_dir: &str| Node::start_with(&["--data-dir", data_dir, "--rpc-port", &port]);
    let mut node = start(&data);
    let rpc = node.rpc.clone();
    json_of(&node, &["topic", "create", "t", "--partitions=2"]);
    must(&["produce", "-tt", "-p1", "--addr", &rpc], b"a\nb\nc\n");
    assert_eq!(node.terminate(), Some(0));
    assert!(std::process::Command::new("cp").args(["-r", &data, &copy]).status().unwrap().success());
    let node = start(&data);
    // The reader has this record whole, and waits for its stdout.
    must(&["produce", "-tt", "-p0", "--addr", &rpc], "x".repeat(500_000).as_bytes());
    let begin = || {
        let mut consume = seedlog(&["consume", "-tt", "--timeout=30s", "--addr", &rpc]);
        let mut reader = consume.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        reader.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        reader
    };
    let (first, second) = (begin(), begin());

    json_of(&node, &["topic", "trim", "t", "2", "-p1", "--yes"]);
    let output = first.wait_with_output().unwrap();
    let stderr = text(&output.stderr);
    assert!(output.status.success() && output.stdout.ends_with(b"x\nc\n"), "{stderr}");
    assert!(stderr.contains("offsets 0..2 were deleted"), "{stderr}");

    node.kill();
    let _node = start(&copy);
    let output = second.wait_with_output().unwrap();
    assert!(output.status.code() == Some(1) && output.stdout.ends_with(b"x\n"), "{}", text(&output.stderr));
}

#[test]
fn a_tail_of_many_partitions_notices_a_trim_of_one_that_it_has_not_begun() {
    let node = Node::start_with(&[]);
    json_of(&node, &["topic", "create", "t", "--partitions=40"]);
    for partition in 0..40 {
        let lines = format!("{}\nlast\n", "x".repeat(100_000));
        must(&["produce", "-tt", &format!("-p{partition}"), "--addr", &node.rpc], lines.as_bytes());
    }
    let readers = ["earliest", "-1h"].map(|from| {
        let mut consume = seedlog(&["consume", "-tt", "-f", "-n79", "--from", from, "--addr", &node.rpc]);
        let mut reader = consume.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        reader.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        reader
    });
    json_of(&node, &["topic", "trim", "t", "1", "-p39", "--yes"]);
    for (reader, said) in readers.into_iter().zip(["offsets 0..1 were deleted", "the records 0..1 were trimmed"]) {
        let stderr = text(&reader.wait_with_output().unwrap().stderr);
        assert!(stderr.contains(said), "{stderr}");
    }
}

#[test]
fn a_closed_stdin_is_no_empty_input() {
    let node = Node::start_with(&[]);
    for args in [&["produce"][..], &["produce", "--whole"]] {
        let mut closed = seedlog(args);
        // SAFETY: the child only closes a descriptor.
        unsafe { closed.args(["--addr", &node.rpc]).pre_exec(|| (libc::close(libc::STDIN_FILENO), Ok(())).1) };
        assert_eq!(closed.output().unwrap().status.code(), Some(1), "{args:?}");
    }
    assert_eq!(json_of(&node, &["topic", "describe", "default"])["records"], 0);
}

#[test]
fn a_node_keeps_the_files_of_others_and_its_directory_takes_no_backup() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("reserve"), "mine").unwrap();
    let node = Node::start(dir.path());
    must(&["produce", "-m", "a", "--addr", &node.rpc], b"");
    assert_eq!(std::fs::read(dir.path().join("reserve")).unwrap(), b"mine");
    let refused = run(&["backup", "create", dir.path().to_str().unwrap(), "--addr", &node.rpc], b"");
    assert!(text(&refused.stderr).contains("is the data directory of a node"), "{refused:?}");
}

#[test]
fn a_debug_bundle_replaces_no_file() {
    let node = Node::start_with(&[]);
    let identity = node.data_dir.join("identity");
    let output = run(&["debug", "bundle", identity.to_str().unwrap(), "--addr", &node.rpc], b"");
    assert!(text(&output.stderr).contains("already exists"), "{output:?}");
    // The node itself writes the file once more, soon after its first start.
    assert!(std::fs::read(&identity).unwrap().starts_with(b"SLIDENT"));
}

#[test]
fn scrub_doctor_and_status_name_a_damaged_small_file_of_a_running_node() {
    let node = Node::start_with(&[]);
    let said = |command: &[&str]| {
        let output = run(&[command, &["--addr", &node.rpc]].concat(), b"");
        (!output.status.success()).then(|| text(&[output.stdout, output.stderr].concat()))
    };
    assert_eq!(said(&["node", "scrub"]), None);
    for (file, is_removed) in [("groups/0/vote", true), ("groups/0/start", false), ("identity", true)] {
        let path = node.data_dir.join(file);
        if is_removed { std::fs::remove_file(path) } else { std::fs::write(path, "damaged") }.unwrap();
        for command in [&["node", "scrub"][..], &["doctor"]] {
            assert!(said(command).is_some_and(|said| said.contains(file)), "{command:?}, {file}");
        }
        crate::cluster::within(crate::node::SOON, || said(&["status"]).filter(|said| said.contains(file)));
    }
}

#[test]
fn a_node_whose_index_is_truncated_says_why_it_stops_and_loses_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Node::start(dir.path());
    must(&["produce", "--addr", &node.rpc], b"kept\n");
    std::fs::write(dir.path().join("groups/0/00000000000000000000.index"), "").unwrap();
    run(&["consume", "--addr", &node.rpc], b"");
    assert_eq!(node.wait(), Some(1));
    assert!(node.stderr().contains("has truncated an .index file"), "{}", node.stderr());
    let node = Node::start(dir.path());
    assert_eq!(must(&["consume", "--addr", &node.rpc], b""), b"kept\n");
}

#[test]
fn a_bundle_without_the_data_of_any_node_is_no_success() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("bundle");
    let output = run(&["debug", "bundle", file.to_str().unwrap(), "--addr", "127.0.0.1:1"], b"");
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(std::fs::read_to_string(file).unwrap().contains("127.0.0.1:1"));
}

#[test]
fn a_renewal_names_the_hosts_that_it_drops() {
    let dir = tempfile::tempdir().unwrap();
    let certs = dir.path().to_str().unwrap();
    must(&["certs", "init", certs, "--host", "a.example,b.example,10.0.0.1"], b"");
    let said = text(&run(&["certs", "issue", certs, "server", "--force", "--host", "b.example"], b"").stderr);
    assert!(said.contains("a.example") && said.contains("10.0.0.1") && !said.contains("b.example"), "{said}");
}

#[test]
fn a_node_logs_where_a_partition_ended_at_its_trim() {
    let node = Node::start_with(&[]);
    must(&["produce", "--addr", &node.rpc], b"a\nb\nc\n");
    must(&["topic", "trim", "default", "2", "--yes", "--addr", &node.rpc], b"");
    within(SOON, || node.stderr().contains("partition=0 first_offset=2 next_offset=3").then_some(()));
}
