//! `seedlog topic`: describes, trims and fences a topic, and sets its retention.

use crate::connect::{self, Connection, Found};
use crate::failure::Failure;
use crate::moment::{self, Age};
use crate::output::{self, Output, counted};
use crate::size::Size;
use clap::Args;
use seedlog_client::{DescribeResponse, Fencing, Retention as Limits};
use serde_json::{Value, json};
use std::io::{self, IsTerminal as _};
use std::process::ExitCode;
use std::str::FromStr;

#[derive(Debug, Args)]
#[command(after_help = "\
The record at OFFSET becomes the first record of the log. With the log's end as OFFSET, all records are deleted,
and the next record still gets the next offset. Deleted records cannot be restored. The disk space of a segment
is freed when all its records are deleted. The command says what it deletes, and asks; a script needs --yes.

Examples:
  seedlog topic trim default 1000                         deletes offsets 0 to 999
  seedlog topic trim default 1000 --yes                   does not ask
  seedlog topic trim default 1000 --yes --output json | jq .first_offset")]
pub struct Trim {
    /// The topic
    #[arg(value_parser = known)]
    pub name: String,

    /// The first record to keep
    pub offset: u64,

    /// Do not ask
    #[arg(long, short)]
    pub yes: bool,

    #[command(flatten)]
    pub connection: Connection,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  seedlog topic describe default
  seedlog topic describe default --output json | jq .next_offset")]
pub struct Describe {
    /// The topic
    #[arg(value_parser = known)]
    pub name: String,

    #[command(flatten)]
    pub connection: Connection,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Fencing stops a producer that was replaced but still runs. Give the new producer a higher token, and set this
token here: the log then refuses the records of the old producer.

Examples:
  seedlog topic fence default 7                           refuses `produce --fencing-token 6` from now on
  seedlog topic fence default 7 --required                also refuses `produce` without a token
  seedlog topic fence default 7 --required=false          no longer does
  seedlog produce --fencing-token 7 events")]
pub struct Fence {
    /// The topic
    #[arg(value_parser = known)]
    pub name: String,

    /// Refuse tokens below this one; the log's token can only grow
    pub token: u64,

    /// Also refuse records without a token [default: as it is]
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "true|false")]
    pub required: Option<bool>,

    #[command(flatten)]
    pub connection: Connection,
}

#[derive(Debug, Args)]
#[command(after_help = "\
A limit that is not given stays as it is, and `none` removes a limit. For the size, whole segments count. Records
may stay a little longer than the limits say, but are never deleted earlier. The command asks before it sets a
limit that deletes records at once; a script needs --yes for such a limit.

The leader counts the age of the records while there is an age limit. After the first --max-age, all records that
are in the log stay for this time. `seedlog topic trim` deletes them at once.

Examples:
  seedlog topic set default --max-age 7d
  seedlog topic set default --max-age 36h --max-bytes 10GiB
  seedlog topic set default --max-age none          keeps the limit of the size
  seedlog topic set default --none                  keeps all records")]
#[command(group = clap::ArgGroup::new("setting").args(["max_age", "max_bytes", "none"]).required(true).multiple(true))]
pub struct Retention {
    /// The topic
    #[arg(value_parser = known)]
    pub name: String,

    /// Delete records that were appended longer ago than this, such as 7d or 12h; or `none`
    #[arg(long, value_name = "AGE", conflicts_with = "none")]
    pub max_age: Option<Limit<Age>>,

    /// Delete the oldest records when the log is larger than this, such as 10GiB; or `none`
    #[arg(long, value_name = "SIZE", conflicts_with = "none")]
    pub max_bytes: Option<Limit<Size>>,

    /// Remove both limits: keep all records
    #[arg(long)]
    pub none: bool,

    /// Do not ask
    #[arg(long, short)]
    pub yes: bool,

    #[command(flatten)]
    pub connection: Connection,
}

/// A cluster has one topic so far.
fn known(name: &str) -> Result<String, &'static str> {
    if name == "default" { Ok(name.to_owned()) } else { Err("this version has only the topic `default`") }
}

/// A limit, or `none`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limit<T>(Option<T>);

