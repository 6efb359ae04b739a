use std::io;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, thiserror::Error)]
pub enum BenchError {
    #[error("{what}: {error}")]
    Io { what: String, error: io::Error },
    #[error("cannot start {program}: {error}")]
    Start { program: String, error: io::Error },
    #[error("{program} exited with {status}{}", if .stderr.is_empty() { String::new() } else { format!(": {}", .stderr) })]
    Ended { program: String, status: String, stderr: String },
    #[error("{program} printed {output:?} where {wanted} was expected")]
    Unexpected { program: String, output: String, wanted: &'static str },
    #[error("{program} was not ready after {after:?}")]
    NotReady { program: String, after: Duration },
    #[error("{} is on {kind}, where a sync does nothing: --dir must name a directory on a disk", dir.display())]
    NoDisk { dir: PathBuf, kind: String },
    #[error("{} has {free} bytes free, --large needs about {needed}", dir.display())]
    NoRoom { dir: PathBuf, free: u64, needed: u64 },
    #[error("the server responded: {0}")]
    Status(#[from] Box<tonic::Status>),
    #[error("the connection: {0}")]
    Transport(#[from] tonic::transport::Error),
    #[error("kcat fetched {fetched} records instead of {records}")]
    Fetched { fetched: usize, records: u32 },
}

pub fn io(what: impl std::fmt::Display) -> impl FnOnce(io::Error) -> BenchError {
    move |error| BenchError::Io { what: what.to_string(), error }
}
