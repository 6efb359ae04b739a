//! [`S3Bucket`]: the requests to a folder in an S3-compatible bucket. It repeats a request that stalls, and names the
//! cause of common errors.

use bytes::Bytes;
use futures_util::FutureExt as _;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService, ReqwestConnector,
};
use object_store::list::{PaginatedListOptions, PaginatedListStore as _};
use object_store::path::Path;
use object_store::{
    ClientConfigKey, ClientOptions, GetOptions, ObjectStore as _, ObjectStoreExt as _, PutMode, RetryConfig,
    UpdateVersion,
};
use seedlog_runtime::bucket::{Bucket, BucketError, BucketFile, BucketResponse, FileVersion, ListedFile, PutCondition};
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

/// The most files that S3 lists in one response.
const PAGE_FILES_MAX: usize = 1000;

/// Parts of error messages in lower case, and their causes. The library has no types for these errors. The responses
/// about credentials quote them, so they must not be shown.
const CAUSES: [(&str, &str); 10] = [
    ("nosuchbucket", "the bucket does not exist"),
    ("no ca certificates", "this system has no CA certificates; name a file with them in SSL_CERT_FILE"),
    ("unknownissuer", "the endpoint's CA is not trusted; name a file with its certificate in SSL_CERT_FILE"),
    ("content-md5", "the bucket requires checksums, as with Object Lock; set AWS_CHECKSUM_ALGORITHM=sha256"),
    ("scheme is not allowed", "the endpoint has no TLS; set AWS_ALLOW_HTTP=true to accept that"),
    ("invalidaccesskeyid", "the service does not know the credentials; check AWS_ACCESS_KEY_ID"),
    ("signaturedoesnotmatch", "the service refuses the credentials; check AWS_SECRET_ACCESS_KEY"),
    ("expiredtoken", "the credentials have expired"),
    ("invalidtoken", "the service refuses the credentials; check AWS_SESSION_TOKEN"),
    ("accessdenied", "access is denied; check the credentials and their permissions"),
];

#[derive(Debug)]
pub struct S3Bucket {
    url: String,
    folder: Path,
    reader: AmazonS3,
    /// Has no read timeout, because that would also count the time of the upload.
    writer: AmazonS3,
}

impl S3Bucket {
    /// Opens `s3://BUCKET/FOLDER` without a request. Credentials, region and endpoint come from the environment. A
    /// request that fails is repeated up to `retries_max` times.
    ///
    /// # Errors
    /// If the URL or a variable of the environment is not valid.
    pub fn open(url: &str, retries_max: usize) -> Result<S3Bucket, BucketError> {
        let location = url.strip_prefix("s3://").unwrap_or_default();
        let (name, folder) = location.split_once('/').unwrap_or((location, ""));
        if name.is_empty() {
            return Err(BucketError::Failed("expected s3://BUCKET/FOLDER".to_owned()));
        }
        let folder = Path::parse(folder).map_err(|error| BucketError::Failed(error.to_string()))?;

        seedlog_runtime::tls::set_default_provider();
        let with_time = |builder: AmazonS3Builder, key, time: Duration| {
            builder.with_config(AmazonS3ConfigKey::Client(key), format!("{}s", time.as_secs()))
        };
        let retry = RetryConfig { retry_timeout: RETRY_TIMEOUT, max_retries: retries_max, ..RetryConfig::default() };
        // Some services lack bulk deletion.
        let builder = AmazonS3Builder::from_env().with_bucket_name(name).with_disable_bulk_delete(true);
        let builder = builder.with_retry(retry).with_http_connector(ExpiryConnector);
        let builder = with_time(builder, ClientConfigKey::Timeout, TRANSFER_TIMEOUT);
        let reader = build(with_time(builder.clone(), ClientConfigKey::ReadTimeout, STALL_TIMEOUT))?;
        Ok(S3Bucket { url: url.trim_end_matches('/').to_owned(), folder, reader, writer: build(builder)? })
    }

    fn path(&self, name: &str) -> Path {
        self.folder.parts().chain(name.split('/').map(Into::into)).collect()
    }
}

impl Bucket for S3Bucket {
    fn url(&self) -> &str {
        &self.url
    }

    fn get<'a>(&'a self, name: &'a str, bytes_max: Option<u64>) -> BucketResponse<'a, BucketFile> {
        Box::pin(async move {
            let options = GetOptions { range: bytes_max.map(|end| (0..end).into()), ..GetOptions::default() };
            let found = self.reader.get_opts(&self.path(name), options).await.map_err(explain)?;
            let expiry = found.extensions.get().map(|Expiry(rule)| rule.clone());
            let length = found.meta.size;
            let version = FileVersion(found.meta.e_tag.clone());
            Ok(BucketFile { bytes: found.bytes().await.map_err(explain)?, length, version, expiry })
        })
    }