impl<T: FromStr> FromStr for Limit<T> {
    type Err = T::Err;

    fn from_str(given: &str) -> Result<Limit<T>, T::Err> {
        if given == "none" { Ok(Limit(None)) } else { given.parse().map(|limit| Limit(Some(limit))) }
    }
}

pub async fn trim(args: Trim, format: Output) -> Result<ExitCode, Failure> {
    let Found { addr, client, .. } = connect::server(&args.connection).await?;
    let described = client.describe().await.map_err(|error| Failure::call(&addr, error))?;
    let DescribeResponse { first_offset, next_offset, bytes, .. } = described;
    if args.offset > next_offset {
        return Err(Failure::usage(format!("offset {} is past the log's end, {next_offset}", args.offset)));
    }
    let deleted = args.offset.saturating_sub(first_offset);
    if deleted > 0 && !args.yes {
        // The log knows the size of all records together.
        let share = u128::from(bytes) * u128::from(deleted) / u128::from(next_offset - first_offset);
        confirm(&format!("{}, about {share} bytes", counted(deleted, "record")))?;
    }
    let first = client.trim(args.offset).await.map_err(|error| Failure::call(&addr, error))?;
    output::change(format, &json!({ "first_offset": first }), &format!("the first offset is {first}\n"))
}

/// Asks whether to delete `what`. Without a terminal, the answer is no.
fn confirm(what: &str) -> Result<(), Failure> {
    if !io::stdin().is_terminal() {
        return Err(Failure::usage(format!("nothing was deleted: to delete {what}, use --yes")));
    }
    eprint!("delete {what}? They cannot be restored. [y/N] ");
    let mut answer = String::new();
    let read = io::stdin().read_line(&mut answer);
    read.map_err(|error| Failure::new(format!("cannot read the answer: {error}")))?;
    if matches!(answer.trim(), "y" | "Y" | "yes") { Ok(()) } else { Err(Failure::new("nothing was deleted")) }
}

pub async fn describe(args: Describe, format: Output) -> Result<ExitCode, Failure> {
    let Found { addr, client, .. } = connect::server(&args.connection).await?;
    let described = client.describe().await.map_err(|error| Failure::call(&addr, error))?;
    output::result(format, &as_json(&described), &as_text(&described))
}

pub async fn fence(args: Fence, format: Output) -> Result<ExitCode, Failure> {
    let Found { addr, client, .. } = connect::server(&args.connection).await?;
    let required = match args.required {
        Some(required) => required,
        None => {
            let described = client.describe().await.map_err(|error| Failure::call(&addr, error))?;
            described.fencing.unwrap_or_default().required
        }
    };
    let fencing = Fencing { token: args.token, required };
    client.fence(fencing).await.map_err(|error| Failure::call(&addr, error))?;
    output::change(format, &fencing_json(fencing), &format!("fencing: {}\n", fencing_text(fencing)))
}

pub async fn retention(args: Retention, format: Output) -> Result<ExitCode, Failure> {
    // The server takes 0 as "no limit", but `--max-bytes 0` reads like "keep nothing".
    if args.max_age == Some(Limit(Some(Age(0)))) || args.max_bytes == Some(Limit(Some(Size(0)))) {
        return Err(Failure::usage(
            "a limit of 0 would keep no records: use `seedlog topic trim` to delete all records, or --none to keep all",
        ));
    }
    let Found { addr, client, .. } = connect::server(&args.connection).await?;
    let described = client.describe().await.map_err(|error| Failure::call(&addr, error))?;
    let now = described.retention.unwrap_or_default();
    let retention = if args.none {
        Limits::default()
    } else {
        Limits {
            bytes_max: args.max_bytes.map_or(now.bytes_max, |Limit(limit)| limit.map_or(0, |Size(bytes)| bytes)),
            age_ms_max: args.max_age.map_or(now.age_ms_max, |Limit(limit)| limit.map_or(0, |Age(ms)| ms)),
        }
    };
    if let Some(what) = deleted_at_once(now, retention, &described).filter(|_| !args.yes) {
        confirm(&what)?;
    }
    let text = format!("retention: {}\n", retention_text(retention));
    client.set_retention(retention).await.map_err(|error| Failure::call(&addr, error))?;
    output::change(format, &retention_json(retention), &text)
}

