//! The web UI, which a browser gets at `/`. It shows the cluster and its topics, and uses only the API under `/v1/`.

use super::body;
use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, header};
use axum::response::{Html, IntoResponse as _, Response};

const PAGE: &str = include_str!("web_ui.html");
/// The web UI may run only its own script, and reach only this node.
const POLICY: &str = "default-src 'none'; script-src 'unsafe-inline'; style-src 'unsafe-inline'; connect-src 'self'; \
    img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// Whether a browser requests the web UI. `GET /` with a body, or one that does not accept HTML, is the API of chapter
/// 1.
pub fn is_requested(parts: &Parts, body: &Body) -> bool {
    let accepts = |value: &HeaderValue| value.to_str().is_ok_and(|value| value.contains("text/html"));
    parts.method == Method::GET
        && parts.uri.path() == "/"
        && body::is_empty(body)
        && parts.headers.get_all(header::ACCEPT).iter().any(accepts)
}

pub fn page() -> Response {
    ([(header::CONTENT_SECURITY_POLICY, POLICY), (header::CACHE_CONTROL, "no-cache")], Html(PAGE)).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::Request;

    #[test]
    fn only_a_browser_gets_the_web_ui() {
        let asked = |method: &str, accept: &str, body: &'static str| {
            let request = Request::builder().method(method).uri("/").header("accept", accept);
            let (parts, body) = request.body(Body::from(body)).unwrap().into_parts();
            is_requested(&parts, &body)
        };
        assert!(asked("GET", "text/html,application/xhtml+xml;q=0.9", ""));
        assert!(!asked("GET", "*/*", "") && !asked("GET", "text/html", r#"{"offset":0}"#));
        assert!(!asked("POST", "text/html", ""));
    }

    #[test]
    fn the_web_ui_is_small_and_asks_no_other_host() {
        assert!(PAGE.len() < 60_000, "{} bytes", PAGE.len());
        assert!(!PAGE.contains("http://") && !PAGE.contains("https://") && !PAGE.contains("innerHTML"));
    }
}
