//! Runs the pipeline against a model of the log, with lost responses, late requests, refusals and forgotten ids.

use super::bench::*;
use super::*;
use rand::RngExt as _;
use std::collections::BTreeMap;

#[derive(Default)]
struct Model {
    /// The numbers of the records in each partition.
    partitions: [Vec<usize>; 2],
    /// The appended batches by producer and partition.
    rows: BTreeMap<(u64, u32), Vec<(ProducerSequence, Produced)>>,
    forgotten_up_to: u64,
}

impl Model {
    fn append(&mut self, request: &BatchRequest) -> Result<Produced, Error> {
        let number = |record: &Record| String::from_utf8_lossy(&record.value).parse().unwrap();
        let numbers: Vec<usize> = request.records.iter().map(number).collect();
        let at = request.conditions.producer.unwrap();
        let count = numbers.len() as u32;
        let partition = request.partition;
        if numbers.iter().any(|number| number % 17 == 16) {
            return Err(TOO_LARGE);
        }
        if at.id <= self.forgotten_up_to {
            return Err(FORGOTTEN);
        }
        let row = self.rows.entry((at.id, partition)).or_default();
        let next = row.last().map_or_else(ProducerSequence::default, |(last, produced)| last.after(produced.count));
        let known = row.iter().rev().take(IN_FLIGHT_MAX).find(|(was, produced)| (*was, produced.count) == (at, count));
        if let Some((_, produced)) = known.filter(|_| at.epoch == next.epoch) {
            return Ok(*produced);
        }
        if at.epoch < next.epoch || at.sequence != if at.epoch == next.epoch { next.sequence } else { 0 } {
            return Err(GAP);
        }
        let log = &mut self.partitions[partition as usize];
        let produced = Produced { first_offset: log.len() as u64, count, partition, ..Produced::default() };
        log.extend(numbers);
        row.push((at, produced));
        Ok(produced)
    }
}

#[tokio::test]
async fn no_record_is_written_twice_and_each_result_is_true() {
    let mut written = 0;
    for seed in 0..500 {
        let mut rng = <rand::rngs::SmallRng as rand::SeedableRng>::seed_from_u64(seed);
        let mut bench = Bench::new(options(), 2, "");
        let mut model = Model::default();
        let mut id = 1;
        let mut stream = VecDeque::new();
        let mut late = Vec::new();
        while bench.receivers.len() < 60 && bench.pipeline.ended().is_none() {
            match rng.random_range(0..100) {
                0..20 => bench.push_with(&bench.receivers.len().to_string(), |_| {}),
                20..50 => stream.extend(bench.pipeline.next_batch(false)),
                50..78 => stream.pop_front().into_iter().for_each(|request| bench.respond(model.append(&request))),
                78..82 => stream.pop_front().into_iter().for_each(|_| bench.respond(Err(NO_LEADER))),
                82..85 => bench.broken(&LOST),
                85..90 => bench.wait(5),
                90 if seed % 2 == 0 => model.forgotten_up_to = id,
                _ if !late.is_empty() => drop(model.append(&late[rng.random_range(0..late.len())])),
                _ => {}
            }
            if bench.pipeline.is_idle() {
                late.extend(stream.drain(..));
            }
            if bench.pipeline.needs_id() {
                id += 1;
                bench.pipeline.set_producer_id(id);
            }
        }
        assert_ne!(bench.pipeline.ended(), Some(&GAP), "seed {seed}");
        bench.pipeline.end(&LOST);
        late.iter().chain(&stream).chain(&late).for_each(|request| drop(model.append(request)));
        assert!(model.partitions.iter().all(|log| log.is_sorted_by(|a, b| a < b)), "seed {seed}");
        assert_eq!(bench.pipeline.results.memory.available_permits(), bench.receivers.len(), "seed {seed}");
        let all = model.partitions.concat();
        for (number, mut receiver) in bench.receivers.into_iter().enumerate() {
            let is_true = match receiver.try_recv().unwrap() {
                Ok(there) => model.partitions[there.partition as usize][there.offset as usize] == number,
                Err(error) => error.outcome() == Outcome::Unknown || !all.contains(&number),
            };
            assert!(is_true, "seed {seed}, record {number}");
        }
        written += all.len();
    }
    assert!(written > 5_000, "only {written} records were written");
}
