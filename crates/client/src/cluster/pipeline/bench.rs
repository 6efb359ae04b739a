//! A pipeline for tests, which play the responses of the node.

use super::*;
use seedlog_runtime::clock;
use tokio::sync::oneshot;

pub const LOST: Error = Error::Deadline { after: Duration::ZERO };
pub const NO_LEADER: Error = Error::Server(ApiError::NoLeader);
pub const TOO_LARGE: Error = Error::Server(ApiError::RecordTooLarge { index: 0, bytes: 2, max: 1 });
pub const GAP: Error = Error::Server(ApiError::SequenceGap { sequence: 1, expected: 0 });
pub const FORGOTTEN: Error = Error::Server(ApiError::ProducerForgotten { id: 1 });

pub fn options() -> ProducerOptions {
    ProducerOptions { batch_records_max: 3, delivery_timeout: Duration::from_secs(9), ..ProducerOptions::default() }
}

pub struct Bench {
    pub pipeline: Pipeline,
    pub now: Instant,
    pub receivers: Vec<oneshot::Receiver<DeliveryResult>>,
}

impl Bench {
    /// The producer 1 with one partition, and a record for each letter.
    pub fn with(letters: &str) -> Bench {
        Bench::new(options(), 1, letters)
    }

    /// A record has 10 bytes, and a batch at most 100.
    pub fn new(options: ProducerOptions, partitions: usize, letters: &str) -> Bench {
        let now = clock::now();
        let mut pipeline = Pipeline::new(options, Arc::new(Semaphore::new(0)), 0, now);
        pipeline.set_producer_id(1);
        let mut bench = Bench { pipeline, now, receivers: Vec::new() };
        bench.push(letters);
        bench.pipeline.apply_description("t", partitions, 100);
        bench
    }

    pub fn push(&mut self, letters: &str) {
        for letter in letters.chars() {
            self.push_with(&letter.to_string(), |_| {});
        }
    }

    pub fn push_with(&mut self, value: &str, change: impl FnOnce(&mut PendingRecord)) {
        let (result_sender, receiver) = oneshot::channel();
        let record = Record { value: value.to_owned().into(), ..Record::default() };
        let deadline = self.now + self.pipeline.options.delivery_timeout;
        let caller = WaitingCaller { result_sender, memory: 1 };
        let mut entry = PendingRecord { record, partition: None, bytes: 10, deadline, trace: None, caller };
        change(&mut entry);
        self.pipeline.push(entry).unwrap();
        self.receivers.push(receiver);
    }

    /// Lets time pass.
    pub fn wait(&mut self, seconds: u64) {
        self.now += Duration::from_secs(seconds);
        self.pipeline.expire(self.now, &NO_LEADER);
    }

    /// All batches that can be sent now, each as `EPOCH.SEQUENCE:VALUES`, with `@PARTITION` unless this is 0.
    pub fn sent(&mut self) -> String {
        let shown = std::iter::from_fn(|| self.pipeline.next_batch(false)).map(|request| {
            let values: String = request.records.iter().map(|it| String::from_utf8_lossy(&it.value)).collect();
            let ProducerSequence { epoch, sequence, .. } = request.conditions.producer.unwrap();
            format!("{epoch}.{sequence}:{values}@{}", request.partition).replace("@0", "")
        });
        shown.collect::<Vec<_>>().join(" ")
    }

    pub fn respond(&mut self, response: Result<Produced, Error>) {
        self.pipeline.handle_response(response, self.now).unwrap_or_else(|error| self.broken(&error));
    }

    pub fn ack(&mut self, first_offset: u64, count: u32) {
        self.respond(Ok(Produced { first_offset, count, ..Produced::default() }));
    }

    /// Refuses the oldest request. Each later one leaves a gap.
    pub fn refuse(&mut self, error: Error) {
        self.respond(Err(error));
        while !self.pipeline.is_idle() {
            self.respond(Err(GAP));
        }
    }

    pub fn broken(&mut self, error: &Error) {
        self.pipeline.handle_stream_error(error, self.now, false);
    }

    /// The new result of each record: its offset, `N` for not written, `?` for unknown, or `-` for none.
    pub fn settled(&mut self) -> String {
        let shown = self.receivers.iter_mut().map(|receiver| match receiver.try_recv() {
            Ok(Ok(there)) => there.offset.to_string(),
            Ok(Err(error)) => if error.outcome() == Outcome::Unknown { "?" } else { "N" }.to_owned(),
            Err(_) => "-".to_owned(),
        });
        shown.collect()
    }
}
