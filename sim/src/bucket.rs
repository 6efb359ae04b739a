//! A simulated object store. It fails, hangs, loses responses, applies requests late or twice, and loses or damages new
//! objects of tiered storage. Scripts can also take it down, give it a lifecycle rule, or copy it.

use crate::world::{World, now_ns};
use prost::bytes::Bytes;
use rand::RngExt as _;
use rand_chacha::ChaCha12Rng;
use seedlog_runtime::Mutex;
use seedlog_runtime::bucket::{Bucket, BucketError, BucketFile, BucketResponse, FileVersion, ListedFile, PutCondition};
use seedlog_runtime::rng::keyed;
use seedlog_state::topics::PartitionId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

const LATE_MS_MAX: u64 = 1_000;

/// The chances are in thousandths, for each request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct BucketFaults {
    pub latency_ms_max: u64,
    /// The request fails, before or after it has taken effect.
    pub failed_per_mille: u32,
    /// It never gets a response.
    pub hung_per_mille: u32,
    /// It takes effect later, or once more.
    pub late_per_mille: u32,
    /// A new object is acknowledged, but is missing or has a damaged head.
    pub lost_per_mille: u32,
}

impl BucketFaults {
    pub fn draw(rng: &mut ChaCha12Rng) -> BucketFaults {
        let mut chance = |max: u32| if rng.random_bool(0.5) { rng.random_range(1..max) } else { 0 };
        BucketFaults {
            latency_ms_max: chance(40).into(),
            failed_per_mille: chance(100),
            hung_per_mille: chance(20),
            late_per_mille: chance(200),
            lost_per_mille: chance(60),
        }
    }

    /// Only a little latency. The objects have a thousandth of their real size, so a reader needs very many.
    pub fn healed(self) -> BucketFaults {
        BucketFaults { latency_ms_max: self.latency_ms_max.min(2), ..BucketFaults::default() }
    }
}

/// The files and the behaviour of one bucket. Cheap to clone.
#[derive(Clone)]
pub struct SimBucket {
    url: Arc<str>,
    state: Arc<Mutex<BucketState>>,
}

pub struct BucketState {
    /// The bytes of each file, and its version.
    pub files: BTreeMap<String, (Bytes, u64)>,
    pub faults: BucketFaults,
    /// Covers the objects of tiered storage, but not its other files.
    pub lifecycle_rule: Option<String>,
    /// While this is set, uploads of objects wait. It counts them.
    pub held_uploads: Option<u32>,
    /// The objects that were deleted since a check has last taken them, each with its time.
    pub deleted_objects: Vec<(ObjectName, u64)>,
    late: Vec<(u64, Change)>,
    last_version: u64,
    rng: ChaCha12Rng,
}

#[derive(Clone)]
enum Change {
    Put { name: String, bytes: Bytes, condition: PutCondition },
    Delete { name: String },
}

/// What the name of an object of tiered storage says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ObjectName {
    pub partition: PartitionId,
    pub end_offset: u64,
}

impl ObjectName {
    pub fn parse(name: &str) -> Option<ObjectName> {
        let mut parts = name.split_once("/objects/")?.1.split('-');
        Some(ObjectName { partition: parts.next()?.parse().ok()?, end_offset: parts.next()?.parse().ok()? })
    }
}

impl SimBucket {
    pub fn new(url: &str, seed: u64) -> SimBucket {
        let state = BucketState {
            files: BTreeMap::new(),
            faults: BucketFaults::default(),
            lifecycle_rule: None,
            held_uploads: None,
            deleted_objects: Vec::new(),
            late: Vec::new(),
            last_version: 0,
            rng: keyed(seed, &["bucket".into(), url.into()]),
        };
        SimBucket { url: url.into(), state: Arc::new(Mutex::new(state)) }
    }

    /// The state after all late requests that are due.
    pub fn lock(&self) -> impl std::ops::DerefMut<Target = BucketState> {
        let mut state = self.state.lock();
        let due: Vec<_> = state.late.extract_if(.., |(at_ns, _)| *at_ns <= now_ns()).collect();
        for (_, change) in due {
            // Nobody waits for its result.
            _ = state.apply(change);
        }
        state
    }

    pub fn objects(&self) -> Vec<ObjectName> {
        self.lock().files.keys().filter_map(|name| ObjectName::parse(name)).collect()
    }

    pub fn client(&self, world: &World) -> Arc<dyn Bucket> {
        Arc::new(BucketClient { bucket: self.clone(), world: world.clone(), may_write: true })
    }

    pub fn read_only_client(&self, world: &World) -> Arc<dyn Bucket> {
        Arc::new(BucketClient { bucket: self.clone(), world: world.clone(), may_write: false })
    }
}

impl BucketState {
    fn happens(&mut self, per_mille: u32) -> bool {
        per_mille > 0 && self.rng.random_ratio(per_mille, 1_000)
    }

    fn apply(&mut self, change: Change) -> Result<FileVersion, BucketError> {
        match change {
            Change::Put { name, bytes, condition } => {
                let current = self.files.get(&name).map(|(_, version)| version_of(*version));
                match condition {
                    PutCondition::IsAbsent if current.is_some() => return Err(BucketError::ConditionFailed),
                    PutCondition::HasVersion(it) if current.as_ref() != Some(&it) => {
                        return Err(BucketError::ConditionFailed);
                    }
                    _ => {}
                }
                self.last_version += 1;
                self.files.insert(name, (bytes, self.last_version));
            }
            Change::Delete { name } => {
                let deleted = self.files.remove(&name).and(ObjectName::parse(&name));
                self.deleted_objects.extend(deleted.map(|object| (object, now_ns())));
            }
        }
        Ok(version_of(self.last_version))
    }
}

