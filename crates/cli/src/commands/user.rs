//! `seedlog user add`, `list` and `delete`: manage the users that log in with a password. `add` also prints the
//! settings with which Kafka clients log in as the new user.

use crate::args::password;
use crate::connect::{self, Connection, RespondingNode};
use crate::failure::{Exit, Failure, UNKNOWN_OUTCOME};
use crate::output::question::confirm_action;
use crate::output::table::table;
use crate::output::{self, Output, counted};
use clap::Args;
use rand::distr::{Alphanumeric, SampleString as _};
use seedlog_client::{Acl, ApiError, CheckAccessRequest, Client, Error, GetServersResponse, Outcome, User};
use seedlog_runtime::text::shell_word;
use seedlog_state::access::{CLUSTER_NAME, Operation, Principal, ResourceType, check_user_name};
use serde_json::json;
use std::collections::BTreeSet;
use std::path::Path;

/// The length of a generated password, which then has 142 random bits.
const PASSWORD_CHARS: usize = 24;

pub const LIST_HELP: &str = "\
Lists the users that can log in with a password. Clients with a certificate need no user.

Examples:
  seedlog user list
  seedlog user list --output json | jq -r '.users[].name'";

#[derive(Debug, Args)]
#[command(after_help = "\
Generates a password and prints it once, with the settings for Kafka clients. The cluster stores only keys that are
derived from it. The user can log in at every node that runs with --passwords, and has no permissions until you run
`seedlog acl allow`. If the nodes accept tokens and the name already has ACLs, the command asks first.

Examples:
  seedlog user add billing
  seedlog user add billing --output json | jq -r .password
  seedlog user add billing --password-stdin < password.txt
  seedlog user add billing --replace    generates a new password, and keeps the ACLs")]
pub struct AddArgs {
    /// The user name
    #[arg(value_parser = parse_name)]
    name: String,

    /// Read the password from stdin instead of generating one
    #[arg(long)]
    password_stdin: bool,

    /// If the user exists, replace its password. This disconnects its running clients
    #[arg(long)]
    replace: bool,

    /// Skip the confirmation prompt
    #[arg(long, short)]
    yes: bool,

    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Also deletes the user's ACLs, except those that deny, and disconnects its running clients on all nodes. Asks for
confirmation; use --yes in scripts.

Examples:
  seedlog user delete billing
  seedlog user delete billing --yes")]
pub struct DeleteArgs {
    /// The user name
    #[arg(value_parser = parse_name)]
    name: String,

    /// Skip the confirmation prompt
    #[arg(long, short)]
    yes: bool,

