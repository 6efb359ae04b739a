//! Files and values as people save and type them, and the commands and messages that they get back.

use crate::fixtures::node::{Node, text};
use crate::fixtures::tls::Secured;
use crate::fixtures::user::User;

fn utf_16(content: &str) -> Vec<u8> {
    format!("\u{feff}{}", content.replace('\n', "\r\n")).encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn a_node_reads_the_files_of_powershell_and_of_a_spreadsheet() {
    let secured = Secured::start(|certs| {
        let read = |name| std::fs::read_to_string(certs.file(name)).unwrap();
        let padded = |line: &str| if line.starts_with('#') { format!("\"{line}\",,\n") } else { format!("{line},,\n") };
        let policy: String = read("policy.csv").lines().map(padded).collect();
        std::fs::write(certs.file("policy.csv"), utf_16(&policy)).unwrap();
        for name in ["model.conf", "server.pem", "server-key.pem"] {
            std::fs::write(certs.file(name), utf_16(&read(name))).unwrap();
        }
    });
    User::of(&secured.node.rpc).with_certificate(&secured.certs, "root-client").must("topic list");
}

#[test]
fn a_pem_file_works_or_is_refused_with_the_cause() {
    let secured = Secured::start(|_| {});
    let user = User::of(&secured.node.rpc).with_certificate(&secured.certs, "root-client");
    user.must("certs init old");
    let read = |name| std::fs::read_to_string(secured.certs.file(name)).unwrap();
    let ca = read("ca.pem");
    for appended in [format!("\n\u{feff}{ca}"), ca.clone(), format!("\n  {}", ca.replace('\n', "\n  "))] {
        user.write("f", format!("{}{appended}", user.read("old/ca.pem").trim_end()));
        user.must("topic list --tls-ca f");
    }

    let encrypted = read("root-client-key.pem").replace("PRIVATE", "ENCRYPTED PRIVATE");
    for (flag, content, cause) in [
        ("--tls-key", encrypted.into_bytes(), "the key is encrypted"),
        ("--tls-cert", b"\x30\x82\x03\xfe\x02\x01\x03".to_vec(), "PKCS#12"),
        ("--tls-cert", format!("{ca}{}", read("root-client.pem")).into_bytes(), "wrong order"),
    ] {
        user.write("f", content);
        user.fails(&format!("topic list {flag} f"), 2, cause);
    }
}

#[test]
fn a_setting_has_its_evident_meaning_or_is_refused() {
    const PRINT: &str = "agent --config-file a.yaml --print-config";
    let user = User::of("").with("HOME", "/home/ann");
    user.write("a.yaml", utf_16("data-dir: ~/seedlog\n"));
    assert!(user.must(PRINT).contains("/home/ann/seedlog"));
    // Version 0.2 has kept its data in a directory of this name.
    std::fs::create_dir_all(user.path("~/seedlog")).unwrap();
    assert!(!user.must(PRINT).contains("/home/ann"));

    for (content, cause) in [
        (&b"data-dir: ${HOME}/seedlog"[..], "variables are not expanded"),
        (b"advertise-host: localhost:8400", "without a scheme or a port"),
        (b"node-name: m\xfcller", "save the file as UTF-8"),
        (&vec![b'#'; 2 << 20], "more than 1048576 bytes"),
    ] {
        user.write("a.yaml", content);
        user.fails(PRINT, 2, cause);
    }
}

#[test]
fn kafka_s_settings_for_retention_ask_like_their_flags() {
    let node = Node::start_with(&[]);
    let user = User::of(&format!("PLAINTEXT://{}", node.rpc));
    user.must("produce -m a");
    user.fails("topic set default --config retention.ms=1000", 2, "the records older than 1s");
    let age_after =
        |change: &str| user.json(&format!("topic set default {change}"))["retention"]["age_ms_max"].as_u64();
    assert_eq!(age_after("--config retention.ms=604800000"), Some(604_800_000));
    assert_eq!(age_after("--max-age -1"), None);
}

#[test]
fn a_hint_survives_a_shell_and_an_error_echoes_neither_control_characters_nor_much_text() {
    let user = User::of("localhost");
    let stderr = |line: &str, argument: &str| text(&user.command(line).arg(argument).output().unwrap().stderr);
    assert!(stderr("produce", "costs $5").contains("seedlog produce -m 'costs $5'"));
    let echoed = stderr("consume --from", "\x1b[2J\n");
    assert!(echoed.contains(r"\u{1b}[2J\n"), "{echoed}");
    assert!(stderr("consume --from", &"x".repeat(100_000)).len() < 5000);
    user.write("a.toml", "x".repeat(500_000));
    assert!(stderr("agent --config-file", "a.toml").len() < 10_000);
}
