//! The client against registries that misbehave. `ci/suites/schemas` has the tests with a real one.

use super::*;
use seedlog_runtime::blocking;
use serde_json::json;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;

/// A registry on loopback.
struct FakeRegistry {
    client: Arc<HttpRegistry>,
    /// The head of each request so far.
    requests: Arc<Mutex<Vec<String>>>,
}

impl FakeRegistry {
    /// `respond` returns the whole response for a path, or `None` to leave the connection open and silent.
    #[expect(clippy::disallowed_methods, reason = "the server must not depend on the runtime under test")]
    fn start(respond: impl Fn(&str) -> Option<String> + Send + 'static) -> FakeRegistry {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/api/", listener.local_addr().unwrap());
        let requests = Arc::new(Mutex::new(Vec::new()));
        let seen = requests.clone();
        std::thread::spawn(move || {
            let mut silent = Vec::new();
            for mut stream in listener.incoming().flatten() {
                let lines = BufReader::new(&stream).lines().map_while(Result::ok);
                let head = lines.take_while(|line| !line.is_empty()).collect::<Vec<_>>().join("\n");
                seen.lock().push(head.clone());
                match respond(head.split(' ').nth(1).unwrap_or_default()) {
                    Some(response) => drop(stream.write_all(response.as_bytes())),
                    None => silent.push(stream),
                }
            }
        });
        let settings = RegistrySettings { url, credentials: Some("reader:s3cret".to_owned()), ca_pem: None };
        FakeRegistry { client: Arc::new(HttpRegistry::new(&settings).unwrap()), requests }
    }

    async fn fetch(&self, id: u32) -> SchemaLookup {
        let client = self.client.clone();
        blocking(move || client.fetch(&name(id), None)).await
    }

    fn paths(&self) -> Vec<String> {
        self.requests.lock().iter().filter_map(|head| head.split(' ').nth(1)).map(str::to_owned).collect()
    }

    async fn error(&self, id: u32) -> String {
        self.fetch(id).await.err().expect("the lookup fails").to_string()
    }
}

fn name(id: u32) -> SchemaName {
    SchemaName { id, subject: "orders-value".to_owned() }
}

fn response(status: &str, body: impl fmt::Display) -> Option<String> {
    Some(format!("HTTP/1.1 {status}\r\nconnection: close\r\n\r\n{body}"))
}

fn referring_to(subject: &str, version: usize) -> Option<String> {
    let references = [json!({ "name": "other", "subject": subject, "version": version })];
    response("200 OK", json!({ "schema": "\"int\"", "references": references }))
}

#[tokio::test]
async fn a_schema_is_cached_and_its_references_stay_below_the_configured_url() {
    let registry = FakeRegistry::start(|_| referring_to("../../x?y#//evil", 1));
    assert!(registry.client.cached(&name(7), None).is_none());
    assert_eq!(registry.fetch(7).await.unwrap().source().references.len(), 1);
    assert!(registry.client.cached(&name(7), None).is_some_and(|lookup| lookup.is_ok()));

    let reference = "/api/subjects/..%2F..%2Fx%3Fy%23%2F%2Fevil/versions/1?deleted=true";
    assert_eq!(registry.paths(), ["/api/schemas/ids/7?subject=orders-value", reference]);
    let requests = registry.requests.lock();
    assert!(requests[0].contains("authorization: Basic cmVhZGVyOnMzY3JldA=="), "{}", requests[0]);
}

#[tokio::test]
async fn a_recent_denial_comes_from_the_cache_and_an_older_one_is_checked_again() {
    let registry = FakeRegistry::start(|path| match path {
        "/api/schemas/ids/7/versions?subject=orders-value&deleted=true" => {
            response("200 OK", json!([{ "subject": "a", "version": 1 }]))
        }
        _ => response("200 OK", json!({ "schema": "\"int\"" })),
    });
    let client = registry.client.clone();
    assert!(blocking(move || client.fetch(&name(7), Some(&|_| false))).await.is_err_and(|error| error.is_denied()));

    let request = SchemaRequest { name: name(7), with_subjects: true };
    let schema = registry.client.cache.lock().expired(&request).unwrap();
    let is_shown = |passes| registry.client.cached(&name(7), Some(&move |_| passes)).map(|lookup| lookup.is_ok());
    for (inserted_at, denied) in
        [(clock::now() + DOWNLOAD_TIMEOUT, Some(false)), (clock::now() - FAILURE_LIFETIME, None)]
    {
        registry.client.cache.lock().insert(request.clone(), schema.clone(), inserted_at);
        assert_eq!([true, false].map(is_shown), [Some(true), denied]);
    }
}

