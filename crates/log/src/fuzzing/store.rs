//! Fuzz target: opens a log with made-up content and correct checksums.

use super::Input;
use super::reopen::{OWNER, SALT, check_opens, disk_of, tiny_config};
use crate::atomic_file;
use crate::config::Config;
use crate::purge::START_MAGIC;
use crate::segment::files::{STATE_MAGIC, state_body};
use crate::segment::format::{BatchHeader, FrameHeader, NUMBER_MAX, StoreHeader, padded};
use bytes::Bytes;
use seedlog_records::{Batch, ProducerSequence};
use seedlog_runtime::disk::{Disk, SimDisk};
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::{Append, Conditions, DecodedPayload, Entry, EntryId, EntryKind};
use seedlog_state::settings::TopicChange;
use seedlog_state::topics::Placement;
use seedlog_state::{Command, FeatureLevel};
use std::path::Path;

const BYTES_MAX: usize = 64 << 10;
const SEGMENTS_MAX: usize = 5;
/// The limit for the counters in the first checkpoint. It is low enough that no script can reach [`NUMBER_MAX`].
const INITIAL_NUMBER_MAX: u64 = NUMBER_MAX - (1 << 20);

/// Runs a script that writes batches and frames. Most of their fields are right, some are changed by the fuzzer, and
/// some bytes are random. Then opens the log several times: the log must refuse to open, or keep its content. Returns
/// whether the log opened.
///
/// ```text
/// | flags u8 | flag 1: length u16, first checkpoint | flag 4: length u16, body of the file `start` | operations |
/// ```
/// Flag 2 checks only the newest segments at startup. Flag 8 cuts the power between two starts.
pub fn store(input: &[u8]) -> bool {
    let mut input = Input::new(input);
    let flags = input.u8();
    let mut script = Script::default();
    if flags & 1 != 0 {
        let length = input.u16().into();
        let checkpoint = Checkpoint::decode_unchecked(input.take(length)).ok();
        script.checkpoint =
            checkpoint.filter(|read| super::largest_number(read) < INITIAL_NUMBER_MAX).unwrap_or_default();
    }
    let first_index = script.checkpoint.next_index();
    let start = if flags & 4 != 0 {
        let length = input.u16().into();
        Some(input.take(length).to_vec())
    } else {
        (first_index > 0).then(|| [&[0], &script.checkpoint.encode()[..]].concat())
    };
    script.open_segment(first_index, true);
    while !input.is_empty() && script.bytes < BYTES_MAX {
        script.run_operation(&mut input);
    }

    let mut files: Vec<(String, Vec<u8>)> = Vec::new();
    for segment in script.segments {
        let name = |extension: &str| format!("{:020}.{extension}", segment.first_index);
        files.push((name("store"), segment.store));
        files.extend(segment.state.map(|state| (name("state"), atomic_file_bytes(STATE_MAGIC, &state))));
    }
    files.extend(start.map(|body| ("start".to_owned(), atomic_file_bytes(START_MAGIC, &body))));
    files.sort();
    files.dedup_by(|one, other| one.0 == other.0);
    let disk = disk_of(files.iter().map(|(name, bytes)| (name.as_str(), bytes.as_slice())));
    let start_check_bytes_max = if flags & 2 != 0 { 0 } else { u64::MAX };
    let power_loss = (flags & 8 != 0).then_some(flags.into());
    check_opens(&disk, &Config { start_check_bytes_max, ..tiny_config() }, power_loss).is_some()
}

/// The bytes of a file that [`atomic_file::replace`] wrote.
fn atomic_file_bytes(magic: [u8; 8], body: &[u8]) -> Vec<u8> {
    let disk = SimDisk::new(0);
    let path = Path::new("/file");
    atomic_file::replace(&disk as &dyn Disk, path, magic, body).expect("no fault is injected");
    disk.cached_bytes(path).expect("it was just written")
}

#[derive(Default)]
struct Script {
    segments: Vec<SegmentFiles>,
    bytes: usize,
    /// The state after the valid entries.
    checkpoint: Checkpoint,
    batch: u64,
}

struct SegmentFiles {
    first_index: u64,
    store: Vec<u8>,
    state: Option<Vec<u8>>,
}

impl Script {
    fn open_segment(&mut self, first_index: u64, with_state: bool) {
        let store = StoreHeader { first_index, salt: SALT, owner: OWNER }.encode().to_vec();
        self.segments.push(SegmentFiles {
            first_index,
            store,
            state: with_state.then(|| state_body(&self.checkpoint, None)),
        });
    }

    fn put(&mut self, bytes: &[u8]) {
        self.bytes += bytes.len();
        self.segments.last_mut().expect("there is one").store.extend_from_slice(bytes);
    }

    fn position(&self) -> u64 {
        self.segments.last().expect("there is one").store.len() as u64
    }

