//! Consumer groups on the command line and by HTTP. `ci/suites/clients` has the tests with Kafka clients.

use crate::fixtures::node::{Node, SOON, text};
use crate::fixtures::process::{LogFile, Process, signal};
use crate::fixtures::user::{User, follow, followed};
use crate::fixtures::wait::within;
use seedlog_client::{ApiError, Error};
use serde_json::{Value, json};
use std::os::unix::process::CommandExt as _;
use std::process::Stdio;

/// A node whose topic `t` has two partitions, with the records a, b, c and d, e.
fn start(flags: &[&str]) -> (Node, User) {
    let mut user = User::of("");
    let node = Node::agent(&[&["--data-dir", user.path("data").to_str().unwrap(), "--bootstrap"], flags].concat(), &[]);
    user.addr.clone_from(&node.rpc);
    user.must("topic create t --partitions 2");
    user.must("produce -t t -p 0 -m a -m b -m c");
    user.must("produce -t t -p 1 -m d -m e");
    (node, user)
}

fn sorted(lines: String) -> String {
    let mut lines: Vec<&str> = lines.lines().collect();
    lines.sort_unstable();
    lines.concat()
}

fn owned(user: &User) -> usize {
    let described = user.command("group describe g --output json").output().unwrap().stdout;
    let group: Value = serde_json::from_slice(&described).unwrap_or_default();
    let owners = group["partitions"].as_array().into_iter().flatten().filter_map(|it| it["member_id"].as_str());
    owners.filter(|id| !id.is_empty()).collect::<std::collections::BTreeSet<_>>().len()
}

fn interrupt(member: &mut Process) {
    signal("-INT", &member.child.id().to_string());
    assert!(within(SOON, || member.child.try_wait().unwrap()).success(), "{}", member.log.read());
}

#[test]
fn a_group_continues_where_it_has_stopped_or_where_it_was_moved() {
    let (_node, user) = start(&[]);
    let read = |flags: &str| user.must(format!("consume -t t -g g {flags}").trim());
    assert_eq!(sorted(["-n 1", "--max-bytes 2", "", ""].map(read).concat()), "abcde");
    for (to, wanted) in
        [("start", "abcde"), ("end --shift-by -1", "ce"), ("1 -p 0", "bc"), ("-1h", "abcde"), ("end", "")]
    {
        user.must(&format!("group seek g --to {to} --yes"));
        assert_eq!(sorted(read("")), wanted, "{to}");
    }
    user.fails("group seek g --to 3 --yes", 2, "partition 1 of \"t\" has no offset 3, expected 0..=2");
    assert_eq!(user.must("consume -t t -g late --from latest -n 0"), "");
    user.must("produce -t t -p 1 -m f");
    assert_eq!(listed_groups(&user), ["g empty 0 1 t", "late empty 0 1 t"]);
    user.fails("group delete g", 2, "to delete the group \"g\" and its 2 committed offsets, use --yes");
    user.must("group delete g --yes");
    user.fails("group describe g", 1, "there is no group \"g\"");
    user.fails("consume -t t -g g --from 1", 2, "seedlog group seek");
    user.fails("consume -t u -g g", 1, "there is no topic");
    assert_eq!(sorted(read("")), "abcdef");
}

