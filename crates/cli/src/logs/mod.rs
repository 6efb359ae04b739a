//! The log of this process, on stderr: text for people, or JSON for programs. Its levels can change while the process
//! runs, and its newest lines stay in memory for a bug report.
//!
//! Each line includes the fields of the current `tracing` span, such as the trace id of a call.

mod levels;
mod recent;
mod stderr;

use crate::printable;
use clap::ValueEnum;
use recent::RecentLines;
use std::io::IsTerminal as _;
use std::sync::Arc;
pub use stderr::{flush, print_message};
use tracing::Subscriber;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::filter::ParseError;
use tracing_subscriber::fmt::format::{DefaultFields, FormatFields, Writer};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Layer, Registry, fmt, reload};

/// How lines on stderr look.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub enum LogFormat {
    /// JSON for `agent`, `mirror` and `k8s-hook` if stderr is not a terminal, otherwise text
    #[default]
    Auto,
    /// Human-readable text
    Text,
    /// One JSON object per line
    Json,
}

/// The process's log. Clones share it.
#[derive(Debug, Clone)]
pub struct Logs {
    filter: reload::Handle<EnvFilter, Registry>,
    recent: Arc<RecentLines>,
}

impl Logs {
    /// Starts to log. `is_service` is true for commands whose log a program collects.
    ///
    /// # Errors
    /// If `filter` is malformed.
    pub fn start(filter: &str, format: LogFormat, is_service: bool) -> Result<Logs, ParseError> {
        let is_terminal = std::io::stderr().is_terminal();
        let is_json = match format {
            LogFormat::Auto => is_service && !is_terminal,
            format => format == LogFormat::Json,
        };

        let (filter, handle) = reload::Layer::new(levels::parse(if is_service { "info" } else { "warn" }, filter)?);
        let recent = Arc::new(RecentLines::default());
        let lines = output_layer(is_json, is_terminal, recent.clone());
        tracing_subscriber::registry().with(filter).with(lines).init();
        if is_service {
            stderr::enable_write_behind();
        }
        if is_json {
            stderr::enable_json();
            std::panic::set_hook(Box::new(|panic| print_message("ERROR", panic)));
        }
        Ok(Logs { filter: handle, recent })
    }

    /// The newest lines, without colours.
    pub fn recent(&self) -> Vec<String> {
        self.recent.lines()
    }
}

/// The layer that formats events as lines, and writes them to `recent`, which passes them on to stderr.
fn output_layer<S>(is_json: bool, has_colours: bool, recent: Arc<RecentLines>) -> Box<dyn Layer<S> + Send + Sync>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
{
    let layer = fmt::layer().with_writer(recent).with_ansi(has_colours && !is_json);
    if is_json {
        layer.json().flatten_event(true).with_span_list(false).boxed()
    } else {
        layer.fmt_fields(EscapedFields).boxed()
    }
}

/// Formats the message and the fields of an event or a span so that they stay within their line.
struct EscapedFields;

impl<'writer> FormatFields<'writer> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'writer>, fields: R) -> std::fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&printable::line(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    fn logged_by(is_json: bool, log: impl FnOnce()) -> String {
        let recent = Arc::new(RecentLines::default());
        let subscriber = tracing_subscriber::registry().with(output_layer(is_json, false, recent.clone()));
        tracing::subscriber::with_default(subscriber, log);
        recent.lines().concat()
    }

    fn logged(is_json: bool) -> String {
        logged_by(is_json, || {
            let _call = tracing::error_span!("call", trace_id = "4bf92f35").entered();
            tracing::warn!(target: "audit", subject = "nobody", "refused");
        })
    }

    #[test]
    fn no_message_field_or_span_can_begin_another_line() {
        let text = "a\r\nb";
        let line = logged_by(false, || {
            let _call = tracing::error_span!("call", %text).entered();
            tracing::warn!(target: "audit", %text, "refused {text}");
        });
        assert!(line.ends_with(r"call{text=a\r\nb}: audit: refused a\r\nb text=a\r\nb"), "{line}");
    }

    #[test]
    fn a_line_of_a_call_has_its_trace_id_and_its_fields_by_name() {
        let text = logged(false);
        assert!(text.contains(r#"WARN call{trace_id="4bf92f35"}: audit: refused subject="nobody""#), "{text}");
        let line: Value = serde_json::from_str(&logged(true)).unwrap();
        let fields = ["level", "target", "message", "subject"].map(|name| line[name].as_str().unwrap());
        assert_eq!(fields, ["WARN", "audit", "refused", "nobody"]);
        assert_eq!(line["span"]["trace_id"], "4bf92f35");
    }
}
