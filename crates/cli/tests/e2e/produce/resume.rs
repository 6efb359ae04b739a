//! `produce --resume`: each line of a file is appended once, or the command fails.

use crate::fixtures::cluster::Cluster;
use crate::fixtures::node::{Node, SOON};
use crate::fixtures::process::{Process, signal};
use crate::fixtures::user::User;
use crate::fixtures::wait::within;
use serde_json::Value;

const RESUME: &str = "produce -t t --resume f";

/// A node whose topic `t` has the two lines of the file `f`.
fn begun() -> (Node, User) {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    user.write("f", "a\nb\n");
    assert_eq!(user.must(RESUME), "2 records acknowledged, offsets 0..2\n");
    (node, user)
}

/// Sends the file without getting an acknowledgement.
fn send_in_vain(user: &User, content: &str) {
    user.write("f", content);
    user.must("topic fence t 1 --yes");
    user.fails(&format!("{RESUME} --fencing-token 0"), 1, "fencing token 0 is too old");
}

#[test]
fn a_growing_file_is_appended_once_and_an_incomplete_or_bad_line_can_be_corrected() {
    let (_node, user) = begun();
    assert_eq!(user.must(RESUME), "2 records acknowledged (2 were already in the log)\n");
    user.write("f", "a\nb\nc\nha");
    user.fails(RESUME, 1, "line 4 has no newline");
    user.write("f", format!("a\nb\nc\nhalf\n{}\ne\n", "x".repeat(1_100_000)));
    user.fails(RESUME, 1, "line 5 has more than 1048576 bytes; shorten or remove this line");
    user.write("f", "a\nb\nc\nhalf\n\ne\n");
    let summary = user.must(&format!("{RESUME} --expect-offset 0"));
    assert_eq!(summary, "6 records acknowledged, offsets 4..6 (4 were already in the log)\n");
    assert_eq!(user.must("consume -t t"), user.read("f"));

    user.write("other", "1\n2\n");
    assert_eq!(user.must("produce -t t --resume other"), "2 records acknowledged, offsets 6..8\n");
}

#[test]
fn a_state_of_version_0_2_keeps_its_lines_without_a_key_as_records() {
    const RESUME_WITH_KEYS: &str = "produce -t users -K : --resume users";
    let (_node, user) = begun();
    let edit_state = |edit: fn(&mut Value)| {
        let mut state = serde_json::from_str(&user.read("users.seedlog")).unwrap();
        edit(&mut state);
        user.write("users.seedlog", state.to_string());
    };
    user.must("topic create users --partitions 3");
    let mut lines = "a:1\n".to_owned();
    let mut append_and_resume = |appended: &str| {
        lines += appended;
        user.write("users", &lines);
        user.must(RESUME_WITH_KEYS);
    };
    append_and_resume("");

    // Sends the next lines as version 0.2 did, and leaves the state that it wrote.
    edit_state(|state| state["lenient_lines"] = 4.into());
    append_and_resume("\nno key\nb:2\n");
    edit_state(|state| _ = state.as_object_mut().unwrap().remove("lenient_lines").unwrap());

    append_and_resume("\nc:3\n");
    append_and_resume("d:4\n");
    let records = user.must("consume -t users --format %k=%s;");
    let mut records = Vec::from_iter(records.split_terminator(';'));
    records.sort_unstable();
    assert_eq!(records, ["=", "=no key", "a=1", "b=2", "c=3", "d=4"]);
}

#[test]
fn a_symbolic_link_has_the_state_of_its_file() {
    let (_node, user) = begun();
    std::os::unix::fs::symlink("f", user.path("link")).unwrap();
    user.write("f", "a\nb\nc\n");
    user.must("produce -t t --resume link");
    user.must(RESUME);
    assert_eq!(user.must("consume -t t"), user.read("f"));
}

