use seedlog_client::Record;

/// The records and bytes that `-n` and `--max-bytes` still allow.
pub struct Stop {
    pub count: Option<u64>,
    pub bytes: Option<u64>,
    pub has_printed: bool,
}

impl Stop {
    /// Counts the record, if it is to be printed.
    pub fn admits(&mut self, record: &Record) -> bool {
        let bytes = record.value.len() as u64;
        let admits = !self.is_reached() && (!self.has_printed || self.bytes.is_none_or(|left| bytes <= left));
        self.count = self.count.map(|left| left.saturating_sub(1));
        self.bytes = self.bytes.map(|left| left.saturating_sub(bytes));
        self.has_printed = true;
        admits
    }

    pub fn is_reached(&self) -> bool {
        self.count == Some(0) || (self.has_printed && self.bytes == Some(0))
    }
}
