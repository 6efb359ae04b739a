//! How a node starts and stops, and its errors when it cannot.

use crate::fixtures::node::{Node, SOON, must, run, seedlog, text};
use crate::fixtures::preloaded::compile;
use crate::fixtures::process::signal;
use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

#[test]
fn sigterm_ends_a_node_with_0_although_a_client_follows_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let mut node = Node::start(&data);
    must(&["produce", "--addr", &node.rpc], b"kept\n");
    let mut follower = seedlog(&["consume", "--follow", "--addr", &node.rpc])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut line = String::new();
    BufReader::new(follower.stdout.take().unwrap()).read_line(&mut line).unwrap();
    assert_eq!(line, "kept\n");

    let asked = Instant::now();
    assert_eq!(node.terminate(), Some(0), "{}", node.stderr());
    assert!(asked.elapsed() < SOON / 2, "a follower must not hold it: {:?}", asked.elapsed());
    let mut stderr = String::new();
    follower.stderr.take().unwrap().read_to_string(&mut stderr).unwrap();
    assert_eq!(follower.wait().unwrap().code(), Some(1));
    assert!(stderr.contains("shutting down") && stderr.contains("--from 1"), "{stderr}");

    let node = Node::start(&data);
    assert_eq!(text(&must(&["consume", "--addr", &node.rpc], b"")), "kept\n");
}

#[test]
fn a_temporary_directory_is_removed_at_exit() {
    let mut node = Node::start_with(&[]);
    assert!(node.data_dir.join("raft").is_dir());
    // A closed terminal sends this signal.
    signal("-HUP", &node.pid().to_string());
    assert_eq!(node.wait(), Some(0));
    assert!(!node.data_dir.exists());
}

#[test]
fn consume_with_follow_prints_new_records_and_ends_quietly_with_its_reader() {
    let node = Node::start_with(&[]);
    let mut follower = seedlog(&["consume", "--follow", "--from", "latest", "--addr", &node.rpc])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut output = BufReader::new(follower.stdout.take().unwrap());
    // The node decides what `latest` is when the request arrives, so append records until one is printed.
    let arrived = std::thread::spawn(move || {
        let mut line = String::new();
        output.read_line(&mut line).unwrap();
        line
        // The end of the thread closes its end of the pipe.
    });
    while !arrived.is_finished() {
        must(&["produce", "--addr", &node.rpc], b"news\n");
    }
    assert_eq!(arrived.join().unwrap(), "news\n");
    // The command notices the closed pipe when it writes.
    let started = Instant::now();
    while follower.try_wait().unwrap().is_none() {
        assert!(started.elapsed() < SOON, "it continues without a reader");
        must(&["produce", "--addr", &node.rpc], b"news\n");
    }
    let mut stderr = String::new();
    follower.stderr.take().unwrap().read_to_string(&mut stderr).unwrap();
    assert_eq!((follower.wait().unwrap().code(), stderr.as_str()), (Some(0), ""));
}

#[test]
fn a_second_process_on_a_directory_is_refused_and_the_first_does_not_notice() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let node = Node::start(&data);
    let shown = data.to_str().unwrap();
    let second = run(&["dev", "--data-dir", shown, "--rpc-port", "0", "--http-addr", "127.0.0.1:0"], b"");
    assert_eq!(second.status.code(), Some(1));
    let what = format!("seedlog: data directory: {shown} is in use by another process");
    assert_eq!(text(&second.stderr), format!("{what}: stop that process, or use another directory\n"));
    let verify = run(&["node", "verify", shown], b"");
    assert_eq!(verify.status.code(), Some(2));
    assert!(text(&verify.stderr).contains("it is in use by a running node"), "{}", text(&verify.stderr));
    must(&["produce", "--addr", &node.rpc], b"still here\n");
}

#[test]
fn a_port_in_use_is_named_with_a_way_to_fix_it() {
    let node = Node::start_with(&[]);
    let rpc_port = node.rpc.rsplit(':').next().unwrap();
    let cases = [
        (["--rpc-port", rpc_port, "--http-addr", "127.0.0.1:0"], format!("{} for gRPC", node.rpc)),
        (["--rpc-port", "0", "--http-addr", node.http.as_str()], format!("{} for HTTP", node.http)),
    ];
    for (args, wanted) in cases {
        let refused = run(&[&["dev"], &args[..]].concat(), b"");
        let stderr = text(&refused.stderr);
        assert_eq!(refused.status.code(), Some(1), "{stderr}");
        assert!(stderr.contains(&format!("cannot listen on {wanted}")), "{stderr}");
        assert!(stderr.contains("choose another port"), "{stderr}");
    }
}

