//! `seedlog topic create`, `set` and `fence`: create a topic and change its settings. A change that cannot be undone
//! needs a confirmation. If it may delete existing records, `set` shows the estimate of `loss.rs`.

use super::local_limits::LocalLimitFlags;
use super::lookup::{ExistingTopic, TopicArgs, describe};
use super::loss::{deleted_by_change, resets};
use super::show;
use crate::args::moment::Age;
use crate::args::size::Size;
use crate::connect::{self, RespondingNode};
use crate::failure::{Exit, Failure};
use crate::output::question::{confirm_action, confirm_current};
use crate::output::{self, Output, counted};
use clap::{ArgGroup, Args};
use seedlog_client::{ApiError, Client, ConfigChange, Error, Topic, TopicChange};
use seedlog_state::settings::ConfigKey;
use std::str::FromStr;

#[derive(Debug, Args)]
#[command(after_help = "\
A topic name is 1 to 249 characters from a-z, A-Z, 0-9, `.`, `_` and `-`. By default a topic has one partition and
the retention of `seedlog topic defaults`. Records are ordered only within a partition.

A compacted topic keeps the last record of each key, and requires keys. Tune it with --config and these settings:
segment.ms, segment.bytes, delete.retention.ms, min.cleanable.dirty.ratio, min.compaction.lag.ms and
max.compaction.lag.ms.

Examples:
  seedlog topic create events
  seedlog topic create orders --partitions 3 --max-age 7d
  seedlog topic create visits -p 12 -c retention.ms=86400000 --if-not-exists
  seedlog topic create users --cleanup-policy compact --config min.compaction.lag.ms=60000")]
// `topic set` has no -p: beside `topic trim -p`, it would look like the choice of a partition.
#[command(mut_arg("partitions", |arg| arg.short('p')))]
pub struct CreateArgs {
    #[command(flatten)]
    settings: SettingFlags,

    /// Succeed if the topic exists, and leave its settings unchanged
    #[arg(long)]
    if_not_exists: bool,

    #[command(flatten)]
    topic: TopicArgs,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Settings that you omit are unchanged, and `none` removes a limit. Records may be retained slightly longer than
--max-age, but never expire earlier. --max-bytes never deletes from the active segment (64MiB by default), and
retains at least the given size.

Asks for confirmation if a new limit would delete records immediately, if you enable compaction for a topic that has
records, if you add partitions, or if you make a mirrored topic writable; use --yes in scripts.

After you add partitions, a key may map to a different partition than before.

Examples:
  seedlog topic set orders --max-age 36h --max-bytes 10GiB
  seedlog topic set orders --max-age none          keeps the size limit
  seedlog topic set orders --max-age default       returns to the cluster's default
  seedlog topic set orders --none                  keeps all records
  seedlog topic set orders --local-max-age 1d      keeps older records only in tiered storage
  seedlog topic set orders --partitions 6
  seedlog topic set users --cleanup-policy compact
  seedlog topic set orders --config max.message.bytes=2000000
  seedlog topic set orders --writable              fails over to a mirrored topic")]
#[command(group = ArgGroup::new("setting").required(true).multiple(true)
    .args(["partitions", "max_age", "max_bytes", "local_max_age", "local_max_bytes", "cleanup_policy", "config", "none", "writable"]))]
pub struct SetArgs {
    #[command(flatten)]
    settings: SettingFlags,

    /// Remove both limits: keep all records
    #[arg(long, conflicts_with_all = ["max_age", "max_bytes"])]
    none: bool,

    /// Let producers write to a mirrored topic; its mirror can then no longer write to it
    #[arg(long)]
    writable: bool,

    /// Skip the confirmation prompt
    #[arg(long, short)]
    yes: bool,

