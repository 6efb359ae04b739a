//! The log filter. `--log` sets it at startup, and `seedlog node log-level` changes it.

use super::Logs;
use tracing::Level;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::{Directive, ParseError};

/// This target is off by default, because openraft warns about every failed call. The node itself logs the changes that
/// matter, and why it stops.
const MUTED_TARGET: &str = "openraft";

/// Limits the size of the filter, which grows with each new module name that is given a level.
const FILTER_BYTES_MAX: usize = 4096;

const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];
/// The crates of a node. Further targets are `requests` for all calls, and `audit` for refused ones.
const MODULES: [&str; 10] = [
    "seedlog",
    "seedlog_agent",
    "seedlog_auth",
    "seedlog_broker",
    "seedlog_client",
    "seedlog_gossip",
    "seedlog_log",
    "seedlog_raft",
    "seedlog_runtime",
    "seedlog_server",
];

/// Parses a filter. Modules that it does not mention get the level `default`, except for openraft, which is turned off.
pub fn parse(default: &str, filter: &str) -> Result<EnvFilter, ParseError> {
    let silent = if filter.contains(MUTED_TARGET) { "" } else { ",openraft=off" };
    EnvFilter::try_new(format!("{default},{filter}{silent}"))
}

impl Logs {
    /// Changes the levels, and returns those in force. See `SetLogLevels` in `admin.proto`.
    ///
    /// # Errors
    /// The first wrong level, or that there are too many. Then nothing has changed.
    pub fn set_levels(&self, levels: &[String]) -> Result<String, String> {
        let directives = levels.iter().map(|level| parse_directive(level)).collect::<Result<Vec<_>, _>>()?;
        let failed = |error: &dyn std::fmt::Display| format!("cannot change the log levels: {error}");
        let before = self.filter.with_current(ToString::to_string).map_err(|error| failed(&error))?;
        if directives.is_empty() {
            return Ok(before);
        }

        let filter = EnvFilter::try_new(&before).map_err(|error| failed(&error))?;
        let filter = directives.into_iter().fold(filter, EnvFilter::add_directive);
        let after = filter.to_string();
        // Apply the limit only when a module is added, so that existing levels can always be changed.
        if after.len() > FILTER_BYTES_MAX && after.split(',').count() > before.split(',').count() {
            return Err(format!(
                "all levels together would have {} bytes, the limit is {FILTER_BYTES_MAX}; a restart removes those \
                 that were set",
                after.len()
            ));
        }

        let log_change = || tracing::info!(%before, %after, "log levels changed");
        // Log the change under the old filter if that shows it, and otherwise under the new one.
        let is_visible = tracing::enabled!(Level::INFO);
        if is_visible {
            log_change();
        }

        self.filter.reload(filter).map_err(|error| failed(&error))?;
        if !is_visible {
            log_change();
        }
        Ok(after)
    }
}

fn parse_directive(given: &str) -> Result<Directive, String> {
    let wrong = |why: String| Err(format!("{given:?}: {why}; for example: seedlog_raft=debug"));
    let (module, level) = match given.split_once('=') {
        Some((module, level)) => (Some(module), level),
        None => (None, given),
    };
    if !LEVELS.contains(&level.to_lowercase().as_str()) {
        return wrong(format!("{level:?} is not a log level; the levels are {}", LEVELS.join(", ")));
    }

    let is_name = |part: &str| !part.is_empty() && part.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    let is_unknown = |name: &str| name.starts_with("seedlog") && !MODULES.contains(&name);
    if let Some(module) = module.filter(|it| !it.split("::").all(is_name) || it.split("::").take(1).any(is_unknown)) {
        return wrong(format!(
            "{module:?} is not a module; the modules are {}, requests and audit",
            MODULES.join(", ")
        ));
    }
    given.parse().map_err(|error| format!("{given:?}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn openraft_is_silent_unless_the_filter_names_it() {
        let shown = |filter: &str| parse("warn", filter).unwrap().to_string();
        assert!(shown("debug").contains("openraft=off"));
        assert!(shown("info,openraft=warn").contains("openraft=warn"));
        // `set_levels` reads the filter from its text.
        let text = shown("info,seedlog_raft::peer=trace");
        assert_eq!(EnvFilter::try_new(&text).unwrap().to_string(), text);
    }

    #[test]
    fn the_level_of_one_module_leaves_the_default_to_the_others() {
        for (filter, wanted) in [("", "info"), ("requests=debug", "info"), ("requests=debug,off", "off")] {
            let shown = parse("info", filter).unwrap().to_string();
            assert_eq!(shown.split(',').filter(|part| !part.contains('=')).collect::<Vec<_>>(), [wanted]);
        }
    }

    #[test]
    fn a_wrong_level_is_named_with_the_valid_ones() {
        for valid in ["debug", "OFF", "seedlog_raft=trace", "seedlog_raft::peer=debug", "audit=off", "h2=info"] {
            assert!(parse_directive(valid).is_ok(), "{valid}");
        }
        for (wrong, why) in [
            ("", "the levels are off, error"),
            ("loud", "\"loud\" is not a log level"),
            ("seedlog_raft=", "\"\" is not a log level"),
            ("seedlog_raft", "\"seedlog_raft\" is not a log level"),
            ("=debug", "\"\" is not a module"),
            ("seedlog_rafft=debug", "the modules are seedlog, seedlog_agent"),
            ("[call{x=1}]=debug", "is not a log level"),
            ("seedlog_raft=debug,info", "is not a log level"),
        ] {
            let message = parse_directive(wrong).map(|parse_directive| parse_directive.to_string()).unwrap_err();
            assert!(message.contains(why) && message.contains("for example: seedlog_raft=debug"), "{message}");
        }
    }

    #[test]
    fn each_crate_of_a_node_is_a_module() {
        let crates = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
        for module in MODULES.iter().filter_map(|module| module.strip_prefix("seedlog_")) {
            assert!(std::path::Path::new(crates).join(module).is_dir(), "{module}");
        }
    }
}
