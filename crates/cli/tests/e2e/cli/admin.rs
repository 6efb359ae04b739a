//! The commands `topic describe`, `topic trim`, `topic set`, `topic fence` and `node scrub`.

use crate::fixtures::node::{Node, must, run, text};
use crate::fixtures::preloaded::partition_of;
use serde_json::{Value, json};

fn as_json(node: &Node, args: &[&str]) -> Value {
    serde_json::from_slice(&must(&[args, &["--output", "json", "--addr", &node.rpc]].concat(), b"")).unwrap()
}

fn as_text(node: &Node, args: &[&str]) -> String {
    text(&must(&[args, &["--addr", &node.rpc]].concat(), b""))
}

#[test]
fn describe_shows_the_offsets_and_the_limits_of_a_log() {
    let node = Node::start_with(&[]);
    let empty = as_text(&node, &["topic", "describe", "default"]);
    assert!(empty.starts_with("records       0 in 1 partition\n") && empty.ends_with("never\n"), "{empty}");
    assert!(empty.contains("retention     all records are kept\nfencing       none\n"), "{empty}");
    must(&["produce", "--addr", &node.rpc], b"a\nb\n");
    as_text(&node, &["topic", "fence", "--yes", "default", "7"]);
    let described = as_json(&node, &["topic", "describe", "default"]);
    let partition = &described["partitions"][0];
    assert_eq!([&partition["first_offset"], &partition["next_offset"], &described["records"]], [0, 2, 2]);
    assert_eq!(described["fencing"], json!({ "token": 7, "required": false }));
    assert_eq!(described["retention"], json!({ "bytes_max": null, "age_ms_max": null }));
    assert_eq!(described["record_bytes_max"], 1 << 20);
    assert!(partition["last_time_ms"].as_i64().unwrap() > 1_700_000_000_000, "{described}");
    let shown = as_text(&node, &["topic", "describe", "default"]);
    for wanted in ["0..2", " B  20", "tokens below 7 are refused\n", "1MiB", "4MiB"] {
        assert!(shown.contains(wanted), "{wanted:?} is not in {shown}");
    }
}

#[test]
fn trimmed_records_are_gone_and_offsets_continue() {
    let node = Node::start_with(&[]);
    must(&["produce", "--addr", &node.rpc], b"0\n1\n2\n3\n");
    assert_eq!(
        as_text(&node, &["topic", "trim", "default", "3", "--yes"]),
        "deleted 3 records; the first offset is 3\n"
    );
    assert_eq!(as_json(&node, &["topic", "trim", "default", "1", "--yes"]), json!({ "first_offset": 3 }));
    assert_eq!(as_text(&node, &["consume"]), "3\n");
    let gone = run(&["consume", "--from", "1", "--addr", &node.rpc], b"");
    assert_eq!(gone.status.code(), Some(1));
    assert!(text(&gone.stderr).contains("the only valid offset is 3"), "{}", text(&gone.stderr));
    assert_eq!(
        as_text(&node, &["topic", "trim", "default", "4", "--yes"]),
        "deleted 1 record; the first offset is 4\n"
    );
    let next = partition_of(&node);
    assert_eq!([&next["first_offset"], &next["next_offset"]], [4, 4]);
    let wrong = run(&["topic", "trim", "default", "-1", "--addr", &node.rpc], b"");
    assert_eq!(wrong.status.code(), Some(2));
}

#[test]
fn retention_is_set_shown_and_taken_back() {
    let node = Node::start_with(&[]);
    assert!(as_text(&node, &["topic", "describe", "default"]).contains("all records are kept"));
    let set = as_text(&node, &["topic", "set", "default", "--max-age", "7d", "--max-bytes", "10GiB"]);
    assert_eq!(set, "retention: at most 7d old, at most 10GiB in each partition\n");
    let wanted = json!({ "bytes_max": 10u64 << 30, "age_ms_max": 604_800_000 });
    assert_eq!(as_json(&node, &["topic", "describe", "default"])["retention"], wanted);
    // The other limit stays.
    assert_eq!(as_json(&node, &["topic", "set", "default", "--max-age", "36h"])["retention"]["bytes_max"], 10u64 << 30);
    assert_eq!(as_text(&node, &["topic", "set", "default", "--none"]), "retention: all records are kept\n");
    assert!(as_text(&node, &["topic", "describe", "default"]).contains("all records are kept"));
    for (args, wanted) in [
        (&["topic", "set", "default", "--max-age", "0s"][..], "a limit of 0 would keep no records"),
        (&["topic", "set", "default", "--max-age", "7"], "such as 7d, 12h or 1h30m"),
        (&["topic", "set", "default", "--max-bytes", "many"], "a number of bytes"),
        (&["topic", "set", "default", "--none", "--max-age", "7d"], "cannot be used with"),
    ] {
        let refused = run(args, b"");
        assert_eq!(refused.status.code(), Some(2), "{args:?}");
        assert!(text(&refused.stderr).contains(wanted), "{args:?}: {}", text(&refused.stderr));
    }
}

