//! Splits the input of `seedlog produce` into lines, and bounds the memory that an unfinished line can use.

use bytes::{Bytes, BytesMut};

/// The most bytes that are buffered for an unfinished line. No node accepts a larger record.
pub const LINE_BYTES_MAX: usize = 8 << 20;

/// A line is too long for a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("line {number} has more than {max} bytes")]
pub struct LineTooLong {
    pub number: u64,
    pub max: usize,
}

/// Takes the input in chunks, which may end anywhere, and returns lines.
#[derive(Debug, Default)]
pub struct LineSplitter {
    /// The start of a line whose end is in a later chunk.
    partial: BytesMut,
    /// The number of complete lines, skipped ones included.
    complete: u64,
    /// The rest of the current line is skipped.
    is_skipping: bool,
}

impl LineSplitter {
    /// Skips the line that was too long, up to its newline.
    pub fn skip(&mut self) {
        self.partial.clear();
        self.is_skipping = true;
    }

    /// Returns the lines that `chunk` completes, without their newlines, and an error if the next line is too long.
    pub fn push(&mut self, mut chunk: Bytes) -> (Vec<Bytes>, Option<LineTooLong>) {
        let mut lines = Vec::new();
        if self.is_skipping {
            let Some(at) = chunk.iter().position(|byte| *byte == b'\n') else { return (lines, None) };
            chunk = chunk.slice(at + 1..);
            self.is_skipping = false;
            self.complete += 1;
        }

        while let Some(at) = chunk.iter().position(|byte| *byte == b'\n') {
            let line = chunk.split_to(at + 1);
            lines.push(if self.partial.is_empty() {
                line.slice(..at)
            } else {
                self.partial.extend_from_slice(&line[..at]);
                self.partial.split().freeze()
            });
        }

        self.complete += lines.len() as u64;
        self.partial.extend_from_slice(&chunk);
        let number = self.complete + 1;
        let too_long = self.partial.len() > LINE_BYTES_MAX;
        (lines, too_long.then_some(LineTooLong { number, max: LINE_BYTES_MAX }))
    }

    /// The number of the next line.
    pub fn next_number(&self) -> u64 {
        self.complete + 1
    }

    /// Returns the last line at the end of the input, if this line has no newline.
    pub fn end(self) -> Option<Bytes> {
        (!self.partial.is_empty()).then(|| self.partial.freeze())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What `input` becomes when it arrives in chunks of `chunk_bytes`.
    fn lines(input: &[u8], chunk_bytes: usize) -> Vec<Bytes> {
        let mut lines = LineSplitter::default();
        let mut all = Vec::new();
        for chunk in input.chunks(chunk_bytes) {
            let (complete, too_long) = lines.push(Bytes::copy_from_slice(chunk));
            assert_eq!(too_long, None);
            all.extend(complete);
        }
        all.extend(lines.end());
        all
    }

    #[test]
    fn a_record_is_a_line_however_the_input_is_cut() {
        let cases: [(&str, &[&str]); 6] = [
            ("", &[]),
            ("\n", &[""]),
            ("a", &["a"]),
            ("a\nbc\n", &["a", "bc"]),
            ("a\n\n\nbc", &["a", "", "", "bc"]),
            ("a\r\nb\0c\n", &["a\r", "b\0c"]),
        ];
        for (input, wanted) in cases {
            for chunk_bytes in 1..=input.len().max(1) {
                assert_eq!(lines(input.as_bytes(), chunk_bytes), wanted, "{input:?} in chunks of {chunk_bytes}");
            }
        }
    }

    #[test]
    fn a_line_that_is_complete_does_not_wait_for_the_next() {
        let mut lines = LineSplitter::default();
        assert_eq!(lines.push(Bytes::from("one\ntw")).0, ["one"]);
        assert_eq!(lines.push(Bytes::from("o\n")).0, ["two"]);
    }

    #[test]
    fn a_line_that_is_too_long_is_refused_by_number_after_the_lines_before_it() {
        let mut lines = LineSplitter::default();
        lines.push(Bytes::from("one\n"));
        let (complete, too_long) = lines.push(Bytes::from("two\n".to_owned() + &*"x".repeat(LINE_BYTES_MAX + 1)));
        assert_eq!(complete, ["two"]);
        assert_eq!(too_long, Some(LineTooLong { number: 3, max: LINE_BYTES_MAX }));
        lines.skip();
        assert_eq!(lines.push(Bytes::from("still the third line")), (vec![], None));
        assert_eq!(lines.push(Bytes::from("\nfour\nfi")), (vec![Bytes::from("four")], None));
        assert_eq!((lines.next_number(), lines.end()), (5, Some(Bytes::from("fi"))));
    }
}
