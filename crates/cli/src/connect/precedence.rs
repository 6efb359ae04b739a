//! Decides between the connection flags, their variables and a profile, in this order:
//!
//! 1. flags
//! 2. the profile that `--profile` names
//! 3. variables
//! 4. the profile of `SEEDLOG_PROFILE` or `seedlog profile use`, unless a flag or variable has another address
//!
//! Credentials belong to the addresses with which they are stored. Only the command line combines them with others.

use super::profiles::{NO_PROFILE, Profile, ProfileFile};
use super::{ADDR, server_addr};
use crate::failure::Failure;
use clap::parser::ValueSource;
use clap::{ArgMatches, Command};
use std::collections::BTreeMap;
use std::env::var_os;
use std::path::PathBuf;

pub const PROFILE: &str = "SEEDLOG_PROFILE";
const USER: &str = "SEEDLOG_USER";
pub const PASSWORD: &str = "SEEDLOG_PASSWORD";
const PASSWORD_FILE: &str = "SEEDLOG_PASSWORD_FILE";
/// The variables of the connection flags.
pub const VARIABLES: [&str; 7] =
    [ADDR, "SEEDLOG_TLS_CA", "SEEDLOG_TLS_CERT", "SEEDLOG_TLS_KEY", USER, "SEEDLOG_TOKEN_FILE", PASSWORD_FILE];

/// The command line after its profile has been applied.
pub struct ProfiledCommand {
    pub matches: ArgMatches,
    /// Names the cluster to which the command connects, if there is one.
    pub cluster: Option<String>,
    /// The profile in use, if its credentials were left out because the command has another address.
    pub skipped_profile: Option<String>,
}

/// Parses the command line again with the chosen profile. `given` is the result without one.
pub fn apply(command: &Command, given: ArgMatches) -> Result<ProfiledCommand, Failure> {
    let (leaf_command, leaf) = innermost(command, &given);
    let source = given.value_source("profile");
    let is_named = source == Some(ValueSource::CommandLine);
    let has_addr = leaf_command.get_arguments().any(|arg| arg.get_env().is_some_and(|name| name == ADDR));
    if !has_addr || given.subcommand_name() == Some("profile") {
        if is_named {
            return Err(Failure::usage(format!("`{}` does not use --profile", leaf_command.get_name())));
        }
        // `profile create` must not save the credentials of the shell's cluster with another address.
        let is_foreign = has_addr && exported_addr_excludes(&addrs(leaf));
        let matches = if is_foreign { parse(&without_variables(command.clone(), &VARIABLES))? } else { given };
        return Ok(ProfiledCommand { matches, cluster: None, skipped_profile: None });
    }

    let cluster = Some(addrs(leaf).join(","));
    let chosen = given.get_one::<String>("profile").cloned();
    let file = if matches!(chosen.as_deref(), Some("" | NO_PROFILE)) { None } else { Some(ProfileFile::read()?) };
    let Some((name, file)) = file.and_then(|file| Some((chosen.or(file.current.clone())?, file))) else {
        return Ok(ProfiledCommand { matches: given, cluster, skipped_profile: None });
    };

    let profile = file.get(&name)?;
    if !is_named && is_given(leaf, "addr") && !overlap(&addrs(leaf), &profile.addr) {
        // Nothing says which of two variables the user means.
        if source.is_some() && leaf.value_source("addr") == source {
            return Err(Failure::usage(format!(
                "{ADDR} is not an address of the profile {name:?} in {PROFILE}; unset one of them, or use --profile"
            )));
        }
        let skipped_profile = profile.tls_ca.is_some().then_some(name);
        return Ok(ProfiledCommand { matches: given, cluster, skipped_profile });
    }

    let matches = if is_named {
        parse_with_named(command, &name, profile)?
    } else {
        parse_with_defaults(command, profile, var_os(PASSWORD).is_some())?
    };
    let leaf = innermost(command, &matches).1;
    let label = if is_given(leaf, "addr") { String::new() } else { format!(" (profile {name})") };
    let cluster = Some(format!("{}{label}", addrs(leaf).join(",")));
    Ok(ProfiledCommand { matches, cluster, skipped_profile: None })
}