    #[command(flatten)]
    topic: TopicArgs,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Fencing locks out a producer that has been replaced but is still running. Give the new producer a higher token and
set that token here: the topic then rejects writes from the old producer. The token cannot be lowered again, so the
command asks for confirmation before it raises it; use --yes in scripts.

Examples:
  seedlog topic fence default 7                           rejects `produce --fencing-token 6` from now on
  seedlog topic fence default 7 --required                also rejects `produce` without a token
  seedlog topic fence default 7 --required=false          makes the token optional again
  seedlog produce --fencing-token 7 events")]
pub struct FenceArgs {
    /// Also reject records without a token [default: unchanged]
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "true|false")]
    required: Option<bool>,

    /// Skip the confirmation prompt
    #[arg(long, short)]
    yes: bool,

    #[command(flatten)]
    topic: TopicArgs,

    /// Reject tokens below this one; a topic's token can only increase
    #[arg(help_heading = None)]
    token: u64,
}

#[derive(Debug, Args)]
struct SettingFlags {
    /// Number of partitions; can be increased later, but never decreased
    #[arg(long, value_name = "N")]
    partitions: Option<u32>,

    /// Retention time, measured from when a record was appended, such as 7d or 12h; or `none`, or `default`
    #[arg(long, visible_alias = "retention", value_name = "AGE", allow_negative_numbers = true)]
    max_age: Option<Limit<Age>>,

    /// Retention size per partition, such as 10GiB; or `none`, or `default`
    #[arg(long, value_name = "SIZE", allow_negative_numbers = true)]
    max_bytes: Option<Limit<Size>>,

    #[command(flatten)]
    local_limits: LocalLimitFlags,

    /// `compact` keeps the last record of each key, and `delete` applies the limits
    #[arg(long, value_name = "POLICY", value_parser = ["delete", "compact", "compact,delete"])]
    cleanup_policy: Option<String>,

    /// A Kafka topic config, such as max.message.bytes=2000000; the value `default` resets it. May be repeated
    #[arg(long, short, value_name = "NAME=VALUE", value_parser = parse_config)]
    config: Vec<ConfigChange>,
}

const DEFAULT_VALUE: &str = "default";

fn parse_config(given: &str) -> Result<ConfigChange, String> {
    let (name, value) = given.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok(ConfigChange { name: name.to_owned(), value: (value != DEFAULT_VALUE).then(|| value.to_owned()) })
}

fn config_line(config: &ConfigChange) -> String {
    let value = config.value.as_deref().unwrap_or(DEFAULT_VALUE);
    let reason = ConfigKey::named(&config.name).and_then(|key| key.definition().support.reason());
    let note = reason.map(|reason| format!(" (no effect: {reason})"));
    format!("{}: {value}{}\n", config.name, note.unwrap_or_default())
}

impl SettingFlags {
    /// Replaces each `--config` that can delete records by its flag, whose effect the command estimates and confirms.
    fn move_configs_to_flags(&mut self) -> Result<(), Failure> {
        for config in std::mem::take(&mut self.config) {
            let value = config.value.as_deref().unwrap_or(DEFAULT_VALUE);
            let invalid = |why: &str| Failure::usage(format!("--config {}={value}: {why}", config.name));
            let is_repeated = match &*config.name {
                "retention.ms" => {
                    let limit = value.parse().map(|ms| Limit::Of(Age(ms))).or_else(|_| value.parse());
                    self.max_age.replace(limit.map_err(|_| invalid("expected milliseconds, or -1"))?).is_some()
                }
                "retention.bytes" => {
                    self.max_bytes.replace(value.parse().map_err(|_| invalid("expected bytes, or -1"))?).is_some()
                }
                "cleanup.policy" => {
                    let policy = if value == DEFAULT_VALUE { "delete" } else { value };
                    self.cleanup_policy.replace(policy.to_owned()).is_some()
                }
                _ => {
                    self.config.push(config);
                    continue;
                }
            };
            if is_repeated {
                return Err(invalid("another flag changes the same setting"));
            }
        }
        Ok(())
    }

    fn configs(&self) -> Vec<ConfigChange> {
        [self.local_limits.configs(), self.config.clone()].concat()
    }

