//! Topics and partitions on the command line.

use crate::fixtures::cluster::Cluster;
use crate::fixtures::metrics::Metrics;
use crate::fixtures::node::{Node, SOON, must, run, text};
use crate::fixtures::ports::free_ports;
use crate::fixtures::process::signal;
use crate::fixtures::terminal::{answer, start_on_a_terminal};
use crate::fixtures::user::{User, follow, followed};
use crate::fixtures::wait::within;
use seedlog_client::{Client, TopicChange, partition_of_key};
use serde_json::json;
use std::io::{BufRead as _, BufReader};

#[test]
fn a_reader_follows_all_partitions_also_later_ones_until_the_topic_is_deleted() {
    let cluster = Cluster::start(&[]);
    let user = User::of(cluster.text(1, "rpc_addr"));
    let created = user.must("topic create orders --partitions 3 --max-age 7d");
    assert_eq!(created, "created the topic \"orders\" with 3 partitions; retention: at most 7d old\n");
    let wanted = format!("1 record acknowledged, partition {}, offset 0\n", partition_of_key(b"customer-7", 3));
    assert_eq!(user.must("produce -t orders -k customer-7 -m paid"), wanted);
    let mut reader = follow(&user, "consume -t orders --follow");
    let answer = cluster.http(2, "POST", "/v1/topics/orders/records", r#"{"record":{"value_text":"hello"}}"#);
    assert_eq!(answer.status, 200, "{answer:?}");
    assert_eq!(followed(&user, 2), ["hello", "paid"]);

    assert_eq!(user.must("topic set orders --partitions 4 --yes"), "partitions: 4\n");
    user.must("produce -t orders -p 3 -m later");
    assert_eq!(followed(&user, 3), ["hello", "later", "paid"]);

    user.fails("topic delete orders", 2, "to delete the topic \"orders\" and its 3 records, about ");
    assert_eq!(user.json("topic delete orders --yes")["records"], 3);
    assert_eq!(user.must("produce -t orders -m a -m b -m c"), "3 records acknowledged, offsets 0..3\n");
    assert_eq!(within(SOON, || reader.child.try_wait().unwrap()).code(), Some(1));
    assert!(reader.log.read().contains("the topic \"orders\" was deleted"));
    assert_eq!(followed(&user, 3), ["hello", "later", "paid"]);
    assert_eq!([user.must("consume -t orders"), user.must("consume")], ["a\nb\nc\n", ""]);
}

#[test]
fn a_reader_that_waits_at_an_empty_partition_notices_records_that_were_trimmed_while_it_was_away() {
    for (topic, flags) in [("default", ""), ("t", ""), ("default", " --from -1h"), ("t", " --from -1h")] {
        let mut user = User::of("");
        let port = free_ports().0.to_string();
        let data = user.path("data");
        let start = || Node::start_with(&["--data-dir", data.to_str().unwrap(), "--rpc-port", &port]);
        let node = start();
        user.addr.clone_from(&node.rpc);
        user.must("topic create t --partitions 2");
        user.must("produce -t t -p 1 -m other");
        let mut reader = follow(&user, &format!("consume -t {topic} --follow --timeout 2m{flags}"));
        let metrics = || Metrics::of(&node.http).unwrap();
        within(SOON, || (metrics().get("tails") > 0.0 || !user.read("out").is_empty()).then_some(()));
        signal("-STOP", &reader.child.id().to_string());
        node.kill();
        let _node = start();
        user.must(&format!("produce -t {topic} -p 0 -m a -m b"));
        user.must(&format!("topic trim {topic} 1 -p 0 --yes"));
        signal("-CONT", &reader.child.id().to_string());
        assert_eq!(within(SOON, || reader.child.try_wait().unwrap()).code(), Some(1));
        let partition = if topic == "default" { "" } else { "-p 0 " };
        let hint = format!("the records 0..1 were trimmed, and `{partition}--from 1` continues");
        assert!(reader.log.read().contains(&hint), "{}", reader.log.read());
    }
}

#[test]
fn a_reader_that_waits_says_what_it_skips_and_where_each_partition_continues() {
    let mut node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    user.must("topic create t --partitions 2");
    user.must("produce -t t -p 1 -m a");
    for (flags, short) in [("", "partition 0, which is 0"), (" -t t -p 1", "partition 1, which is 1")] {
        let reader = follow(&user, &format!("consume --follow --from 5{flags}"));
        within(SOON, || reader.log.read().contains(&format!("offset 5 is past the end of {short}")).then_some(()));
    }
    // This topic has one partition, but may get more.
    user.must("topic create single");
    user.must("produce -t single -m b");
    let readers = [
        ("-t t --from -1", "one command for each partition continues from here: `-p 0 --from 0`, `-p 1 --from 1`"),
        ("-t single", "`-p 0 --from 1` continues from here"),
    ];
    let readers = readers.map(|(flags, hint)| {
        let reader = follow(&user, &format!("consume --follow {flags}"));
        followed(&user, 1);
        (reader, hint)
    });
    assert_eq!(node.terminate(), Some(0));
    for (mut reader, hint) in readers {
        assert_eq!(within(SOON, || reader.child.try_wait().unwrap()).code(), Some(1));
        assert!(reader.log.read().contains(hint), "{}", reader.log.read());
    }
}

#[test]
fn each_partition_has_its_own_offsets_and_each_topic_its_own_settings() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    user.must("topic create t --partitions 3");
    user.must("produce -t t -p 2 -m c -m d --expect-offset 0");
    user.must("produce -t t -p 0 -m a -m b");
    for (flags, wanted) in [
        ("-e", "0:0=a,0:1=b,2:0=c,2:1=d,"),
        ("--from -1h -n 3", "0:0=a,0:1=b,2:0=c,"),
        ("--from -1", "0:1=b,2:1=d,"),
        ("--from latest", ""),
        ("-p 1", ""),
        ("-p 2 --from 1 --follow -n 1", "2:1=d,"),
    ] {
        assert_eq!(user.must(&format!("consume -t t --format %p:%o=%s, {flags}")), wanted, "{flags}");
    }
    let _reader = follow(&user, "consume -t t --from -1 --follow");
    assert_eq!(followed(&user, 2), ["b", "d"]);
    assert_eq!(user.json("consume -t t -p 2 -n 1")["partition"], 2);

    user.must("topic trim t 1 -p 2 --yes");
    assert_eq!(user.must("consume -t t"), "a\nb\nd\n");
    user.must("topic fence t 7 --required --yes");
    user.fails("produce -t t -m x", 1, "a fencing token is required");
    user.must("produce -m x");
    let listed = user.must("topic list");
    assert!(listed.contains("\ndefault  1           1  ") && listed.contains("\nt        3           3  "), "{listed}");
}