#[test]
fn a_changed_line_is_refused_also_if_it_was_only_sent() {
    let (_node, user) = begun();
    send_in_vain(&user, "a\nb\nc\n");
    for changed in ["A\nb\nc\nd\n", "a\nb\nC\nd\n", "a\nb\ncc\n", "a\nb\n", ""] {
        user.write("f", changed);
        user.fails(RESUME, 1, "the file has changed in its first 3 lines (6 bytes)");
    }
    user.write("f", "a\nb\nc\nd\n");
    user.must(RESUME);
    assert_eq!(user.must("consume -t t"), user.read("f"));
}

#[test]
fn nothing_is_sent_with_other_flags_or_with_a_state_that_cannot_be_trusted_or_saved() {
    let (_node, user) = begun();
    let outdated = user.read("f.seedlog");
    user.write("f", "a\nb\nc\n");
    user.must(RESUME);
    user.write("f", "a\nb\nc\nd\n");
    user.fails("produce --resume f", 1, "the first run had `--topic t`, and this run has `--topic default`");
    user.fails("produce -t t -k k --resume f", 1, "this run has `--topic t --key k`");
    for line in ["produce --resume", "produce --resume /dev/null", "produce --resume ."] {
        user.fails(line, 2, "--resume needs a regular file");
    }
    user.write("g", "x\n");
    std::fs::create_dir(user.path("g.seedlog.new")).unwrap();
    user.fails("produce -t t --resume g", 1, "cannot write g.seedlog");
    user.write("f.seedlog", &outdated);
    user.fails(&format!("{RESUME} --accept-copy"), 1, "that file is an outdated copy");
    for damaged in ["", &outdated.replace("[2]", "[3]")] {
        user.write("f.seedlog", damaged);
        user.fails(RESUME, 1, "f.seedlog is damaged");
    }
    assert_eq!(user.must("consume -t t"), "a\nb\nc\n");
}

#[test]
fn a_copy_of_the_state_is_refused_until_the_user_accepts_it() {
    let (_node, user) = begun();
    let state = user.path("f.seedlog");
    let copy = user.path("g.seedlog");
    user.write("g", "a\nb\nc\n");
    std::fs::hard_link(&state, &copy).unwrap();
    user.fails("produce -t t --resume g", 1, "g.seedlog is a copy");
    std::fs::remove_file(&copy).unwrap();
    std::fs::copy(&state, &copy).unwrap();
    user.fails("produce -t t --resume g", 1, "g.seedlog is a copy");
    user.must("produce -t t --resume g --accept-copy");

    std::fs::rename(&copy, &state).unwrap();
    user.write("f", "a\nb\nc\nd\n");
    user.must(RESUME);
    assert_eq!(user.must("consume -t t"), user.read("f"));
}

#[test]
fn a_data_directory_that_went_back_is_noticed_although_other_lines_have_filled_the_topic() {
    let mut user = User::of("");
    let data = user.path("data");
    let earlier = user.path("earlier");
    let node = Node::start(&data);
    user.addr.clone_from(&node.rpc);
    user.must("topic create t");
    node.kill();
    assert!(std::process::Command::new("cp").arg("-a").args([&data, &earlier]).status().unwrap().success());
    let node = Node::start(&data);
    user.addr.clone_from(&node.rpc);
    user.write("f", "a\nb\n");
    user.must(RESUME);
    node.kill();
    let node = Node::start(&earlier);
    user.addr.clone_from(&node.rpc);
    for _ in 0..4 {
        user.fails(RESUME, 1, "the cluster was rolled back");
        user.must("produce -t t -m other");
    }
}

#[test]
fn a_second_run_is_refused_while_the_first_one_runs() {
    let (_node, user) = begun();
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    silent.set_nonblocking(true).unwrap();
    let line = format!("{RESUME} --addr {}", silent.local_addr().unwrap());
    let mut first = Process::start("produce", &mut user.command(&line));
    let _connection = within(SOON, || silent.accept().ok());
    signal("-STOP", &first.child.id().to_string());
    user.fails(RESUME, 1, "another `seedlog produce --resume` uses it");
    first.kill();
    user.must(RESUME);
}

