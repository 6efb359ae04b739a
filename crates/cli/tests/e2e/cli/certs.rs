//! `seedlog certs`: the files work with other programs, are protected, and are never lost by accident.

use crate::fixtures::node::{must, run, seedlog, text};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use seedlog_auth::{Acl, Action, Identity};
use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

/// Runs `seedlog certs` in `dir`.
fn certs(dir: &Path, args: &[&str]) -> std::process::Output {
    seedlog(&["certs"]).args(args).current_dir(dir).output().unwrap()
}

fn must_certs(dir: &Path, args: &[&str]) -> String {
    let output = certs(dir, args);
    assert!(output.status.success(), "{args:?}: {}", text(&output.stderr));
    text(&output.stdout)
}

fn refused(dir: &Path, args: &[&str], exit_code: i32, wanted: &[&str]) {
    let output = certs(dir, args);
    let stderr = text(&output.stderr);
    assert_eq!(output.status.code(), Some(exit_code), "{args:?}: {stderr}");
    for part in wanted {
        assert!(stderr.contains(part), "{args:?}: {part:?} is not in {stderr}");
    }
}

fn files(dir: &Path) -> BTreeMap<String, (u32, Vec<u8>)> {
    let entries = std::fs::read_dir(dir).unwrap().map(Result::unwrap);
    let file = |entry: std::fs::DirEntry| {
        let mode = entry.metadata().unwrap().permissions().mode() & 0o777;
        (entry.file_name().into_string().unwrap(), (mode, std::fs::read(entry.path()).unwrap()))
    };
    entries.map(file).collect()
}

fn shown(dir: &Path, file: &str) -> serde_json::Value {
    let mut all: serde_json::Value =
        serde_json::from_str(&must_certs(dir, &["show", file, "--output", "json"])).unwrap();
    all[0].take()
}

#[test]
fn init_creates_the_files_of_the_book_and_only_the_owner_reads_the_keys() {
    let dir = tempfile::tempdir().unwrap();
    let listed = must_certs(dir.path(), &["init", "certs"]);
    let files = files(&dir.path().join("certs"));
    for (name, (mode, _)) in &files {
        let secret = name.contains("key");
        assert_eq!(*mode, if secret { 0o600 } else { 0o644 }, "{name}");
        assert!(listed.contains(&format!("certs/{name}\n")), "{name} is not in {listed}");
    }
    let names: Vec<&str> = files.keys().map(String::as_str).collect();
    let wanted = [
        "ca-key.pem",
        "ca.pem",
        "gossip.key",
        "model.conf",
        "nobody-client-key.pem",
        "nobody-client.pem",
        "policy.csv",
        "root-client-key.pem",
        "root-client.pem",
        "server-key.pem",
        "server.pem",
    ];
    assert_eq!(names, wanted);
    // The policy knows the certificates.
    let file = |name: &str| text(&files[name].1);
    let acl = Acl::new(&file("model.conf"), &file("policy.csv")).unwrap();
    let allowed = |certificate: &str| {
        let identity = shown(dir.path(), &format!("certs/{certificate}"))["identity"].as_str().unwrap().to_owned();
        Action::ALL.map(|action| acl.allows(&Identity::new(&identity), action, ""))
    };
    assert_eq!(allowed("root-client.pem"), [true, true, true, false]);
    assert_eq!(allowed("nobody-client.pem"), [false; 4]);
    assert_eq!(allowed("server.pem"), [false, false, false, true]);
}

