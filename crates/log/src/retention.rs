//! Where a size limit cuts the log. Only entries that appended records count: a refused batch evicts nothing.

use crate::error::ReadError;
use crate::reader::Reader;
use crate::segments::SegmentInfo;
use std::num::NonZeroU64;

impl Reader {
    /// The offset up to which retention allows a trim: `aged_offset`, or more if the entries with records exceed
    /// `bytes_max` bytes (0 means no limit). For the size, only whole segments go, and never the newest one.
    ///
    /// # Errors
    /// If the files of a segment cannot be opened.
    pub fn retention_point(&self, bytes_max: u64, aged_offset: u64) -> Result<u64, ReadError> {
        if bytes_max == 0 || self.bytes()? <= bytes_max {
            return Ok(aged_offset);
        }
        let table = self.segments.table();
        let (mut bytes, mut counted) = (self.record_bytes(&table.segments[table.segments.len() - 1])?, Vec::new());
        let mut point = aged_offset;
        for pair in table.segments.windows(2).rev() {
            let closed = pair[0]
                .record_bytes
                .map_or_else(|| self.record_bytes(&pair[0]), |bytes| Ok(bytes.get()))?
                .min(pair[0].bytes);
            counted.extend(pair[0].record_bytes.is_none().then_some((pair[0], closed)));
            bytes += closed;
            if bytes > bytes_max {
                point = point.max(pair[1].first_offset);
                break;
            }
        }
        if !counted.is_empty() {
            self.segments.change(|table| {
                for (segment, bytes) in counted {
                    if let Some(at) = table.position(&segment) {
                        table.segments[at].record_bytes = NonZeroU64::new(bytes.max(1));
                    }
                }
            });
        }
        Ok(point)
    }

    /// The length of the segment's entries that appended records, according to its index rows.
    fn record_bytes(&self, info: &SegmentInfo) -> Result<u64, ReadError> {
        let segment = self.segments.find(|segment| segment.first_index <= info.first_index)?;
        let Some(segment) = segment.filter(|segment| segment.written() > 0) else { return Ok(0) };
        // This read also rebuilds rows that are wrong. A damaged entry must not stop the retention.
        let last = self.header(segment.next_index().saturating_sub(1)).ok().filter(|last| last.count > 0);
        let rows = (1..segment.written()).map(|row| (segment.index.get(row - 1), segment.index.get(row)));
        let appended = rows.filter(|(row, next)| row.position > 0 && row.first_offset < next.first_offset);
        let lengths = appended.map(|(row, next)| next.position.saturating_sub(row.position));
        Ok(lengths.fold(last.map_or(0, |last| last.frame_length() as u64), u64::saturating_add))
    }
}
