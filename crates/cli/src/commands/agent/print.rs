//! `seedlog agent --print-config`: prints each setting and where its value comes from.

use super::layers::PrintableSetting;
use crate::failure::Exit;
use crate::output::{self, Output};
use crate::printable;
use seedlog_client::Setting;
use serde_json::{Value as Json, json};

pub fn print(printable: &[PrintableSetting], format: Output) -> Exit {
    output::result(format, &as_json(printable), &as_toml(printable))
}

/// Converts the settings that have a value into the form in which a node reports them to `seedlog doctor`.
pub fn settings(printable: &[PrintableSetting]) -> Vec<Setting> {
    let one = |printable: &PrintableSetting| {
        let (_, value) = printable.value.as_ref()?;
        Some(Setting { name: printable.name.to_owned(), value: value.clone(), source: printable.from.to_string() })
    };
    printable.iter().filter_map(one).collect()
}

/// The output is itself a valid configuration file.
fn as_toml(printable: &[PrintableSetting]) -> String {
    let line = |printable: &PrintableSetting| match &printable.value {
        Some((_, value)) => (format!("{} = {value}", printable.name), printable.from.to_string()),
        None => (format!("# {}", printable.name), "not set".to_owned()),
    };
    let lines: Vec<(String, String)> = printable.iter().map(line).collect();
    let width = lines.iter().map(|(setting, _)| setting.chars().count()).max().unwrap_or(0);
    // A newline in a path would end the comment.
    lines.iter().map(|(setting, from)| format!("{setting:width$}  # {}\n", printable::line(from))).collect()
}

fn as_json(printable: &[PrintableSetting]) -> Json {
    let one = |printable: &PrintableSetting| {
        let setting = match &printable.value {
            Some((value, _)) => json!({ "value": value, "source": printable.from.to_json() }),
            None => json!({ "value": null, "source": null }),
        };
        (printable.name.to_owned(), setting)
    };
    Json::Object(printable.iter().map(one).collect())
}
