//! `seedlog agent --print-config`: prints each setting and where its value comes from.

use super::layers::Shown;
use crate::failure::Exit;
use crate::output::{self, Output};
use seedlog_client::Setting;
use serde_json::{Value as Json, json};

pub fn print(shown: &[Shown], format: Output) -> Exit {
    output::result(format, &as_json(shown), &as_toml(shown))
}

/// For the diagnosis of a running node.
pub fn settings(shown: &[Shown]) -> Vec<Setting> {
    let one = |shown: &Shown| {
        let (_, value) = shown.value.as_ref()?;
        Some(Setting { name: shown.name.to_owned(), value: value.clone(), source: shown.from.to_string() })
    };
    shown.iter().filter_map(one).collect()
}

/// The output is itself a valid configuration file.
fn as_toml(shown: &[Shown]) -> String {
    let line = |shown: &Shown| match &shown.value {
        Some((_, value)) => (format!("{} = {value}", shown.name), shown.from.to_string()),
        None => (format!("# {}", shown.name), "not set".to_owned()),
    };
    let lines: Vec<(String, String)> = shown.iter().map(line).collect();
    let width = lines.iter().map(|(setting, _)| setting.chars().count()).max().unwrap_or(0);
    // A newline in a path would end the comment.
    lines
        .iter()
        .map(|(setting, from)| format!("{setting:width$}  # {}\n", from.replace(char::is_control, "?")))
        .collect()
}

fn as_json(shown: &[Shown]) -> Json {
    let one = |shown: &Shown| {
        let setting = match &shown.value {
            Some((value, _)) => json!({ "value": value, "source": shown.from.shown() }),
            None => json!({ "value": null, "source": null }),
        };
        (shown.name.to_owned(), setting)
    };
    Json::Object(shown.iter().map(one).collect())
}
