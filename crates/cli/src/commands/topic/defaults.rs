//! `seedlog topic defaults`: shows or changes the cluster's defaults for retention, tiering and message size. If a change may
//! delete existing records, the command estimates the loss and asks for confirmation.

use super::local_limits::{LocalLimitFlags, tiering_text};
use super::loss::deleted_at_once;
use super::settings::{Limit, check_keeps_records};
use super::show;
use crate::args::moment::Age;
use crate::args::size::Size;
use crate::connect::{self, Connection, RespondingNode};
use crate::failure::{Exit, Failure};
use crate::output::question::confirm_current;
use crate::output::{self, Output, counted};
use clap::Args;
use indicatif::DecimalBytes;
use seedlog_client::{ConfigChange, GetTopicDefaultsResponse, Topic, TopicChange};
use seedlog_state::settings::ConfigKey;
use serde_json::json;

/// The most topics that the confirmation prompt names.
const NAMED_TOPICS_MAX: usize = 10;

#[derive(Debug, Args)]
#[command(after_help = "\
A default applies to each existing and future topic that has no setting of its own. Mirrored topics inherit no
retention, and compacted ones no tiering. Without flags, the command shows the current defaults.

Asks for confirmation if a new limit would delete records immediately; use --yes in scripts.

Examples:
  seedlog topic defaults
  seedlog topic defaults --max-age 7d --max-message-bytes 2MiB
  seedlog topic defaults --max-age none            removes the default
  seedlog topic set audit --max-age none           exempts one topic")]
pub struct DefaultsArgs {
    /// Retention time, such as 7d or 12h; or `none`
    #[arg(long, visible_alias = "retention", value_name = "AGE", allow_negative_numbers = true)]
    max_age: Option<Limit<Age>>,

    /// Retention size per partition, such as 10GiB; or `none`
    #[arg(long, value_name = "SIZE", allow_negative_numbers = true)]
    max_bytes: Option<Limit<Size>>,

    #[command(flatten)]
    local_limits: LocalLimitFlags,

    /// Stop uploading and evicting records; those in tiered storage stay there
    #[arg(long, conflicts_with_all = ["local_max_age", "local_max_bytes"])]
    no_tiering: bool,

    /// Maximum size of a batch after compression, such as 2MiB; or `none`
    #[arg(long, value_name = "SIZE")]
    max_message_bytes: Option<Limit<Size>>,

    /// Skip the confirmation prompt
    #[arg(long, short)]
    yes: bool,

    #[command(flatten)]
    connection: Connection,
}

impl DefaultsArgs {
    fn changes(&self) -> Vec<ConfigChange> {
        let limits = [
            (ConfigKey::RetentionMs, self.max_age.map(|limit| limit.value().map(|Age(ms)| ms))),
            (ConfigKey::RetentionBytes, self.max_bytes.map(|limit| limit.value().map(|Size(bytes)| bytes))),
            (ConfigKey::MaxMessageBytes, self.max_message_bytes.map(|limit| limit.value().map(|Size(bytes)| bytes))),
        ];
        let change = |(key, limit): (ConfigKey, Option<Option<u64>>)| {
            Some(ConfigChange { name: key.definition().name.to_owned(), value: limit?.map(|limit| limit.to_string()) })
        };
        let no_tiering = change((ConfigKey::RemoteStorage, self.no_tiering.then_some(None)));
        limits.into_iter().filter_map(change).chain(self.local_limits.configs()).chain(no_tiering).collect()
    }

    /// What the new defaults change for one topic.
    fn change_of(&self, topic: &Topic) -> TopicChange {
        let age = self.max_age.filter(|_| !topic.has_own_age_ms_max && topic.mirror_of.is_empty());
        let size = self.max_bytes.filter(|_| !topic.has_own_bytes_max && topic.mirror_of.is_empty());
        TopicChange {
            age_ms_max: age.map(|limit| limit.value().map_or(0, |Age(ms)| ms)),
            bytes_max: size.map(|limit| limit.value().map_or(0, |Size(bytes)| bytes)),
            ..TopicChange::default()
        }
    }

