//! The destination of a mirror has each record of the source at the same offset, and unchanged. Only records that the
//! source trimmed may be missing.

use crate::history::show;
use seedlog_client::Record;

/// One partition in one of the clusters.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct PartitionContents {
    pub records: Vec<Record>,
    pub next_offset: u64,
}

/// Compares a partition with its copy, after the mirror has caught up. No client trims the copy.
///
/// # Errors
/// A description of what is wrong.
pub fn check(source: &PartitionContents, copy: &PartitionContents) -> Result<(), String> {
    if copy.next_offset != source.next_offset {
        return Err(format!("the copy ends at offset {}, and the source at {}", copy.next_offset, source.next_offset));
    }

    let Some(trimmed) = copy.records.len().checked_sub(source.records.len()) else {
        return Err(format!("the copy has {} of {} records", copy.records.len(), source.records.len()));
    };
    // Each cluster has its own terms and append times.
    let content = |record: &Record| Record { term: 0, append_time_ms: 0, ..record.clone() };
    match source.records.iter().zip(&copy.records[trimmed..]).find(|(record, copy)| content(record) != content(copy)) {
        Some((Record { offset, value, .. }, copy)) => {
            Err(format!("offset {offset} of the source is {}, and its copy {} differs", show(value), show(&copy.value)))
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_client::Header;

    fn log(first: u64, values: &[u8]) -> PartitionContents {
        let headers = || vec![Header::new("h", "v")];
        let record = |(offset, value): (u64, &u8)| Record {
            offset,
            value: vec![*value].into(),
            headers: headers(),
            ..Record::default()
        };
        PartitionContents {
            records: (first..).zip(values).map(record).collect(),
            next_offset: first + values.len() as u64,
        }
    }

    #[test]
    fn a_complete_copy_passes_with_and_without_trimmed_records() {
        for copy in [log(0, b"abcd"), log(1, b"bcd"), log(2, b"cd")] {
            assert_eq!(check(&log(2, b"cd"), &copy), Ok(()));
        }
    }

    #[test]
    fn canaries_other_offsets_a_repeat_another_order_and_a_missing_start_or_end() {
        for copy in [log(0, b"bcd"), log(1, b"bbcd"), log(1, b"cbd"), log(2, b"cd"), log(1, b"bc"), log(4, b"")] {
            assert!(check(&log(1, b"bcd"), &copy).is_err(), "{copy:?}");
        }
    }

    #[test]
    fn canary_a_copy_that_is_not_the_record() {
        let changes: [fn(&mut Record); 4] = [
            |copy| copy.value = "x".into(),
            |copy| copy.headers.clear(),
            |copy| copy.timestamp_ms = Some(1),
            |copy| copy.key = Some("".into()),
        ];
        for change in changes {
            let mut copy = log(0, b"abc");
            change(&mut copy.records[1]);
            assert!(check(&log(0, b"abc"), &copy).is_err());
        }
    }
}
