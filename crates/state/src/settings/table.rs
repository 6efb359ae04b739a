//! The table of Kafka's topic settings, and what seedlog does with each.
//!
//! Source of the names, types, ranges and defaults: `LogConfig` of Apache Kafka 4.4.

use super::value::ValueType::{self, *};
use ConfigSupport::*;
use serde::{Deserialize, Serialize};

/// What seedlog does with a setting. The texts give the reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigSupport {
    Enforced,
    /// Clients can set the value and read it back, but it has no effect.
    Stored(&'static str),
    /// Ignoring the setting would mislead, so only its default is accepted.
    Refused(&'static str),
    /// A number of replicas. It is stored if a majority of the voters satisfies it, and refused otherwise.
    RefusedAboveMajority,
}

impl ConfigSupport {
    /// Why the setting has no effect. `None` if it is enforced.
    pub fn reason(self) -> Option<&'static str> {
        match self {
            Enforced => None,
            Stored(reason) | Refused(reason) => Some(reason),
            RefusedAboveMajority => Some(SYNCS),
        }
    }
}

/// One row of the table.
#[derive(Debug, Clone, Copy)]
pub struct ConfigDefinition {
    pub name: &'static str,
    /// The broker setting in which Kafka keeps the default.
    pub broker_name: Option<&'static str>,
    pub support: ConfigSupport,
    pub value_type: ValueType,
    /// Empty for a number without a fixed default, such as one that depends on the node.
    pub default: &'static str,
    /// The row's doc comment, for docs/reference/topic-settings.md. Empty if the reason in `support` explains enough.
    pub description: &'static str,
}

macro_rules! table {
    ($(
        $(#[doc = $doc:literal])*
        $key:ident = $name:literal $(/ $broker_name:literal)?: $support:expr, $value_type:expr, $default:expr;
    )*) => {
        /// One of Kafka's topic settings. The log stores the number of the variant.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum ConfigKey {
            $($key),*
        }

        impl ConfigKey {
            pub const ALL: &[ConfigKey] = &[$(ConfigKey::$key),*];

            pub fn named(name: &str) -> Option<ConfigKey> {
                match name {
                    $($name => Some(ConfigKey::$key),)*
                    _ => None,
                }
            }

            pub fn definition(self) -> ConfigDefinition {
                match self {
                    $(ConfigKey::$key => ConfigDefinition {
                        name: $name,
                        broker_name: None $(.or(Some($broker_name)))?,
                        support: $support,
                        value_type: $value_type,
                        default: $default,
                        description: concat!($($doc),*),
                    }),*
                }
            }
        }
    };
}

pub(super) const APPEND_TIME: &str = "LogAppendTime";
const CODECS: &[&str] = &["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"];
const UNLIMITED: &str = "9223372036854775807";

const COMPRESSION: &str = "a batch is stored as its producer compressed it";
const DECOMPRESSION: &str = "a batch may always have 6 MiB after decompression";
const ELECTIONS: &str = "only a node with all acknowledged records can become the leader";
const FILES: &str = "all topics share the node's segment files";
const SYNCS: &str = "a majority of the voters syncs each record before it is acknowledged";
const THROTTLES: &str = "a reassignment moves no records";
const TIERS: &str = "only remote.storage.enable and the local retention control tiered storage";

