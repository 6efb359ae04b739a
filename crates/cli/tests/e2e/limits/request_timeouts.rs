//! Requests that never end. The tests take as long as the deadline, so `ci/nightly` runs them.

use crate::fixtures::node::{Node, SOON, text};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

#[test]
#[ignore = "takes half a minute: ci/nightly runs it"]
fn a_connection_with_an_unfinished_request_is_closed_after_30_s() {
    let node = Node::start_with(&[]);
    let cases: [(&[u8], &str); 5] = [
        (b"", ""),
        (b"PRI", ""),
        (b"GET /livez HTTP/1.1\r\nHo", ""),
        (b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n", "HTTP/1.1 200 OK"),
        (
            b"POST /v1/topics/default/records HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n{",
            "HTTP/1.1 408 Request Timeout",
        ),
    ];
    // The first bytes tell gRPC from Kafka's protocol. gRPC begins with 24 bytes, and the node sends its settings at once.
    let grpc: [(&[u8], &str); 2] = [(b"", ""), (b"PRI * HTTP/2.0", "\0\0")];
    let cases = cases.map(|(sent, wanted)| (&node.http, sent, wanted)).into_iter();
    let cases = cases.chain(grpc.map(|(sent, wanted)| (&node.rpc, sent, wanted)));
    std::thread::scope(|scope| {
        for (address, sent, wanted) in cases {
            scope.spawn(move || {
                let mut socket = TcpStream::connect(address).unwrap();
                socket.set_read_timeout(Some(SOON)).unwrap();
                let started = Instant::now();
                socket.write_all(sent).unwrap();
                let mut answer = Vec::new();
                socket.read_to_end(&mut answer).unwrap();
                let answer = text(&answer);
                let sent = text(sent);
                assert!(answer.starts_with(wanted) && answer.is_empty() == wanted.is_empty(), "{sent:?}: {answer}");
                assert!(started.elapsed() >= Duration::from_secs(29), "{sent:?}: {:?}", started.elapsed());
            });
        }
    });
}
