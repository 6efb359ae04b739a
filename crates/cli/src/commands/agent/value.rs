//! The types of settings. Each type is read from text (a flag or the environment) or from a value in a configuration
//! file.

use crate::args::local_path;
use crate::args::moment::Age;
use crate::args::size::Size;
use seedlog_agent::ClientAddrs;
use seedlog_runtime::host_port::HostPort;
use seedlog_trace::{Endpoint, Ratio};
use serde_json::{Value as Json, json};
use std::net::IpAddr;
use std::path::PathBuf;
use std::str::FromStr;

/// The value types that a configuration file accepts. Strings and numbers are not converted into each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValueKind {
    Text,
    Path,
    Number,
    /// A number or text.
    Size,
    Switch,
    /// A list of texts, or one text with commas.
    List,
}

/// A type that the value of a setting can have.
pub trait SettingValue: Sized {
    const KIND: ValueKind;
    /// The placeholder for the value in the help text, such as `PORT`.
    const NAME: &'static str;
    /// Continues an error message after "expected".
    const EXPECTED: &'static str;

    fn from_text(text: &str) -> Option<Self>;

    fn text(&self) -> String;

    fn from_file(value: &Json) -> Option<Self> {
        match (Self::KIND, value) {
            (ValueKind::Text | ValueKind::Path | ValueKind::Size | ValueKind::List, Json::String(text)) => {
                Self::from_text(text)
            }
            (ValueKind::Number | ValueKind::Size, Json::Number(_)) | (ValueKind::Switch, Json::Bool(_)) => {
                Self::from_text(&value.to_string())
            }
            (ValueKind::List, Json::Array(all)) => {
                Self::from_text(&all.iter().map(Json::as_str).collect::<Option<Vec<_>>>()?.join(","))
            }
            _ => None,
        }
    }

    fn to_json(&self) -> Json {
        let text = self.text();
        match Self::KIND {
            ValueKind::Text | ValueKind::Path => json!(text),
            ValueKind::Number | ValueKind::Switch => text.parse().unwrap_or_default(),
            ValueKind::Size => json!(text.parse().ok().map(|Size(bytes)| bytes)),
            ValueKind::List => json!(parse_list::<String>(&text)),
        }
    }

    /// The value in TOML. Reading it back gives the same value.
    fn to_toml(&self) -> String {
        let has_unit = Self::KIND == ValueKind::Size && self.text().ends_with('B');
        toml_of(&if has_unit { json!(self.text()) } else { self.to_json() })
    }
}

/// An address, or `none`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MaybeHostPort(pub Option<HostPort>);

/// Names of nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeNames(pub Vec<String>);

/// The names by which tokens refer to this cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Audiences(pub Vec<String>);

/// A host name or an IP address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Host(pub String);

/// Names of hosts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostNames(pub Vec<String>);

/// A URL. It is checked later, because the error for an invalid value here would quote a password in it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Url(pub String);

/// Implements [`SettingValue`]. Each row lists a type, its [`ValueKind`], its placeholder, a description of valid
/// values, its parser and its formatter.
macro_rules! values {
    ($($type:ty: $kind:ident, $name:literal, $expected:expr, $from:expr, $to:expr;)+) => {$(
        impl SettingValue for $type {
            const KIND: ValueKind = ValueKind::$kind;
            const NAME: &'static str = $name;
            const EXPECTED: &'static str = $expected;

            fn from_text(text: &str) -> Option<Self> {
                ($from as fn(&str) -> Option<Self>)(text)
            }

            fn text(&self) -> String {
                ($to as fn(&Self) -> String)(self)
            }
        }
    )+};
}

