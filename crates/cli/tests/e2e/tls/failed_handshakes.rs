//! A failed connection says which side refused and why, and the node counts it.

use crate::fixtures::doctor::{Places, refs};
use crate::fixtures::metrics::Metrics;
use crate::fixtures::node::{HttpResponse, Node, SOON, run, text};
use crate::fixtures::tls::{Certs, Secured};
use crate::fixtures::wait::within;
use std::io::Write as _;
use std::net::TcpStream;

/// What `seedlog consume` says when it fails.
fn said(addr: &str, flags: &[String]) -> String {
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    let output = run(&[&["consume", "--addr", addr], &flags[..]].concat(), b"");
    assert_ne!(output.status.code(), Some(2), "{}", text(&output.stderr));
    text(&output.stderr)
}

#[test]
fn each_side_says_what_it_refuses_and_the_node_counts_it() {
    let dir = tempfile::tempdir().unwrap();
    let places = Places::new();
    let certs = &places.certs;
    certs.issue("old", &["--valid-for", "1s"]);
    certs.allow(&[("root", "consume"), ("old", "consume")]);
    // Unlike `seedlog dev`, this node accepts no passwords, so it requires a certificate.
    let node = Node::agent(&refs(&places.flags(1, "server")), &[]);
    // This CA has the same name.
    let other = Certs::init(dir.path().join("other"));
    let unknown_ca = "the server refused this client: the certificate is signed by a CA that it does not trust";
    for (addr, flags, wanted) in [
        (&node.rpc, [other.trust(), certs.show("root-client")], "the server's certificate is signed by an unknown CA"),
        (&node.rpc, [certs.trust(), other.show("root-client")], unknown_ca),
        (&node.rpc, [certs.trust(), vec![]], "the server refused this client: it requires a client certificate"),
        (&node.rpc, [vec![], vec![]], "see --tls-ca, --tls-cert and --tls-key"),
        (&node.http, [certs.trust(), certs.show("root-client")], "the server does not speak TLS at this port"),
    ] {
        let said = said(addr, &flags.concat());
        assert!(said.contains(addr) && said.contains(wanted), "{wanted:?} is not in {said}");
    }
    within(SOON, || {
        let said = said(&node.rpc, &[certs.trust(), certs.show("old")].concat());
        said.contains("the server refused this client: the certificate expired at 20").then_some(())
    });
    let mut socket = TcpStream::connect(&node.rpc).unwrap();
    socket.write_all(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
    let answer = HttpResponse::read(&mut socket);
    assert_eq!((answer.status, &*answer.body), (400, "This port speaks TLS. Use https://.\n"));

    // The client may have its answer a moment before the node counts.
    let wanted = [("no_certificate", 1.0), ("bad_certificate", 2.0), ("plaintext", 2.0), ("other", 1.0)];
    within(SOON, || {
        let metrics = Metrics::of(&node.http)?;
        let count = |reason: &str| metrics.get(&format!("failed_handshakes_total{{reason=\"{reason}\"}}"));
        wanted.iter().all(|(reason, least)| count(reason) >= *least).then_some(())
    });
}

#[test]
fn a_certificate_for_other_names_is_refused_with_its_names() {
    let Secured { node, certs, .. } =
        &Secured::start(|certs| certs.issue("server", &["--host", "node-1.example.org,10.0.0.9"]));
    let said = said(&node.rpc, &[certs.trust(), certs.show("root-client")].concat());
    let wanted = "the server's certificate is not valid for 127.0.0.1; its names: node-1.example.org, 10.0.0.9";
    assert!(said.contains(wanted), "{said}");
}

#[test]
fn an_expired_certificate_of_a_server_is_refused_with_its_last_moment() {
    let Secured { node, certs, .. } =
        &Secured::start(|certs| certs.issue("server", &["--host", "127.0.0.1", "--valid-for", "1s"]));
    within(SOON, || {
        let said = said(&node.rpc, &[certs.trust(), certs.show("root-client")].concat());
        said.contains("the server's certificate expired at 20").then_some(())
    });
}
