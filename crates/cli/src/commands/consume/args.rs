//! The flags of `seedlog consume`.

use super::format::FormatString;
use super::until::EndPosition;
use crate::args::moment::Age;
use crate::args::size::Size;
use crate::args::{StartPosition, parse_group_name, parse_topic_name};
use crate::connect::ClusterConnection;
use crate::process::own_trace::OwnTrace;
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use seedlog_client::{DEFAULT_TOPIC, Strategy};
use seedlog_schemas::{BadFieldCondition, FieldCondition};

#[derive(Debug, Args)]
#[command(after_help = "\
Reads all partitions of the topic unless --partition is given. Records are ordered within a partition, but not
across partitions. --from and --until apply to each partition; -n and --max-bytes apply to the total.

A time refers to the timestamps of the records. The command prints exactly the records in the time range, even if their
timestamps are out of order, so with --until TIME it reads to the end of each partition. With --follow or --group, --from
only chooses where to start, as in Kafka. Give the time with its zone (2026-11-24T10:00:00Z, '2026-11-24 10:00 UTC'), as
a Unix timestamp (@1764000000) or relative to now (-1h).

With --key, --search or --where, the nodes search the existing records and send only the matches. The last line on
stderr says how much was searched. A search needs a leader, and does not work with --follow or --group. --where joins
comparisons (=, !=, <, <=, >, >=) with `and`.

With --decode, keys and values in Confluent's wire format (Avro, Protobuf or JSON Schema) are printed as JSON, and
--key and --search also match this JSON. The nodes need the setting schema-registry. A record that cannot be decoded is
printed as it is, with a warning. Decoding needs a leader.

Without --follow, partitions are read one at a time, up to the end offsets they had when the command started. If a
node goes down, the command fails over to another node and continues with the next record. It fails if records are
deleted before it has read them; with --group, or at the start of a partition with --from earliest, it warns and
continues instead. In a compacted topic, offsets have gaps. After a gap, the command reads on to the end offset that
the partition has at that time, so it misses no key that is overwritten meanwhile. If it is slower than the producers,
it may never reach the end; -n and --max-bytes still apply.

If no leader is available within --timeout at the start, the command prints the committed records of the most
up-to-date node at --addr. It cannot confirm the end of the topic, so it says so and exits with 1, even with -n or
--follow. The exception is --follow on the topic `default` from its start or from an offset: this needs no confirmation,
so it runs as usual while a node remembers the last leader. --group always needs a leader.

With --group, the command shares the partitions with the other group members and resumes from the committed offsets;
--from applies only if the group has no committed offset for the topic. The offsets of printed records are committed
once a second and on exit. If stdout is a pipe, the command waits for its reader, and commits only the records that the
reader has taken. Without --follow, it exits at the end of its assigned partitions. Use `seedlog group` to show or reset
the offsets.

With --json, each line is an object with partition, offset, value_text, term, append_time_ms and timestamp_ms, plus
key_text, headers and type if present. Binary data is base64-encoded in the value and key fields instead. For a
tombstone, value is null, and a null header has is_null. Decoded data also has its stored bytes, in value_original or
key_original. `seedlog produce --json` accepts the same format, and writes these bytes.

--format uses kcat's tokens: %p partition, %o offset, %T timestamp in milliseconds, %k key, %s value, %K and %S
their sizes, %h headers, %% percent sign, \\n newline, \\t tab.

Examples:
  seedlog consume --from 10 -n 5
  seedlog consume --from -10                           the last ten records
  seedlog consume -t orders --follow                   all partitions, and then new records
  seedlog consume -t orders --group workers --follow   as a member of a consumer group
  seedlog consume orders -p 2 --from 100 --until 200   offsets 100 to 199
  seedlog consume orders --key order-1042 --json       the records of one key, with partition and offset
  seedlog consume orders --search refund --from -2h --until -1h
  seedlog consume orders --decode --follow             Avro or Protobuf records as JSON
  seedlog consume orders --where 'customer.id = 42 and items[0].price > 10'
  seedlog consume -t orders --format '%p %o %T %k %s\\n'
  seedlog consume --follow --addr 10.0.0.1:8400,10.0.0.2:8400,10.0.0.3:8400
  seedlog consume --from -1h --follow                  the last hour, and then new records
  seedlog consume --from 2026-11-24T10:00:00Z --json | jq -r .value_text")]
