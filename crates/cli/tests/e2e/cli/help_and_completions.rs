//! Completions and man pages know every command.

use crate::fixtures::node::{must, run, text};

/// The commands below `path`, as the help lists them.
fn commands(path: &[&str]) -> Vec<String> {
    let help = text(&must(&[path, &["--help"]].concat(), b""));
    // The top-level help has no room for a heading, so its list follows the description.
    let before_list = if path.is_empty() { "commit log\n" } else { "Commands:\n" };
    let listed = help.split(before_list).nth(1).unwrap_or_default().lines().take_while(|line| line.starts_with("  "));
    // A long description continues in a line with more spaces.
    let first = listed.filter(|line| !line.starts_with("   "));
    let names: Vec<String> = first.map(|line| line.split_whitespace().next().unwrap().to_owned()).collect();
    assert!(!path.is_empty() || names.len() > 10, "{names:?}");
    names.into_iter().filter(|name| name != "help").collect()
}

#[test]
fn completions_and_the_man_page_mention_every_command() {
    let commands = commands(&[]);
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let script = text(&must(&["completions", shell], b""));
        for name in &commands {
            assert!(script.contains(name), "{shell} does not know {name}");
        }
        assert!(script.contains("start-join-addrs"), "{shell} does not know the flags");
    }
    let page = text(&must(&["man"], b""));
    for name in &commands {
        let escaped = name.replace('-', "\\-");
        assert!(page.contains(&format!("seedlog\\-{escaped}(1)")), "{name} is not in {page}");
        let own = text(&must(&["man", name], b""));
        assert!(own.starts_with(".ie") && own.contains(&format!(".TH seedlog-{name} 1")), "{own}");
    }
    let unknown = run(&["man", "nope"], b"");
    assert_eq!(unknown.status.code(), Some(2));
    assert!(
        text(&unknown.stderr).contains("no command \"nope\"; the commands are dev, agent"),
        "{}",
        text(&unknown.stderr)
    );
}

#[test]
fn man_writes_a_page_for_each_command() {
    let dir = tempfile::tempdir().unwrap();
    must(&["man", "--dir", dir.path().to_str().unwrap()], b"");
    for name in commands(&[]) {
        assert!(dir.path().join(format!("seedlog-{name}.1")).exists(), "{name} has no page");
    }
    assert!(dir.path().join("seedlog.1").exists() && !dir.path().join("seedlog-help.1").exists());
    // Commands of commands have pages as well.
    let page = std::fs::read_to_string(dir.path().join("seedlog-certs-init.1")).unwrap();
    assert!(page.contains(concat!("\"seedlog ", env!("CARGO_PKG_VERSION"), "\"")), "{page}");
    let missing = run(&["man", "--dir", "/nowhere"], b"");
    assert_eq!(missing.status.code(), Some(1));
    let error = text(&missing.stderr);
    assert!(error.contains("cannot write the pages to /nowhere: No such file"), "{error}");
}

#[test]
fn the_completions_for_bash_are_valid() {
    let script = must(&["completions", "bash"], b"");
    let mut bash = std::process::Command::new("bash")
        .args(["-n", "/dev/stdin"])
        .stdin(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    std::io::Write::write_all(&mut bash.stdin.take().unwrap(), &script).unwrap();
    assert!(bash.wait().unwrap().success());
}

#[test]
fn the_help_of_every_command_has_examples_of_it() {
    fn check(path: &[&str]) {
        let help = text(&must(&[path, &["--help"]].concat(), b""));
        let below = commands(path);
        match help.split("Examples:\n").nth(1) {
            Some(examples) => assert!(examples.contains(&format!("seedlog {}", path.join(" "))), "{help}"),
            None if below.is_empty() => panic!("{help}"),
            None => {
                for name in &below {
                    check(&[path, &[name]].concat());
                }
            }
        }
    }
    check(&[]);
}
