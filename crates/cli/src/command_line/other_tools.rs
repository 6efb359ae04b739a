//! Helps users who are used to rpk, kcat or Kafka's scripts, where a plain alias is not enough: accepts rpk's `topic
//! produce`, and suggests the seedlog equivalents of those tools' flags.

use crate::args::parse_topic_name;
use crate::commands::produce::ProduceArgs;
use clap::Args;
use clap::error::{ContextKind, ContextValue, ErrorKind};

const OUTPUT_HINT: &str = "for JSON, use `--output json`";

// `seedlog topic produce`. As in rpk, its first argument is the topic and not a file.
#[derive(Debug, Args)]
pub struct TopicProduce {
    /// Topic name
    #[arg(value_name = "TOPIC", value_parser = parse_topic_name)]
    #[arg(conflicts_with = "topic", required_unless_present = "topic")]
    name: Option<String>,

    #[command(flatten)]
    produce: ProduceArgs,
}

impl TopicProduce {
    /// The equivalent arguments of `seedlog produce`.
    pub fn into_produce(self) -> ProduceArgs {
        ProduceArgs { topic: self.name.unwrap_or(self.produce.topic), ..self.produce }
    }
}

/// If the error is about a flag of another tool, replaces clap's guesses by the equivalent in seedlog.
pub fn with_hint(mut error: clap::Error) -> clap::Error {
    let command = std::env::args_os().nth(1).unwrap_or_default();
    if error.kind() == ErrorKind::UnknownArgument
        && let Some(ContextValue::String(flag)) = error.get(ContextKind::InvalidArg)
        && let Some(hint) = hint(&command.to_string_lossy(), flag)
    {
        error.remove(ContextKind::SuggestedArg);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![hint.into()]));
    }
    // In `seedlog consume`, -o is the offset, as in kcat and rpk.
    let is_text = |kind, text: &str| matches!(error.get(kind), Some(ContextValue::String(it)) if it.starts_with(text));
    if is_text(ContextKind::InvalidArg, "--from") && is_text(ContextKind::InvalidValue, "json") {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![OUTPUT_HINT.into()]));
    }
    error
}

/// The advice for an unknown `flag`, if it is known from another tool. `command` is the program's first argument, which
/// may be the flag itself.
fn hint(command: &str, flag: &str) -> Option<&'static str> {
    Some(match (command, flag) {
        ("group", "--group" | "--reset-offsets") => {
            "the group's name follows the command, as in `seedlog group seek workers --to start`"
        }
        ("group", "--to-earliest") => "use `--to start`",
        ("group", "--to-latest") => "use `--to end`",
        ("group", "--to-offset") => "use `--to OFFSET`",
        ("group", "--to-datetime" | "--by-duration") => "use `--to 2026-11-24T10:00:00Z` or `--to -1h`",
        ("group", "--all-topics") => "without --topic, the command applies to all topics of the group",
        ("group", "--execute") => "the command shows the new offsets and asks; --yes skips the question",
        ("topic", "--topic" | "-t") => "the topic's name follows the command, as in `seedlog topic describe orders`",
        ("topic", "--replication-factor" | "--replicas" | "-r") => "leave it out: every node stores every topic",
        ("topic", "--set" | "-s" | "--add-config") => {
            "use a flag such as `--max-age 7d`, or `--config NAME=VALUE` for other settings"
        }
        ("acl", "--allow-principal") => "use `seedlog acl allow USER --produce --consume --topic orders`",
        (_, "-o") => OUTPUT_HINT,
        ("consume" | "topic", "--from-beginning") => "leave it out: `--from earliest` is the default",
        (_, "-b" | "--bootstrap-server" | "--brokers" | "--addr") if command.starts_with('-') => {
            "the address follows the command, as in `seedlog topic list -b localhost:8400`"
        }
        ("-C", _) => "use `seedlog consume TOPIC`",
        ("-P", _) => "use `seedlog produce -t TOPIC`",
        ("-L", _) => "use `seedlog topic list` and `seedlog status`",
        _ => return None,
    })
}