pub struct ConsumeArgs {
    /// The same as --topic
    #[arg(value_name = "TOPIC", value_parser = parse_topic_name, conflicts_with = "topic")]
    pub positional_topic: Option<String>,

    /// Topic to consume from
    #[arg(long, short, default_value = DEFAULT_TOPIC, value_name = "NAME", value_parser = parse_topic_name)]
    pub topic: String,

    /// Read only this partition [default: all]
    #[arg(long, short, value_name = "N")]
    pub partition: Option<u32>,

    /// Read as a member of this consumer group, see below
    #[arg(long, short, short_alias = 'G', value_name = "NAME", value_parser = parse_group_name)]
    #[arg(conflicts_with = "partition")]
    pub group: Option<String>,

    /// Partition assignment strategy: range, roundrobin or cooperative-sticky [default: range,roundrobin]
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', requires = "group", value_parser = strategy)]
    pub strategy: Vec<Strategy>,

    /// Remove this member from the group after this long without a heartbeat [default: 10s]
    #[arg(long, value_name = "TIME", requires = "group")]
    pub session_timeout: Option<Age>,

    /// Where to start: `earliest`, `latest`, an offset, `-N` for the last N records, or a time, see below
    #[arg(
        long,
        short = 'o',
        alias = "offset",
        default_value = "earliest",
        value_name = "START",
        allow_hyphen_values = true
    )]
    pub from: StartPosition,

    /// Print only the records before this offset or time
    #[arg(long, value_name = "END", allow_hyphen_values = true, conflicts_with_all = ["follow", "group"])]
    pub until: Option<EndPosition>,

    /// Print only the records with exactly this key
    #[arg(long, short, value_name = "KEY", conflicts_with_all = ["follow", "group"])]
    pub key: Option<String>,

    /// Print only the records that contain this text in their key, value or headers, ignoring case
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    #[arg(conflicts_with_all = ["follow", "group"])]
    pub search: Option<String>,

    /// Print only the records whose value meets this condition, such as 'customer.id = 42'; implies --decode
    #[arg(long = "where", value_name = "CONDITION", value_parser = field_condition)]
    #[arg(conflicts_with_all = ["follow", "group"])]
    pub field_condition: Option<String>,

    /// Print keys and values that name a schema as JSON, see below
    #[arg(long)]
    pub decode: bool,

    /// Stop after this many records
    #[arg(short = 'n', short_alias = 'c', long = "count", alias = "max-messages", value_name = "N")]
    pub count: Option<u64>,

    /// Stop before the values exceed this size in total, such as 10MiB; at least one record is printed
    #[arg(long, value_name = "SIZE")]
    pub max_bytes: Option<Size>,

    /// Print JSON, like --output json
    #[arg(long)]
    pub json: bool,

    /// Print raw values, without a newline after each
    #[arg(long, conflicts_with = "json")]
    pub raw: bool,

    /// Print each record in this format, see below
    #[arg(long, value_name = "FORMAT", conflicts_with_all = ["json", "raw"])]
    pub format: Option<FormatString>,

    /// Print the value of a tombstone as NULL instead of as an empty value
    #[arg(long, short = 'Z')]
    pub tombstones: bool,

    /// At the end of the topic, wait for new records, like `tail -f`
    #[arg(long, short)]
    pub follow: bool,

    /// Exit at the end of the topic; this is the default
    #[arg(long, short, conflicts_with = "follow")]
    pub exit_on_end: bool,

    #[command(flatten)]
    pub cluster: ClusterConnection,

    #[command(flatten)]
    pub trace: OwnTrace,
}

fn strategy(given: &str) -> Result<Strategy, String> {
    Strategy::named(given).ok_or_else(|| format!("expected {}", Strategy::ALL.map(Strategy::name).join(", ")))
}

fn field_condition(given: &str) -> Result<String, BadFieldCondition> {
    given.parse::<FieldCondition>().map(|_| given.to_owned())
}
