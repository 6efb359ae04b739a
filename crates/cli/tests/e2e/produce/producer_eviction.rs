//! Which producers the log remembers. It forgets one only after 15 idle minutes, so the simulation tests that case.

use crate::fixtures::node::{Node, must, text};
use seedlog_client::{Cluster, Error, Producer, ProducerOptions, Record, Resume, TopicChange};

const PARTITIONS: u32 = 1000;

async fn write(producer: &Producer, value: &'static str) -> Result<u64, Error> {
    Ok(producer.send(Record { value: value.into(), ..Record::default() }).await?.await?.offset)
}

#[test]
#[ignore = "writes 24,000 batches: ci/nightly runs it"]
fn wide_producers_do_not_displace_an_active_one() {
    let node = Node::start_with(&[]);
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("lines");
    let import = |lines: &str| {
        std::fs::write(&file, lines).unwrap();
        must(&["produce", "--addr", &node.rpc, "--resume", file.to_str().unwrap()], b"");
    };
    import("a\n");
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let cluster = Cluster::connect([&node.rpc]).unwrap();
        let topic = cluster.topic("default");
        let plain = topic.producer(ProducerOptions::default());
        assert_eq!(write(&plain, "b").await, Ok(1));
        let id = cluster.register_producer().await.unwrap();
        let resume = Some(Resume { producer_id: id, sequences: vec![0] });
        let resuming = || topic.producer(ProducerOptions { resume: resume.clone(), ..ProducerOptions::default() });
        assert_eq!(write(&resuming(), "c").await, Ok(2));

        let wide = cluster.topic("wide");
        wide.create_topic(TopicChange { partitions: Some(PARTITIONS), ..TopicChange::default() }).await.unwrap();
        for _ in 0..24 {
            let other = wide.producer(ProducerOptions::default());
            for partition in 0..PARTITIONS {
                other.send_to(partition, Record::default()).await.unwrap();
            }
            other.close().await.unwrap();
        }
        assert_eq!(write(&resuming(), "c").await, Ok(2), "the repeated record is recognized");
        assert_eq!(write(&plain, "d").await, Ok(3));
    });
    import("a\ne\n");
    assert_eq!(text(&must(&["consume", "--addr", &node.rpc], b"")), "a\nb\nc\nd\ne\n");
}