#[test]
fn a_mistake_is_named_and_creates_no_topic() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    user.must("topic create orders --partitions 3");
    let before = user.json("topic list")["topics"].take();
    for (line, code, wanted) in [
        ("topic create orders", 1, "already exists"),
        ("topic create a/b", 2, "is not a valid topic name"),
        ("topic create none --partitions 0", 1, "partition"),
        ("topic create many --partitions 4294967295", 1, "10000"),
        ("topic set orders --partitions 2 --max-age 1d", 1, "partitions"),
        ("topic set default --partitions 2 --yes", 1, "default"),
        ("topic delete default --yes", 2, "cannot be deleted"),
        ("topic trim orders 0", 2, "has 3 partitions: name one of them with --partition"),
        ("topic describe ordrs", 1, "did you mean \"orders\"?"),
        ("consume -t ordrs --follow", 1, "did you mean \"orders\"?"),
        ("consume -t orders -p 3", 2, "has no partition 3"),
        ("produce -t orders -p 3 -m a", 2, "has no partition 3"),
        ("produce -t ordrs -p 1 -m a", 1, "did you mean \"orders\"?"),
        ("produce -t ordrs --expect-offset 5 -m a", 1, "did you mean \"orders\"?"),
        ("produce -t orders --expect-offset 0 -m a", 2, "name one of them with --partition"),
    ] {
        user.fails(line, code, wanted);
    }
    assert_eq!(user.json("topic list")["topics"], before);
    let said = [(); 2].map(|()| text(&user.command("produce -t ordrs -m a").output().unwrap().stderr));
    assert_eq!(said, ["seedlog: created the topic \"ordrs\"; did you mean \"orders\"?\n", ""]);
}

#[test]
fn no_partition_gets_a_line_after_one_that_is_too_long() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    user.must("topic create t --partitions 3");
    let lines: String = (0..20).map(|key| format!("{key}:v\n")).collect();
    user.write("f", &lines);
    let summary = user.json("produce -t t -K : f");
    assert_eq!(json!([summary["acked"], summary["partitions"], summary["first_offset"]]), json!([20, [0, 1, 2], null]));
    user.write("f", format!("{lines}k:{}\n{lines}", "x".repeat(1 << 20)));
    user.fails("produce -t t -K : f", 1, "line 21 has more than 1048576 bytes");
    assert_eq!(user.json("topic describe t")["records"], 40);
}

