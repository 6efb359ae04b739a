//! Kills the mirror and nodes on both sides. In the end both logs have the same records.

use super::side::{Side, as_mirrored, within, without_place};
use crate::cluster::signal;
use crate::node::{SOON, must, seedlog, text};
use crate::process::Process;
use seedlog_client::{Delivery, Header, ProducerOptions, Record};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

const ROUNDS: usize = 2;

/// A running `seedlog mirror`.
struct Mirror(Process);

impl Mirror {
    fn start(from: &Side, to: &Side) -> Mirror {
        Mirror(Process::start("mirror", &mut seedlog(&["mirror", "--from", &from.addr(), "--addr", &to.addr()])))
    }

    /// Sends SIGKILL.
    fn kill(&mut self) {
        assert!(self.0.child.try_wait().unwrap().is_none(), "the mirror has ended by itself");
        self.0.kill();
    }

    fn terminate(&mut self) -> Option<i32> {
        signal("-TERM", &self.0.child.id().to_string());
        self.0.child.wait().unwrap().code()
    }
}

/// The `nth` record. All records differ, and every field is used.
fn record(nth: u64) -> Record {
    Record {
        value: format!("record {nth} {}", "x".repeat(nth as usize % 300)).into(),
        key: Some(format!("key {}", nth % 7).into()),
        headers: vec![Header { name: "nth".into(), value: nth.to_string().into() }],
        timestamp_ms: Some(nth as i64 - 50),
        r#type: (nth % 4) as u32,
        ..Record::default()
    }
}

/// Writes to the source until `stop` is set. Returns the number of records, which are all acknowledged.
fn load(runtime: &Runtime, source: &Side, stop: Arc<AtomicBool>) -> JoinHandle<u64> {
    let producer = {
        let _inside = runtime.enter();
        source.client().producer(ProducerOptions::default())
    };
    runtime.spawn(async move {
        let (mut count, mut deliveries): (u64, Vec<Delivery>) = (0, Vec::new());
        while !stop.load(Ordering::Relaxed) {
            for _ in 0..10 {
                deliveries.push(producer.send(record(count)).await.unwrap());
                count += 1;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        for delivery in deliveries {
            delivery.await.unwrap();
        }
        count
    })
}

#[test]
fn both_logs_are_equal_in_the_end_although_nodes_and_the_mirror_are_killed() {
    let (mut source, mut destination) = (Side::start("source"), Side::start("destination"));
    let runtime = Runtime::new().unwrap();
    let stop = Arc::new(AtomicBool::new(false));
    let loading = load(&runtime, &source, stop.clone());
    let (from, to) = {
        let _inside = runtime.enter();
        (source.client(), destination.client())
    };
    // Copy all present records of the source.
    let caught_up = || {
        let end = runtime.block_on(from.next_offset()).unwrap();
        within(SOON, "the destination has what the source had", || {
            runtime.block_on(to.next_offset()).is_ok_and(|next| next >= end)
        });
    };

    let mut mirror = Mirror::start(&source, &destination);
    caught_up();
    for _ in 0..ROUNDS {
        let killed = source.kill_leader();
        caught_up();
        source.restart(killed);

        let killed = destination.kill_leader();
        caught_up();
        destination.restart(killed);

        mirror.kill();
        mirror = Mirror::start(&source, &destination);
        caught_up();
    }
    // Kill all three at the same time, with many records in flight.
    let killed = (source.kill_leader(), destination.kill_leader());
    mirror.kill();
    source.restart(killed.0);
    destination.restart(killed.1);
    mirror = Mirror::start(&source, &destination);
    caught_up();

    stop.store(true, Ordering::Relaxed);
    let count = runtime.block_on(loading).unwrap();
    assert_eq!(mirror.terminate(), Some(0), "{}", mirror.0.log.read());
    let summary =
        must(&["mirror", "--from", &source.addr(), "--addr", &destination.addr(), "--once", "--output", "json"], b"");
    let summary: serde_json::Value = serde_json::from_slice(&summary).unwrap();
    assert_eq!((&summary["lag"], &summary["position"]), (&0.into(), &count.into()), "{summary}");

    let (there, here) = runtime.block_on(async { (source.read_all().await, destination.read_all().await) });
    let source_id = runtime.block_on(source.cluster_id());
    let made: Vec<Record> = (0..count).map(record).collect();
    let sent: Vec<Record> =
        there.iter().cloned().map(|it| Record { offset: 0, term: 0, append_time_ms: 0, ..it }).collect();
    assert!(sent == made, "the source has {} records, {count} were sent", sent.len());
    assert!(without_place(here) == as_mirrored(&there, &source_id), "the logs differ");

    let status = must(&["mirror", "--from", &source.addr(), "--addr", &destination.addr(), "--status"], b"");
    assert!(text(&status).contains("lag           0 records\n"), "{}", text(&status));
}
