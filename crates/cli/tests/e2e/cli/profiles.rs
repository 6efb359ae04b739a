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
    assert!(run(&format!("topic list --addr {}", plain.rpc)).contains(&format!("cannot reach {}", plain.rpc)));
    assert!(run(&format!("topic list --profile none --addr {}", plain.rpc)).contains("default"));
    run("profile delete prod");
    assert!(run("profile list --output json").contains(r#""current":null"#));
}
