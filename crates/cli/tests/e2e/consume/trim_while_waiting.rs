//! A trim deletes the record for which a reader waits, before the reader's node has seen this record.

use crate::fixtures::node::must;
use crate::fixtures::preloaded::Preloaded;
use seedlog_api::ApiError;
use seedlog_client::{Client, Error, Start};
use seedlog_runtime::clock;
use std::process::Command;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "computes for several seconds: ci/nightly runs it"]
async fn a_waiting_stream_gets_its_record_or_an_error_with_each_kind_of_start() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Preloaded::start(dir.path(), "", &[]);
    let leader = cluster.leader(&cluster.nodes[0]).unwrap();
    let follower = cluster.nodes.iter().find(|node| node.rpc != leader.rpc).unwrap();
    let signal = |name: &str| {
        assert!(Command::new("kill").args([name, &follower.pid().to_string()]).status().unwrap().success())
    };
    // The follower applies the records and the trim in one step only in about half of the rounds.
    for round in 0..6 {
        let topic = format!("round-{round}");
        must(&["topic", "create", &topic, "--addr", &leader.rpc], b"");
        let client = Client::connect(&follower.rpc).unwrap().topic(&topic);
        let mut tails = Vec::new();
        for start in [Start::Earliest, Start::Latest, Start::Time(0)] {
            let mut tail = client.consume_stream(start).await.unwrap();
            assert!(clock::timeout(Duration::from_millis(300), tail.next()).await.is_err());
            tails.push((start, tail));
        }
        signal("-STOP");
        must(&["produce", "-t", &topic, "--addr", &leader.rpc], b"a\nb\n");
        must(&["topic", "trim", &topic, "1", "--yes", "--addr", &leader.rpc], b"");
        signal("-CONT");
        must(&["produce", "-t", &topic, "--addr", &leader.rpc], b"c\n");
        for (start, mut tail) in tails {
            let first = tail.next().await.unwrap().map(|record| record.offset);
            let is_trimmed = matches!(first, Err(Error::Server(ApiError::OffsetOutOfRange { asked: 0, first: 1, .. })));
            assert!(is_trimmed || matches!(first, Ok(0)), "{start:?} began at {first:?}");
        }
    }
}
