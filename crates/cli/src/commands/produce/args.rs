//! The flags of `seedlog produce`.

use crate::args::parse_topic_name;
use crate::connect::ClusterConnection;
use crate::process::own_trace::OwnTrace;
use clap::{Args, ValueHint};
use seedlog_client::DEFAULT_TOPIC;
use std::path::PathBuf;

#[derive(Debug, Args)]
#[command(after_help = "\
Each line becomes one record, without its LF or CRLF. The final newline is optional, and an empty file produces no
records. With --json or --key-delimiter, blank lines are skipped. A line without the delimiter is invalid, unless --key
is given. UTF-16 with a byte order mark and compressed input are refused; only --whole keeps every byte.

When it finishes, the command prints the offsets of the acknowledged records, such as 0..3 for three
records. Acknowledged records have been synced to disk on a majority of the voters.

If a node fails, unacknowledged lines are resent to the new leader. Retries never create duplicates.

Records with a key are partitioned by key. Records without a key are distributed round-robin, one batch at a time.
To preserve the order of a file, use --partition.

With --json, a line with a `partition` field goes to that partition, unless --partition or --repartition is given. The
output of `consume --json` has this field, so use --repartition to copy into a topic with another number of partitions.

Exit code 3 means that some records were sent but got no response. With --resume you can rerun the same command
after any failure, or after the file has grown, and only the missing lines are appended. It keeps its state in
FILE.seedlog, and fails if lines that were already sent have changed. With --resume, the final newline is required.

Examples:
  seedlog produce access.log
  seedlog produce -m hello -m 'a second record'
  seedlog produce -t orders -k customer-7 -m paid      the key chooses the partition
  seedlog produce --key-delimiter : users              the line `id7:42` becomes key id7, value 42
  seedlog produce --addr 10.0.0.1:8400,10.0.0.2:8400,10.0.0.3:8400 access.log
  seedlog produce --whole --key logo --header content-type=image/png logo.png
  seedlog consume --json --addr old:8400 | seedlog produce --json --addr new:8400
  seedlog produce -t visits --resume access.log        a second run appends only new lines
  seedlog produce --expect-offset 0 genesis            only into an empty topic")]
pub struct ProduceArgs {
    /// The file to read; `-` is stdin
    #[arg(default_value = "-", value_hint = ValueHint::FilePath)]
    pub file: PathBuf,

    /// Topic to produce to; created with one partition on the first write, if the cluster allows it
    #[arg(long, short, default_value = DEFAULT_TOPIC, value_name = "NAME", value_parser = parse_topic_name)]
    pub topic: String,

    /// Send all records to this partition [default: see below]
    #[arg(long, short, value_name = "N")]
    pub partition: Option<u32>,

    /// Append this text as a record; may be repeated
    #[arg(short, long = "message", value_name = "TEXT", conflicts_with_all = ["json", "whole", "key_delimiter"],
          allow_hyphen_values = true)]
    pub messages: Vec<String>,

    /// Compress each batch: none, gzip, snappy, lz4 or zstd. The log stores it compressed
    #[arg(long, short = 'z', default_value_t, value_name = "CODEC")]
    pub compression: seedlog_client::Compression,

    /// Key for all records
    #[arg(short, long, value_name = "KEY")]
    pub key: Option<String>,

    /// Split each line into key and value at the first occurrence of this delimiter; \t is a tab
    #[arg(short = 'K', long, value_name = "TEXT", conflicts_with_all = ["json", "whole"])]
    pub key_delimiter: Option<String>,

    /// Send each empty value as a tombstone, which deletes its key from a compacted topic
    #[arg(long, short = 'Z', conflicts_with = "json")]
    pub tombstones: bool,

    /// Header to add to all records; may be repeated
    #[arg(short = 'H', long = "header", value_name = "NAME=VALUE")]
    pub headers: Vec<String>,

    /// Parse each line as a JSON record, in the format of `consume --json`
    #[arg(long)]
    pub json: bool,

    /// Ignore the `partition` field of JSON records, and partition them by key
    #[arg(long, requires = "json", conflicts_with = "partition")]
    pub repartition: bool,

    /// Send the whole input as one record, including newlines
    #[arg(long, conflicts_with = "json")]
    pub whole: bool,

    /// Skip invalid lines, such as those that are too long. The command still exits with an error if any were skipped
    #[arg(long, conflicts_with = "whole")]
    pub continue_on_error: bool,

    /// Append only the lines of FILE that earlier runs with --resume have not appended
    #[arg(long, conflicts_with_all = ["messages", "whole", "continue_on_error"])]
    pub resume: bool,

    /// Resume even though FILE.seedlog was copied, for example from another machine. Never use the other copies again
    #[arg(long, requires = "resume")]
    pub accept_copy: bool,

    /// Append only if the records get consecutive offsets starting at this one
    #[arg(long, value_name = "N", help_heading = "Conditions")]
    pub expect_offset: Option<u64>,

    /// Append only while the topic's fencing token is not higher than this one (see `seedlog topic fence`)
    #[arg(long, value_name = "N", help_heading = "Conditions")]
    pub fencing_token: Option<u64>,

    #[command(flatten)]
    pub cluster: ClusterConnection,

    #[command(flatten)]
    pub trace: OwnTrace,
}

impl ProduceArgs {
    /// Whether the `partition` field of a line applies.
    pub(super) fn lines_choose_partitions(&self) -> bool {
        self.json && !self.repartition && self.partition.is_none()
    }

    /// The flags that decide which record a line becomes and where it goes.
    pub(super) fn record_flags(&self) -> Vec<String> {
        let flags = [
            Some(format!("--topic {}", self.topic)),
            self.partition.map(|number| format!("--partition {number}")),
            self.json.then(|| "--json".to_owned()),
            // Earlier versions ignored the `partition` field, so their state files must match only with --repartition.
            self.lines_choose_partitions().then(|| "(without --repartition)".to_owned()),
            self.key.as_ref().map(|key| format!("--key {key}")),
            self.key_delimiter.as_ref().map(|text| format!("--key-delimiter {text}")),
        ];
        flags.into_iter().flatten().chain(self.headers.iter().map(|header| format!("--header {header}"))).collect()
    }
}