#[test]
fn members_share_the_partitions_also_later_ones_and_commit_when_they_are_interrupted() {
    for strategy in ["range", "cooperative-sticky"] {
        let (node, user) = start(&[]);
        let users = [(); 3].map(|()| User::of(&node.rpc));
        let mut members = users.each_ref().map(|it| follow(it, &format!("consume -t t -g g -f --strategy {strategy}")));
        within(SOON, || (owned(&user) == 2).then_some(()));
        user.fails("group seek g --to start --yes", 1, "member");
        user.fails("group seek g --to start", 1, "stop its consumers");
        user.must("group seek g -t t --to start --dry-run");
        user.fails("consume -t t -g g --strategy roundrobin", 1, strategy);
        user.must("topic set t --partitions 3 --yes");
        within(SOON, || (owned(&user) == 3).then_some(()));
        for partition in 0..3 {
            user.must(&format!("produce -t t -p {partition} -m x"));
        }
        let all = || sorted(users.each_ref().map(|it| it.read("out")).concat());
        within(SOON, || (all().len() >= 8).then_some(()));
        assert!(users.iter().all(|it| followed(it, 1).contains(&"x".to_owned())));
        for member in &mut members {
            interrupt(member);
        }
        let group = user.json("group describe g");
        assert_eq!((all(), &group["lag"], &group["members"]), ("abcdexxx".to_owned(), &json!(0), &json!([])));
    }
}

#[test]
fn records_that_stdout_does_not_take_are_not_committed() {
    let (_node, user) = start(&[]);
    for stdout in [std::fs::File::create("/dev/full"), std::fs::File::open("/dev/null")] {
        assert_eq!(user.command("consume -t t -g g").stdout(stdout.unwrap()).output().unwrap().status.code(), Some(1));
    }
    let mut closed = user.command("consume -t t -g g");
    // SAFETY: the child only closes a descriptor.
    unsafe { closed.pre_exec(|| (libc::close(libc::STDOUT_FILENO), Ok(())).1) };
    assert_eq!(closed.output().unwrap().status.code(), Some(1));
    assert_eq!(sorted(user.must("consume -t t -g g")), "abcde");

    // The record is larger than the pipe, and the test does not read the pipe.
    user.write("f", "x".repeat(500_000));
    user.must("produce -t t -p 0 f");
    let log = LogFile::new("consume");
    let child = user.command("consume -t t -g g").stdout(Stdio::piped()).stderr(log.writer()).spawn().unwrap();
    let mut member = Process { child, log };
    std::io::Read::read_exact(member.child.stdout.as_mut().unwrap(), &mut [0]).unwrap();
    signal("-INT", &member.child.id().to_string());
    assert_eq!(within(SOON, || member.child.try_wait().unwrap()).code(), Some(130), "it has not reached the end");
    assert_eq!(user.json("group describe g")["lag"], 1);
}

#[test]
fn a_single_reader_commits_by_http_and_a_backup_has_its_committed_offset() {
    let (node, user) = start(&[]);
    let path = "/v1/groups/a%2Fb/offsets";
    let put = |offset: Value| node.curl("PUT", path, &json!({ "offsets": [offset] }).to_string());
    assert_eq!(put(json!({"topic": "t", "partition": 0, "offset": 2, "metadata": "m"})).status, 200);
    for (offset, reason) in [
        (json!({"topic": "t", "partition": 0, "offset": 4}), "OFFSET_OUT_OF_RANGE"),
        (json!({"topic": "t", "partition": 2, "offset": 0}), "UNKNOWN_PARTITION"),
        (json!({"topic": "t", "topic_id": 9, "partition": 0, "offset": 0}), "TOPIC_DELETED"),
        (json!({"topic": "t", "partition": 0, "offset": 0, "metadata": "m".repeat(4097)}), "GROUP_REFUSED"),
    ] {
        assert_eq!(put(offset).error()["reason"], reason);
    }
    let wanted = r#"{"offsets":[{"topic":"t","topic_id":1,"partition":0,"offset":2,"metadata":"m"}]}"#;
    assert_eq!(text(node.curl("GET", path, "").body.as_ref()).trim(), wanted);
    let metrics = text(node.curl("GET", "/metrics", "").body.as_ref());
    assert!(metrics.contains("seedlog_group_lag_records{group=\"a/b\",topic=\"t\"} 3\n"), "{metrics}");

    user.must("backup create backup");
    user.must("backup restore backup restored");
    let restored = Node::agent(&["--data-dir", user.path("restored").to_str().unwrap()], &[]);
    assert_eq!(sorted(User::of(&restored.rpc).must("consume -t t -g a/b")), "cde");
}

