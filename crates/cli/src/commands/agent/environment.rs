//! Warns about environment variables that look like misspelt settings.

use super::declare::variable;
use super::settings::names;

/// Warns only about names close to a setting's: Kubernetes itself sets variables such as SEEDLOG_SERVICE_HOST.
pub fn warn_of_misspelt() {
    let given = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    for (name, meant) in misspelt(given) {
        tracing::warn!("the environment variable {name} is not a setting; did you mean {meant}?");
    }
}

/// Pairs each misspelt variable name with the name that was probably meant.
fn misspelt(given: impl Iterator<Item = String>) -> Vec<(String, String)> {
    let known: Vec<String> = names().chain(["log", "log-format", "config-file"]).map(variable).collect();
    let plain = |name: &str| name.replace('_', "").to_uppercase();
    let meant = |name: &String| {
        let distance = |known: &&String| strsim::osa_distance(&plain(name), &plain(known));
        known.iter().min_by_key(distance).filter(|known| distance(known) <= 2)
    };
    given
        .filter(|name| name.to_uppercase().starts_with("SEEDLOG_") && !known.contains(name))
        .filter_map(|name| meant(&name).cloned().map(|meant| (name, meant)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_close_to_a_setting_is_reported_and_unrelated_ones_are_not() {
        let given =
            ["SEEDLOG_DATADIR", "SEEDLOG_RPC_PROT", "SEEDLOG_DATA_DIR", "SEEDLOG_SERVICE_HOST", "SEEDLOG_PORT", "PATH"];
        let found = misspelt(given.into_iter().map(String::from));
        let wanted = [("SEEDLOG_DATADIR", "SEEDLOG_DATA_DIR"), ("SEEDLOG_RPC_PROT", "SEEDLOG_RPC_PORT")];
        assert_eq!(found, wanted.map(|(name, meant)| (name.to_owned(), meant.to_owned())));
    }
}
