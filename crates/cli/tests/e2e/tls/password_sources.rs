//! Where the commands take a password from.

use crate::fixtures::node::{SOON, text};
use crate::fixtures::tls::Secured;
use crate::fixtures::user::User;
use crate::fixtures::wait::within;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::process::{Command, Stdio};

#[test]
fn a_password_comes_from_a_file_before_the_environment_and_can_be_replaced() {
    let Secured { node, certs, .. } = &Secured::start(|_| {});
    let root = User::of(&node.rpc).with_certificate(certs, "root-client");
    let app = User::of(&node.rpc).trusting(certs);
    app.write("password", "open: sesame\n");
    let stdin = std::fs::File::open(app.path("password")).unwrap();
    let added = root.command("user add app --password-stdin").stdin(stdin).output().unwrap();
    assert!(added.status.success() && !text(&added.stdout).contains("sesame"), "{added:?}");
    root.must("acl allow app --consume --topic *");

    app.fails("consume", 1, "see --user");
    app.fails("consume --user app", 2, "use --password-file or SEEDLOG_PASSWORD");
    app.fails("consume --password-file password", 2, "--password-file also needs --user");
    app.fails("consume --user app --password-file missing", 2, "--password-file missing: No such file");
    let app = app.with("SEEDLOG_PASSWORD", "wrong");
    app.fails("consume --user app", 1, "invalid user name or password");
    app.must("consume --user app --password-file password");

    root.fails("user add app", 1, "already exists; --replace");
    let app = app.with("SEEDLOG_PASSWORD", root.add_user("app --replace"));
    app.must("consume --user app");
    app.fails("consume --user app --password-file password", 1, "invalid user name or password");
}

#[test]
fn the_prompt_asks_once_without_echo_while_stdin_has_the_records() {
    let Secured { node, certs, .. } = &Secured::start(|_| {});
    let root = User::of(&node.rpc).with_certificate(certs, "root-client");
    let password = root.add_user("app");
    root.must("acl allow app --produce --topic default");

    let line = format!("tty; echo paid | {} produce --user app --addr {}", env!("CARGO_BIN_EXE_seedlog"), node.rpc);
    let mut script = Command::new("script");
    script.args(["-qec", &line, "/dev/null"]).env("SEEDLOG_TLS_CA", certs.file("ca.pem"));
    let mut script = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut screen = BufReader::new(script.stdout.take().unwrap());
    let mut terminal = String::new();
    screen.read_line(&mut terminal).unwrap();
    within(SOON, || {
        let modes = Command::new("stty").args(["-a", "-F", terminal.trim()]).output().unwrap();
        text(&modes.stdout).contains(" -echo ").then_some(())
    });

    writeln!(script.stdin.take().unwrap(), "{password}").unwrap();
    let mut shown = String::new();
    screen.read_to_string(&mut shown).unwrap();
    assert!(script.wait().unwrap().success() && !shown.contains(&password), "{shown}");
    assert_eq!(shown.matches("Password for").count(), 1, "{shown}");
    assert_eq!(root.must("consume"), "paid\n");
}

#[test]
fn a_mirror_has_a_login_for_each_cluster() {
    let clusters = [(); 2].map(|()| Secured::start(|_| {}));
    let [source, destination] =
        clusters.each_ref().map(|it| User::of(&it.node.rpc).with_certificate(&it.certs, "root-client"));
    let mirror = User::of(&destination.addr)
        .with("SEEDLOG_FROM_PASSWORD", source.add_user("reader"))
        .with("SEEDLOG_PASSWORD", destination.add_user("writer"));
    let authorities = clusters.each_ref().map(|it| std::fs::read_to_string(it.certs.file("ca.pem")).unwrap());
    mirror.write("ca.pem", authorities.concat());
    source.must("acl allow reader --consume --topic * --group *");
    destination.must("acl allow writer --consume --produce --admin --topic * --group *");
    source.must("produce -t orders -m ordered -m paid");
    source.must("consume -t orders --group billing -n 1");

    let line = format!("mirror --once --tls-ca ca.pem --from {} --user writer", source.addr);
    mirror.fails(&line, 1, "or a client certificate; see --from-user");
    mirror.must(&format!("{line} --from-user reader"));
    assert_eq!(destination.must("consume -t orders --group billing"), "paid\n");
    assert!(!destination.must("user list").contains("reader"));
}
