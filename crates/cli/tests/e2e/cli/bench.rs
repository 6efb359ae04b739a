//! `seedlog bench`: checks the reported numbers of records, but not the speed.

use crate::fixtures::node::{Node, must, run, text};
use serde_json::Value;

fn bench(args: &[&str]) -> Value {
    let all = [&["bench", "--output", "json", "--warm-up", "0"], args].concat();
    serde_json::from_slice(&must(&all, b"")).unwrap()
}

#[test]
fn every_mode_measures_a_node_of_its_own_and_leaves_no_files() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().to_str().unwrap();
    for (mode, records, calls) in [("unary", 30, 30), ("stream", 30, 30), ("batch", 64, 1), ("consume", 30, 1)] {
        let report = bench(&["--mode", mode, "--count", "30", "--size", "100", "--data-dir", dir]);
        let number = |name: &str| report[name].as_f64().unwrap_or_else(|| panic!("{name}: {report}"));
        assert_eq!((report["records"].as_u64(), report["calls"].as_u64()), (Some(records), Some(calls)), "{report}");
        assert_eq!(number("value_bytes"), number("records") * 100.0, "{report}");
        assert!(0.0 < number("p50_us") && number("p50_us") <= number("p99_us"), "{report}");
        assert!(number("p99_us") <= number("p99_9_us") && number("p99_9_us") <= number("max_us"), "{report}");
        assert_eq!(parent.path().read_dir().unwrap().count(), 0, "{mode}");
    }
}

#[test]
fn all_records_that_bench_counts_are_in_the_log_of_the_given_node() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let into_default = |args: &[&str]| bench(&[&["--addr", &node.rpc, "-t", "default", "--yes"], args].concat());
    let first = into_default(&["--mode", "batch", "--batch", "8", "--count", "80", "--in-flight", "3"]);
    let second = into_default(&["--mode", "unary", "--count", "20", "--in-flight", "7"]);
    let values = must(&["consume", "--addr", &node.rpc, "--output", "json"], b"");
    // Before the measurement the command sends one batch or record to check that the node accepts it.
    assert_eq!(text(&values).lines().count(), 80 + 8 + 20 + 1);
    assert_eq!((first["records"].as_u64(), second["records"].as_u64()), (Some(80), Some(20)));
}

#[test]
fn consume_reads_the_log_again_until_it_has_enough_records() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    must(&["produce", "--addr", &node.rpc], b"a\nbc\n");
    let load = ["--mode", "consume", "--count", "2", "--batch", "3", "--in-flight", "2"];
    let report = bench(&[&["--addr", &node.rpc, "-t", "default"], &load[..]].concat());
    assert_eq!((report["records"].as_u64(), report["value_bytes"].as_u64()), (Some(2), Some(3)), "{report}");
}

#[test]
fn batches_go_to_each_partition_in_turn_and_every_mode_takes_the_topic() {
    let node = Node::start_with(&[]);
    let wide = |args: &[&str]| bench(&[&["--addr", &node.rpc, "-t", "wide", "--size", "0"], args].concat());
    let count = |args: &[&str]| must(&[&["consume", "--addr", &node.rpc], args].concat(), b"").len();
    wide(&["--partitions", "3", "--mode", "batch", "--batch", "2", "--count", "12"]);
    // Partition 0 also has the batch before the measurement.
    assert_eq!(["0", "1", "2"].map(|partition| count(&["-t", "wide", "-p", partition])), [6, 4, 4]);
    assert_eq!(wide(&["--mode", "consume", "--batch", "2", "--count", "14"])["records"], 14);
    for mode in ["unary", "callers", "producer"] {
        assert_eq!(wide(&["--mode", mode, "--count", "9", "--yes"])["partitions"], 3);
    }
    assert_eq!((count(&["-t", "wide"]), count(&[])), (14 + 3 * 10, 0));
    assert_eq!(bench(&["--addr", &node.rpc, "-t", "new", "--count", "1"])["partitions"], 1);
}

#[test]
fn values_that_the_node_would_refuse_are_refused_with_the_flags_name() {
    for (args, wanted) in [
        (&["--size", "1048577"][..], "--size 1048577: a record of 1048577 bytes is over the node's limit of 1048576"),
        (&["--mode", "batch", "--batch", "5", "--size", "1048576"], "bytes is over the node's limit of 4194304"),
        (&["-t", "default", "--partitions", "2"], "--partitions 2: the topic \"default\" has 1"),
        (&["--in-flight", "0"], "0 is not in 1..=65536"),
    ] {
        let output = run(&[&["bench"], args].concat(), b"");
        let said = text(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{said}");
        assert!(said.contains(wanted), "{said}");
        assert!(output.stdout.is_empty(), "{args:?}");
    }
}

#[test]
fn a_node_that_is_not_there_is_named() {
    let output = run(&["bench", "--addr", "127.0.0.1:1", "--count", "1"], b"");
    assert_eq!(output.status.code(), Some(1));
    assert!(text(&output.stderr).contains("cannot reach 127.0.0.1:1"), "{}", text(&output.stderr));
}
