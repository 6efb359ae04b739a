//! [`S3Client`]: the requests to one bucket. It repeats a request that stalls, and names the cause of common errors.

use bytes::Bytes;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey};
use object_store::path::Path;
use object_store::{
    ClientConfigKey, ObjectMeta, ObjectStore as _, ObjectStoreExt as _, PutMode, RetryConfig, UpdateVersion,
};
use seedlog_runtime::clock;
use std::time::Duration;

/// A read that receives nothing for this long is sent again. A write has this long, plus the time for its bytes.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The first attempt of a write assumes this speed. Each further one has twice as much time.
const UPLOAD_BYTES_PER_SECOND: u32 = 256 << 10;
const UPLOAD_ATTEMPTS_MAX: u32 = 3;
/// The library's own limit for a request, 30 s, is too short for a chunk on a slow line.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3600);
/// The library repeats no request that began longer ago.
const RETRY_TIMEOUT: Duration = Duration::from_secs(600);

/// Parts of error messages in lower case, and their causes. The library has no types for these errors.
const CAUSES: [(&str, &str); 5] = [
    ("nosuchbucket", "the bucket does not exist"),
    ("no ca certificates", "this system has no CA certificates; name a file with them in SSL_CERT_FILE"),
    ("unknownissuer", "the endpoint's CA is not trusted; name a file with its certificate in SSL_CERT_FILE"),
    ("content-md5", "the bucket requires checksums, as with Object Lock; set AWS_CHECKSUM_ALGORITHM=sha256"),
    ("scheme is not allowed", "the endpoint has no TLS; set AWS_ALLOW_HTTP=true to accept that"),
];

#[derive(Debug, thiserror::Error)]
pub enum S3Error {
    #[error("the file does not exist")]
    NoSuchFile,
    #[error("the service refuses a conditional write (If-Match) although the file has not changed")]
    ConditionFailed,
    #[error("the service did not respond in {UPLOAD_ATTEMPTS_MAX} attempts")]
    Stalled,
    #[error("{0}")]
    KnownCause(&'static str),
    #[error(transparent)]
    Other(object_store::Error),
}

impl From<object_store::Error> for S3Error {
    fn from(error: object_store::Error) -> S3Error {
        let chain = std::iter::successors(Some(&error as &dyn std::error::Error), |error| error.source());
        let text = chain.map(ToString::to_string).collect::<String>().to_lowercase();
        if let Some((_, cause)) = CAUSES.iter().find(|(part, _)| text.contains(part)) {
            return S3Error::KnownCause(cause);
        }
        match error {
            object_store::Error::NotFound { .. } => S3Error::NoSuchFile,
            object_store::Error::Precondition { .. } | object_store::Error::AlreadyExists { .. } => {
                S3Error::ConditionFailed
            }
            error => S3Error::Other(error),
        }
    }
}

pub struct S3Client {
    reader: AmazonS3,
    /// Has no read timeout, because that would also count the time of the upload.
    writer: AmazonS3,
}

impl S3Client {
    pub fn from_env(bucket: &str) -> Result<S3Client, S3Error> {
        seedlog_runtime::tls::set_default_provider();
        let with_time = |builder: AmazonS3Builder, key, time: Duration| {
            builder.with_config(AmazonS3ConfigKey::Client(key), format!("{}s", time.as_secs()))
        };
        let retry = RetryConfig { retry_timeout: RETRY_TIMEOUT, ..RetryConfig::default() };
        let builder = AmazonS3Builder::from_env().with_bucket_name(bucket).with_retry(retry);
        let builder = with_time(builder, ClientConfigKey::Timeout, TRANSFER_TIMEOUT);
        let reader = build(with_time(builder.clone(), ClientConfigKey::ReadTimeout, STALL_TIMEOUT))?;
        Ok(S3Client { reader, writer: build(builder)? })
    }

    pub async fn get(&self, path: &Path) -> Result<(Bytes, UpdateVersion), S3Error> {
        let found = self.reader.get(path).await?;
        let version = UpdateVersion { e_tag: found.meta.e_tag.clone(), version: found.meta.version.clone() };
        Ok((found.bytes().await?, version))
    }

    pub async fn list(&self, folder: &Path) -> Result<Vec<ObjectMeta>, S3Error> {
        Ok(self.reader.list_with_delimiter(Some(folder)).await?.objects)
    }

    /// An attempt that has stalled may still take effect, so a condition can fail because of this very write.
    pub async fn put(&self, path: &Path, bytes: Bytes, mode: PutMode) -> Result<UpdateVersion, S3Error> {
        let first_timeout = STALL_TIMEOUT + Duration::from_secs(bytes.len() as u64) / UPLOAD_BYTES_PER_SECOND;
        for attempt in 0..UPLOAD_ATTEMPTS_MAX {
            let request = self.writer.put_opts(path, bytes.clone().into(), mode.clone().into());
            if let Ok(written) = clock::timeout(first_timeout * (1 << attempt), request).await {
                return Ok(written?.into());
            }
        }
        Err(S3Error::Stalled)
    }
}

/// The library loads the system's CAs for every endpoint. One without TLS must work without them.
fn build(builder: AmazonS3Builder) -> Result<AmazonS3, object_store::Error> {
    let endpoint = [AmazonS3ConfigKey::S3Endpoint, AmazonS3ConfigKey::Endpoint];
    let endpoint = endpoint.iter().find_map(|key| builder.get_config_value(key)).unwrap_or_default();
    match builder.clone().build() {
        Err(_) if endpoint.starts_with("http://") => {
            builder.with_config(AmazonS3ConfigKey::Client(ClientConfigKey::NoSystemCertificates), "true").build()
        }
        built => built,
    }
}