    /// Describes the records that the new defaults may delete immediately. `topics` are those that the caller may see.
    fn deleted_at_once(&self, topics: Vec<Topic>, current: &GetTopicDefaultsResponse) -> Option<String> {
        let visible = self.deleted_in(topics, current.counted_ms);
        let sets_retention = matches!(self.max_age, Some(Limit::Of(_))) || matches!(self.max_bytes, Some(Limit::Of(_)));
        if !(sets_retention && current.has_hidden_topics) {
            return visible;
        }
        let hidden = "an unknown number of records in topics that you may not see";
        Some(visible.map_or_else(|| hidden.to_owned(), |visible| format!("{hidden}, and {visible}")))
    }

    /// Describes the loss in each of `topics`, beginning with the largest.
    fn deleted_in(&self, mut topics: Vec<Topic>, counted_ms: u64) -> Option<String> {
        topics.sort_by_key(|topic| std::cmp::Reverse(show::total_bytes(topic)));
        let mut lines = Vec::new();
        let mut bytes = 0;
        for topic in &topics {
            if let Some(deleted) = deleted_at_once(topic, &self.change_of(topic), counted_ms) {
                lines.push(format!("in {:?}, {deleted}", topic.name));
                bytes += show::total_bytes(topic);
            }
        }

        let summary = format!("records of {} (at most {}):", counted(lines.len() as u64, "topic"), DecimalBytes(bytes));
        if lines.len() > NAMED_TOPICS_MAX {
            let others = lines.drain(NAMED_TOPICS_MAX..).count();
            lines.push(format!("and {others} more"));
        }
        (!lines.is_empty()).then(|| format!("{summary} {}", lines.join("; ")))
    }
}

pub async fn run(args: DefaultsArgs, format: Output) -> Exit {
    check_keeps_records(args.max_age, args.max_bytes)?;
    let RespondingNode { addr, client, .. } = connect::started_node(&args.connection, None).await?;
    let current = async || client.topic_defaults().await.map_err(|error| Failure::call(&addr, error));
    let changes = args.changes();
    if changes.is_empty() {
        let defaults = current().await?;
        return output::result(format, &as_json(&defaults), &as_text(&defaults));
    }

    if !args.yes {
        confirm_current(async || {
            let listed = client.list_topics().await.map_err(|error| Failure::call(&addr, error))?;
            Ok(args.deleted_at_once(listed.topics, &current().await?))
        })
        .await?;
    }
    client.set_topic_defaults(changes).await.map_err(|error| Failure::change(&addr, error))?;
    let defaults = current().await?;
    show::warn_of_lower_limits(&defaults.configs);
    output::change(format, &as_json(&defaults), &as_text(&defaults))
}

fn message_bytes_max(defaults: &GetTopicDefaultsResponse) -> Option<u64> {
    let name = ConfigKey::MaxMessageBytes.definition().name;
    defaults.configs.iter().find(|config| config.name == name)?.value.parse().ok()
}

fn as_json(defaults: &GetTopicDefaultsResponse) -> serde_json::Value {
    json!({
        "retention": show::retention_json(defaults.retention.unwrap_or_default()),
        "max_message_bytes": message_bytes_max(defaults),
        "configs": defaults.configs,
    })
}

fn as_text(defaults: &GetTopicDefaultsResponse) -> String {
    let retention = show::retention_text(&Topic { retention: defaults.retention, ..Topic::default() });
    let message_size = match message_bytes_max(defaults) {
        Some(bytes) => format!("at most {} after compression", Size(bytes)),
        None => "the limits of the nodes apply".to_owned(),
    };
    let tiering = tiering_text(&defaults.configs).map(|text| format!("tiering: {text}\n")).unwrap_or_default();
    format!("retention: {retention}\n{tiering}message size: {message_size}\n")
}