fn version_of(number: u64) -> FileVersion {
    FileVersion(Some(number.to_string()))
}

struct BucketClient {
    bucket: SimBucket,
    world: World,
    may_write: bool,
}

impl fmt::Debug for BucketClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.bucket.url)
    }
}

impl BucketClient {
    /// One direction of a request, which can fail or hang.
    async fn travel(&self) -> Result<(), BucketError> {
        let (delay_us, has_failed, hangs) = {
            let mut state = self.bucket.lock();
            let BucketFaults { latency_ms_max, failed_per_mille, hung_per_mille, .. } = state.faults;
            let delay_us = state.rng.random_range(100..=100 + 500 * latency_ms_max);
            (delay_us, state.happens(failed_per_mille), state.happens(hung_per_mille))
        };
        madsim::time::sleep(Duration::from_micros(delay_us)).await;
        if hangs {
            self.world.count("bucket_hung");
            std::future::pending::<()>().await;
        }
        if has_failed {
            self.world.count("bucket_failed");
            return Err(BucketError::Failed("the simulated bucket fails".to_owned()));
        }
        Ok(())
    }

    async fn change(&self, change: Change) -> Result<FileVersion, BucketError> {
        if !self.may_write {
            return Err(BucketError::Failed("access is denied".to_owned()));
        }
        let is_late = {
            let mut state = self.bucket.lock();
            let per_mille = state.faults.late_per_mille;
            let is_late = state.happens(per_mille);
            if is_late {
                let at_ns = now_ns() + state.rng.random_range(0..LATE_MS_MAX) * 1_000_000;
                state.late.push((at_ns, change.clone()));
            }
            is_late
        };
        if is_late {
            self.world.count("bucket_request_late");
        }

        self.travel().await?;
        self.world.event(match &change {
            Change::Put { name, bytes, .. } => format!("bucket stores {name} with {} bytes", bytes.len()),
            Change::Delete { name } => format!("bucket deletes {name}"),
        });
        let result = self.bucket.lock().apply(change);
        self.travel().await?;
        result
    }

    async fn wait_while_held(&self, name: &str) {
        if ObjectName::parse(name).is_none() {
            return;
        }
        if let Some(count) = &mut self.bucket.lock().held_uploads {
            *count += 1;
        }
        while self.bucket.lock().held_uploads.is_some() {
            madsim::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Returns what the bucket stores instead of a new object: nothing, or a damaged one.
    fn lose(&self, name: &str, bytes: &Bytes) -> Option<Change> {
        let mut state = self.bucket.lock();
        let per_mille = state.faults.lost_per_mille;
        if ObjectName::parse(name).is_none() || !state.happens(per_mille) {
            return None;
        }
        let mut damaged = bytes.to_vec();
        damaged[state.rng.random_range(0..16usize)] ^= 1;
        let is_missing = state.rng.random_bool(0.5);
        drop(state);

        self.world.event(format!("bucket loses {name}"));
        self.world.count("bucket_lost_an_object");
        let name = if is_missing { "lost".to_owned() } else { name.to_owned() };
        Some(Change::Put { name, bytes: damaged.into(), condition: PutCondition::None })
    }
}

impl Bucket for BucketClient {
    fn url(&self) -> &str {
        &self.bucket.url
    }

    fn get<'a>(&'a self, name: &'a str, bytes_max: Option<u64>) -> BucketResponse<'a, BucketFile> {
        Box::pin(async move {
            self.travel().await?;
            let found = {
                let state = self.bucket.lock();
                state.files.get(name).map(|(bytes, version)| BucketFile {
                    bytes: bytes.slice(..bytes.len().min(bytes_max.unwrap_or(u64::MAX) as usize)),
                    length: bytes.len() as u64,
                    version: version_of(*version),
                    expiry: ObjectName::parse(name).and(state.lifecycle_rule.clone()),
                })
            };
            self.travel().await?;
            found.ok_or(BucketError::NoSuchFile)
        })
    }

    fn put<'a>(&'a self, name: &'a str, bytes: Bytes, condition: PutCondition) -> BucketResponse<'a, FileVersion> {
        Box::pin(async move {
            self.wait_while_held(name).await;
            let lost = self.lose(name, &bytes);
            self.change(lost.unwrap_or(Change::Put { name: name.to_owned(), bytes, condition })).await
        })
    }

    fn list<'a>(&'a self, directory: &'a str, after: &'a str, count_max: usize) -> BucketResponse<'a, Vec<ListedFile>> {
        Box::pin(async move {
            self.travel().await?;
            let listed = {
                let state = self.bucket.lock();
                let inside = state.files.range(format!("{directory}{after}")..).map_while(|(name, (bytes, _))| {
                    Some(ListedFile { name: name.strip_prefix(directory)?.to_owned(), length: bytes.len() as u64 })
                });
                inside.filter(|file| file.name != after && !file.name.contains('/')).take(count_max).collect()
            };
            self.travel().await?;
            Ok(listed)
        })
    }

    fn delete<'a>(&'a self, name: &'a str) -> BucketResponse<'a, ()> {
        Box::pin(async move { self.change(Change::Delete { name: name.to_owned() }).await.map(drop) })
    }
}