#[tokio::test]
async fn a_registry_that_hangs_delays_only_the_first_lookup() {
    let registry = FakeRegistry::start(|_| None);
    for id in 1..=20 {
        assert!(registry.error(id).await.contains("not available: no response within 3s"));
    }
    assert_eq!(registry.requests.lock().len(), 1);
}

#[tokio::test]
#[expect(clippy::disallowed_methods, reason = "the server's thread is slow on purpose")]
async fn a_decoder_stops_asking_a_slow_registry() {
    let registry = FakeRegistry::start(|_| {
        std::thread::sleep(Duration::from_secs(1));
        response("200 OK", json!({ "schema": "\"int\"" }))
    });
    let mut decoder = crate::Decoder::new(Some(crate::RegistryView {
        registry: registry.client.clone(),
        topic: "t".into(),
        filter: None,
    }));
    let found = blocking(move || (1..=30).filter(|id| decoder.schema(crate::RecordPart::Value, *id).is_ok()).count());
    assert!(found.await <= 3 && registry.requests.lock().len() <= 3);
}

#[tokio::test]
async fn redirects_are_not_followed_and_errors_quote_no_response() {
    for (status, expected) in [
        ("302 Found\r\nlocation: /elsewhere", "redirects are not followed"),
        ("401 Unauthorized", "check schema-registry-credentials-file"),
        ("404 Not Found", "check the path"),
        ("200 OK", "not a schema"),
    ] {
        let registry = FakeRegistry::start(move |_| response(status, "\"s3cret\""));
        let error = registry.error(1).await;
        assert!(error.contains(expected) && !error.contains("s3cret"), "{error}");
        assert_eq!(registry.requests.lock().len(), 1);
    }
}

#[tokio::test]
async fn an_id_and_its_references_belong_to_the_context_of_the_subject() {
    let registry = FakeRegistry::start(|path| {
        let references = [json!({ "name": "other", "subject": "customer", "version": 1 })];
        let order = json!({ "subject": ":.eu:orders-value", "schema": "\"int\"", "references": references });
        response("200 OK", if path.contains("/ids/") { order } else { json!({ "schema": "\"int\"" }) })
    });
    assert!(registry.fetch(7).await.is_ok());
    assert_eq!(registry.paths()[1], "/api/subjects/:.eu:customer/versions/1?deleted=true");
    assert!(registry.client.cached(&SchemaName { id: 7, subject: "people-value".to_owned() }, None).is_none());
}

#[tokio::test]
async fn an_error_lasts_only_if_it_says_something_about_the_schema() {
    for (status, body, is_transient) in [
        ("404 Not Found", json!({ "error_code": 40403 }).to_string(), false),
        ("200 OK", " ".repeat(1 << 20), false),
        ("404 Not Found", "404 page not found".to_owned(), true),
        ("404 Not Found", json!({ "error_code": 404 }).to_string(), true),
        ("401 Unauthorized", String::new(), true),
        ("200 OK", "<html>".to_owned(), true),
    ] {
        let error = FakeRegistry::start(move |_| response(status, &body)).fetch(1).await.err().unwrap();
        assert_eq!(error.is_transient(), is_transient, "{error}");
    }
}

#[tokio::test]
async fn the_size_and_the_references_of_a_schema_are_bounded() {
    let large = FakeRegistry::start(|_| response("200 OK", " ".repeat(1 << 20)));
    assert!(large.error(1).await.contains("more than 524288 bytes"));

    let endless = FakeRegistry::start(|path| {
        referring_to("s", path.rsplit('/').next()?.split('?').next()?.parse::<usize>().ok()? + 1)
    });
    assert!(endless.error(1).await.contains("more than 100 references"));
}

#[tokio::test]
async fn invalid_settings_are_refused_without_their_values() {
    let cases = [
        ("http://reader:s3cret@registry", None, None, "credentials-file"),
        ("registry:8081", None, None, "expected a URL"),
        ("http://registry?key=s3cret", None, None, "expected a URL"),
        ("http://registry", Some("s3cret"), None, "USER:PASSWORD"),
        ("https://registry", None, Some("s3cret"), "PEM"),
    ];
    for (url, credentials, ca_pem, expected) in cases {
        let settings = RegistrySettings {
            url: url.into(),
            credentials: credentials.map(Into::into),
            ca_pem: ca_pem.map(Into::into),
        };
        let error = HttpRegistry::new(&settings).unwrap_err().to_string();
        assert!(error.contains(expected) && !error.contains("s3cret"), "{error}");
    }
}
