//! The on-disk format of an offset table, which records where each partition ended before a segment. The rows are
//! grouped into blocks, so a lookup reads only the directory and one block. All integers are little endian.
//!
//! ```text
//! table:      | directory | block | block | .. |
//! directory:  | rows u32 | next partition id u32 | first index u64 | recent from index u64 |
//!             | CRC of the checkpoint u32 | for each block: its first partition id u32 | CRC u32 |
//! block:      | up to 64 rows, sorted by partition id | CRC u32 |
//! row:        | partition id u32 | next offset u64 | appended bytes u64 | largest timestamp u64 |
//!             | largest recent timestamp u64 |
//! ```
//! The checksums are CRC-32C. That of a block is combined with its number and with the directory's checksum, so a block
//! from another place or another file does not pass.

use super::row::{OffsetTable, PartitionEnd};
use crate::atomic_file::HEADER_BYTES as TABLE_POSITION;
use bytes::{Buf as _, BufMut as _};
use seedlog_runtime::disk::File;
use seedlog_state::entry::crc32c;
use seedlog_state::topics::PartitionId;

const FIXED_BYTES: usize = 28;
const CRC_BYTES: usize = 4;
const ROW_BYTES: usize = 36;
const BLOCK_ROWS: usize = 64;
const BLOCK_BYTES: usize = BLOCK_ROWS * ROW_BYTES + CRC_BYTES;

/// Encodes the table of the segment that begins with the entry `first_index`. `checkpoint` is the encoded checkpoint
/// that follows it in the file.
pub(crate) fn encode(table: &OffsetTable, first_index: u64, checkpoint: &[u8]) -> Vec<u8> {
    let partitions: Vec<_> = table.topics.partitions().collect();
    let mut out = Vec::new();
    out.put_u32_le(partitions.len() as u32);
    out.put_u32_le(table.topics.next_id());
    out.put_u64_le(first_index);
    out.put_u64_le(table.recent_from_index());
    out.put_u32_le(crc32c(checkpoint));
    for first in partitions.iter().step_by(BLOCK_ROWS) {
        out.put_u32_le(first.id);
    }
    let directory_crc = crc32c(&out);
    out.put_u32_le(directory_crc);

    for (number, block) in partitions.chunks(BLOCK_ROWS).enumerate() {
        let start = out.len();
        for partition in block {
            let end = table.row(partition);
            out.put_u32_le(partition.id);
            out.put_u64_le(end.next_offset);
            out.put_u64_le(end.appended_bytes);
            out.put_u64_le(end.timestamp_ms_max);
            out.put_u64_le(end.recent_timestamp_ms_max);
        }
        out.put_u32_le(block_crc(&out[start..], number, directory_crc));
    }
    out
}

fn block_crc(rows: &[u8], number: usize, directory_crc: u32) -> u32 {
    crc32c(rows) ^ directory_crc.wrapping_add(number as u32)
}

fn directory_bytes(rows: usize) -> usize {
    FIXED_BYTES + rows.div_ceil(BLOCK_ROWS) * size_of::<PartitionId>() + CRC_BYTES
}

/// `position` counts from the start of the table.
fn read(file: &dyn File, position: usize, length: usize) -> Option<Vec<u8>> {
    let mut bytes = vec![0; length];
    file.read_exact_at(&mut bytes, (TABLE_POSITION + position) as u64).ok()?;
    Some(bytes)
}

/// The header of an offset table, with the first partition id of each block.
pub(crate) struct TableDirectory {
    pub first_index: u64,
    rows: usize,
    next_id: PartitionId,
    recent_from_index: u64,
    first_ids: Vec<PartitionId>,
    crc: u32,
}

/// The rows of a block.
pub(crate) struct Block(Vec<u8>);

impl TableDirectory {
    /// Reads the directory of a `.state` file. `None` if it is damaged or cannot be read.
    pub fn read(file: &dyn File) -> Option<TableDirectory> {
        let rows = read(file, 0, size_of::<u32>())?.as_slice().get_u32_le() as usize;
        if rows as u64 * ROW_BYTES as u64 > file.len().ok()? {
            return None;
        }
        TableDirectory::decode(&read(file, 0, directory_bytes(rows))?)
    }

    /// Decodes the directory at the start of `bytes`. `None` if it is damaged.
    pub fn decode(bytes: &[u8]) -> Option<TableDirectory> {
        let rows = u32::from_le_bytes(*bytes.first_chunk()?) as usize;
        let (covered, crc) = bytes.get(..directory_bytes(rows))?.split_last_chunk()?;
        let crc = u32::from_le_bytes(*crc);
        if rows == 0 || crc != crc32c(covered) {
            return None;
        }

        let mut fields = &covered[size_of::<u32>()..];
        Some(TableDirectory {
            rows,
            next_id: fields.get_u32_le(),
            first_index: fields.get_u64_le(),
            recent_from_index: fields.get_u64_le(),
            first_ids: covered[FIXED_BYTES..].as_chunks().0.iter().copied().map(u32::from_le_bytes).collect(),
            crc,
        })
    }

    /// The length of the directory.
    pub fn bytes(&self) -> usize {
        directory_bytes(self.rows)
    }

    /// The length of the whole table.
    pub fn table_bytes(&self) -> usize {
        self.bytes() + self.rows * ROW_BYTES + self.first_ids.len() * CRC_BYTES
    }

    /// The number of the only block that can have a row of the partition.
    pub fn block_of(&self, partition: PartitionId) -> usize {
        self.first_ids.partition_point(|first| *first <= partition).saturating_sub(1)
    }

    /// `None` if the block is damaged or cannot be read.
    pub fn read_block(&self, file: &dyn File, number: usize) -> Option<Block> {
        let row_bytes = (self.rows - number * BLOCK_ROWS).min(BLOCK_ROWS) * ROW_BYTES;
        let mut bytes = read(file, self.bytes() + number * BLOCK_BYTES, row_bytes + CRC_BYTES)?;
        let crc = (&bytes[row_bytes..]).get_u32_le();
        bytes.truncate(row_bytes);
        (crc == block_crc(&bytes, number, self.crc)).then_some(Block(bytes))
    }

    /// Looks up the partition's row in `block`, which must be the block that [`TableDirectory::block_of`] returned.
    pub fn end(&self, block: &Block, partition: PartitionId) -> PartitionEnd {
        let (rows, _) = block.0.as_chunks::<ROW_BYTES>();
        let partition_of = |row: &[u8; ROW_BYTES]| u32::from_le_bytes([row[0], row[1], row[2], row[3]]);
        let Ok(at) = rows.binary_search_by_key(&partition, partition_of) else {
            return PartitionEnd::absent(partition, self.next_id);
        };
        let mut fields = &rows[at][size_of::<PartitionId>()..];
        PartitionEnd {
            next_offset: fields.get_u64_le(),
            appended_bytes: fields.get_u64_le(),
            timestamp_ms_max: fields.get_u64_le(),
            recent_timestamp_ms_max: fields.get_u64_le(),
            recent_from_index: self.recent_from_index,
        }
    }
}

impl Block {
    pub fn bytes(&self) -> usize {
        self.0.len()
    }
}