    /// An attempt that has stalled may still take effect, so a condition can fail because of this very write.
    fn put<'a>(&'a self, name: &'a str, bytes: Bytes, condition: PutCondition) -> BucketResponse<'a, FileVersion> {
        let mode = match condition {
            PutCondition::None => PutMode::Overwrite,
            PutCondition::IsAbsent => PutMode::Create,
            PutCondition::HasVersion(FileVersion(e_tag)) => PutMode::Update(UpdateVersion { e_tag, version: None }),
        };
        let first_timeout = STALL_TIMEOUT + Duration::from_secs(bytes.len() as u64) / UPLOAD_BYTES_PER_SECOND;
        let path = self.path(name);
        Box::pin(async move {
            for attempt in 0..UPLOAD_ATTEMPTS_MAX {
                let request = self.writer.put_opts(&path, bytes.clone().into(), mode.clone().into());
                if let Ok(written) = clock::timeout(first_timeout * (1 << attempt), request).await {
                    return written.map(|written| FileVersion(written.e_tag)).map_err(explain);
                }
            }
            Err(BucketError::Stalled)
        })
    }

    fn list<'a>(&'a self, directory: &'a str, after: &'a str, count_max: usize) -> BucketResponse<'a, Vec<ListedFile>> {
        let prefix: String = self.path(directory).parts().map(|part| format!("{}/", part.as_ref())).collect();
        let mut options = PaginatedListOptions {
            offset: (!after.is_empty()).then(|| format!("{prefix}{after}")),
            delimiter: Some("/".into()),
            max_keys: Some(count_max.min(PAGE_FILES_MAX)),
            ..PaginatedListOptions::default()
        };
        Box::pin(async move {
            let prefix = Some(prefix.as_str()).filter(|prefix| !prefix.is_empty());
            let mut files = Vec::new();
            loop {
                let page = self.reader.list_paginated(prefix, options.clone()).await.map_err(explain)?;
                files.extend(
                    page.result.objects.iter().filter_map(|it| {
                        Some(ListedFile { name: it.location.filename()?.to_owned(), length: it.size })
                    }),
                );
                if page.page_token.is_none() || files.len() >= count_max {
                    files.truncate(count_max);
                    return Ok(files);
                }
                options = PaginatedListOptions { offset: None, page_token: page.page_token, ..options };
            }
        })
    }

    fn delete<'a>(&'a self, name: &'a str) -> BucketResponse<'a, ()> {
        let deleting = async move {
            match self.reader.delete(&self.path(name)).await.map_err(explain) {
                Err(BucketError::NoSuchFile) => Ok(()),
                deleted => deleted,
            }
        };
        deleting.boxed()
    }
}

fn explain(error: object_store::Error) -> BucketError {
    let chain = std::iter::successors(Some(&error as &dyn std::error::Error), |error| error.source());
    let text = chain.map(ToString::to_string).collect::<String>().to_lowercase();
    if let Some((_, cause)) = CAUSES.iter().find(|(part, _)| text.contains(part)) {
        return BucketError::Failed((*cause).to_owned());
    }
    match error {
        object_store::Error::NotFound { .. } => BucketError::NoSuchFile,
        object_store::Error::Precondition { .. } | object_store::Error::AlreadyExists { .. } => {
            BucketError::ConditionFailed
        }
        error => BucketError::Failed(error.to_string()),
    }
}

/// The library loads the system's CAs for every endpoint. One without TLS must work without them.
fn build(builder: AmazonS3Builder) -> Result<AmazonS3, BucketError> {
    let endpoint = [AmazonS3ConfigKey::S3Endpoint, AmazonS3ConfigKey::Endpoint];
    let endpoint = endpoint.iter().find_map(|key| builder.get_config_value(key)).unwrap_or_default();
    let built = match builder.clone().build() {
        Err(_) if endpoint.starts_with("http://") => {
            builder.with_config(AmazonS3ConfigKey::Client(ClientConfigKey::NoSystemCertificates), "true").build()
        }
        built => built,
    };
    built.map_err(explain)
}

/// The header in which S3 reports the lifecycle rule that will delete a file.
#[derive(Clone)]
struct Expiry(String);

/// The library hides the headers of a response, but passes on its extensions.
#[derive(Debug)]
struct ExpiryConnector;

#[derive(Debug)]
struct ExpiryService(HttpClient);

impl HttpConnector for ExpiryConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(ExpiryService(ReqwestConnector::default().connect(options)?)))
    }
}

#[async_trait::async_trait]
impl HttpService for ExpiryService {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let mut response = self.0.execute(request).await?;
        if let Some(rule) = response.headers().get("x-amz-expiration") {
            let expiry = Expiry(String::from_utf8_lossy(rule.as_bytes()).into_owned());
            response.extensions_mut().insert(expiry);
        }
        Ok(response)
    }
}
