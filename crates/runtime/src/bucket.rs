//! [`Bucket`]: a folder in an object store, for backups and tiered storage. `seedlog-backup` implements it for S3, and
//! the simulation has its own.
//!
//! A file becomes visible only as a whole, and is durable then. A request that fails or is dropped may still take
//! effect, even much later.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::fmt::Debug;

pub type BucketResponse<'a, T> = BoxFuture<'a, Result<T, BucketError>>;

/// A `name` is relative to [`Bucket::url`], and may contain slashes.
pub trait Bucket: Debug + Send + Sync {
    /// Without a slash at the end.
    fn url(&self) -> &str;

    /// Reads a file, or only its first `bytes_max` bytes.
    fn get<'a>(&'a self, name: &'a str, bytes_max: Option<u64>) -> BucketResponse<'a, BucketFile>;

    fn put<'a>(&'a self, name: &'a str, bytes: Bytes, condition: PutCondition) -> BucketResponse<'a, FileVersion>;

    /// Lists the files that are directly in `directory`, which is empty or ends with a slash. Returns the first
    /// `count_max` of those whose names sort after `after`. Both names are relative to the directory.
    fn list<'a>(&'a self, directory: &'a str, after: &'a str, count_max: usize) -> BucketResponse<'a, Vec<ListedFile>>;

    /// Also succeeds if there is no such file.
    fn delete<'a>(&'a self, name: &'a str) -> BucketResponse<'a, ()>;
}

pub struct BucketFile {
    pub bytes: Bytes,
    /// Of the whole file.
    pub length: u64,
    pub version: FileVersion,
    /// The store's description of the lifecycle rule that will delete the file, if it reports one.
    pub expiry: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedFile {
    pub name: String,
    pub length: u64,
}

/// The ETag of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileVersion(pub Option<String>);

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PutCondition {
    None,
    IsAbsent,
    HasVersion(FileVersion),
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BucketError {
    #[error("the file does not exist")]
    NoSuchFile,
    #[error("the service refuses a conditional write (If-Match) although the file has not changed")]
    ConditionFailed,
    #[error("the service did not respond in time")]
    Stalled,
    #[error("{0}")]
    Failed(String),
}