// Each row is `key = topic setting / broker setting: support, type, default`. A new row goes to the end.
table! {
    /// `delete` applies the retention limits. `compact` keeps the latest record of each key, and is not allowed for the
    /// topic `default`. CLI flag: `--cleanup-policy`.
    CleanupPolicy = "cleanup.policy" / "log.cleanup.policy":
        Enforced, ListOf(&["compact", "delete"]), "delete";
    /// How long records are kept, measured from when they were appended and not from their timestamps. -1 means
    /// forever; Kafka's default is 7 days. CLI flag: `--max-age`.
    RetentionMs = "retention.ms" / "log.retention.ms":
        Enforced, Long(-1), "-1";
    /// The size of a partition above which its oldest records are deleted. -1 means no limit. CLI flag: `--max-bytes`.
    RetentionBytes = "retention.bytes" / "log.retention.bytes":
        Enforced, Long(i64::MIN), "-1";
    /// The maximum size of a batch after compression. If it is not set, the node's `record-bytes-max` limits each
    /// record, unless its whole batch is within that limit after compression. The node's `batch-bytes-max` always
    /// applies, and `seedlog topic describe` shows when that is the lower limit.
    MaxMessageBytes = "max.message.bytes" / "message.max.bytes":
        Enforced, Int(0, i32::MAX), "";
    /// Whether Kafka consumers see the producer's timestamp or the append time. A change applies to later records only,
    /// and mirrored records keep the timestamp that their source showed. gRPC and HTTP always return both times.
    TimestampType = "message.timestamp.type" / "log.message.timestamp.type":
        Enforced, OneOf(&["CreateTime", APPEND_TIME]), "CreateTime";
    /// How far a record's timestamp may be behind the clock of the node that receives it. Ignored with `LogAppendTime`.
    TimestampBeforeMaxMs = "message.timestamp.before.max.ms" / "log.message.timestamp.before.max.ms":
        Enforced, Long(0), UNLIMITED;
    /// How far a record's timestamp may be ahead of the clock of the node that receives it. Ignored with
    /// `LogAppendTime`. Kafka's default is one hour.
    TimestampAfterMaxMs = "message.timestamp.after.max.ms" / "log.message.timestamp.after.max.ms":
        Enforced, Long(0), UNLIMITED;

    UncleanLeaderElection = "unclean.leader.election.enable" / "unclean.leader.election.enable":
        Refused(ELECTIONS), Boolean, "false";
    /// Whether the records are uploaded to the bucket of the node setting `tier`. Not allowed for a compacted topic.
    /// Disabling it deletes nothing, and brings nothing back to the disks.
    RemoteStorage = "remote.storage.enable":
        Enforced, Boolean, "false";
    MaxDecompressedBytes = "max.decompressed.message.bytes" / "max.decompressed.message.bytes":
        Refused(DECOMPRESSION), Int(1, i32::MAX - 8), "2147483639";
    MinInSyncReplicas = "min.insync.replicas" / "min.insync.replicas":
        RefusedAboveMajority, Int(1, i32::MAX), "";

    FlushMessages = "flush.messages" / "log.flush.interval.messages":
        Stored(SYNCS), Long(1), "1";
    FlushMs = "flush.ms" / "log.flush.interval.ms":
        Stored(SYNCS), Long(0), UNLIMITED;
    CompressionType = "compression.type" / "compression.type":
        Stored(COMPRESSION), OneOf(CODECS), "producer";
    GzipLevel = "compression.gzip.level" / "compression.gzip.level":
        Stored(COMPRESSION), IntOrMinusOne(1, 9), "-1";
    Lz4Level = "compression.lz4.level" / "compression.lz4.level":
        Stored(COMPRESSION), Int(1, 17), "9";
    ZstdLevel = "compression.zstd.level" / "compression.zstd.level":
        Stored(COMPRESSION), Int(-131_072, 22), "3";
    /// How long a tombstone is kept after compaction has removed the older values of its key.
    DeleteRetentionMs = "delete.retention.ms" / "log.cleaner.delete.retention.ms":
        Enforced, Long(0), "86400000";
    /// The minimum time from the append of a record until it can be compacted.
    MinCompactionLagMs = "min.compaction.lag.ms" / "log.cleaner.min.compaction.lag.ms":
        Enforced, Long(0), "0";
    /// The time from the append of a record after which compaction starts, regardless of the dirty ratio.
    MaxCompactionLagMs = "max.compaction.lag.ms" / "log.cleaner.max.compaction.lag.ms":
        Enforced, Long(1), UNLIMITED;
    /// The fraction of a partition's bytes that must be uncompacted before compaction starts.
    MinCleanableDirtyRatio = "min.cleanable.dirty.ratio" / "log.cleaner.min.cleanable.ratio":
        Enforced, Ratio, "0.5";
    /// Compaction spares this many of a partition's newest bytes while the disk has room. It does not affect files.
    SegmentBytes = "segment.bytes" / "log.segment.bytes":
        Enforced, Int(1 << 20, i32::MAX), "1073741824";
    /// Compaction spares the newest records for at most this time. Below an hour, it lets tiered storage upload small
    /// objects sooner. It does not affect files or retention.
    SegmentMs = "segment.ms" / "log.roll.ms":
        Enforced, Long(1), "604800000";
    SegmentJitterMs = "segment.jitter.ms" / "log.roll.jitter.ms":
        Stored(FILES), Long(0), "0";
    SegmentIndexBytes = "segment.index.bytes" / "log.index.size.max.bytes":
        Stored(FILES), Int(4, i32::MAX), "10485760";
    InternalSegmentBytes = "internal.segment.bytes":
        Stored(FILES), Int(i32::MIN, i32::MAX), "";
    IndexIntervalBytes = "index.interval.bytes" / "log.index.interval.bytes":
        Stored(FILES), Int(0, i32::MAX), "4096";
    FileDeleteDelayMs = "file.delete.delay.ms" / "log.segment.delete.delay.ms":
        Stored(FILES), Long(0), "60000";
    Preallocate = "preallocate" / "log.preallocate":
        Stored(FILES), Boolean, "false";
    ThrottledLeaders = "leader.replication.throttled.replicas":
        Stored(THROTTLES), Replicas, "";
    ThrottledFollowers = "follower.replication.throttled.replicas":
        Stored(THROTTLES), Replicas, "";
    /// With `remote.storage.enable`, how long uploaded records stay on the disks. -1 and -2 mean no limit. CLI flag:
    /// `--local-max-age`.
    LocalRetentionMs = "local.retention.ms" / "log.local.retention.ms":
        Enforced, Long(-2), "-2";
    /// With `remote.storage.enable`, how many uploaded bytes of a partition stay on the disks. -1 and -2 mean no limit.
    /// CLI flag: `--local-max-bytes`.
    LocalRetentionBytes = "local.retention.bytes" / "log.local.retention.bytes":
        Enforced, Long(-2), "-2";
    RemoteCopyLagMs = "remote.copy.lag.ms" / "log.remote.copy.lag.ms":
        Stored(TIERS), Long(-1), "0";
    RemoteCopyLagBytes = "remote.copy.lag.bytes" / "log.remote.copy.lag.bytes":
        Stored(TIERS), Long(-1), "-1";
    RemoteCopyDisable = "remote.log.copy.disable":
        Stored(TIERS), Boolean, "false";
    RemoteDeleteOnDisable = "remote.log.delete.on.disable":
        Stored(TIERS), Boolean, "false";
    /// Whether share groups may write their dead letters to the topic. Its own records never get a dead letter.
    DeadLetterQueue = "errors.deadletterqueue.group.enable":
        Enforced, Boolean, "false";
}