#[test]
fn an_older_fencing_token_is_refused_and_the_token_never_decreases() {
    let node = Node::start_with(&[]);
    let produce = |more: &[&str]| run(&[&["produce", "--addr", &node.rpc], more].concat(), b"x\n");
    assert!(produce(&["--fencing-token", "6"]).status.success());
    assert_eq!(as_text(&node, &["topic", "fence", "--yes", "default", "7"]), "fencing: tokens below 7 are refused\n");
    let old = produce(&["--fencing-token", "6"]);
    assert_eq!(old.status.code(), Some(1), "{}", text(&old.stderr));
    assert!(text(&old.stderr).contains('6') && text(&old.stderr).contains('7'), "{}", text(&old.stderr));
    assert!(produce(&["--fencing-token", "7"]).status.success() && produce(&[]).status.success());
    let required = as_json(&node, &["topic", "fence", "--yes", "default", "8", "--required"]);
    assert_eq!(required, json!({ "token": 8, "required": true }));
    assert_eq!(produce(&[]).status.code(), Some(1));
    let back = run(&["topic", "fence", "--yes", "default", "7", "--addr", &node.rpc], b"");
    assert_eq!(back.status.code(), Some(1));
    assert!(text(&back.stderr).contains('8'), "{}", text(&back.stderr));
    assert_eq!(partition_of(&node)["next_offset"], 3);
}

#[test]
fn a_scrub_on_a_single_node_reports_damage_that_cannot_be_repaired() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let alone = ["--data-dir", data.to_str().unwrap(), "--bootstrap", "--segment-bytes-max", "64KiB"];
    let node = Node::agent(&alone, &[]);
    let lines: String = (0..100).map(|n| format!("{n} {}\n", "x".repeat(1000))).collect();
    // A batch never spans segments, so several segments need several batches.
    for _ in 0..4 {
        must(&["produce", "--addr", &node.rpc], lines.as_bytes());
    }
    let sound = as_json(&node, &["node", "scrub"]);
    assert_eq!([&sound["damaged_segments"], &sound["repaired_segments"]], [0, 0], "{sound}");
    assert!(sound["bytes"].as_u64().unwrap() > 400_000, "{sound}");
    assert!(as_text(&node, &["node", "scrub"]).ends_with(" read, no damage\n"));

    // The newest segment file is preallocated and may be the largest.
    let names = std::fs::read_dir(data.join("raft/0")).unwrap().map(|entry| entry.unwrap().path());
    let mut stores: Vec<_> = names.filter(|path| path.extension().is_some_and(|it| it == "store")).collect();
    stores.sort();
    stores.pop();
    let length = |store: &std::path::PathBuf| store.metadata().unwrap().len();
    let store = stores.iter().max_by_key(|store| length(store)).unwrap();
    let file = std::fs::File::options().write(true).open(store).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&file, b"????????", length(store) / 2).unwrap();
    let scrubbed = run(&["node", "scrub", "--addr", &node.rpc], b"");
    assert_eq!(scrubbed.status.code(), Some(1));
    let said = text(&scrubbed.stdout);
    assert!(said.contains("damaged segments: 1, repaired: 0"), "{said}");
    assert!(said.contains(&format!("{} is damaged and lacks entries ", store.display())), "{said}");
    assert!(said.contains("this node knows no peer"), "{said}");
    // The node still serves the other records.
    must(&["produce", "--addr", &node.rpc], b"more\n");
    let last = partition_of(&node)["next_offset"].as_u64().unwrap() - 1;
    assert_eq!(as_text(&node, &["consume", "--from", &last.to_string()]), "more\n");
}