#[test]
fn verify_finds_a_flipped_byte_and_the_node_refuses_to_start_on_it() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let shown = data.to_str().unwrap();
    let mut node = Node::start(&data);
    // Append without pauses. After a pause the node writes a seal, and then no batch follows directly after the damage
    // to show where the damage ends.
    for round in 0..20 {
        let record = serde_json::json!({ "record": { "value_text": format!("record {round} {}", "x".repeat(100)) } });
        assert_eq!(node.curl("POST", "/v1/topics/default/records", &record.to_string()).status, 200);
    }
    assert_eq!(node.terminate(), Some(0));
    let sound = run(&["node", "verify", shown], b"");
    assert_eq!(sound.status.code(), Some(0), "{}", text(&sound.stderr));
    assert!(text(&sound.stdout).contains(", 20 records,"), "{}", text(&sound.stdout));

    // No node uses a copy, so the lock file may be missing.
    let copy = dir.path().join("copy");
    assert!(Command::new("cp").arg("-r").args([&data, &copy]).status().unwrap().success());
    std::fs::remove_file(copy.join("lock")).unwrap();
    assert_eq!(
        text(&must(&["node", "verify", copy.to_str().unwrap()], b"")),
        text(&sound.stdout).replace(shown, copy.to_str().unwrap())
    );
    assert!(!copy.join("lock").exists(), "nothing was changed");

    let store = data.join("raft/0/00000000000000000000.store");
    let mut bytes = std::fs::read(&store).unwrap();
    let in_a_record = bytes.windows(10).position(|window| window == b"record 10 ").unwrap();
    bytes[in_a_record] ^= 1;
    std::fs::write(&store, &bytes).unwrap();

    let damaged = run(&["node", "verify", shown], b"");
    assert_eq!(damaged.status.code(), Some(1), "{}", text(&damaged.stderr));
    let report = text(&damaged.stdout);
    assert!(report.contains("DAMAGE: ") && report.contains(store.to_str().unwrap()), "{report}");
    // Each record is one entry, and these are the last 20 entries.
    let whole = must(&["node", "verify", copy.to_str().unwrap(), "--output", "json"], b"");
    let segment = &serde_json::from_slice::<serde_json::Value>(&whole).unwrap()["segments"][0];
    let index = segment["entries"].as_u64().unwrap() - 10;
    assert!(report.contains(&format!("entries {index}..{}", index + 1)), "{report}");
    let as_json = run(&["node", "verify", shown, "--output", "json"], b"");
    let as_json: serde_json::Value = serde_json::from_slice(&as_json.stdout).unwrap();
    assert_eq!([&as_json["sound"], &as_json["damage"][0]["first_index"]], [&false.into(), &serde_json::json!(index)]);

    let refused = run(&["dev", "--data-dir", shown, "--rpc-port", "0", "--http-addr", "127.0.0.1:0"], b"");
    assert_eq!(refused.status.code(), Some(1));
    let stderr = text(&refused.stderr);
    assert!(stderr.contains("damaged log") && stderr.contains(&format!("entries {index}")), "{stderr}");
    assert_eq!(std::fs::read(&store).unwrap(), bytes, "nothing was changed");
}

#[test]
fn verify_refuses_a_directory_without_a_log_and_does_not_change_it() {
    let dir = tempfile::tempdir().unwrap();
    let output = run(&["node", "verify", dir.path().to_str().unwrap()], b"");
    assert_eq!(output.status.code(), Some(2));
    assert!(text(&output.stderr).contains("not a seedlog data directory"), "{}", text(&output.stderr));
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
}

