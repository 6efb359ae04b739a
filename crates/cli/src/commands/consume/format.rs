//! Parses the format string of `seedlog consume --format`, and prints records with it. The `%` tokens are kcat's.

use crate::args::escapes::escaped;
use seedlog_client::Record;
use std::io::{self, Write};
use std::str::FromStr;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FormatString(Vec<FormatToken>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FormatToken {
    Byte(u8),
    Partition,
    Offset,
    Time,
    Key,
    KeyBytes,
    Value,
    ValueBytes,
    Headers,
}

impl FromStr for FormatString {
    type Err = String;

    fn from_str(given: &str) -> Result<FormatString, String> {
        let mut tokens = Vec::new();
        let mut bytes = given.bytes();
        while let Some(byte) = bytes.next() {
            tokens.push(match byte {
                b'%' => match bytes.next() {
                    Some(b'p') => FormatToken::Partition,
                    Some(b'o') => FormatToken::Offset,
                    Some(b'T') => FormatToken::Time,
                    Some(b'k') => FormatToken::Key,
                    Some(b'K') => FormatToken::KeyBytes,
                    Some(b's') => FormatToken::Value,
                    Some(b'S') => FormatToken::ValueBytes,
                    Some(b'h') => FormatToken::Headers,
                    Some(b'%') => FormatToken::Byte(b'%'),
                    _ => return Err("% must be followed by one of p, o, T, k, K, s, S, h and %".to_owned()),
                },
                b'\\' => FormatToken::Byte(
                    bytes.next().and_then(escaped).ok_or("\\ must be followed by one of n, t, r, 0 and \\")?,
                ),
                byte => FormatToken::Byte(byte),
            });
        }

        if tokens.iter().all(|token| matches!(token, FormatToken::Byte(_))) {
            return Err("it prints no part of a record; for example: '%o %s\\n'. For JSON, use --json".to_owned());
        }
        Ok(FormatString(tokens))
    }
}

impl FormatString {
    pub fn write(&self, out: &mut impl Write, record: &Record) -> io::Result<()> {
        for token in &self.0 {
            token.write(out, record)?;
        }
        Ok(())
    }
}

impl FormatToken {
    fn write(&self, out: &mut impl Write, record: &Record) -> io::Result<()> {
        match self {
            FormatToken::Byte(byte) => out.write_all(&[*byte]),
            FormatToken::Partition => write!(out, "{}", record.partition),
            FormatToken::Offset => write!(out, "{}", record.offset),
            FormatToken::Time => write!(out, "{}", record.timestamp_ms.unwrap_or(record.append_time_ms)),
            FormatToken::Key => out.write_all(record.key.as_deref().unwrap_or_default()),
            FormatToken::KeyBytes => write!(out, "{}", record.key.as_ref().map_or(-1, |key| key.len() as i64)),
            FormatToken::Value => out.write_all(&record.value),
            FormatToken::ValueBytes => write!(out, "{}", if record.tombstone { -1 } else { record.value.len() as i64 }),
            FormatToken::Headers => {
                for (nth, header) in record.headers.iter().enumerate() {
                    let separator = if nth > 0 { "," } else { "" };
                    write!(out, "{separator}{}=", header.name)?;
                    out.write_all(&header.value)?;
                }
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_client::Header;

    #[test]
    fn a_record_is_written_as_the_format_says() {
        let headers = [("a", "1"), ("b", "")].map(|(name, value)| Header::new(name, value));
        let record = Record {
            partition: 2,
            offset: 7,
            append_time_ms: 9,
            key: Some("k".into()),
            value: "hello".into(),
            headers: headers.to_vec(),
            ..Record::default()
        };
        let written = |format: &str| {
            let mut out = Vec::new();
            format.parse::<FormatString>().unwrap().write(&mut out, &record).unwrap();
            String::from_utf8(out).unwrap()
        };
        assert_eq!(written("%p %o %T %k %s\\n"), "2 7 9 k hello\n");
        assert_eq!(written("%K/%S\\t%h 100%%\\\\"), "1/5\ta=1,b= 100%\\");
        for bad in ["json", "%x", "%", "\\x", "\\"] {
            assert!(bad.parse::<FormatString>().is_err(), "{bad}");
        }
    }
}