/// The records that a change of the limits deletes at once, in words.
fn deleted_at_once(now: Limits, new: Limits, log: &DescribeResponse) -> Option<String> {
    let (records, log_bytes) = (log.next_offset.saturating_sub(log.first_offset), log.bytes);
    // The leader counts the age of records only under an age limit, and the ages stay when that limit is removed.
    let oldest_ms = if now.age_ms_max > 0 { now.age_ms_max } else { log.counted_ms };
    let is_shorter = new.age_ms_max > 0 && new.age_ms_max < oldest_ms;
    let by_age = is_shorter.then(|| format!("the records older than {} (at most {records})", Age(new.age_ms_max)));
    let is_smaller = new.bytes_max > 0 && new.bytes_max < log_bytes && new.bytes_max != now.bytes_max;
    let by_size = is_smaller.then(|| format!("the oldest records, about {} bytes", log_bytes - new.bytes_max));
    let both: Vec<String> = by_age.into_iter().chain(by_size).collect();
    (records > 0 && !both.is_empty()).then(|| both.join(" and "))
}

fn fencing_json(fencing: Fencing) -> Value {
    json!({ "token": fencing.token, "required": fencing.required })
}

fn fencing_text(fencing: Fencing) -> String {
    match fencing {
        Fencing { token: 0, required: false } => "none".to_owned(),
        Fencing { token, required: false } => format!("tokens below {token} are refused"),
        Fencing { token, required: true } => format!("tokens below {token} and records without a token are refused"),
    }
}

/// Null means no limit.
fn retention_json(Limits { bytes_max, age_ms_max }: Limits) -> Value {
    let limit = |value| if value == 0 { Value::Null } else { json!(value) };
    json!({ "bytes_max": limit(bytes_max), "age_ms_max": limit(age_ms_max) })
}

fn retention_text(Limits { bytes_max, age_ms_max }: Limits) -> String {
    let age = (age_ms_max > 0).then(|| format!("at most {} old", Age(age_ms_max)));
    let bytes = (bytes_max > 0).then(|| format!("at most {} in total", Size(bytes_max)));
    match (age, bytes) {
        (None, None) => "all records are kept".to_owned(),
        (age, bytes) => age.into_iter().chain(bytes).collect::<Vec<_>>().join(", "),
    }
}

fn as_json(described: &DescribeResponse) -> Value {
    let last_time = (described.last_time_ms > 0).then_some(described.last_time_ms);
    json!({
        "first_offset": described.first_offset,
        "next_offset": described.next_offset,
        "last_time_ms": last_time,
        "fencing": fencing_json(described.fencing.unwrap_or_default()),
        "retention": retention_json(described.retention.unwrap_or_default()),
        "producers": described.producers,
        "segments": described.segments,
        "bytes": described.bytes,
        "record_bytes_max": described.record_bytes_max,
        "batch_bytes_max": described.batch_bytes_max,
    })
}

fn as_text(described: &DescribeResponse) -> String {
    let DescribeResponse { first_offset, next_offset, .. } = described;
    let last = if described.last_time_ms > 0 { moment::shown(described.last_time_ms) } else { "never".to_owned() };
    let rows = [
        (
            "offsets",
            format!("{first_offset}..{next_offset} ({})", counted(next_offset.saturating_sub(*first_offset), "record")),
        ),
        ("log time", last),
        ("on disk", format!("{} bytes in {}", described.bytes, counted(described.segments.into(), "segment"))),
        ("retention", retention_text(described.retention.unwrap_or_default())),
        ("fencing", fencing_text(described.fencing.unwrap_or_default())),
        ("producers", format!("{} known, at most {}", described.producers, described.producers_max)),
        ("record limit", Size(described.record_bytes_max).to_string()),
        ("batch limit", Size(described.batch_bytes_max).to_string()),
    ];
    rows.iter().map(|(name, value)| format!("{name:12}  {value}\n")).collect()
}
