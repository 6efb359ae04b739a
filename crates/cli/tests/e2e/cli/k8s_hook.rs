//! `seedlog k8s-hook` with the requests of Metacontroller. `k8s_hook.json` has the form that its documentation gives,
//! with the StatefulSet of deploy/seedlog.

use crate::fixtures::memory::sample;
use crate::fixtures::node::{HttpResponse, SOON, seedlog, text};
use serde_json::{Value, json};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Child, ChildStderr, Command, Stdio};
use std::time::Duration;

/// A running `seedlog k8s-hook`.
struct Hook {
    child: Child,
    /// Stays open, so that the hook can log.
    _stderr: BufReader<ChildStderr>,
    addr: String,
}

impl Hook {
    fn start() -> Hook {
        let mut command = seedlog(&["k8s-hook", "--listen", "127.0.0.1:0", "--log", "info"]);
        let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        let mut stderr = BufReader::new(child.stderr.take().unwrap());
        stderr.read_line(&mut line).unwrap();
        let addr = line.trim_end().rsplit(' ').next().unwrap().to_owned();
        Hook { child, _stderr: stderr, addr }
    }

    fn post(&self, path: &str, body: &str) -> HttpResponse {
        let mut socket = TcpStream::connect(&self.addr).unwrap();
        socket.set_read_timeout(Some(SOON)).unwrap();
        let length = body.len();
        let head =
            format!("POST {path} HTTP/1.1\r\nHost: hook\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n");
        socket.write_all((head + body).as_bytes()).unwrap();
        HttpResponse::read(&mut socket)
    }

    /// Does what Metacontroller does: sends the request, and replaces its services with those in the response.
    fn apply(&self, path: &str, request: &mut Value) -> Value {
        let answer = self.post(path, &request.to_string());
        assert_eq!(answer.status, 200, "{answer:?}");
        let answer: Value = serde_json::from_str(&answer.body).unwrap();
        let services = answer["attachments"].as_array().unwrap().iter();
        let by_name =
            services.map(|service| (service["metadata"]["name"].as_str().unwrap().to_owned(), service.clone()));
        request["attachments"] = json!({ "Service.v1": by_name.collect::<serde_json::Map<_, _>>() });
        answer
    }
}

impl Drop for Hook {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn names(request: &Value) -> Vec<&String> {
    request["attachments"]["Service.v1"].as_object().unwrap().keys().collect()
}

#[test]
fn the_services_follow_the_number_of_pods_until_the_end() {
    let hook = Hook::start();
    let mut request: Value = serde_json::from_str(include_str!("k8s_hook.json")).unwrap();
    for pods in [3, 5, 2] {
        request["object"]["spec"]["replicas"] = json!(pods);
        hook.apply("/sync", &mut request);
        let wanted: Vec<String> = (0..pods).map(|pod| format!("log-seedlog-{pod}")).collect();
        assert_eq!(names(&request), Vec::from_iter(&wanted));
    }
    let second = &request["attachments"]["Service.v1"]["log-seedlog-1"];
    assert_eq!(second["spec"]["type"], "LoadBalancer");
    assert_eq!(second["spec"]["selector"], json!({ "statefulset.kubernetes.io/pod-name": "log-seedlog-1" }));
    let hostname = &second["metadata"]["annotations"]["external-dns.alpha.kubernetes.io/hostname"];
    assert_eq!(hostname, "log-seedlog-1.log.example.org");
    request["finalizing"] = json!(true);
    assert_eq!(hook.apply("/finalize", &mut request)["finalized"], false, "two services are left");
    assert_eq!(hook.apply("/finalize", &mut request)["finalized"], true);
}

#[test]
fn a_wrong_request_is_refused_and_a_signal_ends_the_hook() {
    let mut hook = Hook::start();
    for (body, why) in [("", "the request is not JSON"), ("{}", "the request has no object.metadata.name")] {
        let answer = hook.post("/sync", body);
        assert_eq!(answer.status, 400);
        assert!(answer.body.contains(why), "{answer:?}");
    }
    assert_eq!(hook.post("/other", "{}").status, 404);
    assert!(Command::new("kill").arg(hook.child.id().to_string()).status().unwrap().success());
    assert_eq!(hook.child.wait().unwrap().code(), Some(0));
    let taken = seedlog(&["k8s-hook", "--listen", "nowhere"]).output().unwrap();
    assert_eq!(taken.status.code(), Some(1));
    assert!(text(&taken.stderr).contains("cannot listen on nowhere"), "{}", text(&taken.stderr));
}

#[test]
fn idle_connections_and_long_heads_are_closed_and_delay_nobody() {
    let hook = Hook::start();
    let sent = |bytes: &str| {
        let mut socket = TcpStream::connect(&hook.addr).unwrap();
        // The hook closes every connection after twice this time.
        socket.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
        socket.write_all(bytes.as_bytes()).unwrap();
        socket
    };
    let mut idle: Vec<_> = (0..40).map(|_| sent("")).collect();
    assert_eq!(HttpResponse::read(&mut sent("GET /livez HTTP/1.1\r\nHost: hook\r\n\r\n")).status, 200);
    for oldest in &mut idle[..25] {
        assert_eq!(oldest.read(&mut [0]).unwrap(), 0);
    }
    let unfinished = format!("{:a<16384}", "GET /livez HTTP/1.1\r\nx: ");
    assert_eq!(HttpResponse::read(&mut sent(&unfinished)).status, 431);
}

#[test]
fn a_body_takes_no_more_memory_in_tiny_chunks_and_has_a_limit() {
    let hook = Hook::start();
    let before_mib = sample(hook.child.id()).peak;
    let mut socket = TcpStream::connect(&hook.addr).unwrap();
    socket.set_read_timeout(Some(SOON)).unwrap();
    // Each chunk has one byte of the body. The hook reads the spaces after its size, but need not keep them.
    let chunks = format!("1{: <1000}\r\nx\r\n", "").repeat(50_000);
    let head = "POST /sync HTTP/1.1\r\nHost: hook\r\nTransfer-Encoding: chunked\r\n\r\n";
    // A slow hook may close the connection at its deadline.
    let _ = socket.write_all(format!("{head}{chunks}0\r\n\r\n").as_bytes());
    let _ = socket.read_to_end(&mut Vec::new());
    let grown_mib = sample(hook.child.id()).peak - before_mib;
    assert!(grown_mib < 10.0, "{grown_mib} MiB");

    let refused = hook.post("/sync", &" ".repeat((8 << 20) + 1));
    assert_eq!((refused.status, refused.body.trim()), (413, "the body has more than 8388608 bytes"));
}
