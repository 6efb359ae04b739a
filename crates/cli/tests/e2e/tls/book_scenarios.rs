//! The scenarios of the book's server test, at each node of a cluster.

use crate::fixtures::cluster::Cluster;
use crate::fixtures::requests::{consume, produce};
use crate::fixtures::tls::{Certs, Secured};
use seedlog_api::v1::log_client::LogClient;
use seedlog_client::Dialer;
use seedlog_client::tls::{ClientFiles, ClientTls};
use tonic::{Code, Request};

#[tokio::test]
async fn root_produces_and_consumes_and_nobody_else_does() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(&["--tls", "--data-dir", dir.path().to_str().unwrap()]);
    let certs = Certs { dir: dir.path().join("certs") };
    for number in 0..3 {
        let addr = cluster.text(number, "rpc_addr");
        let mut root = LogClient::new(certs.dialer("root-client").channel(addr).unwrap());
        let first = root.produce(produce("hello world")).await.unwrap().into_inner().offset;
        let read = root.consume(consume(first)).await.unwrap().into_inner().record.unwrap();
        assert_eq!((&read.value[..], read.offset), (&b"hello world"[..], first));

        let values = ["first message", "second message"];
        let requests = tokio_stream::iter(values.map(produce));
        let mut produced = root.produce_stream(Request::new(requests)).await.unwrap().into_inner();
        let mut consumed = root.consume_stream(consume(first + 1)).await.unwrap().into_inner();
        for (offset, value) in (first + 1..).zip(values) {
            assert_eq!(produced.message().await.unwrap().unwrap().offset, offset);
            let read = consumed.message().await.unwrap().unwrap().record.unwrap();
            assert_eq!((&read.value[..], read.offset), (value.as_bytes(), offset));
        }

        let past_the_end = root.consume(consume(first + 3)).await.unwrap_err();
        assert_eq!(past_the_end.code(), Code::OutOfRange, "{past_the_end:?}");

        let mut nobody = LogClient::new(certs.dialer("nobody-client").channel(addr).unwrap());
        let refused = [
            nobody.produce(produce("hello world")).await.map(drop).unwrap_err(),
            nobody.consume(consume(first)).await.map(drop).unwrap_err(),
        ];
        for (refused, action) in refused.iter().zip(["produce", "consume"]) {
            assert_eq!(refused.code(), Code::PermissionDenied, "{refused:?}");
            let what = "does not allow \"nobody\" the action";
            let object = "on any topic";
            assert!([what, action, object].iter().all(|part| refused.message().contains(part)), "{refused:?}");
        }

        // These nodes accept passwords, so the handshake needs no certificate.
        let without = ClientTls::load(ClientFiles { ca: certs.file("ca.pem"), own: None }).unwrap();
        let mut without = LogClient::new(Dialer::with_tls(without).channel(addr).unwrap());
        let refused = without.consume(consume(first)).await.unwrap_err();
        assert_eq!(refused.code(), Code::Unauthenticated, "{refused:?}");
    }
}

#[tokio::test]
async fn a_call_that_is_refused_before_its_request_is_read_is_counted() {
    let Secured { node, certs, .. } = &Secured::start(|_| {});
    let mut nobody = LogClient::new(certs.dialer("nobody-client").channel(&node.rpc).unwrap());
    assert_eq!(nobody.produce(produce("a")).await.unwrap_err().code(), Code::PermissionDenied);
    let metrics = node.curl("GET", "/metrics", "").body;
    assert!(metrics.contains(r#"{method="Produce",code="PERMISSION_DENIED"} 1"#), "{metrics}");
}
