//! `seedlog group seek` commits what it has shown, and nothing without consent.

use crate::fixtures::node::Node;
use crate::fixtures::terminal::{answer, start_on_a_terminal};
use crate::fixtures::user::User;
use std::io::{BufRead as _, BufReader};

/// The topic `t` has 100 records, and the group `g` is at offset 90.
fn start() -> (Node, User) {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    user.write("old", "{\"value_text\":\"old\",\"timestamp_ms\":1000}\n".repeat(100));
    user.must("produce -t t --json old");
    user.must("group seek g -t t --to 90 --yes");
    (node, user)
}

fn offset(user: &User) -> u64 {
    user.json("group describe g")["partitions"][0]["offset"].as_u64().unwrap()
}

#[test]
fn an_ambiguous_position_a_dry_run_and_a_script_without_yes_change_nothing() {
    let (_node, user) = start();
    user.fails("group seek g -t t -p 0 --to +1 --yes", 2, "`--shift-by 1`");
    user.fails("group seek g --to -10 --yes", 2, "`--shift-by -10`");
    user.fails("group seek g --to start", 2, "to reset 1 offset of the group \"g\", use --yes");
    user.fails("group seek typo -t t --shift-by 1 --yes", 2, "has no committed offset to shift");

    let preview = "\
TOPIC  PARTITION  OLD OFFSET  NEW OFFSET  SKIPPED  REPEATED  NEW LAG
t      0          90          1           0        89        99

nothing was changed; the group would read 89 records again
";
    assert_eq!(user.must("group seek g --to 1 --dry-run --yes"), preview);
    assert_eq!(offset(&user), 90);
}

#[test]
fn a_shift_stays_within_the_partition_and_counts_only_existing_records() {
    let (_node, user) = start();
    for (shift, wanted, effect) in [
        ("+1", 91, "skip 1 record"),
        ("-10", 81, "read 10 records again"),
        ("1000", 100, "skip 19 records"),
        ("-1000", 0, "read 100 records again"),
    ] {
        let shown = user.must(&format!("group seek g --shift-by {shift} --yes"));
        assert!(shown.ends_with(&format!("it will {effect}\n")), "{shown}");
        assert_eq!(offset(&user), wanted);
    }

    user.must("topic trim t 50 --yes");
    assert_eq!(user.json("group seek g --shift-by 10 --yes")["offsets"][0]["skipped"], 10);
    assert_eq!(offset(&user), 60, "a shift begins at the first record that still exists");
}

#[test]
fn a_time_does_not_replay_old_records_that_were_imported_just_now() {
    let (_node, user) = start();
    user.must("produce -t t -m new");
    user.must("produce -t t --json old");
    for (time, wanted) in [("-1h", 100), ("@1", 0), ("2999-01-01T00:00:00Z", 201)] {
        user.must(&format!("group seek g --to {time} --yes"));
        assert_eq!(offset(&user), wanted, "{time}");
    }
}

#[test]
fn the_answer_applies_only_to_the_preview() {
    let (node, user) = start();
    for (meanwhile, typed, said, wanted) in [
        ("group list", "n\n", "nothing was changed", 90),
        ("group seek g --to 5 --yes", "y\n", "the group has moved", 5),
        ("produce -t t -m later", "y\n", "it will skip 95 records", 100),
    ] {
        let mut script = start_on_a_terminal(&["group", "seek", "g", "--to", "end", "--addr", &node.rpc]);
        let mut preview = Vec::new();
        BufReader::new(script.stdout.as_mut().unwrap()).read_until(b'?', &mut preview).unwrap();
        assert!(preview.starts_with(b"TOPIC"));

        user.must(meanwhile);
        let (_, shown) = answer(script, typed);
        assert!(shown.contains(said), "{shown}");
        assert_eq!(offset(&user), wanted);
    }
}
