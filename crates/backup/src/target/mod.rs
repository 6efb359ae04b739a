//! The storage that holds a backup: a directory or a bucket.
//!
//! A file becomes visible only as a whole, and is durable then. Only one backup at a time can replace the manifest: a
//! directory is locked, and a bucket compares the version of the manifest.

mod bucket;
mod directory;
#[cfg(feature = "s3")]
pub(crate) mod s3;

use crate::error::Error;
use bucket::BucketTarget;
use bytes::Bytes;
use directory::Directory;
use seedlog_runtime::bucket::Bucket;
use seedlog_runtime::disk::Disk;
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::sync::Arc;

/// The name of the only file that changes.
pub const MANIFEST: &str = "manifest";

pub enum Target {
    Directory(Directory),
    Bucket(BucketTarget),
}

impl Target {
    pub fn directory(disk: Arc<dyn Disk>, dir: &Path) -> Target {
        Target::Directory(Directory::new(disk, dir))
    }

    pub fn bucket(bucket: Arc<dyn Bucket>) -> Target {
        Target::Bucket(BucketTarget::new(bucket))
    }

    /// The full name of a file, for messages.
    pub fn full_name(&self, file: &str) -> String {
        format!("{self}/{file}")
    }

    /// Prepares the target for a backup. Until this value is dropped, no other backup writes to the directory.
    pub async fn lock(&mut self) -> Result<(), Error> {
        match self {
            Target::Directory(directory) => directory.lock().await,
            Target::Bucket(_) => Ok(()),
        }
    }

    /// `None` if there is no such file.
    pub async fn read(&self, file: &str) -> Result<Option<Bytes>, Error> {
        match self {
            Target::Directory(directory) => directory.read(file).await,
            Target::Bucket(bucket) => Ok(bucket.read(file).await?.map(|stored| stored.bytes)),
        }
    }

    /// The files whose names end with `suffix`, and their sizes in bytes.
    pub async fn sizes(&self, suffix: &'static str) -> Result<BTreeMap<String, u64>, Error> {
        match self {
            Target::Directory(directory) => directory.sizes(suffix).await,
            Target::Bucket(bucket) => bucket.sizes(suffix).await,
        }
    }

    pub async fn write(&self, file: &str, bytes: Bytes) -> Result<(), Error> {
        match self {
            Target::Directory(directory) => directory.write(file, bytes).await,
            Target::Bucket(bucket) => bucket.write(file, bytes).await,
        }
    }

    pub async fn read_manifest(&mut self) -> Result<Option<Bytes>, Error> {
        match self {
            Target::Directory(directory) => directory.read(MANIFEST).await,
            Target::Bucket(bucket) => bucket.read_manifest().await,
        }
    }

    /// # Errors
    /// [`Error::Busy`] if another backup has replaced the manifest since this value read or wrote it.
    pub async fn replace_manifest(&mut self, bytes: Bytes) -> Result<(), Error> {
        match self {
            Target::Directory(directory) => directory.write(MANIFEST, bytes).await,
            Target::Bucket(bucket) => bucket.replace_manifest(bytes).await,
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::Directory(directory) => directory.dir.display().fmt(f),
            Target::Bucket(target) => target.bucket.url().fmt(f),
        }
    }
}