#[test]
fn a_directory_has_one_node_also_without_its_file_lock() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let node = Node::start(&data);
    std::fs::remove_file(data.join("lock")).unwrap();
    for command in [&["dev", "--rpc-port", "0", "--http-addr", "127.0.0.1:0", "--data-dir"][..], &["node", "verify"]] {
        let refused = run(&[command, &[data.to_str().unwrap()]].concat(), b"");
        assert_ne!(refused.status.code(), Some(0), "{command:?}");
        let stderr = text(&refused.stderr);
        assert!(
            stderr.contains("is in use by another process") || stderr.contains("it is in use by a running node"),
            "{stderr}"
        );
    }
    must(&["produce", "--addr", &node.rpc], b"a\n");
}

#[test]
fn a_node_that_may_not_write_a_whole_segment_does_not_start() {
    // In blocks of 512 bytes.
    let limited =
        format!("ulimit -f 20480; exec {} dev --rpc-port 0 --http-addr 127.0.0.1:0", env!("CARGO_BIN_EXE_seedlog"));
    let refused = Command::new("sh").args(["-c", &limited]).output().unwrap();
    let said = text(&refused.stderr);
    assert_eq!(refused.status.code(), Some(1), "{said}");
    assert!(said.contains("files of at most 10MiB") && said.contains("a segment has up to 64MiB"), "{said}");
}

#[test]
fn a_failed_disk_ends_the_node_with_the_reason_and_acked_records_survive() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let mut node = Node::start(&data);
    // The limit of the file size makes a write in the middle of the log fail.
    let limit = ["--pid", &node.pid().to_string(), "--fsize=10485760"];
    assert!(Command::new("prlimit").args(limit).status().unwrap().success());
    let line = format!("{}\n", "x".repeat(1023));
    let produced = run(&["produce", "--output", "json", "--addr", &node.rpc], line.repeat(20_000).as_bytes());
    assert!(matches!(produced.status.code(), Some(1 | 3)), "{}", text(&produced.stderr));
    let summary: serde_json::Value = serde_json::from_slice(&produced.stdout).unwrap();
    let acked = summary["acked"].as_u64().unwrap();
    assert!((1..20_000).contains(&acked), "{summary}");
    assert_eq!(node.wait(), Some(1), "{}", node.stderr());
    let stderr = node.stderr();
    assert!(stderr.contains("seedlog: the node has stopped: ") && stderr.contains(".store"), "{stderr}");

    let node = Node::start(&data);
    let read = must(&["consume", "--addr", &node.rpc], b"");
    let there = (read.len() / line.len()) as u64;
    assert!(read == line.repeat(there as usize).as_bytes(), "whole lines, as they were sent");
    assert!((acked..=20_000).contains(&there), "{there} are there of {summary}");
}

/// Starts a `seedlog produce` whose input stays open. Its first two lines are in the log.
fn producer(node: &Node) -> (Child, impl Write + use<>) {
    let mut producer = seedlog(&["produce", "--output", "json", "--addr", &node.rpc])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = producer.stdin.take().unwrap();
    input.write_all(b"a\nb\n").unwrap();
    while text(&run(&["consume", "--addr", &node.rpc], b"").stdout) != "a\nb\n" {}
    (producer, input)
}

/// Waits until the command ends although its input is still open. Checks its summary and returns its stderr. Its exit code
/// is `otherwise` unless it does not know what the log has.
fn ends(mut producer: Child, input: impl Write, otherwise: i32) -> String {
    let started = Instant::now();
    while producer.try_wait().unwrap().is_none() {
        if started.elapsed() > SOON {
            producer.kill().unwrap();
            panic!("the command still waits for input, although it cannot send it");
        }
    }
    drop(input);
    let output = producer.wait_with_output().unwrap();
    let stderr = text(&output.stderr);
    assert!(stderr.contains("not sent: line 3 and all lines after it"), "{stderr}");
    let summary: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    // A record can be read shortly before its answer is sent. A node that is killed in between sends no answer.
    let unknown = summary["unknown"].as_u64().unwrap();
    assert_eq!(summary["acked"].as_u64().unwrap() + unknown, 2, "{stderr}");
    assert_eq!(output.status.code(), Some(if unknown > 0 { 3 } else { otherwise }), "{stderr}");
    stderr
}