#[test]
fn doctor_finds_missed_records_and_frequent_rebalances() {
    let (_node, user) = start(&[]);
    let found = || text(&user.command("doctor").output().unwrap().stdout);
    user.must("group seek late -t t --to start --yes");
    user.must("topic trim t 2 -p 0 --yes");
    assert!(found().contains("2 records were trimmed before the group \"late\" read them"), "{}", found());
    let read = user.command("consume -t t -g late").output().unwrap();
    assert!(text(&read.stderr).contains("offsets 0..2") && sorted(text(&read.stdout)) == "cde", "{read:?}");

    let _member = follow(&user, "consume -t t -g g -f --session-timeout 2s");
    followed(&user, 3);
    assert!(!found().contains("GROUP_"), "{}", found());
    while user.json("group describe g")["generation"].as_u64() < Some(11) {
        user.must("consume -t t -g g");
    }
    assert!(found().contains("GROUP_REBALANCES"), "{}", found());
}

#[test]
fn doctor_finds_a_trimmed_partition_in_which_a_group_has_no_offset() {
    let (_node, user) = start(&[]);
    let found = || text(&user.command("doctor").output().unwrap().stdout);
    user.must("consume -t t -g members");
    user.must("group seek single -t t -p 0 --to end --yes");
    user.must("topic trim t 1 -p 1 --yes");
    assert!(!found().contains("GROUP_"), "the single reader does not want partition 1: {}", found());

    user.must("topic set t --partitions 3 --yes");
    user.must("produce -t t -p 2 -m x -m y -m z");
    user.must("topic trim t 2 -p 2 --yes");
    for group in ["members", "single"] {
        assert!(found().contains(&format!("{group:?} has no offset in partition 2 of \"t\"")), "{}", found());
        user.must(&format!("group seek {group} -t t -p 2 --to start --yes"));
    }
    assert!(!found().contains("GROUP_"), "{}", found());
}

#[test]
fn the_leader_deletes_an_idle_group_and_keeps_one_with_a_member() {
    let (_node, user) = start(&["--group-retention=1s"]);
    let _member = follow(&user, "consume -t t -g g -f");
    followed(&user, 5);
    user.must("group seek idle -t t --to end --yes");
    let groups = within(SOON, || Some(user.json("group list")["groups"].take()).filter(|it| it[1].is_null()));
    assert_eq!(groups[0]["name"], "g");
}

#[test]
fn a_group_from_the_end_gets_all_records_of_an_added_partition_and_can_give_up_a_topic() {
    let (_node, user) = start(&[]);
    let mut member = follow(&user, "consume -t t -g g -f --from latest -n 1");
    within(SOON, || (owned(&user) == 1).then_some(()));
    user.must("topic set t --partitions 3 --yes");
    user.must("produce -t t -p 2 -m x");
    assert!(within(SOON, || member.child.try_wait().unwrap()).success(), "{}", member.log.read());
    assert_eq!(followed(&user, 1), ["x"]);
    user.must("topic set t --partitions 4 --yes");
    user.must("produce -t t -p 3 -m y");
    assert_eq!(user.must("consume -t t -g g --from latest"), "y\n");
    user.must("topic set t --partitions 5 --yes");
    user.must("produce -t t -p 4 -m z");
    assert_eq!(user.must("consume -t t -g g --from 2100-01-01T00:00:00Z"), "z\n");
    user.must("topic set t --partitions 6 --yes");
    user.must("produce -t t -p 5 -m missed");
    user.must("topic trim t 1 -p 5 --yes");
    let warned = text(&user.command("consume -t t -g g").output().unwrap().stderr);
    assert!(warned.contains("offsets 0..1 were deleted before the group read them"), "{warned}");
    user.must("consume -t default -g g");
    user.must("group delete g -t t --yes");
    let listed = user.must("group list");
    assert!(listed.starts_with("NAME  STATE  MEMBERS  LAG  BEHIND  PROGRESS   TOPICS\n"), "{listed}");
    assert!(listed.ends_with("\ng     empty  0        0    0s      caught up  default\n"), "{listed}");
}