values! {
    PathBuf: Path, "PATH", "a path without ` = `; it may begin with ~/, but variables are not expanded", local_path::expand, (|it| it.display().to_string());
    String: Text, "NAME", "text", parse_text, Self::to_string;
    bool: Switch, "true|false", "true or false", parse_switch, Self::to_string;
    u16: Number, "PORT", "a port, 0 to 65535", parse_text, Self::to_string;
    u32: Number, "N", "a whole number", parse_text, Self::to_string;
    u64: Number, "MILLISECONDS", "a whole number of milliseconds", parse_text, Self::to_string;
    Ratio: Number, "0..1", "a number from 0 to 1, such as 0.01", parse_text, (|it| it.share().to_string());
    Size: Size, "SIZE", Size::EXPECTED, parse_text, Self::to_string;
    Age: Text, "DURATION", Age::EXPECTED, parse_text, Self::to_string;
    Endpoint: Text, "URL", Endpoint::EXPECTED, parse_text, Self::to_string;
    Url: Text, "URL", "a URL", (|text| parse_text(text).map(Self)), (|it| it.0.clone());
    ClientAddrs: Text, "HOST:PORT", ClientAddrs::EXPECTED, parse_text, Self::to_string;
    HostPort: Text, "HOST:PORT", "host:port, such as 127.0.0.1:8401, node-1.example:8401 or [::1]:8401",
        parse_text, Self::to_string;
    IpAddr: Text, "IP", "an IP address that other nodes can reach, such as 10.0.0.1 or fd00::1",
        (|text| parse_text(text).filter(|ip: &IpAddr| !ip.is_unspecified())), Self::to_string;
    MaybeHostPort: Text, "HOST:PORT", "host:port, such as 127.0.0.1:8080, localhost:8080 or [::1]:8080, or `none`",
        (|text| if text == "none" { Some(Self(None)) } else { parse_text(text).map(Some).map(Self) }),
        (|it| it.0.as_ref().map_or("none".to_owned(), HostPort::to_string));
    Vec<HostPort>: List, "HOST:PORT,..", "a list of host:port, such as node-1:8401,node-2:8401",
        parse_list, (|it| it.iter().map(HostPort::to_string).collect::<Vec<_>>().join(","));
    NodeNames: List, "NAME,..", "a list of names, such as node-1,node-2,node-3",
        (|text| parse_list(text).map(Self)), (|it| it.0.join(","));
    Audiences: List, "NAME,..", "a list of audiences, such as seedlog",
        (|text| parse_list(text).map(Self)), (|it| it.0.join(","));
    Host: Text, "HOST", "a host name or an IP address, without a scheme or a port; see rpc-port and advertise-client-addr",
        (|text| is_host(text).then(|| Self(text.to_owned()))), (|it| it.0.clone());
    HostNames: List, "NAME,..", "a list of host names without ports, such as seedlog.example,node-1",
        (|text| parse_list::<String>(text).filter(|all| all.iter().all(|it| is_host(it))).map(Self)), (|it| it.0.join(","));
}

fn parse_text<T: FromStr>(text: &str) -> Option<T> {
    text.parse().ok()
}

/// Parses a comma-separated list, ignoring empty items.
fn parse_list<T: FromStr>(text: &str) -> Option<Vec<T>> {
    text.split(',').map(str::trim).filter(|one| !one.is_empty()).map(parse_text).collect()
}

fn parse_switch(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Some(true),
        "false" | "no" | "off" | "0" => Some(false),
        _ => None,
    }
}

fn is_host(name: &str) -> bool {
    name.parse::<IpAddr>().is_ok() || name.chars().all(|it| it.is_ascii_alphanumeric() || "-._".contains(it))
}

/// JSON and TOML differ only in how they write some strings.
fn toml_of(value: &Json) -> String {
    match value {
        Json::String(text) => toml::Value::String(text.clone()).to_string(),
        Json::Array(all) => format!("[{}]", all.iter().map(toml_of).collect::<Vec<_>>().join(", ")),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn back<T: SettingValue + std::fmt::Debug + PartialEq>(text: &str) {
        let value = T::from_text(text).unwrap_or_else(|| panic!("{text} does not read"));
        let line: toml::Table = format!("key = {}", value.to_toml()).parse().unwrap();
        let read = serde_json::to_value(&line["key"]).unwrap();
        assert_eq!(T::from_file(&read), Some(value), "{text}");
    }

    #[test]
    fn a_printed_value_reads_back_as_the_same_value() {
        for text in ["/a b", "quote\"and\\backslash", "tab\tand\nnewline", "ünïcode"] {
            back::<PathBuf>(text);
            back::<String>(text);
        }
        back::<String>("");
        for text in ["true", "no", "1"] {
            back::<bool>(text);
        }
        back::<u16>("8400");
        back::<u64>("150");
        for text in ["0", "1500", "64MiB"] {
            back::<Size>(text);
        }
        back::<HostPort>("[::1]:80");
        back::<IpAddr>("fd00::1");
        back::<ClientAddrs>("{name}.example.org:8400");
        back::<MaybeHostPort>("none");
        back::<MaybeHostPort>("localhost:80");
        back::<Vec<HostPort>>("a:1,b:2");
        back::<Vec<HostPort>>("");
        back::<NodeNames>("a,b");
        back::<NodeNames>("");
        back::<HostNames>("seedlog.example,fd00::1");
        back::<Age>("24h");
        back::<Age>("1h30m");
        for text in ["0", "0.01", "1"] {
            back::<Ratio>(text);
        }
    }

    #[test]
    fn a_kind_is_not_taken_for_another() {
        assert_eq!(bool::from_file(&json!(1)), None);
        assert_eq!(bool::from_file(&json!("true")), None);
        assert_eq!(u16::from_file(&json!(65536)), None);
        assert_eq!(u16::from_file(&json!("8400")), None);
        assert_eq!(String::from_file(&json!(8400)), None);
        assert_eq!(Size::from_file(&json!(1.5)), None);
        assert_eq!(HostNames::from_text("seedlog.example:8080"), None);
        assert_eq!(HostNames::from_file(&json!(["http://seedlog.example"])), None);
        assert_eq!(Vec::<HostPort>::from_file(&json!(["a:1", 2])), None);
    }
}
