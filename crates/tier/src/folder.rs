//! [`Folder`]: the files of one cluster, and of all that were restored or copied from it.
//!
//! ```text
//! FOLDER/id                                     shows that this is the right bucket
//! FOLDER/objects/PARTITION-END_OFFSET-RANDOM    the numbers are padded, so the names sort like the records
//! FOLDER/marks/ID
//! ```

use crate::error::TierError;
use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use seedlog_log::ObjectRecords;
use seedlog_runtime::bucket::{Bucket, BucketError, BucketFile, BucketResponse, ListedFile, PutCondition};
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::clock;
use seedlog_state::tier::{HEAD_BYTES_MAX, MarkId, ObjectHead, ObjectInfo, TrimPoints};
use seedlog_state::topics::PartitionId;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

pub(crate) const REQUEST_TIMEOUT: Threshold<Duration> =
    Threshold::new(Duration::from_secs(30), "small_objects", Duration::from_secs(2));

const ID_FILE: &str = "id";
const OBJECTS: &str = "objects/";
const MARKS: &str = "marks/";

/// A sweep usually needs only the first few names of a partition.
const SWEEP_PAGE_FILES: Threshold = Threshold::new(100, "short_list_pages", 3);
const CONCURRENT_DELETES_MAX: usize = 16;

/// Cheap to clone. Each request has a deadline.
#[derive(Debug, Clone)]
pub struct Folder {
    bucket: Arc<dyn Bucket>,
    name: Arc<str>,
}

impl Folder {
    pub fn new(bucket: Arc<dyn Bucket>, id: [u8; 16]) -> Folder {
        Folder { bucket, name: format!("{:032x}", u128::from_be_bytes(id)).into() }
    }

    pub fn url(&self) -> String {
        format!("{}/{}", self.bucket.url(), self.name)
    }

    pub async fn write_id(&self) -> Result<(), TierError> {
        self.put(ID_FILE, format!("{}\n", self.name).into()).await
    }

    /// Checks that the bucket has this folder, and that no lifecycle rule covers it.
    pub async fn check_id(&self) -> Result<(), TierError> {
        match self.get(ID_FILE, None).await {
            Err(TierError::Lost { what: file }) => Err(TierError::OtherBucket { file }),
            found => self.check_no_expiry(ID_FILE, found?.expiry),
        }
    }

    pub(crate) async fn put_object(
        &self,
        partition: PartitionId,
        info: &ObjectInfo,
        head: &ObjectHead,
        frames: Bytes,
    ) -> Result<(), TierError> {
        let bytes = [&head.encode()[..], &frames].concat();
        drop(frames);
        self.put(&object_path(partition, info), bytes.into()).await
    }

    pub(crate) async fn head(&self, partition: PartitionId, info: &ObjectInfo) -> Result<ObjectHead, TierError> {
        Ok(self.object_start(partition, info, HEAD_BYTES_MAX as u64).await?.0)
    }

    /// Checks that the object can be read, has its length, and will not expire. An archived object would still be
    /// listed, so this reads its head.
    pub async fn check_object(&self, partition: PartitionId, info: &ObjectInfo) -> Result<(), TierError> {
        let (_, file) = self.object_start(partition, info, HEAD_BYTES_MAX as u64).await?;
        self.check_no_expiry(&object_path(partition, info), file.expiry)
    }

    pub(crate) async fn records(&self, partition: PartitionId, info: &ObjectInfo) -> Result<ObjectRecords, TierError> {
        let (_, file) = self.object_start(partition, info, HEAD_BYTES_MAX as u64 + u64::from(info.frame_bytes)).await?;
        ObjectRecords::decode(file.bytes, partition, info).ok_or_else(|| self.lost(&object_path(partition, info)))
    }

    /// Returns the head, and the file with the bytes that follow it.
    async fn object_start(
        &self,
        partition: PartitionId,
        info: &ObjectInfo,
        bytes_max: u64,
    ) -> Result<(ObjectHead, BucketFile), TierError> {
        let path = object_path(partition, info);
        let file = self.get(&path, Some(bytes_max)).await?;
        match ObjectHead::decode(&file.bytes, info) {
            Some((head, head_bytes)) if file.length == head_bytes as u64 + u64::from(info.frame_bytes) => {
                Ok((head, BucketFile { bytes: file.bytes.slice(head_bytes..), ..file }))
            }
            _ => Err(self.lost(&path)),
        }
    }

    /// The first `count_max` objects whose names sort after `after`.
    pub(crate) async fn list_objects(&self, after: &str, count_max: usize) -> Result<Vec<ListedFile>, TierError> {
        self.list(OBJECTS, after, count_max).await
    }