    fn run_operation(&mut self, input: &mut Input<'_>) {
        match input.u8() % 16 {
            0 => {
                let length = input.u16().into();
                self.put(input.take(length));
            }
            1 => self.put(&vec![0; usize::from(input.u8()) * 8]),
            2 if self.segments.len() < SEGMENTS_MAX => {
                let first_index = input.nudged(self.checkpoint.next_index());
                self.open_segment(first_index, input.u8().is_multiple_of(4));
            }
            3..=8 => self.write_batch_header(input),
            _ => self.write_frame(input),
        }
    }

    fn write_batch_header(&mut self, input: &mut Input<'_>) {
        let number = input.nudged(self.batch.wrapping_add(1));
        let is_committed = input.u8() > 127;
        let last = self.checkpoint.last.map_or(0, |last| last.index);
        let committed = (is_committed && self.checkpoint.last.is_some()).then_some(input.nudged(last) % u64::MAX);
        let header = BatchHeader {
            length: input.u8().into(),
            number,
            committed,
            first_index: input.nudged(self.checkpoint.next_index()),
            count: u32::from(input.u8() % 8),
        };
        self.put(&header.encode(SALT, self.position()));
        self.batch = number;
    }

    fn write_frame(&mut self, input: &mut Input<'_>) {
        let entry = Entry {
            kind: input.kind(),
            id: EntryId {
                term: input.nudged(self.checkpoint.last.map_or(1, |last| last.term)),
                index: input.nudged(self.checkpoint.next_index()),
            },
            time_ms: input.nudged(self.checkpoint.state.time_ms.max(1)),
            payload: Default::default(),
        };
        let payload = payload(entry.kind, input).into();
        let entry = Entry { payload, ..entry };
        let mut after = self.checkpoint.clone();
        let outcome = after.apply(&entry);
        let placement = self.checkpoint.state.decide(&entry).map_or(Placement::NONE, |step| step.placement);
        let header = FrameHeader {
            kind: entry.kind,
            payload_length: entry.payload.len() as u32,
            id: entry.id,
            placement: Placement {
                first_offset: input.nudged(placement.first_offset),
                count: input.nudged(placement.count.into()) as u32,
                ..placement
            },
            time_ms: input.nudged(after.state.time_ms.max(entry.time_ms)),
            batch: input.nudged(self.batch),
            payload_crc: entry.payload.crc(),
        };
        let position = self.position();
        self.put(&header.encode(SALT, position));
        self.put(&entry.payload);
        self.put(&vec![0; padded(entry.payload.len()) - entry.payload.len()]);
        let right = entry.id.index == self.checkpoint.next_index()
            && entry.id.term >= self.checkpoint.last.map_or(0, |last| last.term)
            && (header.placement, header.time_ms) == (placement, after.state.time_ms)
            && header.batch == self.batch;
        if right && outcome.is_ok() {
            self.checkpoint = after;
        }
    }
}

fn payload(kind: EntryKind, input: &mut Input<'_>) -> Bytes {
    let flags = input.u8();
    if flags & 15 == 15 {
        let length = input.u8().into();
        let payload = Bytes::copy_from_slice(input.take(length));
        // A node refuses entries of a later level before they reach its log.
        if !DecodedPayload::of(kind, &payload)
            .map(|decoded| decoded.level())
            .is_ok_and(|needed| needed > FeatureLevel::SUPPORTED)
        {
            return payload;
        }
    }
    let id = u32::from(flags >> 6);
    let same = TopicChange::default();
    match kind {
        EntryKind::Blank => Bytes::new(),
        EntryKind::Membership => Bytes::copy_from_slice(&flags.to_le_bytes()),
        EntryKind::Command => match (flags % 8, input.u8()) {
            (0, offset) => Command::Trim(vec![(id, offset.into())]),
            (1, token) => {
                Command::SetTopic { topic: id, change: TopicChange { fencing_token: Some(token.into()), ..same } }
            }
            (2, name) => {
                Command::CreateTopic { name: name.to_string(), settings: TopicChange { partitions: Some(id), ..same } }
            }
            (3, _) => Command::DeleteTopic { topic: id },
            (4, id) => Command::RegisterProducer { id: u64::from(id & 2) },
            (_, ms) => Command::CountTime { term: 1, ms: ms.into() },
        }
        .encode(),
        EntryKind::Records => {
            let producer = (flags & 1 != 0).then(|| ProducerSequence {
                id: u64::from(flags & 2),
                epoch: u16::from(flags & 16),
                sequence: input.u8().into(),
            });
            let conditions = Conditions {
                mirror_claim: (flags & 32 != 0).then_some(1),
                expected_offset: (flags & 4 != 0).then(|| input.u8().into()),
                fencing_token: (flags & 8 != 0).then(|| input.u8().into()),
                any_start: false,
                principal: None,
            };
            let count = input.u8() % 4;
            let record = |_| {
                let length = usize::from(input.u8() % 40);
                Bytes::copy_from_slice(input.take(length))
            };
            let batch = (0..count).map(record).collect::<Batch>().with_producer(producer);
            Append { partition: id, conditions, gap: 0, batch }.encode()
        }
    }
}
