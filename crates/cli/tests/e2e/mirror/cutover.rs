//! Cutovers from a seedlog cluster: what they preserve, what they refuse, and how they are abandoned.

use crate::fixtures::compaction::{self, COMPACT, wait_until_clean};
use crate::fixtures::mirror::{Mirror, within};
use crate::fixtures::node::{Node, SOON};
use crate::fixtures::process::{Process, signal};
use crate::fixtures::tls::Secured;
use crate::fixtures::user::{User, follow, followed};
use seedlog_agent::{Agent, Config};
use seedlog_runtime::disk::RealDisk;
use seedlog_state::FeatureLevel;
use std::sync::Arc;

/// Two clusters of one node.
struct Move {
    source: User,
    copy: User,
    _nodes: [Node; 2],
}

impl Move {
    fn start() -> Move {
        Move::to(Node::start_with(&[]))
    }

    fn to(destination: Node) -> Move {
        let nodes = [Node::start_with(&[]), destination];
        let [source, copy] = nodes.each_ref().map(|node| User::of(&node.rpc));
        Move { source, copy, _nodes: nodes }
    }

    fn mirror(&self, flags: &str) -> String {
        format!("mirror --from {} {flags}", self.source.addr)
    }

    fn copy_once(&self) {
        self.copy.must(&self.mirror("--once"));
    }

    fn cut_over(&self) -> String {
        self.copy.must(&self.mirror("--cut-over --yes"))
    }

    #[track_caller]
    fn is_refused(&self, reason: &str) {
        self.copy.fails(&self.mirror("--cut-over --yes"), 1, reason);
    }

    fn start_cutover(&self) -> Process {
        Process::start("cutover", &mut self.copy.command(&self.mirror("--cut-over --yes")))
    }

    fn is_closing(&self, topic: &str) -> bool {
        self.copy.json(&format!("topic describe {topic}"))["mirror_of"].as_str().unwrap().contains('#')
    }

    /// The copy of `topic` must exist.
    fn kill_a_cutover(&self, topic: &str) {
        let _cutover = self.start_cutover();
        within(SOON, "the topic is closing", || self.is_closing(topic));
    }
}

#[test]
fn a_released_copy_has_the_settings_and_first_offsets_of_its_source_whatever_the_defaults_are() {
    let it = Move::start();
    it.source.must("topic defaults --max-age 7d");
    it.copy.must("topic defaults --max-age 1h --max-bytes 1MiB --max-message-bytes 1KiB");
    it.source.must("topic create exempt --max-age none");
    for topic in ["exempt", "inherits", "changed"] {
        compaction::produce(&it.source, topic, &["a:1 b:1"]);
    }
    it.copy_once();
    it.source.must("topic set changed --cleanup-policy compact -c message.timestamp.type=LogAppendTime --yes");
    it.source.must("topic trim inherits 1 --yes");

    let report = it.cut_over();
    for topic in ["exempt", "inherits", "changed"] {
        let visible = |user: &User| {
            let described = user.json(&format!("topic describe {topic}"));
            let limits = ["bytes_max", "age_ms_max"].map(|name| described["retention"].get(name).cloned());
            (limits, described["cleanup_policy"].clone(), user.must(&format!("consume --format %o:%T:%s, -t {topic}")))
        };
        assert_eq!(visible(&it.copy), visible(&it.source), "{topic}");
    }
    assert!(report.contains("deleted 1 record that the source had deleted"), "{report}");
    assert!(it.copy.must("topic describe changed").contains("LogAppendTime"));
    it.copy.must(&format!("produce -t exempt --compression none -m {}", "x".repeat(2000)));
}

#[test]
fn a_copy_with_its_own_retention_or_without_records_of_the_source_is_not_released() {
    let it = Move::start();
    it.source.must("produce -t t -m a -m b");
    it.copy_once();
    it.copy.must("topic set t --max-age 30d --yes");
    it.is_refused("has a retention of its own");
    it.copy.must("topic trim t 1 --yes");
    it.is_refused("has deleted the offsets 0..1");
}

#[test]
fn a_copy_from_which_compaction_has_removed_records_that_the_source_keeps_is_not_released() {
    let it = Move::start();
    compaction::produce(&it.source, "t", &["a:1 a:2"]);
    it.copy_once();
    it.copy.must(&format!("topic set t {COMPACT} --yes"));
    wait_until_clean(&it.copy, "t");
    it.copy.must("topic set t --cleanup-policy delete");
    it.is_refused("has deleted the offsets 0..1");
}

#[test]
fn a_group_must_not_lose_unread_records_to_the_retention_that_the_copy_gets() {
    let it = Move::start();
    // The source keeps the records, because they are in its newest segment.
    it.source.must("topic create t --max-bytes 1MiB");
    it.source.write("input", format!("{}\n", "x".repeat(100_000)).repeat(20));
    it.source.must("produce -t t --compression none input");
    it.source.must("consume -t t -g slow -n 1");
    it.is_refused("the group \"slow\" has yet to read records");
}

#[test]
fn offsets_that_the_source_has_deleted_since_they_were_copied_prevent_the_cutover() {
    let it = Move::start();
    it.source.must("produce -t t -m a");
    it.source.must("consume -t t -g restarted");
    it.copy_once();
    it.source.must("group delete restarted --yes");
    it.is_refused("in the groups [\"restarted\"]");
}

