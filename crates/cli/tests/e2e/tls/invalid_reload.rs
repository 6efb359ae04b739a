//! A node keeps using its previous files if the changed ones are invalid, and says so.

use crate::fixtures::node::{SOON, run, text};
use crate::fixtures::tls::{Certs, Secured};
use crate::fixtures::wait::within;

fn give_the_server_a_client_certificate(certs: &Certs) {
    for ending in [".pem", "-key.pem"] {
        std::fs::copy(certs.file(&format!("root-client{ending}")), certs.file(&format!("server{ending}"))).unwrap();
    }
}

/// A renewal would keep the purpose of the old certificate.
fn issue_a_new_server_certificate(certs: &Certs) {
    std::fs::remove_file(certs.file("server.pem")).unwrap();
    certs.issue("server", &["--node", "--host", "127.0.0.1"]);
}

#[test]
fn a_node_keeps_its_files_if_the_new_ones_are_unfit_and_the_doctor_names_them() {
    let Secured { node, certs, .. } = &Secured::start(|_| {});
    let client = [certs.trust(), certs.show("root-client")].concat();
    let args: Vec<&str> =
        ["doctor", "--addr", &node.rpc].into_iter().chain(client.iter().map(|flag| &**flag)).collect();
    // Each run of the doctor opens a new connection.
    let rejects = |wanted: &[&str]| {
        within(SOON, || {
            let report = text(&run(&args, b"").stdout);
            let lines: Vec<_> = report.lines().filter(|line| line.contains("rejected a changed file")).collect();
            let is_named = |file: &&str| lines.iter().any(|line| line.contains(file));
            (lines.len() == wanted.len() && wanted.iter().all(is_named)).then_some(())
        })
    };
    give_the_server_a_client_certificate(certs);
    std::fs::write(certs.file("policy.csv"), "p, root\n").unwrap();
    std::fs::write(certs.file("gossip.key"), "no key\n").unwrap();
    rejects(&["server.pem", "policy.csv", "gossip.key"]);
    certs.allow(&[("root", "admin"), ("server", "peer")]);
    issue_a_new_server_certificate(certs);
    rejects(&["gossip.key"]);
    certs.issue("server", &["--cn", "no-peer"]);
    rejects(&["\"no-peer\" the action peer", "gossip.key"]);
    certs.issue("server", &["--cn", "server"]);
    rejects(&["gossip.key"]);
    let ca = std::fs::read(certs.file("ca.pem")).unwrap();
    let other = Certs::init(certs.file("other"));
    std::fs::copy(other.file("ca.pem"), certs.file("ca.pem")).unwrap();
    within(SOON, || node.stderr().contains("ca.pem cannot be used: it lacks the CA of").then_some(()));
    std::fs::write(certs.file("ca.pem"), ca).unwrap();
    rejects(&["gossip.key"]);
    certs.issue("server", &["--host", "elsewhere.example.org"]);
    rejects(&["server.pem", "gossip.key"]);
}

#[test]
fn a_certificate_that_is_expired_at_the_start_is_logged() {
    let Secured { node, certs, .. } = &Secured::start(|certs: &Certs| {
        certs.issue("server", &["--valid-for", "1s"]);
        let shown = || text(&run(&["certs", "show", certs.file("server.pem").to_str().unwrap()], b"").stdout);
        within(SOON, || shown().contains("EXPIRED").then_some(()));
    });
    within(SOON, || node.stderr().contains("the server certificate expired at").then_some(()));
    within(SOON, || node.curl("GET", "/readyz", "").body.contains("CERTIFICATE_EXPIRED").then_some(()));
    let doctor = ["doctor", "--addr", &node.rpc, "--tls-ca", &certs.file("ca.pem").display().to_string()];
    within(SOON, || text(&run(&doctor, b"").stdout).contains("renew the node's certificate").then_some(()));
}

#[test]
fn a_node_that_starts_with_the_certificate_of_a_client_is_not_ready_until_it_gets_another() {
    let Secured { node, certs, .. } = &Secured::start(give_the_server_a_client_certificate);
    within(SOON, || node.stderr().contains("the server certificate is not for servers").then_some(()));
    within(SOON, || node.curl("GET", "/readyz", "").body.contains("CERTIFICATE_UNUSABLE").then_some(()));
    issue_a_new_server_certificate(certs);
    within(SOON, || (node.curl("GET", "/readyz", "").status == 200).then_some(()));
}

#[test]
fn a_node_that_starts_with_the_certificate_of_a_ca_or_without_hosts_is_not_ready() {
    let authority = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    for (hosts, is_ca, fault) in
        [(vec!["127.0.0.1".to_owned()], authority, "is a CA certificate"), (vec![], rcgen::IsCa::NoCa, "names no host")]
    {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut params = rcgen::CertificateParams::new(hosts).unwrap();
        params.is_ca = is_ca;
        let Secured { node, .. } = &Secured::start(|certs: &Certs| {
            std::fs::write(certs.file("server.pem"), params.self_signed(&key).unwrap().pem()).unwrap();
            std::fs::write(certs.file("server-key.pem"), key.serialize_pem()).unwrap();
        });
        within(SOON, || node.stderr().contains(&format!("the server certificate {fault}")).then_some(()));
        within(SOON, || node.curl("GET", "/readyz", "").body.contains("CERTIFICATE_UNUSABLE").then_some(()));
    }
}