    fn change(&self) -> Result<TopicChange, Failure> {
        check_keeps_records(self.max_age, self.max_bytes)?;
        let mut change = TopicChange {
            partitions: self.partitions,
            cleanup_policy: self.cleanup_policy.clone(),
            configs: self.configs(),
            ..TopicChange::default()
        };

        let reset = |key: ConfigKey| ConfigChange { name: key.definition().name.to_owned(), value: None };
        match self.max_age {
            Some(Limit::Default) => change.configs.push(reset(ConfigKey::RetentionMs)),
            limit => change.age_ms_max = limit.map(|limit| limit.value().map_or(0, |Age(ms)| ms)),
        }
        match self.max_bytes {
            Some(Limit::Default) => change.configs.push(reset(ConfigKey::RetentionBytes)),
            limit => change.bytes_max = limit.map(|limit| limit.value().map_or(0, |Size(bytes)| bytes)),
        }
        Ok(change)
    }
}

/// Rejects a limit of 0. The node takes it as "no limit", but `--max-bytes 0` reads like "keep nothing".
pub(super) fn check_keeps_records(max_age: Option<Limit<Age>>, max_bytes: Option<Limit<Size>>) -> Result<(), Failure> {
    if max_age == Some(Limit::Of(Age(0))) || max_bytes == Some(Limit::Of(Size(0))) {
        return Err(Failure::usage(
            "a limit of 0 would keep no records: use `seedlog topic empty` to delete all, or `none` to keep all",
        ));
    }
    Ok(())
}

/// A limit, `none` or `default`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Limit<T> {
    Of(T),
    Unlimited,
    Default,
}

impl<T> Limit<T> {
    pub fn map<U>(self, convert: impl FnOnce(T) -> U) -> Limit<U> {
        match self {
            Limit::Of(value) => Limit::Of(convert(value)),
            Limit::Unlimited => Limit::Unlimited,
            Limit::Default => Limit::Default,
        }
    }

    pub fn value(self) -> Option<T> {
        if let Limit::Of(value) = self { Some(value) } else { None }
    }
}

impl<T: FromStr> FromStr for Limit<T> {
    type Err = T::Err;

    fn from_str(given: &str) -> Result<Limit<T>, T::Err> {
        match &*given.to_ascii_lowercase() {
            // -1 is Kafka's way to say it.
            "none" | "unlimited" | "-1" => Ok(Limit::Unlimited),
            DEFAULT_VALUE => Ok(Limit::Default),
            _ => given.parse().map(Limit::Of),
        }
    }
}

pub async fn create(args: CreateArgs, format: Output) -> Exit {
    let settings = args.settings.change()?;
    let name = &args.topic.name;
    let RespondingNode { addr, client, .. } = connect::started_node(&args.topic.connection, None).await?;
    let client = client.topic(name);
    let topic = match client.create_topic(settings).await {
        Err(Error::Server(ApiError::TopicExists { .. })) if args.if_not_exists => {
            let (topic, _) = describe(&client, &addr).await?;
            let text = format!("nothing was changed: the topic {name:?} exists with {}\n", outline(&topic));
            return output::change(format, &show::as_json(&topic), &text);
        }
        created => created.map_err(|error| Failure::change(&addr, error))?,
    };

    warn_of_lower_limits(&client, &args.settings.config).await;
    let mut text = format!("created the topic {name:?} with {}\n", outline(&topic));
    text.extend(args.settings.configs().iter().map(config_line));
    output::change(format, &show::as_json(&topic), &text)
}

fn outline(topic: &Topic) -> String {
    format!("{}; retention: {}", counted(topic.partitions.len() as u64, "partition"), show::retention_text(topic))
}