    /// Deletes the objects whose records `points` shows as deleted, and returns their number. Nothing else decides: an
    /// object that no link reaches may belong to an upload in progress, or to another cluster.
    pub async fn delete_objects(&self, points: &TrimPoints) -> Result<usize, TierError> {
        let is_deleted = |name: &str| parse_object_name(name).is_some_and(|(id, end)| points.is_deleted(id, end));
        let mut count = 0;
        let mut after = String::new();
        loop {
            let page = self.list_objects(&after, SWEEP_PAGE_FILES.get()).await?;
            let Some(last) = page.last() else { return Ok(count) };
            after = match parse_object_name(&last.name) {
                // The later objects of this partition are live, too. Letters sort after digits.
                Some((partition, _)) if !is_deleted(&last.name) => format!("{partition:010}-z"),
                _ => last.name.clone(),
            };

            let deleted = page.iter().filter(|file| is_deleted(&file.name));
            let paths: Vec<String> = deleted.map(|file| format!("{OBJECTS}{}", file.name)).collect();
            count += paths.len();
            self.delete_all(paths).await?;
        }
    }

    pub async fn put_mark(&self, id: MarkId, points: &TrimPoints) -> Result<(), TierError> {
        self.put(&mark_path(id), points.encode(id).into()).await
    }

    pub async fn mark(&self, id: MarkId) -> Result<TrimPoints, TierError> {
        let path = mark_path(id);
        TrimPoints::decode(&self.get(&path, None).await?.bytes, id).ok_or_else(|| self.lost(&path))
    }

    pub async fn list_marks(&self) -> Result<BTreeSet<MarkId>, TierError> {
        let files = self.list(MARKS, "", usize::MAX).await?;
        Ok(files.iter().filter_map(|file| MarkId::from_str_radix(&file.name, 16).ok()).collect())
    }

    pub async fn delete_marks(&self, ids: Vec<MarkId>) -> Result<(), TierError> {
        self.delete_all(ids.into_iter().map(mark_path).collect()).await
    }

    async fn delete_all(&self, paths: Vec<String>) -> Result<(), TierError> {
        let delete = |path: String| async move {
            self.request("delete", &path, self.bucket.delete(&self.in_bucket(&path))).await
        };
        stream::iter(paths).map(delete).buffered(CONCURRENT_DELETES_MAX).try_collect().await
    }

    async fn get(&self, path: &str, bytes_max: Option<u64>) -> Result<BucketFile, TierError> {
        match self.request("read", path, self.bucket.get(&self.in_bucket(path), bytes_max)).await {
            Err(TierError::Request { error: BucketError::NoSuchFile, .. }) => Err(self.lost(path)),
            found => found,
        }
    }

    async fn put(&self, path: &str, bytes: Bytes) -> Result<(), TierError> {
        self.request("write", path, self.bucket.put(&self.in_bucket(path), bytes, PutCondition::None)).await.map(drop)
    }

    async fn list(&self, directory: &str, after: &str, count_max: usize) -> Result<Vec<ListedFile>, TierError> {
        self.request("list", directory, self.bucket.list(&self.in_bucket(directory), after, count_max)).await
    }

    async fn request<T>(
        &self,
        what: &'static str,
        path: &str,
        response: BucketResponse<'_, T>,
    ) -> Result<T, TierError> {
        let result = clock::timeout(REQUEST_TIMEOUT.get(), response).await.unwrap_or(Err(BucketError::Stalled));
        result.map_err(|error| TierError::Request { what, file: self.url_of(path), error })
    }

    fn check_no_expiry(&self, path: &str, expiry: Option<String>) -> Result<(), TierError> {
        expiry.map_or(Ok(()), |rule| Err(TierError::Expires { file: self.url_of(path), rule }))
    }

    fn lost(&self, path: &str) -> TierError {
        TierError::Lost { what: self.url_of(path) }
    }

    fn in_bucket(&self, path: &str) -> String {
        format!("{}/{path}", self.name)
    }

    fn url_of(&self, path: &str) -> String {
        format!("{}/{path}", self.url())
    }
}

pub(crate) fn object_name(partition: PartitionId, info: &ObjectInfo) -> String {
    format!("{partition:010}-{:020}-{:016x}", info.end_offset, u64::from_be_bytes(info.random))
}

/// The partition and the end offset.
fn parse_object_name(name: &str) -> Option<(PartitionId, u64)> {
    let (partition, rest) = name.split_once('-')?;
    let (end_offset, _random) = rest.split_once('-')?;
    let is_padded = partition.len() == 10 && end_offset.len() == 20;
    is_padded.then_some((partition.parse().ok()?, end_offset.parse().ok()?))
}

fn object_path(partition: PartitionId, info: &ObjectInfo) -> String {
    format!("{OBJECTS}{}", object_name(partition, info))
}

fn mark_path(id: MarkId) -> String {
    format!("{MARKS}{id:016x}")
}
