//! Compares the live keys of a compacted partition with those of its copy. Kafka does not report expired tombstones, so
//! this is the only way to notice that the mirror has missed a deletion.

use crate::mirror::pair::{PartitionStatus, TopicPair};
use crate::mirror::reader::{ReaderPair, RecordDigest};
use crate::mirror::{CutoverObstacle, Mirror, MirrorError, Side};
use seedlog_records::Record;
use std::collections::BTreeMap;

/// The last record of a key on each side. `None` if there is none, or if it is a tombstone.
#[derive(Default)]
struct LiveRecords {
    source: Option<LiveRecord>,
    copy: Option<LiveRecord>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct LiveRecord {
    offset: u64,
    content_hash: u64,
}

#[derive(Default)]
struct KeyTable(BTreeMap<Box<[u8]>, LiveRecords>);

impl KeyTable {
    fn add(&mut self, side: Side, RecordDigest { offset, content_hash, .. }: RecordDigest, record: &Record<'_>) {
        let Some(key) = record.key else { return };
        let live = record.value.map(|_| LiveRecord { offset, content_hash });
        let records = self.0.entry(key.into()).or_default();
        match side {
            Side::Source => records.source = live,
            Side::Destination => records.copy = live,
        }
    }
}

impl Mirror {
    pub(super) async fn compare_keys(&self, pair: &TopicPair, status: &PartitionStatus) -> Result<(), MirrorError> {
        let ReaderPair { original, copy } = self.readers(pair, status.partition);
        let offsets = status.source.start.max(status.destination.start)..status.destination.end;
        let mut table = KeyTable::default();
        original.scan(offsets.clone(), |digest, record| table.add(Side::Source, digest, record)).await?;
        copy.scan(offsets, |digest, record| table.add(Side::Destination, digest, record)).await?;

        let mut differences = table.0.values().filter_map(|records| match (records.source, records.copy) {
            (Some(original), copied) if copied != Some(original) => Some((Side::Source, original.offset)),
            (None, Some(copied)) => Some((Side::Destination, copied.offset)),
            _ => None,
        });
        let Some((side, offset)) = differences.next() else { return Ok(()) };
        let count = 1 + differences.count() as u64;
        let PartitionStatus { topic, partition, .. } = status.clone();
        Err(CutoverObstacle::KeysDiffer { topic, partition, side, offset, count }.into())
    }
}
