//! The flags of `seedlog consume`.

use super::format::Format;
use super::start::StartAt;
use crate::connect::ClusterConnection;
use crate::moment::Age;
use crate::own_trace::OwnTrace;
use crate::size::Size;
use clap::Args;
use seedlog_client::{DEFAULT_TOPIC, Strategy};

#[derive(Debug, Args)]
#[command(after_help = "\
Without --partition the command reads all partitions of the topic. The records of a partition come in their order,
and there is no order between partitions. --from applies to each partition, -n and --max-bytes to all together.

--from with a time starts at the first record that was appended at this time or later. The time is in RFC 3339
(2026-11-24T10:00:00Z), in seconds since 1970 (@1764000000) or relative to now (-1h).

Without --follow the command reads one partition after the other, up to its end at the start of the command. If a
node stops, the command continues with another node at the next record. If the log deletes records before the command
has read them, the command fails; with --group, or at the beginning of a partition with --from earliest, it warns and
goes on.

With --group the command shares the partitions with the other members of the group, and goes on where the group has
stopped; --from applies only while the group has no offset in the topic. It commits what it has written out,
once a second and at its end. Without --follow it ends at the end of its partitions. `seedlog group` shows and moves
the offsets.

With --json each line is an object with partition, offset, value_text, term, append_time_ms and timestamp_ms, and with
key_text, headers and type if the record has them. Bytes that are not text are in base64, in the fields value and key
instead. A tombstone has null in the field value. `seedlog produce --json` reads these lines.

--format has kcat's letters: %p partition, %o offset, %T time in milliseconds, %k key, %s value, %K and %S their
sizes, %h headers, %% a percent sign, \\n a newline, \\t a tab.

Examples:
  seedlog consume --from 10 -n 5
  seedlog consume --from -10                           the last ten records
  seedlog consume -t orders --follow                   all partitions, and then new records
  seedlog consume -t orders --group workers --follow   a share of the partitions
  seedlog consume -t orders -p 2 --from 100
  seedlog consume -t orders --format '%p %o %T %k %s\\n'
  seedlog consume --follow --addr 10.0.0.1:8400,10.0.0.2:8400,10.0.0.3:8400
  seedlog consume --from -1h --follow                  the last hour, and then new records
  seedlog consume --from 2026-11-24T10:00:00Z --json | jq -r .value_text")]
pub struct Consume {
    /// The topic
    #[arg(long, short, default_value = DEFAULT_TOPIC, value_name = "NAME", value_parser = crate::topic::name)]
    pub topic: String,

    /// Read only this partition [default: all]
    #[arg(long, short, value_name = "N")]
    pub partition: Option<u32>,

    /// Read as a member of this consumer group, see below
    #[arg(long, short, short_alias = 'G', value_name = "NAME", value_parser = crate::group::name)]
    #[arg(conflicts_with = "partition")]
    pub group: Option<String>,

    /// How the group shares partitions: range, roundrobin or cooperative-sticky [default: range,roundrobin]
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', requires = "group", value_parser = strategy)]
    pub strategy: Vec<Strategy>,

    /// The group goes on without this member after so long without a heartbeat [default: 10s]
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
    pub from: StartAt,

    /// Stop after this many records
    #[arg(short = 'n', short_alias = 'c', long = "count", value_name = "N")]
    pub count: Option<u64>,

    /// Stop before the values exceed this size in total, such as 10MiB; at least one record is printed
    #[arg(long, value_name = "SIZE")]
    pub max_bytes: Option<Size>,

    /// Print JSON, like --output json
    #[arg(long)]
    pub json: bool,

    /// Print the values as they are, without a newline after each
    #[arg(long, conflicts_with = "json")]
    pub raw: bool,

    /// Print each record in this format, see below
    #[arg(long, value_name = "FORMAT", conflicts_with_all = ["json", "raw"])]
    pub format: Option<Format>,

    /// At the end of the topic, wait for new records, like `tail -f`
    #[arg(long, short)]
    pub follow: bool,

    /// End at the topic's end; this is the default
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
