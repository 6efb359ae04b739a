//! Stores a backup in an S3-compatible bucket.
//!
//! A bucket cannot be locked, so the manifest is replaced with a conditional write, which fails if a concurrent backup
//! has changed it. The methods are documented on [`Target`](super::Target).

use super::MANIFEST;
use super::s3::{S3Client, S3Error};
use crate::error::Error;
use bytes::Bytes;
use object_store::path::Path;
use object_store::{PutMode, UpdateVersion};
use std::collections::BTreeMap;

/// The most writes of one version of the manifest.
const MANIFEST_ATTEMPTS_MAX: usize = 4;

pub struct Bucket {
    client: S3Client,
    folder: Path,
    pub url: String,
    /// The manifest that this value has read or written last.
    manifest: Option<StoredFile>,
    /// Some versions of Ceph's gateway match an ETag only without its quotes.
    strips_etag_quotes: bool,
}

pub struct StoredFile {
    pub bytes: Bytes,
    version: UpdateVersion,
}

impl Bucket {
    pub fn new(url: &str) -> Result<Bucket, Error> {
        let bad = |why: String| Error::BadTarget { target: url.to_owned(), why };
        let location = url.strip_prefix("s3://").unwrap_or_default();
        let (name, folder) = location.split_once('/').unwrap_or((location, ""));
        if name.is_empty() {
            return Err(bad("expected s3://BUCKET/FOLDER".to_owned()));
        }
        let folder = Path::parse(folder).map_err(|error| bad(error.to_string()))?;
        let client = S3Client::from_env(name).map_err(|error| bad(error.to_string()))?;
        Ok(Bucket {
            client,
            folder,
            url: url.trim_end_matches('/').to_owned(),
            manifest: None,
            strips_etag_quotes: false,
        })
    }

    fn file_error(&self, what: &'static str, file: &str, error: S3Error) -> Error {
        Error::File { what, file: format!("{}/{file}", self.url), error: error.into() }
    }

    fn path(&self, file: &str) -> Path {
        self.folder.clone().join(file)
    }

    pub async fn read(&self, file: &str) -> Result<Option<StoredFile>, Error> {
        match self.client.get(&self.path(file)).await {
            Ok((bytes, version)) => Ok(Some(StoredFile { bytes, version })),
            Err(S3Error::NoSuchFile) => Ok(None),
            Err(error) => Err(self.file_error("read", file, error)),
        }
    }

    /// Lists the folder, which takes one request for 1,000 files.
    pub async fn sizes(&self, suffix: &str) -> Result<BTreeMap<String, u64>, Error> {
        let listed = self.client.list(&self.folder).await.map_err(|error| self.file_error("list", "", error))?;
        let sizes = listed.iter().filter_map(|it| Some((it.location.filename()?.to_owned(), it.size)));
        Ok(sizes.filter(|(file, _)| file.ends_with(suffix)).collect())
    }

    pub async fn write(&self, file: &str, bytes: Bytes) -> Result<(), Error> {
        let written = self.client.put(&self.path(file), bytes, PutMode::Overwrite).await;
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
            let error = match self.client.put(&self.path(MANIFEST), bytes.clone(), self.manifest_condition()).await {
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
                return Err(Error::Busy { target: self.url.clone() });
            }
            self.manifest = stored;
            attempts += 1;
            match error {
                _ if is_written => return Ok(()),
                _ if attempts == MANIFEST_ATTEMPTS_MAX || matches!(error, S3Error::Stalled) => {
                    return Err(self.file_error("write", MANIFEST, error));
                }
                S3Error::ConditionFailed => self.strips_etag_quotes = !self.strips_etag_quotes,
                _ => {}
            }
        }
    }

    fn manifest_condition(&self) -> PutMode {
        let Some(StoredFile { version, .. }) = &self.manifest else { return PutMode::Create };
        let mut version = version.clone();
        if self.strips_etag_quotes {
            version.e_tag = version.e_tag.map(|tag| tag.trim_matches('"').to_owned());
        }
        PutMode::Update(version)
    }
}