#[test]
fn openssl_accepts_the_certificates_for_their_purpose_and_their_names_only() {
    if Command::new("openssl").arg("version").output().is_err() {
        eprintln!("openssl is not installed; other tests check the certificates with rustls");
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    must_certs(dir.path(), &["init", "certs", "--host", "*.seedlog.svc,10.0.0.7"]);
    must_certs(dir.path(), &["issue", "certs", "web", "--spiffe-id", "spiffe://example.org/web"]);
    let verify = |purpose: &str, name: [&str; 2], file: &str| {
        let mut openssl = Command::new("openssl");
        openssl.args(["verify", "-x509_strict", "-CAfile", "certs/ca.pem", "-purpose", purpose]);
        openssl.args(name.iter().filter(|part| !part.is_empty())).arg(format!("certs/{file}"));
        openssl.current_dir(dir.path()).output().unwrap().status.success()
    };
    let any = ["", ""];
    for name in [["-verify_hostname", "localhost"], ["-verify_hostname", "a.seedlog.svc"], ["-verify_ip", "10.0.0.7"]] {
        assert!(verify("sslserver", name, "server.pem"), "{name:?}");
    }
    for name in [["-verify_hostname", "a.b.seedlog.svc"], ["-verify_hostname", "other"], ["-verify_ip", "10.0.0.8"]] {
        assert!(!verify("sslserver", name, "server.pem"), "{name:?}");
    }
    assert!(verify("sslclient", any, "server.pem"), "nodes call each other");
    for client in ["root-client.pem", "nobody-client.pem", "web.pem"] {
        assert!(verify("sslclient", any, client) && !verify("sslserver", any, client), "{client}");
    }
    let mut openssl = Command::new("openssl");
    openssl.args(["x509", "-noout", "-text", "-in", "certs/web.pem"]).current_dir(dir.path());
    let described = text(&openssl.output().unwrap().stdout);
    assert!(
        described.contains("ASN1 OID: prime256v1") && described.contains("URI:spiffe://example.org/web"),
        "{described}"
    );
}

#[test]
fn nothing_is_overwritten_without_force() {
    let dir = tempfile::tempdir().unwrap();
    must_certs(dir.path(), &["init", "certs"]);
    must_certs(dir.path(), &["issue", "certs", "web"]);
    let certs = dir.path().join("certs");
    let before = files(&certs);
    refused(
        dir.path(),
        &["init", "certs"],
        1,
        &["certs/ca.pem already exists; nothing was written", "--force deletes"],
    );
    refused(dir.path(), &["issue", "certs", "web"], 1, &["certs/web.pem already exists", "--force"]);
    std::fs::remove_file(certs.join("web.pem")).unwrap();
    refused(dir.path(), &["issue", "certs", "web"], 1, &["certs/web-key.pem already exists"]);
    assert!(!certs.join("web.pem").exists());
    std::fs::set_permissions(certs.join("web-key.pem"), std::fs::Permissions::from_mode(0o644)).unwrap();
    must_certs(dir.path(), &["issue", "certs", "web", "--force"]);
    let after = files(&certs);
    assert_eq!(after["web-key.pem"].0, 0o600, "a new key does not inherit the permissions of the old file");
    assert!(after["web-key.pem"].1 != before["web-key.pem"].1 && after["ca.pem"] == before["ca.pem"]);
    let replaced = self::certs(dir.path(), &["init", "certs", "--force"]);
    assert!(
        replaced.status.success() && text(&replaced.stderr).contains("renew every other certificate"),
        "{replaced:?}"
    );
    assert_ne!(files(&certs)["ca.pem"], before["ca.pem"]);
}

#[test]
fn show_prints_whom_a_certificate_is_for_who_signed_it_and_when_it_expires() {
    let dir = tempfile::tempdir().unwrap();
    must_certs(dir.path(), &["init", "."]);
    must_certs(
        dir.path(),
        &["issue", ".", "node-2", "--node", "--host", "node-2.example.org,::1", "--valid-for", "1s"],
    );
    let node = shown(dir.path(), "node-2.pem");
    assert_eq!((&node["subject"], &node["issuer"]), (&"CN=server".into(), &"CN=seedlog CA".into()));
    assert_eq!(
        (&node["names"], &node["identity"]),
        (&serde_json::json!(["node-2.example.org", "::1"]), &"server".into())
    );
    while !shown(dir.path(), "node-2.pem")["expired"].as_bool().unwrap() {}
    let text = must_certs(dir.path(), &["show", "ca.pem", "ca-key.pem", "node-2.pem"]);
    assert!(text.contains("  EXPIRED\n") && text.contains("subject   CN=seedlog CA"), "{text}");
    assert!(!text.contains("PRIVATE"), "{text}");
}

#[test]
fn each_error_names_the_file_or_the_value() {
    let dir = tempfile::tempdir().unwrap();
    let at = dir.path();
    refused(at, &["issue", "certs", "web"], 1, &["cannot read certs/ca-key.pem: No such file"]);
    refused(at, &["show", "certs/ca.pem"], 1, &["cannot read certs/ca.pem: No such file"]);
    must_certs(at, &["init", "certs"]);
    must_certs(at, &["init", "other"]);
    std::fs::write(at.join("file"), "no certificate").unwrap();
    refused(at, &["show", "file"], 1, &["file: it has no certificate"]);
    refused(at, &["show", "certs/server-key.pem"], 1, &["only keys"]);
    refused(at, &["init", "file"], 1, &["cannot create the directory file"]);
    refused(at, &["issue", "certs", "../web"], 2, &["\"../web\" is not a valid file name in certs"]);
    refused(at, &["issue", "certs", "web", "--host", "web:8400"], 2, &["web:8400", "without a port"]);
    refused(at, &["issue", "certs", "web", "--spiffe-id", "web"], 2, &["spiffe://example.org/web"]);
    refused(at, &["issue", "certs", "web", "--valid-for", "9999d"], 2, &["--valid-for 9999d", "expires at 20"]);
    std::fs::copy(at.join("other/ca-key.pem"), at.join("certs/ca-key.pem")).unwrap();
    refused(at, &["issue", "certs", "web"], 1, &["certs/ca-key.pem: it is not the key of certs/ca.pem"]);
    std::fs::copy(at.join("other/server.pem"), at.join("other/ca.pem")).unwrap();
    refused(at, &["issue", "other", "web"], 1, &["other/ca.pem: it is not a CA certificate"]);
    assert!(!at.join("certs/web.pem").exists());
    assert_eq!(run(&["certs"], b"").status.code(), Some(2));
    assert!(text(&must(&["certs", "--help"], b"")).contains("Examples:"));
}

#[test]
fn issue_prints_the_identity_and_gives_that_of_a_node_only_on_request() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    must_certs(dir, &["init", "."]);
    for (line, identity) in [
        ("issue . webapp --host app.example.org", "webapp"),
        ("issue . web --spiffe-id spiffe://example.org/web", "spiffe://example.org/web"),
        ("issue . node-2 --node --host node-2.example.org", "server"),
        ("issue . node-2 --force", "server"),
    ] {
        let args: Vec<&str> = line.split(' ').collect();
        let printed = must_certs(dir, &args);
        assert_eq!(shown(dir, &format!("{}.pem", args[2]))["identity"], identity);
        assert!(printed.contains(&format!("\nidentity: {identity}")), "{printed}");
    }

    std::fs::remove_file(dir.join("server.pem")).unwrap();
    refused(dir, &["issue", ".", "server", "--force"], 2, &["the identity of the nodes: use --node"]);
    refused(dir, &["issue", ".", "user:ann"], 2, &["reserved for users"]);
}