#[tokio::test]
async fn a_group_that_does_not_exist_is_not_deleted_with_a_success() {
    let (node, _user) = start(&[]);
    let client = seedlog_client::Client::connect(&node.rpc).unwrap();
    for topic in [None, Some("t")] {
        let refused = client.delete_group("typo", topic).await.unwrap_err();
        assert!(matches!(refused, Error::Server(ApiError::UnknownGroup { .. })), "{refused:?}");
    }
}

#[test]
fn the_time_of_an_empty_log_does_not_make_a_new_group_idle() {
    let (node, user) = start(&["--group-retention=4s"]);
    // Only a time count adds an entry now.
    let last_index = || user.json("status")["members"][0]["last_index"].clone();
    let before = last_index();
    within(SOON, || (last_index() != before).then_some(()));
    user.must("topic delete t --yes");
    // The leader counts no time during this pause, because the log has neither records nor groups.
    std::thread::sleep(std::time::Duration::from_secs(8));
    let offsets = json!({ "offsets": [{"topic": "default", "partition": 0, "offset": 0}] }).to_string();
    let began = std::time::Instant::now();
    assert_eq!(node.curl("PUT", "/v1/groups/early/offsets", &offsets).status, 200);
    within(SOON, || (!user.must("group list").contains("early")).then_some(()));
    assert!(began.elapsed().as_secs() >= 4);
}

#[test]
fn a_restored_cluster_has_the_offsets_of_a_group_but_not_its_members() {
    let (_node, user) = start(&[]);
    user.must("consume -t t -g g");
    let _member = follow(&user, "consume -t t -g g -f --session-timeout 10m");
    within(SOON, || (owned(&user) == 1).then_some(()));
    user.must("backup create backup");
    user.must("backup restore backup restored");
    let restored = Node::agent(&["--data-dir", user.path("restored").to_str().unwrap()], &[]);
    let listed = User::of(&restored.rpc).must("group list");
    assert!(listed.ends_with("TOPICS\ng     empty  0        0    0s      caught up  t\n"), "{listed}");
}

#[test]
fn a_group_that_waits_for_a_member_says_so() {
    let (node, user) = start(&[]);
    let stopped = follow(&user, "consume -t t -g g -f --session-timeout 10m");
    within(SOON, || (owned(&user) == 1).then_some(()));
    assert_eq!(user.json("group describe g")["is_rebalancing"], false);
    signal("-STOP", &stopped.child.id().to_string());
    let other = User::of(&node.rpc);
    let _waiting = follow(&other, "consume -t t -g g -f");
    within(SOON, || (user.json("group describe g")["is_rebalancing"] == true).then_some(()));
}

#[test]
fn a_member_without_partitions_ends_when_its_topic_is_deleted() {
    let (node, user) = start(&[]);
    let users = [(); 3].map(|()| User::of(&node.rpc));
    let mut members = users.each_ref().map(|user| follow(user, "consume -t t -g g -f"));
    let has_all =
        || user.must("group list").lines().any(|line| line.split_whitespace().take(3).eq(["g", "stable", "3"]));
    within(SOON, || has_all().then_some(()));
    user.must("topic delete t --yes");
    for member in &mut members {
        assert!(!within(SOON, || member.child.try_wait().unwrap()).success(), "{}", member.log.read());
    }
}

/// The rows of `seedlog group list`, without the columns that depend on time.
fn listed_groups(user: &User) -> Vec<String> {
    let row = |line: &str| {
        let cells: Vec<_> = line.split_whitespace().collect();
        [&cells[..4], &cells[cells.len() - 1..]].concat().join(" ")
    };
    user.must("group list").lines().skip(1).map(row).collect()
}
