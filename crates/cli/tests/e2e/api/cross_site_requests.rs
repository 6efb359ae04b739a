//! Requests that a browser sends for a web page of another site: the node refuses them. `server/src/http/hosts.rs` has
//! the tests of all forms of the two headers.

use crate::fixtures::node::{HttpResponse, Node, run, text};

/// Asks the node to trim the first record, with these headers.
fn trim(node: &Node, headers: &str) -> HttpResponse {
    let body = r#"{"first_offset":1}"#;
    let length = body.len();
    let request = format!(
        "POST /v1/topics/default/trim HTTP/1.1\r\n{headers}Content-Length: {length}\r\nConnection: close\r\n\r\n{body}"
    );
    node.http(request.as_bytes())
}

#[test]
fn a_page_of_another_site_cannot_trim_the_log() {
    let node = Node::start_with(&[]);
    for _ in 0..2 {
        assert_eq!(node.curl("POST", "/", r#"{"record":{"value":"aGk="}}"#).status, 200);
    }
    for (headers, reason, given) in [
        ("Host: localhost:8080\r\nOrigin: https://evil.example\r\n", "FOREIGN_ORIGIN", "https://evil.example"),
        ("Host: localhost:8080\r\nOrigin: null\r\n", "FOREIGN_ORIGIN", "null"),
        // The name of the page now resolves to 127.0.0.1, so the browser takes the node for the page's own site.
        ("Host: evil.example:8080\r\nOrigin: http://evil.example:8080\r\n", "FOREIGN_HOST", "evil.example:8080"),
    ] {
        let refused = trim(&node, headers);
        assert_eq!((refused.status, &refused.error()["reason"]), (403, &reason.into()), "{refused:?}");
        assert!(refused.error()["message"].as_str().unwrap().contains(given), "{refused:?}");
    }
    assert_eq!(node.curl("GET", "/", r#"{"offset":0}"#).status, 200, "nothing was trimmed");
    assert_eq!(
        trim(&node, "Host: localhost:8080\r\nOrigin: http://localhost:8080\r\n").status,
        200,
        "the node's own page"
    );
    assert_eq!(node.curl("GET", "/", r#"{"offset":0}"#).status, 404);
    assert_eq!(node.http(b"GET /livez HTTP/1.0\r\n\r\n").status, 200, "a health check without a host");
}

#[test]
fn beyond_loopback_a_node_has_addresses_and_the_names_that_it_was_given() {
    let dir = tempfile::tempdir().unwrap();
    let name = ["--node-name", "a", "--bootstrap-expect", "a", "--data-dir", dir.path().to_str().unwrap()];
    let open =
        ["--http-addr", "0.0.0.0:0", "--insecure", "--advertise-host", "localhost", "--http-hosts", "log.example"];
    let node = Node::agent(&[&name[..], &open].concat(), &[]);
    let status = |path, host| node.http(format!("GET {path} HTTP/1.0\r\nHost: {host}\r\n\r\n").as_bytes()).status;
    for host in ["log.example:8080", "10.0.0.7:8080", "localhost"] {
        assert_eq!(status("/v1/topics", host), 200, "{host}");
    }
    for (path, wanted) in [("/v1/topics", 403), ("/metrics", 403), ("/", 403), ("/livez", 200), ("/readyz", 200)] {
        assert_eq!(status(path, "other.example"), wanted, "{path}");
    }
}

#[test]
fn dev_listens_beyond_loopback_only_when_told_that_this_is_insecure() {
    for nodes in ["1", "3"] {
        let refused = run(&["dev", "--nodes", nodes, "--rpc-port", "0", "--http-addr", "0.0.0.0:8080"], b"");
        let said = text(&refused.stderr);
        assert_eq!(refused.status.code(), Some(2), "{said}");
        assert!(said.contains("HTTP would listen on 0.0.0.0:8080") && said.contains("--insecure"), "{said}");
    }
    let node = Node::start_with(&["--http-addr", "0.0.0.0:0", "--insecure"]);
    assert_eq!(node.curl("POST", "/", r#"{"record":{"value":"aGk="}}"#).status, 200);
}
