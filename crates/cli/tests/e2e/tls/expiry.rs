//! What the metrics say about certificates.

use crate::fixtures::metrics::Metrics;
use crate::fixtures::node::SOON;
use crate::fixtures::tls::{Certs, Secured};
use crate::fixtures::wait::within;
use std::time::{SystemTime, UNIX_EPOCH};

const HOUR: f64 = 3600.0;

#[test]
fn the_metrics_tell_when_each_certificate_expires_and_that_a_broken_one_is_not_used() {
    let Secured { node, certs, .. } =
        &Secured::start(|certs: &Certs| certs.issue("server", &["--host", "127.0.0.1", "--valid-for", "2h"]));
    let metrics = || Metrics::of(&node.http).unwrap();
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs_f64();
    let hours = |file: &str| {
        (metrics().get(&format!("certificate_expiry_timestamp_seconds{{certificate=\"{file}\"}}")) - now) / HOUR
    };
    for file in ["server", "peer"] {
        assert!((1.9..2.1).contains(&hours(file)), "{file}: {}", hours(file));
    }
    for file in ["server_ca", "peer_ca"] {
        assert!(hours(file) > 24.0, "{file}: {}", hours(file));
    }
    assert_eq!(metrics().get("rejected_certificates_total"), 0.0);
    std::fs::write(certs.file("server.pem"), "no certificate").unwrap();
    within(SOON, || (metrics().get("rejected_certificates_total") > 0.0).then_some(()));
    assert!((1.9..2.1).contains(&hours("server")), "the old certificate stays in use");
    certs.issue("server", &["--node", "--host", "127.0.0.1", "--valid-for", "9h"]);
    within(SOON, || (hours("server") > 8.9 && hours("peer") > 8.9).then_some(()));
}

#[test]
fn a_certificate_without_the_nodes_own_host_is_replaced_only_by_one_that_keeps_a_name() {
    let hosts = |certs: &Certs, hosts, valid_for| certs.issue("server", &["--host", hosts, "--valid-for", valid_for]);
    let Secured { node, certs, .. } = &Secured::start(|certs: &Certs| hosts(certs, "a.example,b.example", "2h"));
    let metric = |name| Metrics::of(&node.http).unwrap().get(name);
    let expiry = || metric("certificate_expiry_timestamp_seconds{certificate=\"server\"}");
    let first = expiry();
    hosts(certs, "c.example", "5h");
    within(SOON, || (metric("rejected_certificates_total") > 0.0).then_some(()));
    assert_eq!(expiry(), first);
    hosts(certs, "b.example", "9h");
    within(SOON, || (expiry() > first + 6.0 * HOUR).then_some(()));
}
