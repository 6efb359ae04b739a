//! Builds the command line that repeats a run.

use crate::commands::agent::{SettingSource, Settings};
use seedlog_runtime::text::shell_word;

/// The command line of this process as a shell reads it, with the settings from the environment, with the `added`
/// words, and without the `removed` flags and their values.
pub fn command_line(settings: &Settings, removed: &[&str], added: &[String]) -> String {
    let variables = settings.printable.iter().filter_map(|setting| match &setting.from {
        SettingSource::Environment(name) => Some(format!("{name}={}", shell_word(setting.text.as_ref()?))),
        _ => None,
    });
    let given = std::env::args_os().skip(1).map(|argument| argument.display().to_string());
    let arguments = edited(given, removed, added).into_iter().map(shell_word);
    variables.chain(["seedlog".to_owned()]).chain(arguments).collect::<Vec<_>>().join(" ")
}

/// Leaves everything after `--` as it is.
fn edited(given: impl Iterator<Item = String>, removed: &[&str], added: &[String]) -> Vec<String> {
    let mut given = given.peekable();
    let mut arguments = Vec::new();
    while let Some(argument) = given.next_if(|argument| argument != "--") {
        if removed.contains(&argument.as_str()) {
            given.next();
        } else if !argument.split_once('=').is_some_and(|(flag, _)| removed.contains(&flag)) {
            arguments.push(argument);
        }
    }
    arguments.into_iter().chain(added.iter().cloned()).chain(given).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_go_in_both_spellings_and_the_users_command_stays() {
        let given = "dev --seeds 0..9 --chaos --faults=delay --topic=a -- run --seeds 3".split(' ').map(String::from);
        let edited = edited(given, &["--seeds", "--faults"], &["--seed".into(), "4".into()]);
        assert_eq!(edited.join(" "), "dev --chaos --topic=a --seed 4 -- run --seeds 3");
    }
}