#[test]
fn another_cluster_and_another_topic_of_the_same_name_are_refused() {
    let (node, mut user) = begun();
    user.must("topic delete t --yes");
    let other = Node::start_with(&[]);
    for (node, wanted) in
        [(node, "the topic \"t\" to which earlier runs wrote was deleted"), (other, "does not know them")]
    {
        user.addr.clone_from(&node.rpc);
        user.fails(RESUME, 1, wanted);
        user.must("topic create t");
        user.fails(RESUME, 1, wanted);
        assert_eq!(user.must("consume -t t"), "");
    }
}

#[test]
fn a_restored_cluster_gets_the_acknowledged_lines_that_its_backup_lacks() {
    let (_node, mut user) = begun();
    user.must("backup create backup");
    user.write("f", "a\nb\nc\n");
    user.must(RESUME);
    user.must("backup restore backup data");
    let restored = Node::start(&user.path("data"));
    user.addr.clone_from(&restored.rpc);
    assert_eq!(user.must(RESUME), "3 records acknowledged, offset 2 (2 were already in the log)\n");
    assert_eq!(user.must("consume -t t"), user.read("f"));
}

#[test]
fn a_forgotten_producer_is_replaced_only_if_all_its_lines_were_acknowledged() {
    let (_node, user) = begun();
    // For the log, an id that it never had is the same as one that it has forgotten.
    let forget = || {
        let mut state: Value = serde_json::from_str(&user.read("f.seedlog")).unwrap();
        state["producer_id"] = 7.into();
        user.write("f.seedlog", state.to_string());
    };
    forget();
    for grown in ["a\nb\nc\n", "a\nb\nc\nd\n"] {
        user.write("f", grown);
        user.must(RESUME);
    }
    user.must("produce -t t -m other");
    forget();
    user.must(RESUME);
    send_in_vain(&user, "a\nb\nc\nd\ne\nf\n");
    forget();
    user.fails(RESUME, 1, "cannot tell which of the lines 5 to 6 it has");
    assert_eq!(user.must("consume -t t"), "a\nb\nc\nd\nother\n");
}

#[test]
#[ignore = "writes 150,000 lines of JSON: ci/nightly runs it"]
fn each_line_is_appended_once_although_producers_and_the_leader_are_killed_and_the_topic_grows() {
    const ROUND: u64 = 30_000;
    let cluster = Cluster::start(&[]);
    let user = User::of(&[0, 1, 2].map(|number| cluster.text(number, "rpc_addr")).join(","));
    user.must("topic create t --partitions 3");
    let resume = format!("{RESUME} --json");
    let line = |number: u64| {
        let key = (number % 2 == 1).then(|| (number % 7).to_string());
        format!("{}\n", serde_json::json!({"key_text": key, "value_text": number.to_string()}))
    };
    let records = || user.json("topic describe t")["records"].as_u64().unwrap();
    for round in 1..=5 {
        user.write("f", (0..round * ROUND).map(line).collect::<String>());
        let before = records();
        let leader = (round == 5).then(|| cluster.number(&cluster.leaders(0)[0]));
        let mut producer = Process::start("produce", &mut user.command(&resume));
        within(SOON, || (records() > before).then_some(()));
        if let Some(leader) = leader {
            signal("-KILL", &cluster.pid(leader));
            assert!(producer.child.wait().unwrap().success());
            break;
        }
        producer.kill();
        user.must("topic set t --partitions 4 --yes");
    }
    let mut all = Vec::new();
    for partition in 0..3 {
        let values = user.must(&format!("consume -t t -p {partition}"));
        let numbers: Vec<u64> = values.lines().map(|value| value.parse().unwrap()).collect();
        assert!(!numbers.is_empty() && numbers.is_sorted(), "partition {partition}");
        all.extend(numbers);
    }
    all.sort_unstable();
    assert!(all.into_iter().eq(0..5 * ROUND));
    assert_eq!(records(), 5 * ROUND);
}
