//! Stores a backup in a bucket.
//!
//! A bucket cannot be locked, so the manifest is replaced with a conditional write, which fails if a concurrent backup
//! has changed it. The methods are documented on [`Target`](super::Target).

use super::MANIFEST;
use crate::error::Error;
use bytes::Bytes;
use seedlog_runtime::bucket::{Bucket, BucketError, FileVersion, PutCondition};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The most writes of one version of the manifest.
const MANIFEST_ATTEMPTS_MAX: usize = 4;

pub struct BucketTarget {
    pub bucket: Arc<dyn Bucket>,
    /// The manifest that this value has read or written last.
    manifest: Option<StoredFile>,
    /// Some versions of Ceph's gateway match an ETag only without its quotes.
    strips_etag_quotes: bool,
}

pub struct StoredFile {
    pub bytes: Bytes,
    version: FileVersion,
}

impl BucketTarget {
    pub fn new(bucket: Arc<dyn Bucket>) -> BucketTarget {
        BucketTarget { bucket, manifest: None, strips_etag_quotes: false }
    }

    fn file_error(&self, what: &'static str, file: &str, error: BucketError) -> Error {
        Error::File { what, file: format!("{}/{file}", self.bucket.url()), error: error.into() }
    }

    pub async fn read(&self, file: &str) -> Result<Option<StoredFile>, Error> {
        match self.bucket.get(file, None).await {
            Ok(found) => Ok(Some(StoredFile { bytes: found.bytes, version: found.version })),
            Err(BucketError::NoSuchFile) => Ok(None),
            Err(error) => Err(self.file_error("read", file, error)),
        }
    }

    /// Lists the folder, which takes one request for 1,000 files.
    pub async fn sizes(&self, suffix: &str) -> Result<BTreeMap<String, u64>, Error> {
        let listed = self.bucket.list("", "", usize::MAX).await.map_err(|error| self.file_error("list", "", error))?;
        Ok(listed.into_iter().filter(|file| file.name.ends_with(suffix)).map(|it| (it.name, it.length)).collect())
    }

    pub async fn write(&self, file: &str, bytes: Bytes) -> Result<(), Error> {
        let written = self.bucket.put(file, bytes, PutCondition::None).await;
        written.map(drop).map_err(|error| self.file_error("write", file, error))
    }

    pub async fn read_manifest(&mut self) -> Result<Option<Bytes>, Error> {
        self.manifest = self.read(MANIFEST).await?;
        Ok(self.manifest.as_ref().map(|manifest| manifest.bytes.clone()))
    }

    /// A write that has failed may have taken effect, and its repetition then conflicts with it. So only the stored
    /// manifest shows whether another backup is at work.
    pub async fn replace_manifest(&mut self, bytes: Bytes) -> Result<(), Error> {
        let mut attempts = 0;
        loop {
            let error = match self.bucket.put(MANIFEST, bytes.clone(), self.manifest_condition()).await {
                Ok(version) => {
                    self.manifest = Some(StoredFile { bytes, version });
                    return Ok(());
                }
                Err(error) => error,
            };

            let Ok(stored) = self.read(MANIFEST).await else { return Err(self.file_error("write", MANIFEST, error)) };
            let stored_bytes = stored.as_ref().map(|stored| &stored.bytes);
            let is_written = stored_bytes == Some(&bytes);
            if !is_written && stored_bytes != self.manifest.as_ref().map(|known| &known.bytes) {
                return Err(Error::Busy { target: self.bucket.url().to_owned() });
            }
            self.manifest = stored;
            attempts += 1;
            match error {
                _ if is_written => return Ok(()),
                _ if attempts == MANIFEST_ATTEMPTS_MAX || error == BucketError::Stalled => {
                    return Err(self.file_error("write", MANIFEST, error));
                }
                BucketError::ConditionFailed => self.strips_etag_quotes = !self.strips_etag_quotes,
                _ => {}
            }
        }
    }

    fn manifest_condition(&self) -> PutCondition {
        let Some(StoredFile { version: FileVersion(e_tag), .. }) = &self.manifest else {
            return PutCondition::IsAbsent;
        };
        let strip = |tag: &String| if self.strips_etag_quotes { tag.trim_matches('"').to_owned() } else { tag.clone() };
        PutCondition::HasVersion(FileVersion(e_tag.as_ref().map(strip)))
    }
}
