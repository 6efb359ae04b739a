//! `--format`: the letters mean the same as in kcat.

use crate::escapes::escaped;
use seedlog_client::Record;
use std::io::{self, Write};
use std::str::FromStr;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Format(Vec<Part>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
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

impl FromStr for Format {
    type Err = String;

    fn from_str(given: &str) -> Result<Format, String> {
        let mut parts = Vec::new();
        let mut bytes = given.bytes();
        while let Some(byte) = bytes.next() {
            parts.push(match byte {
                b'%' => match bytes.next() {
                    Some(b'p') => Part::Partition,
                    Some(b'o') => Part::Offset,
                    Some(b'T') => Part::Time,
                    Some(b'k') => Part::Key,
                    Some(b'K') => Part::KeyBytes,
                    Some(b's') => Part::Value,
                    Some(b'S') => Part::ValueBytes,
                    Some(b'h') => Part::Headers,
                    Some(b'%') => Part::Byte(b'%'),
                    _ => return Err("% must be followed by one of p, o, T, k, K, s, S, h and %".to_owned()),
                },
                b'\\' => {
                    Part::Byte(bytes.next().and_then(escaped).ok_or("\\ must be followed by one of n, t, r, 0 and \\")?)
                }
                byte => Part::Byte(byte),
            });
        }

        if parts.iter().all(|part| matches!(part, Part::Byte(_))) {
            return Err("it prints no part of a record; for example: '%o %s\\n'. For JSON, use --json".to_owned());
        }
        Ok(Format(parts))
    }
}

impl Format {
    pub fn write(&self, out: &mut impl Write, record: &Record) -> io::Result<()> {
        for part in &self.0 {
            part.write(out, record)?;
        }
        Ok(())
    }
}

impl Part {
    fn write(&self, out: &mut impl Write, record: &Record) -> io::Result<()> {
        match self {
            Part::Byte(byte) => out.write_all(&[*byte]),
            Part::Partition => write!(out, "{}", record.partition),
            Part::Offset => write!(out, "{}", record.offset),
            Part::Time => write!(out, "{}", record.timestamp_ms.unwrap_or(record.append_time_ms)),
            Part::Key => out.write_all(record.key.as_deref().unwrap_or_default()),
            Part::KeyBytes => write!(out, "{}", record.key.as_ref().map_or(-1, |key| key.len() as i64)),
            Part::Value => out.write_all(&record.value),
            Part::ValueBytes => write!(out, "{}", if record.tombstone { -1 } else { record.value.len() as i64 }),
            Part::Headers => {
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
        let headers = [("a", "1"), ("b", "")].map(|(name, value)| Header { name: name.into(), value: value.into() });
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
            format.parse::<Format>().unwrap().write(&mut out, &record).unwrap();
            String::from_utf8(out).unwrap()
        };
        assert_eq!(written("%p %o %T %k %s\\n"), "2 7 9 k hello\n");
        assert_eq!(written("%K/%S\\t%h 100%%\\\\"), "1/5\ta=1,b= 100%\\");
        for bad in ["json", "%x", "%", "\\x", "\\"] {
            assert!(bad.parse::<Format>().is_err(), "{bad}");
        }
    }
}
