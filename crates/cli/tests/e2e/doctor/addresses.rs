//! Findings about the addresses that nodes advertise to clients.

use crate::fixtures::doctor::{Places, doctor, found, refs};
use crate::fixtures::node::{Node, SOON, run, text};
use crate::fixtures::ports::free_ports;
use crate::fixtures::wait::within;
use serde_json::Value;
use tokio::net::{TcpListener, TcpStream};

/// The findings about addresses, each as "NODE REASON: WHAT; ADVICE". A busy machine may cause other findings.
fn findings(client: &[String]) -> Vec<String> {
    let output = run(&[&["doctor", "--output", "json"], &refs(client)[..]].concat(), b"");
    let answer: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output.stderr)));
    let shown = |finding: &Value| {
        let [node, reason, what, advice] =
            ["node", "reason", "what", "advice"].map(|field| finding[field].as_str().unwrap_or_default());
        let node = node.split(' ').next().unwrap();
        reason.starts_with("ADDRESS_").then(|| format!("{node} {reason}: {what}; {advice}"))
    };
    let mut found: Vec<String> = answer["findings"].as_array().unwrap().iter().filter_map(shown).collect();
    found.sort();
    found
}

#[test]
fn an_address_without_a_name_or_a_broker_or_of_another_cluster_is_found_and_the_advice_helps() {
    let dir = tempfile::tempdir().unwrap();
    let other = Node::start(&dir.path().join("other"));
    let (port, unused) = free_ports();
    let data = dir.path().join("data");
    let own = format!("127.0.0.1:{port}");
    let found_with = |addr: &str| {
        let flags = ["--data-dir", data.to_str().unwrap(), "--bootstrap", "--node-name", "a"];
        let addresses = ["--rpc-port", &port.to_string(), "--advertise-client-addr", addr];
        let _node = Node::agent(&[&flags[..], &addresses].concat(), &[]);
        findings(&["--addr".to_owned(), own.clone()])
    };
    for (addr, reason, fault) in [
        ("log.invalid:8400", "ADDRESS_UNREACHABLE", "this name does not resolve"),
        (&format!("127.0.0.1:{unused}"), "ADDRESS_UNREACHABLE", "no broker is reachable"),
        (&other.rpc, "ADDRESS_WRONG", "another cluster responds"),
    ] {
        let found = found_with(addr);
        let what = format!("a {reason}: Kafka clients at {own} are told to use {addr}, but {fault}");
        let advice = format!("start the node with `--advertise-client-addr {own}`");
        assert!(matches!(&found[..], [one] if one.starts_with(&what) && one.contains(&advice)), "{found:?}");
    }
    assert_eq!(found_with(&own), [""; 0]);
}

#[test]
fn swapped_addresses_are_found_with_tls_and_the_advice_has_the_right_list() {
    let places = Places::new();
    let [one, two, three] = [0, 10, 20].map(|more| format!("127.0.0.1:{}", places.port + more));
    let swapped = format!("--advertise-client-addr=node-1={one},node-2={three},node-3={two}");
    let start = |number| Node::agent(&[&refs(&places.flags(number, "server"))[..], &[&swapped]].concat(), &[]);
    let nodes = [1, 2, 3].map(start);
    places.wait_for_three_voters(&nodes[0]);
    // The command leaves a node out until it is ready.
    let found = within(SOON, || Some(findings(&places.client(&one))).filter(|found| found.len() == 2));
    let advice = format!("`--advertise-client-addr node-1={one},node-2={two},node-3={three}`");
    for (found, (node, other)) in found.iter().zip([("node-2", "node-3"), ("node-3", "node-2")]) {
        assert!(found.starts_with(&format!("{node} ADDRESS_WRONG")), "{found}");
        assert!(
            found.contains(&format!("another node responds there, {other} (")) && found.contains(&advice),
            "{found}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_that_passes_only_http_on_is_found() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = proxy.local_addr().unwrap().to_string();
    let behind = node.rpc.clone();
    tokio::spawn(async move {
        loop {
            let mut client = proxy.accept().await.unwrap().0;
            let mut first = [0];
            if client.peek(&mut first).await.is_ok() && first[0].is_ascii_alphabetic() {
                let mut server = TcpStream::connect(&behind).await.unwrap();
                tokio::spawn(async move { tokio::io::copy_bidirectional(&mut client, &mut server).await });
            }
        }
    });
    let no_kafka = found("", "NO_KAFKA");
    assert!(doctor(&["--addr", &address]).contains(&no_kafka));
    assert!(!doctor(&["--addr", &node.rpc]).contains(&no_kafka));
}