#[test]
fn the_retention_of_a_copied_group_counts_from_the_cutover() {
    let dir = tempfile::tempdir().unwrap();
    let flags = ["--data-dir", dir.path().to_str().unwrap(), "--bootstrap", "--group-retention=20s"];
    let it = Move::to(Node::agent(&flags, &[]));
    it.source.must("produce -t t -m a");
    it.source.must("consume -t t -g copied");
    it.copy_once();
    // This group is younger than the copy of the offsets, and older than the release.
    it.copy.must("produce -t own -m a");
    it.copy.must("consume -t own -g witness");

    it.cut_over();
    let mut groups = String::new();
    within(SOON, "a group expires", || {
        groups = it.copy.must("group list");
        !groups.contains("witness")
    });
    assert!(groups.contains("copied"), "{groups}");
}

#[tokio::test(flavor = "multi_thread")]
async fn append_times_are_not_released_at_a_feature_level_that_would_replace_them() {
    let dir = tempfile::tempdir().unwrap();
    let config = Config {
        founding_level_max: FeatureLevel::FIRST,
        ..Config::new(dir.path().into(), ([127, 0, 0, 1], 0).into())
    };
    let destination = Agent::start(config, Arc::new(RealDisk)).await.unwrap();
    let node = Node::start_with(&[]);
    let source = User::of(&node.rpc);
    source.must("topic create t -c message.timestamp.type=LogAppendTime");
    source.must("produce -t t -m a");

    let cutover = format!("mirror --from {} --cut-over --yes", source.addr);
    User::of(&destination.rpc_addr().to_string()).fails(&cutover, 1, "run `seedlog cluster raise-level`");
    destination.shutdown().await;
}

#[test]
fn a_client_from_which_the_source_may_hide_topics_or_groups_cannot_cut_over() {
    let source = Secured::start(|certs| certs.issue("tenant", &[]));
    let root = User::of(&source.node.rpc).with_certificate(&source.certs, "root-client");
    root.must("produce -t orders -m a");
    root.must("consume -t orders -g hidden");
    root.must("acl allow CN=tenant --consume --topic orders");

    let node = Node::start_with(&[]);
    let own = source.certs.own("tenant");
    let tenant = User::of(&node.rpc)
        .with("SEEDLOG_FROM_TLS_CA", source.certs.file("ca.pem"))
        .with("SEEDLOG_FROM_TLS_CERT", own.cert)
        .with("SEEDLOG_FROM_TLS_KEY", own.key);
    let cutover = format!("mirror --from {} --cut-over --yes", root.addr);
    tenant.fails(&cutover, 1, "may hide topics");
    tenant.fails(&format!("{cutover} -t orders"), 1, "may hide groups");

    root.must("acl allow CN=tenant --consume --group *");
    assert!(tenant.must(&format!("{cutover} -t orders")).contains("with the offsets of 1 group"));
}

#[test]
fn a_killed_cutover_is_abandoned_by_a_refused_one_by_a_command_and_by_new_records() {
    let it = Move::start();
    it.source.must("produce -t orders -m early");
    it.source.must("topic create quiet");
    it.copy_once();

    it.kill_a_cutover("orders");
    it.copy.fails("produce -t orders -m own", 1, "finish the move with `seedlog mirror --cut-over`");
    let consumer = follow(&it.source, "consume -t orders -g billing --follow");
    followed(&it.source, 1);
    it.is_refused("still has members");
    assert!(!it.is_closing("orders"));
    signal("-TERM", &consumer.child.id().to_string());
    within(SOON, "the member leaves", || it.source.json("group describe billing")["members"][0].is_null());

    it.kill_a_cutover("orders");
    it.copy.must(&it.mirror("--abandon-cutover"));
    assert!(!it.is_closing("orders"));

    it.kill_a_cutover("quiet");
    let running = Mirror::start(&it.source.addr, &it.copy.addr);
    within(SOON, "the mirror pauses", || running.0.log.read().contains("pausing this topic"));
    it.source.must("produce -t orders -m later");
    within(SOON, "the record is copied", || it.copy.must("consume -t orders").contains("later"));
    assert!(!it.is_closing("quiet"));
}

#[test]
fn an_abandoned_cutover_deletes_nothing() {
    let it = Move::start();
    it.source.must("produce -t orders -m archived");
    it.copy_once();
    it.source.must("topic trim orders 1 --yes");

    let mut cutover = it.start_cutover();
    within(SOON, "the cutover waits for an idle source", || cutover.log.read().contains("verifying the copy"));
    it.copy.must(&it.mirror("--abandon-cutover"));
    assert_eq!(cutover.child.wait().unwrap().code(), Some(1));
    assert!(it.copy.must("consume -t orders").contains("archived"));
}

#[test]
#[ignore = "copies 150 MB of keys: ci/nightly runs it"]
fn a_cutover_does_not_hold_the_keys_of_a_compacted_topic_in_memory() {
    let it = Move::start();
    it.source.must("topic create t --cleanup-policy compact");
    let key = "k".repeat(100_000);
    it.source.write("input", (0..1_500).map(|number| format!("{number}{key}:value\n")).collect::<String>());
    it.source.must("produce -t t -K : --compression lz4 input");

    let mut cutover = it.start_cutover();
    let status_file = format!("/proc/{}/status", cutover.child.id());
    let mut peak_kib = 0;
    // The file has no sizes once the process has ended.
    within(SOON, "the cutover ends", || {
        let status = std::fs::read_to_string(&status_file).unwrap();
        let Some(own) = status.lines().find_map(|line| line.strip_prefix("RssAnon:")) else { return true };
        peak_kib = own.trim().trim_end_matches(" kB").parse::<u64>().unwrap().max(peak_kib);
        false
    });
    assert!(cutover.child.wait().unwrap().success());
    assert!((1..100 << 10).contains(&peak_kib), "{peak_kib} KiB");
}
