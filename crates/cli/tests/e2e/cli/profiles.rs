//! Connection profiles.

use crate::fixtures::node::{Node, text};
use crate::fixtures::tls::Secured;
use crate::fixtures::user::User;

#[test]
fn a_profile_replaces_the_variables_and_flags_override_it() {
    let secured = Secured::start(|_| {});
    let plain = Node::start_with(&[]);
    let config = tempfile::tempdir().unwrap();
    let admin = User::of(&secured.node.rpc).with_certificate(&secured.certs, "root-client");
    let admin = admin.with("XDG_CONFIG_HOME", config.path()).with("SEEDLOG_PASSWORD", "secret");
    admin.must("profile create prod");
    admin.must("topic create orders");
    admin.fails("profile create prod", 1, "--replace");
    assert!(!std::fs::read_to_string(config.path().join("seedlog/profiles.toml")).unwrap().contains("secret"));

    let shell = User::of("").with("XDG_CONFIG_HOME", config.path());
    let run = |line: &str| {
        let output = shell.command(line).env_remove("SEEDLOG_ADDR").env_remove("SEEDLOG_PROFILE").output().unwrap();
        text(&output.stdout) + &*text(&output.stderr)
    };
    assert!(run("topic list --profile prod").contains("orders"));
    assert!(run("topic list --profile prdo").contains("there is no profile \"prdo\""));
    run("profile use prod");
    assert!(run("topic delete orders").contains(&format!("cluster: {} (profile prod)", secured.node.rpc)));
    assert!(run(&format!("topic list --addr {}", plain.rpc)).contains("default"));
    let by_name = secured.node.rpc.replace("127.0.0.1", "localhost");
    assert!(run(&format!("topic list --addr {by_name}")).contains("add --profile prod"));
    let with_tls = run(&format!("topic list --profile prod --addr {}", plain.rpc));
    assert!(with_tls.contains(&format!("cannot reach {}", plain.rpc)));
    assert!(run(&format!("topic list --profile none --addr {}", plain.rpc)).contains("default"));
    run("profile delete prod");
    assert!(run("profile list --output json").contains(r#""current":null"#));
}

#[test]
fn a_command_acts_on_the_cluster_that_its_command_line_names() {
    let production = Secured::start(|_| {});
    let staging = Node::start_with(&[]);
    let config = tempfile::tempdir().unwrap();
    let shell = User::of(&production.node.rpc).with_certificate(&production.certs, "root-client");
    let shell = shell.with("XDG_CONFIG_HOME", config.path());
    shell.must("topic create orders");
    shell.must(&format!("profile create staging --addr {}", staging.rpc));
    assert!(shell.json("profile list")["profiles"][0]["tls_cert"].is_null());

    shell.must("topic create orders --profile staging");
    shell.must("topic delete orders --profile staging --yes");
    assert!(!shell.must("topic list --profile staging").contains("orders"));
    assert!(shell.must("topic list").contains("orders"));
    assert!(shell.must("profile use staging").contains("unset SEEDLOG_ADDR SEEDLOG_TLS_CA"));

    shell.must("profile create ann --user ann");
    shell.with("SEEDLOG_PROFILE", "staging").fails("topic delete orders --yes", 2, "unset one of them");
    let other = User::of(&staging.rpc).with("XDG_CONFIG_HOME", config.path()).with("SEEDLOG_PASSWORD", "of staging");
    other.fails("topic list --profile ann", 2, "SEEDLOG_PASSWORD belongs to SEEDLOG_ADDR");
}
