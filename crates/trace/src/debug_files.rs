//! The files of `--debug-dir`: `traces-N.log` has a line of JSON for each span, `metrics-N.log` the metrics over time.

use crate::span::{AttributeValue, Span};
use seedlog_runtime::blocking;
use seedlog_runtime::disk::{Disk, File, OpenMode};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A new file to which text is appended.
pub struct DebugFile {
    file: Arc<dyn File>,
    path: PathBuf,
    end: u64,
}

impl DebugFile {
    fn create(disk: &dyn Disk, path: PathBuf) -> io::Result<DebugFile> {
        Ok(DebugFile { file: disk.open(&path, OpenMode::CreateNew)?, path, end: 0 })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub async fn append(&mut self, text: String) -> io::Result<()> {
        let file = self.file.clone();
        let end = self.end;
        let bytes = text.len() as u64;
        blocking(move || file.write_all_at(text.as_bytes(), end)).await?;
        self.end += bytes;
        Ok(())
    }
}

/// Creates `traces-N.log` and `metrics-N.log` with the lowest N for which neither exists, so that several runs and
/// nodes can use one directory.
///
/// # Errors
/// If the directory or a file cannot be created.
pub async fn new_debug_files(disk: Arc<dyn Disk>, dir: PathBuf) -> io::Result<(DebugFile, DebugFile)> {
    blocking(move || {
        disk.create_dir_all(&dir)?;
        let mut number = 1;
        loop {
            match create_pair(&*disk, &dir, number) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => number += 1,
                created => return created,
            }
        }
    })
    .await
}

/// Creates both files with this number, or neither.
fn create_pair(disk: &dyn Disk, dir: &Path, number: u32) -> io::Result<(DebugFile, DebugFile)> {
    let create = |kind: &str| DebugFile::create(disk, dir.join(format!("{kind}-{number}.log")));
    let traces = create("traces")?;
    match create("metrics") {
        Ok(metrics) => Ok((traces, metrics)),
        Err(error) => {
            disk.remove(traces.path())?;
            Err(error)
        }
    }
}

/// A span as a line of a file.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SpanLine {
    pub trace_id: String,
    pub span_id: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent_id: Option<String>,
    /// The node that made the span.
    pub node: String,
    pub name: String,
    /// Nanoseconds since 1970.
    pub start_ns: u64,
    pub end_ns: u64,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub attributes: BTreeMap<String, serde_json::Value>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl SpanLine {
    pub fn of(span: &Span, node: &str) -> SpanLine {
        let attribute = |(name, value): &(&'static str, AttributeValue)| {
            let value = match value {
                AttributeValue::Text(text) => (&**text).into(),
                AttributeValue::Number(number) => (*number).into(),
            };
            ((*name).to_owned(), value)
        };
        SpanLine {
            trace_id: format!("{:032x}", span.trace_id),
            span_id: format!("{:016x}", span.span_id),
            parent_id: (span.parent_id != 0).then(|| format!("{:016x}", span.parent_id)),
            node: node.to_owned(),
            name: span.name.to_owned(),
            start_ns: span.start_ns,
            end_ns: span.end_ns,
            attributes: span.attributes.iter().map(attribute).collect(),
            error: span.error.clone(),
        }
    }
}

/// The line as the file has it, with its newline.
impl fmt::Display for SpanLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", serde_json::to_string(self).expect("strings and numbers always encode"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::span::SpanKind;
    use seedlog_runtime::disk::RealDisk;

    #[tokio::test]
    async fn each_run_gets_files_of_its_own() {
        let dir = tempfile::tempdir().unwrap();
        let disk: Arc<dyn Disk> = Arc::new(RealDisk::new());
        let at = dir.path().join("new/debug");
        disk.create_dir_all(&at).unwrap();
        disk.open(&at.join("metrics-1.log"), OpenMode::CreateNew).unwrap();
        let (mut traces, metrics) = new_debug_files(disk.clone(), at.clone()).await.unwrap();
        assert_eq!((traces.path(), metrics.path()), (&*at.join("traces-2.log"), &*at.join("metrics-2.log")));
        let (third, _) = new_debug_files(disk.clone(), at.clone()).await.unwrap();
        assert_eq!(third.path(), at.join("traces-3.log"));
        traces.append("one\n".to_owned()).await.unwrap();
        traces.append("two\n".to_owned()).await.unwrap();
        let mut read = [0; 9];
        assert_eq!(disk.open(traces.path(), OpenMode::Read).unwrap().read_at(&mut read, 0).unwrap(), 8);
        assert_eq!(&read[..8], b"one\ntwo\n");
        assert_eq!(disk.list(&at).unwrap().len(), 5);
    }

    #[test]
    fn a_line_reads_back_as_the_same_span() {
        let span = Span {
            trace_id: 1,
            span_id: 2,
            parent_id: 3,
            state: None,
            name: "replicate",
            kind: SpanKind::Client,
            start_ns: 4,
            end_ns: 5,
            attributes: vec![("peer", "b\"\n".into()), ("index", 7.into())],
            error: Some("no response".into()),
        };
        let line = SpanLine::of(&span, "a");
        let text = line.to_string();
        assert_eq!((text.matches('\n').count(), serde_json::from_str::<SpanLine>(&text).unwrap()), (1, line));
    }
}