/// Ignores the variables. If the profile has no password file, those for a password still count, unless they belong to
/// another cluster or user.
fn parse_with_named(command: &Command, name: &str, profile: &Profile) -> Result<ArgMatches, Failure> {
    let differs = |variable, own: &[&str]| {
        var_os(variable).is_some_and(|value| !value.is_empty() && !own.iter().any(|own| value == *own))
    };
    let owners = [
        (ADDR, exported_addr_excludes(&profile.addr)),
        (USER, differs(USER, profile.user.as_deref().as_slice())),
        (PROFILE, differs(PROFILE, &[name, NO_PROFILE])),
    ];
    let other_owner = owners.into_iter().find_map(|(variable, is_other)| is_other.then_some(variable));
    let uses_password_variables = other_owner.is_none() && profile.password_file.is_none();
    let ignored = Vec::from_iter(VARIABLES.into_iter().filter(|&it| it != PASSWORD_FILE || !uses_password_variables));
    let command = without_variables(command.clone(), &ignored);
    let matches = parse_with_defaults(&command, profile, false)?;

    let leaf = innermost(&command, &matches).1;
    let reads_variable = leaf.contains_id("user") && !leaf.contains_id("password_file") && var_os(PASSWORD).is_some();
    match other_owner.filter(|_| reads_variable) {
        Some(other) => Err(Failure::usage(format!(
            "{PASSWORD} belongs to {other}, which differs from the profile; unset one of them, or use --password-file"
        ))),
        None => Ok(matches),
    }
}

fn parse_with_defaults(command: &Command, profile: &Profile, has_password: bool) -> Result<ArgMatches, Failure> {
    let given = parse(command)?;
    let defaults = flag_defaults(profile, innermost(command, &given).1, has_password);
    parse(&with_defaults(command.clone(), &defaults))
}

fn parse(command: &Command) -> Result<ArgMatches, Failure> {
    let invalid = |error: clap::Error| Failure::usage(format!("the profile is invalid: {}", error.kind()));
    command.clone().try_get_matches().map_err(invalid)
}

/// The values by the ids of their flags. If `given` names a user, a token or a certificate, the profile's must not be
/// mixed with it.
fn flag_defaults(profile: &Profile, given: &ArgMatches, has_password: bool) -> BTreeMap<&'static str, String> {
    let path = |path: &Option<PathBuf>| path.as_ref().map(|path| path.display().to_string());
    let mut values = vec![("addr", Some(profile.addr.join(","))), ("tls_ca", path(&profile.tls_ca))];
    if !is_given(given, "tls_cert") && !is_given(given, "token_file") {
        values.extend([("tls_cert", path(&profile.tls_cert)), ("tls_key", path(&profile.tls_key))]);
        values.push(("user", profile.user.clone()));
        values.push(("token_file", path(&profile.token_file).filter(|_| !is_given(given, "user"))));
        if !is_given(given, "user") && !has_password {
            values.push(("password_file", path(&profile.password_file)));
        }
    }
    values.into_iter().filter_map(|(id, value)| Some((id, value?))).collect()
}

/// Changes only commands with the connection flags. Others may have a `user` of their own.
fn with_defaults(command: Command, defaults: &BTreeMap<&str, String>) -> Command {
    let connects = command.get_arguments().any(|arg| arg.get_id() == "tls_ca");
    let command = command.mut_args(|arg| match defaults.get(arg.get_id().as_str()) {
        Some(value) if connects => arg.default_value(value.clone()),
        _ => arg,
    });
    command.mut_subcommands(|subcommand| with_defaults(subcommand, defaults))
}

fn without_variables(command: Command, ignored: &[&str]) -> Command {
    let command = command.mut_args(|arg| {
        let is_ignored = arg.get_env().is_some_and(|name| ignored.iter().any(|ignored| name == *ignored));
        if is_ignored { arg.env(None) } else { arg }
    });
    command.mut_subcommands(|subcommand| without_variables(subcommand, ignored))
}

fn innermost<'a>(command: &'a Command, matches: &'a ArgMatches) -> (&'a Command, &'a ArgMatches) {
    let inner = matches.subcommand().and_then(|(name, matches)| Some((command.find_subcommand(name)?, matches)));
    inner.map_or((command, matches), |(command, matches)| innermost(command, matches))
}

fn is_given(matches: &ArgMatches, id: &str) -> bool {
    matches!(matches.value_source(id), Some(ValueSource::CommandLine | ValueSource::EnvVariable))
}

fn addrs(matches: &ArgMatches) -> Vec<String> {
    matches.get_many::<String>("addr").into_iter().flatten().cloned().collect()
}

/// Whether `SEEDLOG_ADDR` is set, and has none of these addresses.
pub fn exported_addr_excludes(addrs: &[String]) -> bool {
    let Some(exported) = var_os(ADDR).filter(|exported| !exported.is_empty()) else { return false };
    !overlap(&Vec::from_iter(exported.to_string_lossy().split(',').map(str::to_owned)), addrs)
}

fn overlap(some: &[String], others: &[String]) -> bool {
    some.iter()
        .flat_map(|addr| server_addr(addr))
        .any(|addr| others.iter().any(|it| server_addr(it) == Ok(addr.clone())))
}