#[test]
fn a_producer_without_input_notices_at_once_that_its_node_is_gone() {
    let node = Node::start_with(&[]);
    let (idle, input) = producer(&node);
    node.kill();
    ends(idle, input, 1);

    let mut node = Node::start_with(&[]);
    let (idle, input) = producer(&node);
    assert_eq!(node.terminate(), Some(0), "{}", node.stderr());
    let stderr = ends(idle, input, 1);
    assert!(stderr.contains("this node is shutting down"), "{stderr}");
}

#[test]
fn an_interrupted_producer_prints_its_summary() {
    let node = Node::start_with(&[]);
    let (interrupted, input) = producer(&node);
    let pid = interrupted.id().to_string();
    assert!(Command::new("kill").args(["-INT", &pid]).status().unwrap().success());
    let stderr = ends(interrupted, input, 130);
    assert!(stderr.starts_with("seedlog: interrupted\n"), "{stderr}");
}

#[test]
fn http_listens_on_a_name_too() {
    let node = Node::start_with(&["--http-addr", "localhost:0"]);
    assert_eq!(node.curl("POST", "/", r#"{"record":{"value":"aGk="}}"#).status, 200);
}

#[test]
fn input_that_finds_the_stream_ended_is_not_dropped_in_silence() {
    for kill in [true, false] {
        let mut node = Node::start_with(&[]);
        let (producer, mut input) = producer(&node);
        if kill {
            node.kill();
        } else {
            assert_eq!(node.terminate(), Some(0), "{}", node.stderr());
        }
        // The command may end before it has read all of the input.
        let _ = input.write_all(&b"late\n".repeat(100_000));
        drop(input);
        let output = producer.wait_with_output().unwrap();
        let stderr = text(&output.stderr);
        assert!(matches!(output.status.code(), Some(1 | 3)), "kill {kill}: {:?} {stderr}", output.status);
        assert!(stderr.contains("not sent: line "), "{stderr}");
        let summary: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        assert!(!kill || summary["acked"].as_u64().unwrap() + summary["unknown"].as_u64().unwrap() >= 2, "{stderr}");
        assert!(kill || summary["acked"] == 2, "{stderr}");
    }
}

/// No new thread can start while the process is chosen.
const NO_THREADS: &str = r#"
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
int pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *), void *argument) {
    int (*create)(pthread_t *, const pthread_attr_t *, void *(*)(void *), void *) = dlsym(RTLD_NEXT, "pthread_create");
    return is_chosen() ? EAGAIN : create(thread, attributes, run, argument);
}
"#;

#[test]
fn a_node_that_was_idle_needs_no_new_threads() {
    let dir = tempfile::tempdir().unwrap();
    let library = compile(dir.path(), NO_THREADS);
    let data = dir.path().join("data");
    let environment = [("LD_PRELOAD", library.to_str().unwrap()), ("CHOSEN", dir.path().to_str().unwrap())];
    let node = Node::agent(&["--data-dir", data.to_str().unwrap(), "--bootstrap"], &environment);
    must(&["produce", "-m", "a", "--addr", &node.rpc], b"");
    // tokio's idle threads end after 10 s by default.
    std::thread::sleep(Duration::from_secs(12));
    std::fs::write(dir.path().join(node.pid().to_string()), "").unwrap();
    must(&["produce", "-m", "b", "--addr", &node.rpc], b"");
    assert_eq!(text(&must(&["consume", "--addr", &node.rpc], b"")), "a\nb\n");
}

#[test]
fn a_node_continues_and_stops_although_nobody_reads_its_log() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = seedlog(&["dev", "--rpc-port", "0", "--http-addr", "127.0.0.1:0", "--output", "json"])
        // A pipe takes 64 KiB, which is less than the first lines.
        .args(["--log", "trace", "--data-dir", dir.path().to_str().unwrap()])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut ready = String::new();
    BufReader::new(node.stdout.take().unwrap()).read_line(&mut ready).unwrap();
    let ready: serde_json::Value = serde_json::from_str(&ready).unwrap();
    must(&["produce", "-m", "a", "--addr", ready["rpc_addr"].as_str().unwrap()], b"");
    assert!(Command::new("kill").args(["-TERM", &node.id().to_string()]).status().unwrap().success());
    let started = Instant::now();
    while node.try_wait().unwrap().is_none() {
        assert!(started.elapsed() < SOON, "the node does not stop");
    }
    assert_eq!(node.wait().unwrap().code(), Some(0));
}
