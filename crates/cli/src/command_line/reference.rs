//! Generates the reference of commands and of node settings from their help texts.

use super::{Cli, MANUAL};
use crate::commands::agent;
use clap::{Arg, Command, CommandFactory as _};
use seedlog_reference::{Markdown, code, sentence};

#[test]
fn node_settings() {
    let mut page = Markdown::default();
    for settings in agent::ALL_SETTINGS.chunk_by(|one, next| one.heading == next.heading) {
        page.block(&format!("### {}", settings[0].heading));
        page.table(&["Setting", "Default", "Description"]);
        for setting in settings {
            let default = setting.default.as_ref().map_or("none".to_owned(), |value| code([value]));
            let (help, default) = setting.described_default().unwrap_or((&setting.help, &default));
            page.row(&[&code([&setting.name]), default, &sentence(help)]);
        }
    }
    page.assert_is_in("configuration.md");
}

#[test]
fn commands() {
    let mut cli = Cli::command().disable_help_subcommand(true).disable_help_flag(true);
    cli.build();
    // `status` has no options of its own.
    let connection = own_options(cli.find_subcommand("status").unwrap());
    let global: Vec<_> = cli.get_arguments().filter(|arg| arg.is_global_set()).map(OptionRow::new).collect();

    let mut page = Markdown::default();
    add_overview(&mut page, &cli);
    page.block("## Global options");
    add_options(&mut page, &global);
    page.block("## Connection options");
    add_options(&mut page, &connection);
    page.block("## Exit codes");
    page.preformatted(MANUAL.split_once("Exit codes:\n").unwrap().1);
    for command in subcommands(&cli) {
        add_command(&mut page, command, &connection);
    }
    page.assert_is_in("commands.md");
}

/// The subcommands to document. Hidden top-level commands are included, because they are hidden only to keep the help
/// short. Hidden commands at lower levels are aliases, and are left out.
fn subcommands(parent: &Command) -> impl Iterator<Item = &Command> {
    parent.get_subcommands().filter(move |command| parent.get_name() == "seedlog" || !command.is_hide_set())
}

fn add_overview(page: &mut Markdown, parent: &Command) {
    page.table(&["Command", "Description"]);
    for command in subcommands(parent) {
        let name = command.get_bin_name().unwrap();
        let link = format!("[`{name}`](#{})", name.replace(' ', "-"));
        page.row(&[&link, &sentence(&command.get_about().unwrap().to_string())]);
    }
}

fn add_command(page: &mut Markdown, command: &Command, connection: &[OptionRow]) {
    let name = command.get_bin_name().unwrap();
    page.block(&format!("{} {name}", "#".repeat(name.split(' ').count())));
    page.block(&sentence(&command.get_long_about().or(command.get_about()).unwrap().to_string()));
    if !command.is_subcommand_required_set() {
        page.preformatted(&command.clone().render_usage().to_string());
    }
    if command.has_subcommands() {
        add_overview(page, command);
    }

    let mut options = own_options(command);
    if connection.iter().all(|option| options.contains(option)) {
        options.retain(|option| !connection.contains(option));
        page.block("Accepts the [connection options](#connection-options).");
    }
    if command.get_name() == "agent" {
        options.retain(|option| agent::ALL_SETTINGS.iter().all(|setting| setting.name != option.id));
        page.block("Accepts every [node setting](configuration.md) as an option.");
    }
    add_options(page, &options);

    if let Some(details) = command.get_after_long_help().or(command.get_after_help()) {
        page.preformatted(&details.to_string());
    }
    for below in subcommands(command) {
        add_command(page, below, connection);
    }
}

fn own_options(command: &Command) -> Vec<OptionRow> {
    command.get_arguments().filter(|arg| !arg.is_global_set() && !arg.is_hide_set()).map(OptionRow::new).collect()
}

fn add_options(page: &mut Markdown, options: &[OptionRow]) {
    if !options.is_empty() {
        page.table(&["Option", "Description"]);
    }
    for option in options {
        page.row(&[&option.names, &option.description]);
    }
}

#[derive(PartialEq)]
struct OptionRow {
    id: String,
    names: String,
    description: String,
}

impl OptionRow {
    fn new(arg: &Arg) -> OptionRow {
        let mut names = Vec::from_iter(arg.get_short().map(|short| format!("-{short}")));
        names.push(arg.to_string());
        names.extend(arg.get_visible_aliases().unwrap_or_default().iter().map(|alias| format!("--{alias}")));

        let help = arg.get_long_help().or(arg.get_help()).unwrap_or_else(|| panic!("{arg} has no help")).to_string();
        let mut description = match help.strip_suffix(']').and_then(|help| help.split_once(" [default: ")) {
            Some((help, default)) if !default.contains(']') => format!("{} Default: {default}.", sentence(help)),
            _ => sentence(&help),
        };
        let mut add = |label: &str, text: String| {
            if !text.is_empty() {
                description += &format!(" {label}: {text}.");
            }
        };
        if arg.get_action().takes_values() {
            add("Values", possible_values(arg));
            add("Default", code(arg.get_default_values().iter().map(|value| value.to_string_lossy())));
        }
        add("Environment variable", code(arg.get_env().map(|name| name.to_string_lossy())));
        OptionRow { id: arg.get_id().to_string(), names: code(names), description }
    }
}

fn possible_values(arg: &Arg) -> String {
    let values = arg.get_possible_values().into_iter().filter(|value| !value.is_hide_set());
    let described = values.map(|value| match value.get_help() {
        Some(help) => format!("`{}` ({help})", value.get_name()),
        None => code([value.get_name()]),
    });
    described.collect::<Vec<_>>().join(", ")
}
