//! A node starts again between two calls of a reader, and no call fails.

use crate::cluster::{Group, log_of};
use crate::memory_log::record;
use seedlog_client::{Bookmarks, Cluster, Record, Start};
use std::sync::atomic::Ordering::Relaxed;

/// A log of twelve records, of which each read returns three.
async fn node_that_restarts_after(reads: u32, loses_records: bool) -> Cluster {
    let group = Group::of(1).await;
    let node = &group.nodes[0];
    node.records.lock().unwrap().extend((0..12).map(|offset| Record { offset, ..record("old") }));
    node.seen.restarts_after.store(reads, Relaxed);
    node.seen.loses_records.store(loses_records, Relaxed);
    group.cluster(&[0])
}

#[tokio::test]
async fn a_tail_takes_the_records_of_a_new_run_only_in_the_same_history() {
    for reads in 1..=3 {
        let mut tail = node_that_restarts_after(reads, false).await.topic("default").topic_tail(Start::Offset(0));
        for offset in 0..12 {
            assert_eq!(tail.next().await.unwrap().offset, offset);
        }

        let mut tail = node_that_restarts_after(reads, true).await.topic("default").topic_tail(Start::Offset(0));
        for offset in 0..3 * u64::from(reads) {
            assert_eq!(tail.next().await.unwrap().offset, offset);
        }
        assert!(tail.next().await.unwrap_err().error.is_other_history());
        tail.seek(0, 0);
        assert!(tail.next().await.unwrap_err().error.is_other_history());
    }
}

#[tokio::test]
async fn a_read_without_records_binds_only_the_client_with_these_bookmarks() {
    let cluster = node_that_restarts_after(1, true).await;
    let reader = log_of(&cluster.with_bookmarks(Bookmarks::default()));
    assert_eq!(reader.next_offset().await, Ok(12));

    assert!(reader.consume(0).await.unwrap_err().is_other_history());
    assert_eq!(log_of(&cluster).consume(0).await.unwrap().offset, 0);
}
