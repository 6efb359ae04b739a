//! Chooses the value of each setting: the flag, or else the environment variable, the file, or the default.

use super::declare::variable;
use super::error::SettingError;
use super::file::ConfigFile;
use super::source::SettingSource;
use super::value::SettingValue;
use clap::ArgMatches;
use clap::parser::ValueSource;
use serde_json::Value as Json;
use std::collections::BTreeMap;

/// The values that `seedlog dev` chooses for a node, by the name of the setting and in command-line syntax. They take
/// precedence over all other sources. `None` unsets a setting that has no default.
pub type Overrides = BTreeMap<&'static str, Option<String>>;

/// A value and where it comes from.
#[derive(Debug, Clone)]
pub struct Setting<T> {
    pub value: T,
    pub from: SettingSource,
}

/// The type of a field of `Settings`: [`Setting`] if there is a default, and `Option<Setting>` otherwise.
pub trait SettingField {
    type Value: SettingValue;

    fn from_option(setting: Option<Setting<Self::Value>>) -> Self;
}

impl<T: SettingValue> SettingField for Setting<T> {
    type Value = T;

    fn from_option(setting: Option<Setting<T>>) -> Self {
        setting.expect("the setting has a default")
    }
}

impl<T: SettingValue> SettingField for Option<Setting<T>> {
    type Value = T;

    fn from_option(setting: Option<Setting<T>>) -> Self {
        setting
    }
}

/// A setting for `--print-config`.
#[derive(Debug)]
pub struct PrintableSetting {
    pub name: &'static str,
    /// As JSON and as TOML. `None` if the setting has no value.
    pub value: Option<(Json, String)>,
    /// The value in command-line syntax.
    pub text: Option<String>,
    pub from: SettingSource,
}

/// The sources of settings: the command line, the environment and the configuration file.
pub struct SettingLayers<'a> {
    /// The values from the command line and the environment.
    matches: &'a ArgMatches,
    file: Option<ConfigFile>,
    overrides: &'a Overrides,
    /// The settings that have been read so far.
    pub printable: Vec<PrintableSetting>,
}

impl<'a> SettingLayers<'a> {
    /// # Errors
    /// If the file has a key that is not in `names`.
    pub fn new(
        matches: &'a ArgMatches,
        file: Option<ConfigFile>,
        overrides: &'a Overrides,
        names: &[&'static str],
    ) -> Result<SettingLayers<'a>, SettingError> {
        if let Some(file) = &file
            && let Some(key) = file.values.keys().find(|key| !names.contains(&key.as_str()))
        {
            let near = similar_names(key, names);
            return Err(SettingError::UnknownKey { key: key.clone(), path: file.path.clone(), near });
        }
        Ok(SettingLayers { matches, file, overrides, printable: Vec::new() })
    }

    /// Returns the value of `name` from the source with the highest precedence, and records it in `printable`.
    ///
    /// # Errors
    /// If the value has the wrong type. A wrong value in the file is an error even if a flag overrides it.
    pub fn read<T: SettingValue>(&mut self, name: &'static str) -> Result<Option<Setting<T>>, SettingError> {
        let given = self.matches.get_many::<String>(name).map(|all| all.cloned().collect::<Vec<_>>().join(","));
        let mut setting = None;
        if let Some(file) = &self.file
            && let Some(value) = file.values.get(name)
        {
            let from = SettingSource::File(file.path.clone());
            let value =
                T::from_file(value).ok_or_else(|| invalid_value::<T>(name, &value.to_string(), from.clone()))?;
            setting = Some(Setting { value, from });
        }

        let from = source_of(self.matches, name);
        if let Some(given) = given
            && (from != SettingSource::Default || setting.is_none())
        {
            let value =
                T::from_text(&given).ok_or_else(|| invalid_value::<T>(name, &format!("{given:?}"), from.clone()))?;
            setting = Some(Setting { value, from });
        }

        if let Some(text) = self.overrides.get(name) {
            let from = SettingSource::Dev;
            let parse = |text: &String| T::from_text(text).ok_or_else(|| invalid_value::<T>(name, text, from.clone()));
            setting = text.as_ref().map(parse).transpose()?.map(|value| Setting { value, from });
        }

        self.printable.push(PrintableSetting {
            name,
            text: setting.as_ref().map(|setting| setting.value.text()),
            value: setting.as_ref().map(|setting| (setting.value.to_json(), setting.value.to_toml())),
            from: setting.as_ref().map_or(SettingSource::Default, |setting| setting.from.clone()),
        });
        Ok(setting)
    }
}

fn invalid_value<T: SettingValue>(name: &'static str, given: &str, from: SettingSource) -> SettingError {
    let given = if given == "null" { "left empty".to_owned() } else { given.to_owned() };
    SettingError::Value { name, given, from, expected: T::EXPECTED }
}

/// The source according to clap, which does not know the file.
pub fn source_of(matches: &ArgMatches, name: &'static str) -> SettingSource {
    match matches.value_source(name) {
        Some(ValueSource::CommandLine) => SettingSource::Flag(name),
        Some(ValueSource::EnvVariable) => SettingSource::Environment(variable(name)),
        _ => SettingSource::Default,
    }
}

/// The names most similar to `key`, if any name is similar.
fn similar_names(key: &str, names: &[&'static str]) -> Vec<&'static str> {
    let plain = |name: &str| name.to_lowercase().replace(['-', '_', '.', ' '], "");
    let wanted = plain(key);
    let likeness = |name: &&'static str| strsim::jaro_winkler(&wanted, &plain(name));
    let mut near: Vec<&'static str> = names.iter().copied().filter(|name| likeness(name) > 0.75).collect();
    near.sort_by(|a, b| likeness(b).total_cmp(&likeness(a)));
    let best = near.first().map_or(0.0, likeness);
    near.retain(|name| likeness(name) > best - 0.05);
    near.truncate(3);
    near
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_key_is_rejected_with_the_nearest_valid_one() {
        let names = ["data-dir", "rpc-port", "http-addr", "bind-addr", "server-tls-cert-file", "peer-tls-cert-file"];
        let cases: [(&str, &[&str]); 6] = [
            ("data_dir", &["data-dir"]),
            ("dataDir", &["data-dir"]),
            ("rpcport", &["rpc-port"]),
            ("http-address", &["http-addr"]),
            ("server-tls-cert", &["server-tls-cert-file"]),
            ("zzz", &[]),
        ];
        for (key, wanted) in cases {
            assert_eq!(similar_names(key, &names), wanted, "{key}");
        }
    }
}