    #[command(flatten)]
    connection: Connection,
}

fn parse_name(given: &str) -> Result<String, String> {
    check_user_name(given).map(|()| given.to_owned())
}

pub async fn add(args: AddArgs, format: Output) -> Exit {
    let name = &args.name;
    let Some(ca) = &args.connection.credentials.tls_ca else {
        return Err(Failure::usage("passwords need TLS: see --tls-ca (`seedlog dev --tls` starts a node with TLS)"));
    };
    let RespondingNode { addr, client, members } = connect::started_node(&args.connection, None).await?;
    if !args.yes && belongs_to_token(&client, name).await.map_err(|error| Failure::call(&addr, error))? {
        let what = format!("the name {name:?}, which has ACLs and may belong to an application with tokens");
        let warning = "Tokens with this name are then refused, and the new password gets its permissions.";
        confirm_action("take over", "changed", &what, warning)?;
    }
    let password = if args.password_stdin {
        password::from_stdin().map_err(|why| Failure::usage(format!("--password-stdin: {why}")))?
    } else {
        Alphanumeric.sample_string(&mut seedlog_runtime::rng("password"), PASSWORD_CHARS)
    };

    let added =
        if args.replace { client.set_user(name, &password).await } else { client.add_user(name, &password).await };
    if !added.map_err(|error| add_failure(&addr, error))?.accepts_passwords {
        eprintln!("seedlog: {addr} does not accept passwords yet; restart the nodes with --passwords");
    }

    let generated = (!args.password_stdin).then_some(&*password);
    let ClientSettings { java, librdkafka } = client_settings(&members, ca, name, generated.unwrap_or("PASSWORD"));
    let mut text = format!("{} the user {name:?}\n", if args.replace { "set the password of" } else { "added" });
    if let Some(password) = generated {
        text += &format!("password (shown only once): {password}\n");
    }
    text += &format!("\n# Java\n{java}\n# librdkafka (kcat, confluent-kafka)\n{librdkafka}");
    if !args.replace {
        let name = shell_word(name);
        text += &format!("\nTo grant access: seedlog acl allow {name} --consume --topic TOPIC --group GROUP\n");
    }

    // Avoid `output::change`: if stdout fails, it would print the password to stderr, which is often logged.
    let json = json!({ "name": name, "password": generated, "java": java, "librdkafka": librdkafka });
    output::result(format, &json, &text)
        .map_err(|failure| Failure::new(format!("{failure}; the user exists now, and --replace sets a new password")))
}

/// Whether the node accepts tokens, and `name` has ACLs but no password.
async fn belongs_to_token(client: &Client, name: &str) -> Result<bool, Error> {
    let acls = match client.list_acls(Some(&Principal::User(name.to_owned()).to_string())).await {
        Err(Error::Server(ApiError::SecurityDisabled)) => return Ok(false),
        acls => acls?,
    };
    let Some(Acl { principal, .. }) = acls.into_iter().next() else { return Ok(false) };
    if client.list_users().await?.iter().any(|user| user.name == name) {
        return Ok(false);
    }

    // Only a node without an issuer can tell that a name belongs to nobody.
    let (resource_type, operation) = (ResourceType::Cluster as i32, Operation::Describe as i32);
    let request = CheckAccessRequest { principal, resource_type, resource_name: CLUSTER_NAME.to_owned(), operation };
    Ok(!client.check_access(request).await?.is_unknown_user)
}

fn add_failure(addr: &str, error: Error) -> Failure {
    if matches!(error, Error::Server(ApiError::UserExists { .. })) {
        Failure::new(format!("{error}; --replace sets a new password"))
    } else if error.outcome() == Outcome::Unknown {
        let failure = Failure::change(addr, error);
        Failure::with_exit_code(UNKNOWN_OUTCOME, format!("{failure} Run the command again with --replace."))
    } else {
        Failure::call(addr, error)
    }
}

/// The contents of a properties file for each kind of Kafka client.
struct ClientSettings {
    java: String,
    librdkafka: String,
}

fn client_settings(members: &GetServersResponse, ca: &Path, name: &str, password: &str) -> ClientSettings {
    let addrs: BTreeSet<&str> = members.servers.iter().map(|it| &*it.rpc_addr).filter(|it| !it.is_empty()).collect();
    let addrs = Vec::from_iter(addrs).join(",");
    let ca = std::path::absolute(ca).unwrap_or_else(|_| ca.to_owned()).display().to_string();
    let common = format!("bootstrap.servers={addrs}\nsecurity.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\n");

    let module = "org.apache.kafka.common.security.scram.ScramLoginModule";
    let quoted_name = name.replace('\\', "\\\\").replace('"', "\\\"");
    let jaas = escape_java_property(&format!("{module} required username=\"{quoted_name}\" password=\"{password}\";"));
    let truststore = escape_java_property(&ca);
    ClientSettings {
        java: format!(
            "{common}sasl.jaas.config={jaas}\nssl.truststore.type=PEM\nssl.truststore.location={truststore}\n"
        ),
        librdkafka: format!("{common}sasl.username={name}\nsasl.password={password}\nssl.ca.location={ca}\n"),
    }
}

/// Escapes a value for a Java properties file, which is not read as UTF-8.
fn escape_java_property(value: &str) -> String {
    let escaped = |unit: u16| match u8::try_from(unit) {
        Ok(b'\\') => "\\\\".to_owned(),
        Ok(byte @ b' '..=b'~') => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    value.encode_utf16().map(escaped).collect()
}

pub async fn list(connection: Connection, format: Output) -> Exit {
    let RespondingNode { addr, client, .. } = connect::started_node(&connection, None).await?;
    let users = client.list_users().await.map_err(|error| Failure::call(&addr, error))?;

    let row = |user: &User| [user.name.clone(), user.mechanisms.join(", ")];
    let text = if users.is_empty() {
        "There are no users; `seedlog user add` adds one.\n".to_owned()
    } else {
        table(["NAME", "MECHANISMS"], users.iter().map(row))
    };
    output::result(format, &json!({ "users": users }), &text)
}

pub async fn delete(args: DeleteArgs, format: Output) -> Exit {
    let RespondingNode { addr, client, .. } = connect::started_node(&args.connection, None).await?;
    let name = &args.name;
    let what = |acls: u64| format!("the user {name:?} and its {}", counted(acls, "ACL"));

    if !args.yes {
        let failed = |error| Failure::call(&addr, error);
        if !client.list_users().await.map_err(failed)?.iter().any(|user| user.name == *name) {
            return Err(failed(Error::Server(ApiError::UnknownUser { name: name.clone() })));
        }
        let acls = client.list_acls(Some(&Principal::User(name.clone()).to_string())).await.map_err(failed)?;
        confirm_action("delete", "deleted", &what(acls.len() as u64), "This disconnects its running clients.")?;
    }

    let deleted_acls = client.delete_user(name).await.map_err(|error| Failure::change(&addr, error))?;
    let json = json!({ "name": name, "deleted_acls": deleted_acls });
    output::change(format, &json, &format!("deleted {}\n", what(deleted_acls.into())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_escaped_for_java_and_for_the_shell() {
        let settings = client_settings(&GetServersResponse::default(), Path::new("/ca.pem"), "a\\\"ü", "secret");
        assert!(settings.java.contains(concat!(r#"username="a\\\\\\"\"#, r#"u00fc" "#)), "{}", settings.java);
    }
}
