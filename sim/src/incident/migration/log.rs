//! One partition of the simulated Kafka cluster, with transactions, compaction and truncation as in Apache Kafka.

use seedlog_kafka::messages::AbortedTransaction;
use seedlog_records::{Builder, Compression};
use std::collections::BTreeMap;
use std::ops::Range;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KafkaRecord {
    pub offset: u64,
    pub timestamp_ms: i64,
    pub key: String,
    pub value: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum BatchKind {
    Plain,
    /// With the index in [`PartitionLog::transactions`].
    Transactional(usize),
    Marker(usize),
}

struct KafkaBatch {
    /// Compaction does not change these.
    offsets: Range<u64>,
    kind: BatchKind,
    records: Vec<KafkaRecord>,
    codec: Compression,
    /// It replaces the timestamps of the records.
    append_time_ms: Option<i64>,
    has_delete_horizon: bool,
}

struct Transaction {
    producer_id: i64,
    first_offset: u64,
    /// `None` while the transaction is open.
    marker_offset: Option<u64>,
    is_aborted: bool,
}

#[derive(Default)]
pub struct PartitionLog {
    batches: Vec<KafkaBatch>,
    transactions: Vec<Transaction>,
    pub start: u64,
    pub end: u64,
    pub leader: i32,
    pub leader_epoch: i32,
}

/// How a batch is written.
pub struct AppendOptions {
    pub transactional_producer_id: Option<i64>,
    pub codec: Compression,
    pub append_time_ms: Option<i64>,
}

impl PartitionLog {
    pub fn led_by(leader: i32) -> PartitionLog {
        PartitionLog { leader, ..PartitionLog::default() }
    }

    pub fn stable_end(&self) -> u64 {
        let open = self.transactions.iter().filter(|transaction| transaction.marker_offset.is_none());
        open.map(|transaction| transaction.first_offset).min().unwrap_or(self.end)
    }

    /// Assigns the offsets of the records.
    pub fn append(&mut self, mut records: Vec<KafkaRecord>, options: AppendOptions) {
        let kind =
            options.transactional_producer_id.map_or(BatchKind::Plain, |id| BatchKind::Transactional(self.join(id)));
        for (offset, record) in (self.end..).zip(&mut records) {
            record.offset = offset;
        }
        let offsets = self.end..self.end + records.len() as u64;
        self.end = offsets.end;
        let AppendOptions { codec, append_time_ms, .. } = options;
        self.batches.push(KafkaBatch { offsets, kind, records, codec, append_time_ms, has_delete_horizon: false });
    }

    fn open_transaction(&self, producer_id: i64) -> Option<usize> {
        self.transactions.iter().position(|it| it.producer_id == producer_id && it.marker_offset.is_none())
    }

    fn join(&mut self, producer_id: i64) -> usize {
        self.open_transaction(producer_id).unwrap_or_else(|| {
            self.transactions.push(Transaction {
                producer_id,
                first_offset: self.end,
                marker_offset: None,
                is_aborted: false,
            });
            self.transactions.len() - 1
        })
    }

    pub fn end_transaction(&mut self, producer_id: i64, is_aborted: bool) {
        let Some(index) = self.open_transaction(producer_id) else { return };
        self.transactions[index].marker_offset = Some(self.end);
        self.transactions[index].is_aborted = is_aborted;
        self.batches.push(KafkaBatch {
            offsets: self.end..self.end + 1,
            kind: BatchKind::Marker(index),
            records: Vec::new(),
            codec: Compression::None,
            append_time_ms: None,
            has_delete_horizon: false,
        });
        self.end += 1;
    }

    /// What a consumer with `read_committed` gets.
    pub fn committed(&self) -> Vec<KafkaRecord> {
        let is_committed = |batch: &&KafkaBatch| batch.offsets.end <= self.stable_end() && !self.is_aborted(batch.kind);
        let mut records = Vec::new();
        for batch in self.batches.iter().filter(is_committed) {
            for record in batch.records.iter().filter(|record| record.offset >= self.start) {
                records.push(KafkaRecord {
                    timestamp_ms: batch.append_time_ms.unwrap_or(record.timestamp_ms),
                    ..record.clone()
                });
            }
        }
        records
    }

    fn is_aborted(&self, kind: BatchKind) -> bool {
        matches!(kind, BatchKind::Transactional(index) if self.transactions[index].is_aborted)
    }

    /// Removes aborted and overwritten records. A tombstone gets a delete horizon in its first pass. Returns whether a
    /// later pass has removed one.
    pub fn compact(&mut self, expires_tombstones: bool, keeps_empty_batches: bool) -> bool {
        let latest: BTreeMap<String, u64> = self.committed().into_iter().map(|it| (it.key, it.offset)).collect();
        let stable_end = self.stable_end();
        let mut has_expired = false;
        for batch in self.batches.iter_mut().filter(|batch| batch.offsets.end <= stable_end) {
            batch.records.retain(|record| latest.get(&record.key) == Some(&record.offset));
            if batch.has_delete_horizon && expires_tombstones {
                has_expired |= batch.records.extract_if(.., |record| record.value.is_none()).count() > 0;
            }
            batch.has_delete_horizon |= batch.records.iter().any(|record| record.value.is_none());
        }

        let is_needed =
            |batch: &KafkaBatch| matches!(batch.kind, BatchKind::Marker(_)) || batch.offsets.end >= stable_end;
        self.batches.retain(|batch| keeps_empty_batches || !batch.records.is_empty() || is_needed(batch));
        has_expired
    }

    /// An unclean leader election: loses at least the last `count` batches, and no part of a transaction.
    pub fn truncate(&mut self, count: usize) {
        let splits_transaction = |offset: u64| {
            let spans =
                |it: &Transaction| it.first_offset < offset && it.marker_offset.is_none_or(|marker| offset <= marker);
            self.transactions.iter().any(spans)
        };
        let mut starts = self.batches.iter().rev().skip(count).map(|batch| batch.offsets.start);
        let end = starts.find(|offset| !splits_transaction(*offset)).unwrap_or(0);
        self.batches.retain(|batch| batch.offsets.start < end);
        self.transactions.retain(|transaction| transaction.first_offset < end);
        self.end = end;
        self.leader_epoch += 1;
    }

    /// The stable batches from `offset` on. The first is complete, and the last may be cut off at `bytes_max`.
    pub fn fetch(&self, offset: u64, bytes_max: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        let stable_end = self.stable_end();
        for batch in self.batches.iter().filter(|it| it.offsets.end > offset && it.offsets.end <= stable_end) {
            let is_first = bytes.is_empty();
            bytes.extend(self.encode(batch));
            if bytes.len() >= bytes_max {
                bytes.truncate(if is_first { bytes.len() } else { bytes_max });
                break;
            }
        }
        bytes
    }

    /// The aborted transactions that end at or after `offset`.
    pub fn aborted_from(&self, offset: u64) -> Vec<AbortedTransaction> {
        let aborted = self.transactions.iter().filter(|it| it.is_aborted && it.marker_offset >= Some(offset));
        aborted
            .map(|it| AbortedTransaction { producer_id: it.producer_id, first_offset: it.first_offset as i64 })
            .collect()
    }

    /// The positions are those in the section "Message Format" of Kafka's documentation.
    fn encode(&self, batch: &KafkaBatch) -> Vec<u8> {
        let mut builder = Builder::with_capacity(0);
        let mut next_offset = batch.offsets.start;
        for KafkaRecord { offset, timestamp_ms, key, value } in &batch.records {
            builder.skip((offset - next_offset) as u32);
            builder.push(*timestamp_ms, Some(key.as_bytes()), value.as_deref().map(str::as_bytes), std::iter::empty());
            next_offset = offset + 1;
        }
        if let BatchKind::Marker(index) = batch.kind {
            let marker_type = u8::from(!self.transactions[index].is_aborted);
            builder.push(0, Some(&[0, 0, 0, marker_type]), Some(&[0; 6]), std::iter::empty());
        }

        let mut bytes = builder.finish(batch.codec).bytes().to_vec();
        let mut attributes = bytes[22];
        let mut set = |at: usize, field: &[u8]| bytes[at..at + field.len()].copy_from_slice(field);
        set(0, &batch.offsets.start.to_be_bytes());
        set(23, &((batch.offsets.end - batch.offsets.start - 1) as u32).to_be_bytes());
        if let Some(time_ms) = batch.append_time_ms {
            attributes |= 8;
            set(35, &time_ms.to_be_bytes());
        }
        if let BatchKind::Transactional(index) | BatchKind::Marker(index) = batch.kind {
            attributes |= if batch.kind == BatchKind::Marker(index) { 16 | 32 } else { 16 };
            set(43, &self.transactions[index].producer_id.to_be_bytes());
            set(51, &[0; 6]);
        }
        set(22, &[attributes | if batch.has_delete_horizon { 64 } else { 0 }]);

        let checksum = crc_fast::crc32_iscsi(&bytes[21..]);
        bytes[17..21].copy_from_slice(&checksum.to_be_bytes());
        bytes
    }
}
