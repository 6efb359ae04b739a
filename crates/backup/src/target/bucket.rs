//! Stores a backup in an S3-compatible bucket.
//!
//! A bucket cannot be locked, so the manifest is replaced with a conditional write, which fails if a concurrent backup
//! has changed it. The methods are documented on [`Target`](super::Target).

use super::MANIFEST;
use crate::error::Error;
use bytes::Bytes;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey};
use object_store::path::Path;
use object_store::{ClientConfigKey, ObjectStore as _, ObjectStoreExt as _, PutMode, PutOptions, UpdateVersion};
use std::collections::BTreeMap;

/// How long the transfer of one file may take. The limit of the library, 30 s, is too short for a chunk on a slow line.
const TRANSFER_TIMEOUT: &str = "600s";

pub struct Bucket {
    store: AmazonS3,
    folder: Path,
    pub url: String,
    /// The version of the manifest that this value has read or written last.
    manifest_version: Option<UpdateVersion>,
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

        seedlog_runtime::tls::set_default_provider();
        let timeout = AmazonS3ConfigKey::Client(ClientConfigKey::Timeout);
        let builder = AmazonS3Builder::from_env().with_bucket_name(name).with_config(timeout, TRANSFER_TIMEOUT);
        let store = builder.build().map_err(|error| bad(error.to_string()))?;
        Ok(Bucket { store, folder, url: url.trim_end_matches('/').to_owned(), manifest_version: None })
    }

    fn file_error(&self, what: &'static str, file: &str, error: object_store::Error) -> Error {
        Error::File { what, file: format!("{}/{file}", self.url), error: error.into() }
    }

    pub async fn read(&self, file: &str) -> Result<Option<(Bytes, UpdateVersion)>, Error> {
        let file_error = |error| self.file_error("read", file, error);
        let found = match self.store.get(&self.folder.clone().join(file)).await {
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            found => found.map_err(file_error)?,
        };
        let version = UpdateVersion { e_tag: found.meta.e_tag.clone(), version: found.meta.version.clone() };
        Ok(Some((found.bytes().await.map_err(file_error)?, version)))
    }

    /// Lists the folder, which takes one request for 1,000 files.
    pub async fn sizes(&self, suffix: &str) -> Result<BTreeMap<String, u64>, Error> {
        let listed = self.store.list_with_delimiter(Some(&self.folder)).await;
        let listed = listed.map_err(|error| self.file_error("list", "", error))?.objects;
        let sizes = listed.iter().filter_map(|it| Some((it.location.filename()?.to_owned(), it.size)));
        Ok(sizes.filter(|(file, _)| file.ends_with(suffix)).collect())
    }

    pub async fn write(&self, file: &str, bytes: Bytes) -> Result<(), Error> {
        let written = self.store.put(&self.folder.clone().join(file), bytes.into()).await;
        written.map(drop).map_err(|error| self.file_error("write", file, error))
    }

    pub async fn read_manifest(&mut self) -> Result<Option<Bytes>, Error> {
        let (bytes, version) = self.read(MANIFEST).await?.unzip();
        self.manifest_version = version;
        Ok(bytes)
    }

    pub async fn replace_manifest(&mut self, bytes: Bytes) -> Result<(), Error> {
        let mode = self.manifest_version.clone().map_or(PutMode::Create, PutMode::Update);
        let path = self.folder.clone().join(MANIFEST);
        match self.store.put_opts(&path, bytes.into(), PutOptions::from(mode)).await {
            Ok(written) => {
                self.manifest_version = Some(UpdateVersion { e_tag: written.e_tag, version: written.version });
                Ok(())
            }
            Err(object_store::Error::Precondition { .. } | object_store::Error::AlreadyExists { .. }) => {
                Err(Error::Busy { target: self.url.clone() })
            }
            Err(error) => Err(self.file_error("write", MANIFEST, error)),
        }
    }
}