#[test]
fn a_renewal_keeps_what_it_does_not_name() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    must_certs(dir, &["init", ".", "--host", "log.example.org", "--valid-for", "1d"]);
    must_certs(dir, &["issue", ".", "web", "--spiffe-id", "spiffe://example.org/web", "--valid-for", "2d"]);
    std::fs::write(dir.join("policy.csv"), "p, web, *, consume\n").unwrap();
    let names = ["server", "root-client", "web"];
    let shown = |name| shown(dir, &format!("{name}.pem"));
    let subjects = || names.map(shown).map(|one| ["subject", "names", "identity"].map(|field| one[field].clone()));
    let before = files(dir);
    let subjects_before = subjects();
    for name in ["ca", "CA", "ca-key", "server-key"] {
        refused(dir, &["issue", ".", name, "--force"], 2, &["reserved for the CA or for a key"]);
    }
    refused(dir, &["issue", ".", "root-client", "--force", "--host", "a"], 2, &["root-client.pem is for a client"]);
    assert!(files(dir) == before);

    for name in &names {
        must_certs(dir, &["issue", ".", name, "--force"]);
    }
    assert_eq!(subjects(), subjects_before);
    must_certs(dir, &["issue", ".", "later", "--valid-for", "3d"]);
    must_certs(dir, &["init", ".", "--force"]);
    assert_eq!(subjects(), subjects_before);
    assert!(["server", "web", "later"].map(|name| shown(name)["expires"].to_string()).is_sorted());
    for name in ["policy.csv", "gossip.key"] {
        assert_eq!(files(dir)[name], before[name], "{name}");
    }
    must_certs(dir, &["init", ".", "--force", "--host", "new.example.org"]);
    let hosts = shown("server")["names"].to_string();
    assert_eq!(["log.example.org", "new.example.org", "localhost"].map(|it| hosts.matches(it).count()), [1; 3]);
}

