//! `seedlog profile`: creates, chooses, lists and deletes connection profiles.

use crate::connect::precedence::{PASSWORD, PROFILE, VARIABLES, exported_addr_excludes};
use crate::connect::profiles::{NO_PROFILE, Profile, ProfileFile};
use crate::connect::{ADDR, Connection};
use crate::failure::{Exit, Failure};
use crate::output::table::{or_dash, table};
use crate::output::{self, Output};
use clap::Subcommand;
use seedlog_runtime::text::shell_word;
use serde_json::{Value, json};
use std::path::PathBuf;

#[derive(Debug, Subcommand)]
pub enum ProfileCommand {
    /// Save the connection flags, or their variables, under a name
    #[command(after_help = "\
A profile has the addresses, the user and the paths of files, but no password. It applies with --profile NAME, with
SEEDLOG_PROFILE, or after `seedlog profile use NAME`. Flags override it. With --profile, it overrides the variables.
Without --profile, it applies only to its own addresses. The profiles are in ~/.config/seedlog/profiles.toml, or under
XDG_CONFIG_HOME.

Examples:
  seedlog profile create prod --addr log-1:8400,log-2:8400 --tls-ca ca.pem --user ann
  seedlog topic list --profile prod")]
    Create {
        /// Profile name
        name: String,

        /// Replace a profile of this name
        #[arg(long)]
        replace: bool,

        #[command(flatten)]
        connection: Box<Connection>,
    },
    /// Choose the profile for all later commands
    #[command(after_help = "Examples:\n  seedlog profile use prod\n  seedlog profile use none")]
    Use {
        /// Profile name, or `none`
        name: String,
    },
    /// List the profiles
    #[command(after_help = "Examples:\n  seedlog profile list")]
    List,
    /// Delete a profile
    #[command(after_help = "Examples:\n  seedlog profile delete prod")]
    Delete {
        /// Profile name
        name: String,
    },
}

pub fn run(command: ProfileCommand, format: Output) -> Exit {
    let mut file = ProfileFile::read()?;
    let text = match command {
        ProfileCommand::List => return list(&file, format),
        ProfileCommand::Create { name, replace, connection } => {
            if name.is_empty() || name == NO_PROFILE {
                return Err(Failure::usage(format!("the name {name:?} stands for no profile; choose another")));
            }
            if file.profiles.insert(name.clone(), profile_of(*connection)?).is_some() && !replace {
                return Err(Failure::new(format!("the profile {name:?} exists; --replace replaces it")));
            }
            let word = shell_word(&name);
            format!("saved the profile {name:?}; use it with --profile {word}, or run: seedlog profile use {word}\n")
        }
        ProfileCommand::Use { name } if name == NO_PROFILE => {
            file.current = None;
            let overridden = format!("{PROFILE} overrides this in the current shell; unset it\n");
            format!("commands now use no profile\n{}", if names_other_profile(&name) { &overridden } else { "" })
        }
        ProfileCommand::Use { name } => {
            let text = choice_text(&name, file.get(&name)?);
            file.current = Some(name);
            text
        }
        ProfileCommand::Delete { name } => {
            file.get(&name)?;
            file.profiles.remove(&name);
            file.current.take_if(|current| *current == name);
            format!("deleted the profile {name:?}\n")
        }
    };
    file.save()?;
    output::change(format, &as_json(&file), &text)
}

fn choice_text(name: &str, profile: &Profile) -> String {
    let is_set = |variable: &&str| std::env::var_os(variable).is_some_and(|value| !value.is_empty());
    let overriding = VARIABLES.into_iter().chain(profile.password_file.is_some().then_some(PASSWORD)).filter(is_set);
    let overriding = overriding.filter(|&variable| variable != ADDR || exported_addr_excludes(&profile.addr));
    let overriding = Vec::from_iter(overriding.chain(names_other_profile(name).then_some(PROFILE))).join(" ");
    let chosen = format!("the profile {name:?}: {}", profile.addr.join(","));
    if overriding.is_empty() {
        return format!("commands now use {chosen}\n");
    }
    format!("chose {chosen}\nin the current shell, variables override it; to use it here, run: unset {overriding}\n")
}

fn names_other_profile(name: &str) -> bool {
    std::env::var_os(PROFILE).is_some_and(|exported| exported != name)
}

/// The paths become absolute, so that the profile works in any directory.
fn profile_of(Connection { addr, credentials }: Connection) -> Result<Profile, Failure> {
    credentials.check_without_password()?;
    let absolute = |path: Option<PathBuf>| path.map(std::path::absolute).transpose().map_err(Failure::usage);
    Ok(Profile {
        addr,
        tls_ca: absolute(credentials.tls_ca)?,
        tls_cert: absolute(credentials.tls_cert)?,
        tls_key: absolute(credentials.tls_key)?,
        user: credentials.user,
        password_file: absolute(credentials.password_file)?,
        token_file: absolute(credentials.token_file)?,
    })
}

fn list(file: &ProfileFile, format: Output) -> Exit {
    let row = |(name, profile): (&String, &Profile)| {
        let is_current = file.current.as_ref() == Some(name);
        let certificate = profile.tls_cert.as_ref().map(|path| path.display());
        [
            name.clone(),
            or_dash(is_current.then_some("yes")),
            profile.addr.join(","),
            or_dash(profile.user.as_ref()),
            or_dash(certificate),
        ]
    };
    let text = table(["NAME", "CURRENT", "ADDRESSES", "USER", "CERTIFICATE"], file.profiles.iter().map(row));
    output::result(format, &as_json(file), &text)
}

fn as_json(file: &ProfileFile) -> Value {
    let profile =
        |(name, Profile { addr, tls_ca, tls_cert, tls_key, user, password_file, token_file }): (&String, &Profile)| {
            json!({
                "name": name,
                "addr": addr,
                "tls_ca": tls_ca,
                "tls_cert": tls_cert,
                "tls_key": tls_key,
                "user": user,
                "password_file": password_file,
                "token_file": token_file,
            })
        };
    json!({ "current": file.current, "profiles": Vec::from_iter(file.profiles.iter().map(profile)) })
}