pub async fn set(mut args: SetArgs, format: Output) -> Exit {
    args.settings.move_configs_to_flags()?;
    // An empty source ends the mirroring, and a limit of 0 means no limit.
    let mut change = TopicChange { mirror_of: args.writable.then(String::new), ..args.settings.change()? };
    if args.none {
        change.bytes_max = Some(0);
        change.age_ms_max = Some(0);
    }

    let ExistingTopic { addr, client, topic, .. } = args.topic.open().await?;
    // The node does the same, unless it still runs 0.3.
    if args.writable && !topic.mirror_of.is_empty() {
        let no_limit = |has_own: bool, limit| (!has_own && !resets(&change, limit)).then_some(0);
        let age_ms_max = change.age_ms_max.or(no_limit(topic.has_own_age_ms_max, ConfigKey::RetentionMs));
        let bytes_max = change.bytes_max.or(no_limit(topic.has_own_bytes_max, ConfigKey::RetentionBytes));
        change = TopicChange { age_ms_max, bytes_max, ..change };
    }
    if !args.yes {
        confirm_current(async || deleted_by_change(&client, &addr, &change).await).await?;
        confirm_permanent_changes(&topic, &change)?;
    }

    let topic = client.set_topic(change.clone()).await.map_err(|error| Failure::change(&addr, error))?;
    if change.partitions.is_some_and(|count| count > 1) && topic.is_compacted() && show::record_count(&topic) > 0 {
        eprintln!(
            "seedlog: warning: {:?} is compacted; if a key moves to an added partition, its old value stays in the old \
             partition",
            topic.name
        );
    }

    warn_of_lower_limits(&client, &args.settings.config).await;

    let SettingFlags { max_age, max_bytes, cleanup_policy, .. } = &args.settings;
    let has_retention = args.none || max_age.is_some() || max_bytes.is_some() || cleanup_policy.is_some();
    let mut text = String::new();
    if change.partitions.is_some() {
        text += &format!("partitions: {}\n", topic.partitions.len());
    }
    if has_retention || args.writable {
        text += &format!("retention: {}\n", show::retention_text(&topic));
    }
    if args.writable {
        text += &format!("writable: {}\n", show::writable_text(&topic));
    }
    text.extend(args.settings.configs().iter().map(config_line));
    output::change(format, &show::as_json(&topic), &text)
}

/// Asks about each part of `change` that deletes no records, but cannot be undone.
fn confirm_permanent_changes(topic: &Topic, change: &TopicChange) -> Result<(), Failure> {
    let name = &topic.name;
    let added = u64::from(change.partitions.unwrap_or(0)).saturating_sub(topic.partitions.len() as u64);
    if added > 0 {
        let what = format!("{} to {name:?}", counted(added, "partition"));
        let warning = if topic.is_compacted() {
            "Partitions cannot be removed. If a key moves, no update or tombstone removes its old value any more."
        } else {
            "Partitions cannot be removed, and keys may map to other ones."
        };
        confirm_action("add", "changed", &what, warning)?;
    }
    if change.mirror_of.is_some() && !topic.mirror_of.is_empty() {
        let what = format!("the mirrored topic {name:?} writable");
        confirm_action("make", "changed", &what, "No mirror can continue to copy into it.")?;
    }
    if let Some(token) = change.fencing_token.filter(|token| *token > topic.fencing.unwrap_or_default().token) {
        let what = format!("the fencing token of {name:?} to {token}");
        confirm_action("raise", "changed", &what, "It cannot be lowered, and producers with a lower one are refused.")?;
    }
    Ok(())
}

/// Warns if the nodes cannot honour a new `max.message.bytes`. The change is made, so a failed call is not an error.
async fn warn_of_lower_limits(client: &Client, changed: &[ConfigChange]) {
    if changed.iter().any(|config| config.name == ConfigKey::MaxMessageBytes.definition().name)
        && let Ok(described) = client.describe().await
    {
        show::warn_of_lower_limits(&described.configs);
    }
}

pub async fn fence(args: FenceArgs, format: Output) -> Exit {
    let ExistingTopic { addr, client, topic, .. } = args.topic.open().await?;
    let change =
        TopicChange { fencing_token: Some(args.token), token_required: args.required, ..TopicChange::default() };
    if !args.yes {
        confirm_permanent_changes(&topic, &change)?;
    }

    let topic = client.set_topic(change).await.map_err(|error| Failure::change(&addr, error))?;
    let fencing = topic.fencing.unwrap_or_default();
    output::change(format, &show::fencing_json(fencing), &format!("fencing: {}\n", show::fencing_text(fencing)))
}