#[test]
fn a_renewal_needs_the_old_certificate_and_finds_its_authority_among_two() {
    let dir = tempfile::tempdir().unwrap();
    let at = dir.path();
    must_certs(at, &["init", "old"]);
    must_certs(at, &["init", "new"]);
    let both = ["old", "new"].map(|name| std::fs::read(at.join(name).join("ca.pem")).unwrap()).concat();
    std::fs::write(at.join("new/ca.pem"), both).unwrap();
    let with_bom = ["\u{feff}".into(), std::fs::read(at.join("new/server.pem")).unwrap()].concat();
    std::fs::write(at.join("new/server.pem"), with_bom).unwrap();
    must_certs(at, &["issue", "new", "server", "--force"]);
    std::fs::write(at.join("new/server.pem"), "").unwrap();
    refused(at, &["issue", "new", "server", "--force"], 1, &["new/server.pem has no certificate"]);
    std::fs::create_dir(at.join("new/web.pem")).unwrap();
    refused(at, &["issue", "new", "web", "--cn", "web", "--force"], 1, &["cannot read new/web.pem"]);
}

#[test]
fn an_authority_whose_name_repeats_an_attribute_signs_nothing() {
    // rcgen cannot repeat an attribute, so the test changes the type O (2.5.4.10) to OU (2.5.4.11) afterwards.
    let key = rcgen::KeyPair::generate().unwrap();
    let mut params = rcgen::CertificateParams::default();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    params.distinguished_name.push(rcgen::DnType::OrganizationName, "a");
    params.distinguished_name.push(rcgen::DnType::OrganizationalUnitName, "b");
    let mut der = params.self_signed(&key).unwrap().der().to_vec();
    while let Some(at) = der.windows(5).position(|bytes| bytes == [6, 3, 0x55, 4, 10]) {
        der[at + 4] = 11;
    }
    let dir = tempfile::tempdir().unwrap();
    let pem = format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", STANDARD.encode(der));
    std::fs::write(dir.path().join("ca.pem"), pem).unwrap();
    std::fs::write(dir.path().join("ca-key.pem"), key.serialize_pem()).unwrap();
    refused(dir.path(), &["issue", ".", "web"], 1, &["cannot sign for the CA", "OU=a, OU=b"]);
    assert_eq!(files(dir.path()).len(), 2);
}

#[test]
fn a_renewal_names_the_hosts_that_it_drops() {
    let dir = tempfile::tempdir().unwrap();
    let certs = dir.path().to_str().unwrap();
    must(&["certs", "init", certs, "--host", "a.example,b.example,10.0.0.1"], b"");
    let said = text(&run(&["certs", "issue", certs, "server", "--force", "--host", "b.example"], b"").stderr);
    assert!(said.contains("a.example") && said.contains("10.0.0.1") && !said.contains("b.example"), "{said}");
}
