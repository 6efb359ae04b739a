//! The producers of the load. They send each record to one node after the other until it is acknowledged. Records have
//! a producer id and a sequence, so that the log appends each record once.

use super::check::Value;
use super::load::{Load, TRY_AGAIN_AFTER};
use futures_util::future::join;
use seedlog_client::{Conditions, Error, IN_FLIGHT_MAX, ProduceResults, ProduceSender, ProducerSequence, Record};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::time::MissedTickBehavior;

/// Sends one record per call, and pauses after each answer. Returns the number of records.
pub async fn one_by_one(load: Arc<Load>, producer: usize, pause: Duration) -> u64 {
    let id = register(&load, producer).await;
    let mut turn = producer;
    let mut client = load.client(turn, 1);
    let mut sequence = 0;
    while !load.is_stopped() {
        let value = Value { producer, sequence };
        loop {
            let begun = Instant::now();
            match client.produce_if(vec![record(&load, value)], &conditions(id, value)).await {
                Ok(produced) => break load.acked(value, produced.first_offset, begun),
                Err(error) => load.failed(&format!("producer {producer}"), &error),
            }
            tokio::time::sleep(TRY_AGAIN_AFTER).await;
            turn += 1;
            client = load.client(turn, 1);
        }
        sequence += 1;
        tokio::time::sleep(pause).await;
    }
    sequence
}

/// Sends records in a stream without waiting for answers, with a pause between them. Returns the number of records.
pub async fn streaming(load: Arc<Load>, producer: usize, pause: Duration) -> u64 {
    let id = register(&load, producer).await;
    let stream = Stream { load, id, producer, pause, answered: AtomicU64::new(0), next: AtomicU64::new(0) };
    let mut turn = producer;
    while !(stream.load.is_stopped() && stream.answered.load(Relaxed) == stream.next.load(Relaxed)) {
        let opened = stream.load.client(turn, IN_FLIGHT_MAX).produce_stream().await;
        let ended = match opened {
            Ok((sender, results)) => {
                let begun = Mutex::new(VecDeque::new());
                let (_, received) = join(stream.send(sender, &begun), stream.receive(results, &begun)).await;
                received
            }
            Err(error) => Err(error),
        };
        if let Err(error) = ended {
            stream.load.failed(&format!("streaming producer {producer}"), &error);
            tokio::time::sleep(TRY_AGAIN_AFTER).await;
        }
        turn += 1;
    }
    stream.next.load(Relaxed)
}

struct Stream {
    load: Arc<Load>,
    id: u64,
    producer: usize,
    pause: Duration,
    /// Sequences before this one are acknowledged.
    answered: AtomicU64,
    /// Sequences before this one were sent at least once.
    next: AtomicU64,
}

impl Stream {
    /// Sends the unanswered records again, and then new ones.
    async fn send(&self, mut sender: ProduceSender, begun: &Mutex<VecDeque<Instant>>) -> Result<(), Error> {
        let mut sequence = self.answered.load(Relaxed);
        let mut beat = tokio::time::interval(self.pause);
        beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            if sequence == self.next.load(Relaxed) {
                if self.load.is_stopped() {
                    return Ok(());
                }
                beat.tick().await;
            }
            let value = Value { producer: self.producer, sequence };
            // Count the record before it is sent, because the answer may come before `send_if` returns.
            self.next.fetch_max(sequence + 1, Relaxed);
            begun.lock().unwrap().push_back(Instant::now());
            sender.send_if(vec![record(&self.load, value)], &conditions(self.id, value)).await?;
            sequence += 1;
        }
    }

    async fn receive(&self, mut results: ProduceResults, begun: &Mutex<VecDeque<Instant>>) -> Result<(), Error> {
        while let Some(result) = results.next().await {
            let produced = result?;
            let begun = begun.lock().unwrap().pop_front().expect("answers are to what was sent");
            let value = Value { producer: self.producer, sequence: self.answered.load(Relaxed) };
            self.load.acked(value, produced.first_offset, begun);
            self.answered.store(value.sequence + 1, Relaxed);
        }
        results.take_ended_idle().map_or(Ok(()), Err)
    }
}

fn record(load: &Load, value: Value) -> Record {
    let mut bytes = value.to_string().into_bytes();
    if bytes.len() < load.value_bytes {
        bytes.push(b' ');
        bytes.resize(load.value_bytes, b'x');
    }
    Record { value: bytes.into(), ..Record::default() }
}

/// The producers register before the first fault.
async fn register(load: &Load, producer: usize) -> u64 {
    loop {
        match load.client(producer, 1).register_producer().await {
            Ok(id) => return id,
            Err(error) => load.failed(&format!("producer {producer}"), &error),
        }
        tokio::time::sleep(TRY_AGAIN_AFTER).await;
    }
}

fn conditions(id: u64, value: Value) -> Conditions {
    let producer = Some(ProducerSequence::new(id, 0, value.sequence).unwrap());
    Conditions { producer, ..Conditions::default() }
}
