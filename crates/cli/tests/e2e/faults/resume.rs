//! Three files go into three topics with `seedlog produce --resume`, while the leader and the producers are killed.
//! `RESUME_LINES` sets the number of lines in each file.

use crate::fixtures::faults::cluster::{Cluster, eventually};
use crate::fixtures::faults::network::in_a_network;
use crate::fixtures::node::{Node, must, seedlog};
use crate::fixtures::process::{Process, signal};
use seedlog_client::Client;
use std::fs;

const TOPICS: [&str; 3] = ["clicks", "orders", "visits"];
/// Each round kills the leader and all producers.
const ROUNDS: usize = 3;
/// The least size of a file, whatever the number of its lines. A producer has several MiB in flight, so it could finish
/// a smaller file before the last kill.
const FILE_BYTES: usize = 64 << 20;

/// Lines that differ in content and length.
fn content(topic: &str, lines: usize) -> String {
    let filling = |number: usize| "x".repeat(number * 7919 % (2 * FILE_BYTES / lines + 1));
    (0..lines).map(|number| format!("{topic} {number} {}\n", filling(number))).collect()
}

/// The next offset of each topic. Waits until the node `asked` has a leader.
fn ends(cluster: &Cluster, asked: usize) -> [u64; 3] {
    let listed = eventually("the topics are listed", || {
        cluster.runtime.block_on(async { Client::connect(&cluster.address(asked)).unwrap().list_topics().await.ok() })
    });
    let topic = |name| listed.topics.iter().find(|topic| topic.name == name);
    TOPICS.map(|name| topic(name).map_or(0, |topic| topic.partitions[0].next_offset))
}

/// Pauses each producer as soon as its topic has grown, so that no producer finishes while another one is slow.
fn pause_after_progress(cluster: &Cluster, asked: usize, producers: &mut [Process; 3]) {
    let before = ends(cluster, asked);
    let mut is_paused = [false; 3];
    eventually("each topic grows", || {
        let now = ends(cluster, asked);
        for (at, Process { child, .. }) in producers.iter_mut().enumerate() {
            assert_eq!(child.try_wait().unwrap(), None, "the producer of {} has ended", TOPICS[at]);
            if now[at] > before[at] && !std::mem::replace(&mut is_paused[at], true) {
                signal("-STOP", &child.id().to_string());
            }
        }
        (is_paused == [true; 3]).then_some(())
    });
}

#[test]
#[ignore = "makes network namespaces: ci/nightly runs it, as root"]
fn each_topic_equals_its_file_also_in_a_mirror_and_after_a_restore() {
    let lines = std::env::var("RESUME_LINES").map_or(20_000, |given| given.parse().expect("a number of lines"));
    let scratch = tempfile::tempdir().unwrap();
    let path = |name: &str| scratch.path().join(name).to_str().unwrap().to_owned();
    for topic in &TOPICS {
        fs::write(path(topic), content(topic, lines)).unwrap();
    }
    let start = |addr: &str| {
        TOPICS.map(|topic| {
            let produce = ["produce", "-t", topic, "--resume", &path(topic), "--timeout", "2m", "--addr", addr];
            Process::start(topic, &mut seedlog(&produce))
        })
    };
    let finish = |addr: &str| {
        for producer in &mut start(addr) {
            assert!(producer.child.wait().unwrap().success());
        }
    };
    let compare = |who: &str, addr: &str| {
        for topic in TOPICS {
            let read = must(&["consume", "-t", topic, "--addr", addr], b"");
            let file = fs::read(path(topic)).unwrap();
            assert!(read == file, "{topic} in {who} ({} bytes) differs from its file ({})", read.len(), file.len());
        }
        eprintln!("in {who}, each topic equals its file of {lines} lines");
    };
    in_a_network(|| {
        let mut cluster = Cluster::form();
        let destination = Node::start(path("mirror").as_ref());
        let addrs = cluster.addresses.lock().unwrap().join(",");
        let mirror = ["mirror", "--from", &addrs, "--addr", &destination.rpc];
        let backup = || must(&["backup", "create", &path("backup"), "--addr", &addrs], b"");
        let mut mirroring = Process::start("mirror", &mut seedlog(&mirror));
        for _ in 0..ROUNDS {
            let mut producers = start(&addrs);
            pause_after_progress(&cluster, 0, &mut producers);
            let leader = cluster.leader();
            let [follower, _] = cluster.others(leader);
            for producer in &producers {
                signal("-CONT", &producer.child.id().to_string());
            }
            cluster.kill(leader);
            pause_after_progress(&cluster, follower, &mut producers);
            for producer in &mut producers {
                producer.kill();
            }
            let ends = ends(&cluster, follower);
            eprintln!("killed the leader {}, and then the producers at {ends:?}", cluster.name(leader));
            assert!(ends.iter().all(|end| *end < lines as u64), "a producer was killed too late");
            cluster.start(leader);
            cluster.all_vote();
            backup();
        }
        finish(&addrs);
        assert_eq!(mirroring.child.try_wait().unwrap(), None, "the mirror has ended");
        mirroring.kill();
        compare("the cluster", &addrs);
        must(&[&mirror[..], &["--once"]].concat(), b"");
        compare("the mirror", &destination.rpc);

        backup();
        cluster.end_alike();
        must(&["backup", "restore", &path("backup"), &path("restored")], b"");
        let restored = Node::agent(&["--data-dir", &path("restored")], &[]);
        compare("the restored node", &restored.rpc);
        finish(&restored.rpc);
        compare("the restored node after another run of the producers", &restored.rpc);
    });
}
