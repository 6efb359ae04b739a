//! Kills a node during a produce. The log then has all acknowledged records, and its records are a prefix of the input.

use crate::fixtures::node::{Node, must, seedlog, text};
use std::io::{Read, Write};
use std::process::Stdio;

/// Enough lines that some are acknowledged while later ones are still in flight.
const ACKED_BEFORE_THE_KILL: &str = "20000";

#[test]
fn after_kill_9_the_log_is_a_prefix_of_the_input_with_all_acked_records() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let mut before = Vec::new();
    let mut acked_before_a_kill = 0;
    for round in 0..3 {
        let node = Node::start(&data);
        assert_eq!(must(&["consume", "--addr", &node.rpc], b""), before, "nothing changes by a restart");
        let start = before.iter().filter(|byte| **byte == b'\n').count() as u64;

        // Sends lines until the command ends.
        let mut producer = seedlog(&["produce", "--output", "json", "--addr", &node.rpc])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut stdin = producer.stdin.take().unwrap();
        let feeding = std::thread::spawn(move || {
            let mut number = 0_u64;
            while stdin.write_all(line(round, number).as_bytes()).is_ok() {
                number += 1;
            }
        });
        // Returns when the log has this record.
        let kill_at = (start + ACKED_BEFORE_THE_KILL.parse::<u64>().unwrap()).to_string();
        must(&["consume", "--follow", "--from", &kill_at, "-n", "1", "--addr", &node.rpc], b"");
        node.kill();

        let mut summary = Vec::new();
        let mut stderr = Vec::new();
        producer.stdout.take().unwrap().read_to_end(&mut summary).unwrap();
        producer.stderr.take().unwrap().read_to_end(&mut stderr).unwrap();
        let code = producer.wait().unwrap().code();
        feeding.join().unwrap();
        let counts: serde_json::Value = serde_json::from_slice(&summary).unwrap();
        let count = |name: &str| counts[name].as_u64().unwrap();
        acked_before_a_kill += count("acked");
        let stderr = text(&stderr);
        assert!(
            stderr.contains(&format!("acknowledged, in the log:                  {}\n", count("acked"))),
            "{stderr}"
        );
        assert_eq!(code, Some(if count("unknown") > 0 { 3 } else { 1 }), "{counts}: {stderr}");

        let node = Node::start(&data);
        let after = must(&["consume", "--addr", &node.rpc], b"");
        assert!(after.starts_with(&before), "what was there before the round is there");
        let mut written = 0;
        for (number, found) in after[before.len()..].split_inclusive(|byte| *byte == b'\n').enumerate() {
            assert_eq!(text(found), line(round, number as u64), "in order, without a gap");
            written += 1;
        }
        assert!(written >= count("acked"), "{written} are there of {counts}");
        assert!(written <= count("acked") + count("unknown"), "{written} are there of {counts}");
        before = after;
        node.kill();
    }
    // A record can be read shortly before its acknowledgement is sent. In at least one round there must be
    // acknowledgements.
    assert!(acked_before_a_kill > 0);
}

fn line(round: u64, number: u64) -> String {
    format!("round {round}, line {number}\n")
}
