//! Enforces the output limits of `seedlog consume`, `-n` and `--max-bytes`.

use seedlog_client::Record;

/// The records and bytes that `-n` and `--max-bytes` still allow.
pub struct PrintQuota {
    pub records_left: Option<u64>,
    pub bytes_left: Option<u64>,
    pub has_printed: bool,
}

impl PrintQuota {
    /// Charges the record to the quota, and returns whether it may be printed. The first record may exceed the byte
    /// limit.
    pub fn admit(&mut self, record: &Record) -> bool {
        let bytes = record.value.len() as u64;
        let admit = !self.is_exhausted() && (!self.has_printed || self.bytes_left.is_none_or(|left| bytes <= left));
        self.records_left = self.records_left.map(|left| left.saturating_sub(1));
        self.bytes_left = self.bytes_left.map(|left| left.saturating_sub(bytes));
        self.has_printed = true;
        admit
    }

    pub fn is_exhausted(&self) -> bool {
        self.records_left == Some(0) || (self.has_printed && self.bytes_left == Some(0))
    }
}
