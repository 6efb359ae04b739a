//! Finds the start offset for `seedlog consume --from -N` in a partition with offset gaps. After compaction or aborted
//! transactions, the last N offsets may hold fewer than N records, so the records have to be read and counted.

use seedlog_client::{Error, Fetch, Page, Partition, Start};
use std::collections::VecDeque;
use std::time::Duration;

/// The offset from which `partition` has `count` records, or its first offset if it has fewer. Searches backwards from
/// the end, in windows that double in size.
pub async fn start_of_last(
    partition: &Partition,
    count: u64,
    read: impl AsyncFn(Fetch) -> Result<Page, Error>,
) -> Result<Start, Error> {
    let mut missing = count;
    let mut width = count;
    let mut end = partition.stable_end();
    while missing > 0 && end > partition.first_offset {
        let start = end.saturating_sub(width).max(partition.first_offset);

        let mut last_offsets = VecDeque::new();
        let mut next = start;
        while next < end {
            let records_max = u32::try_from(end - next).unwrap_or(u32::MAX);
            let page =
                read(Fetch { start: Start::Offset(next), records_max, bytes_max: 0, wait: Duration::ZERO }).await?;
            last_offsets.extend(page.records.iter().map(|record| record.offset).filter(|offset| *offset < end));
            last_offsets.drain(..last_offsets.len().saturating_sub(missing as usize));
            next = page.next_offset;
        }

        missing -= last_offsets.len() as u64;
        end = if missing == 0 { last_offsets[0] } else { start };
        width = width.saturating_mul(2);
    }
    Ok(Start::Offset(end))
}
