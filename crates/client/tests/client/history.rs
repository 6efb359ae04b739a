//! A node starts again between two calls of a reader, and no call fails.

use crate::cluster::Group;
use crate::memory_log::record;
use seedlog_client::{Cluster, Error, Record, Start};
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

async fn read_from_offset_1(mut next: impl AsyncFnMut() -> Result<Record, Error>) -> Result<(), Error> {
    for offset in 1..12 {
        let read = next().await?;
        assert_eq!((read.offset, read.value), (offset, "old".into()));
    }
    Ok(())
}

#[tokio::test]
async fn tails_take_the_records_of_a_new_run_only_in_the_same_history() {
    // The first read gets the record before the start.
    for (reads, offset) in [(1, 0), (2, 3), (3, 6)] {
        for (loses_records, wanted) in [(false, Ok(())), (true, Err(Error::OtherHistory { offset }))] {
            let mut all = node_that_restarts_after(reads, loses_records).await.topic_tail(Start::Offset(1));
            assert_eq!(read_from_offset_1(async || all.next().await.map_err(|it| it.error)).await, wanted);
            // A real stream ends with its node.
            if reads == 1 {
                let mut one = node_that_restarts_after(reads, loses_records).await.tail(Start::Offset(1));
                assert_eq!(read_from_offset_1(async || one.next().await).await, wanted);
            }
        }
    }
}