#[tokio::test]
async fn a_mirrored_topic_takes_records_once_it_is_writable() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    let settings = TopicChange { mirror_of: Some("source".to_owned()), ..TopicChange::default() };
    Client::connect(&node.rpc).unwrap().topic("t").create_topic(settings).await.unwrap();
    assert_eq!(user.json("topic set t --max-age 1d")["mirror_of"], "source");
    user.fails("produce -t t -m a", 1, "seedlog topic set t --writable");
    assert_eq!(user.must("topic set t --writable --yes"), "retention: at most 1d old\nwritable: yes\n");
    user.must("produce -t t -m a");
}

#[tokio::test]
async fn a_copy_that_becomes_writable_does_not_inherit_the_default_retention() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    user.must("topic defaults --max-age 7d --max-bytes 1GiB --yes");
    for name in ["by-command", "by-request"] {
        let settings = TopicChange { mirror_of: Some("source".to_owned()), ..TopicChange::default() };
        Client::connect(&node.rpc).unwrap().topic(name).create_topic(settings).await.unwrap();
    }

    user.must("topic set by-command --writable --yes");
    assert_eq!(node.curl("PATCH", "/v1/topics/by-request", r#"{"mirror_of":""}"#).status, 200);
    for name in ["by-command", "by-request"] {
        let topic = node.get_json(&format!("/v1/topics/{name}"));
        assert_eq!(json!([topic["mirror_of"], topic["age_ms_max"], topic["bytes_max"]]), json!(["", 0, 0]), "{name}");
    }
}

#[test]
fn an_old_topic_holds_back_no_space_and_keeps_its_offsets_and_times() {
    let dir = tempfile::tempdir().unwrap();
    let node =
        Node::agent(&["--data-dir", dir.path().to_str().unwrap(), "--bootstrap", "--segment-bytes-max=1MiB"], &[]);
    let user = User::of(&node.rpc);
    user.must("produce -t audit -m old");
    let before = user.must("consume -t audit --json");
    user.write("f", format!("{}\n", "x".repeat(200_000)).repeat(100));
    user.must("produce -t clicks -z none f");
    user.must("topic trim clicks 100 --yes");
    let list = within(SOON, || Some(user.json("topic list")).filter(|list| list["segments"].as_u64() <= Some(2)));
    assert!((1..1000).contains(&list["relocated_bytes"].as_u64().unwrap()), "{list}");
    assert_eq!(user.must("consume -t audit --json"), before);
}

#[test]
fn create_takes_kafka_settings_and_may_find_its_topic() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    let created = user.json("topic create t -p 3 -c retention.ms=60000 -c cleanup.policy=compact --if-not-exists");
    assert_eq!(created["partitions"].as_array().unwrap().len(), 3);
    assert_eq!(created["retention"]["age_ms_max"], 60_000);
    assert_eq!(created["cleanup_policy"], "compact");

    assert_eq!(user.json("topic create t -p 5 --if-not-exists"), created);
    user.fails("topic create t", 1, "exists");
    user.fails("topic create u -c retention.ms=1 --max-age 1d", 1, "retention.ms is given twice");
}

#[test]
fn empty_deletes_the_records_of_all_partitions_that_the_user_was_asked_about() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    user.must("topic create t -p 3 --cleanup-policy compact");
    user.must("produce -t t -p 0 -k k -m a");
    user.must("produce -t t -p 2 -k k -m b");
    user.fails("topic empty t", 2, "to delete all records of \"t\" (at most 2 records), use --yes");

    let mut script = start_on_a_terminal(&["topic", "empty", "t", "--addr", &node.rpc]);
    BufReader::new(script.stdout.as_mut().unwrap()).skip_until(b'?').unwrap();
    user.must("produce -t t -p 2 -k other -m later");
    let (code, shown) = answer(script, "y\n");
    assert_eq!(code, Some(0), "{shown}");
    assert_eq!(user.must("consume t --format %p:%o=%s"), "2:1=later");

    user.must("topic empty t --yes");
    assert_eq!(user.must("consume t"), "");
}

#[test]
fn a_default_that_would_refuse_every_record_is_refused() {
    let node = Node::start_with(&[]);
    let refused = run(&["topic", "defaults", "--max-message-bytes", "0", "--yes", "--addr", &node.rpc], b"");
    assert!(text(&refused.stderr).contains("would refuse every record"), "{refused:?}");
    must(&["produce", "-m", "accepted", "--addr", &node.rpc], b"");
}
