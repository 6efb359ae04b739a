//! Serves the web UI: its page at `/`, and the other files of the directory `web_ui` under `/ui/`. The files are
//! embedded without a build step, and use only the API under `/v1/`.

use super::body;
use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, header};
use axum::response::{IntoResponse as _, Response};

/// The web UI may use only its own files, reach only this node, and never parse a string as HTML.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
    base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";

/// A file of the web UI, which is embedded in the program.
pub struct EmbeddedFile {
    path: &'static str,
    content: &'static str,
}

macro_rules! embed {
    ($($path:literal,)*) => {
        &[$(EmbeddedFile { path: $path, content: include_str!(concat!("web_ui/", $path)) }),*]
    };
}

static FILES: &[EmbeddedFile] = embed![
    "cluster/access.js",
    "cluster/clients.js",
    "cluster/nodes.js",
    "cluster/overview.js",
    "cluster/transactions.js",
    "css/controls.css",
    "css/layout.css",
    "css/records.css",
    "css/tables.css",
    "css/theme.css",
    "groups/activity.js",
    "groups/group.js",
    "groups/lag.js",
    "groups/list.js",
    "groups/plan.js",
    "groups/reset.js",
    "icon.svg",
    "index.html",
    "lib/api.js",
    "lib/dom.js",
    "lib/format.js",
    "lib/parse.js",
    "lib/resource.js",
    "lib/route.js",
    "main.js",
    "records/content.js",
    "records/delete-key.js",
    "records/detail.js",
    "records/json.js",
    "records/keys.js",
    "records/live.js",
    "records/query.js",
    "records/schema.js",
    "records/search.js",
    "records/tab.js",
    "records/table.js",
    "records/write.js",
    "topics/configure.js",
    "topics/delete.js",
    "topics/list.js",
    "topics/settings.js",
    "topics/summary.js",
    "topics/topic.js",
    "widgets/blocks.js",
    "widgets/chart.js",
    "widgets/dialog.js",
    "widgets/form.js",
    "widgets/icons.js",
    "widgets/table.js",
];

/// Returns the file that a request asks for, if any. A `GET /` that has a body or does not accept HTML is not for the
/// web UI but for the book's API (`chapter_1.rs`), where `GET /` reads a record.
pub fn requested_file(parts: &Parts, body: &Body) -> Option<&'static EmbeddedFile> {
    if parts.method != Method::GET || !body::is_empty(body) {
        return None;
    }
    let is_html = |value: &HeaderValue| value.to_str().is_ok_and(|value| value.contains("text/html"));
    let path = match parts.uri.path() {
        "/" if parts.headers.get_all(header::ACCEPT).iter().any(is_html) => "index.html",
        path => path.strip_prefix("/ui/")?,
    };
    FILES.iter().find(|file| file.path == path)
}

impl EmbeddedFile {
    /// The response is not cached, so that a browser does not mix the files of two versions after an upgrade.
    pub fn response(&self) -> Response {
        let headers = [
            (header::CONTENT_TYPE, self.content_type()),
            (header::CONTENT_SECURITY_POLICY, POLICY),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (header::CACHE_CONTROL, "no-cache"),
        ];
        (headers, self.content).into_response()
    }

    fn content_type(&self) -> &'static str {
        match self.path.rsplit('.').next() {
            Some("html") => "text/html; charset=utf-8",
            Some("css") => "text/css; charset=utf-8",
            Some("js") => "text/javascript; charset=utf-8",
            Some("svg") => "image/svg+xml",
            _ => "text/plain; charset=utf-8",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::Request;

    fn requested(method: &str, path: &str, accept: &str, body: &'static str) -> Option<&'static str> {
        let request = Request::builder().method(method).uri(path).header("accept", accept);
        let (parts, body) = request.body(Body::from(body)).unwrap().into_parts();
        requested_file(&parts, &body).map(|file| file.path)
    }

    #[test]
    fn only_a_browser_gets_the_page() {
        assert_eq!(requested("GET", "/", "text/html,application/xhtml+xml;q=0.9", ""), Some("index.html"));
        assert_eq!(requested("GET", "/", "*/*", ""), None);
        assert_eq!(requested("GET", "/", "text/html", r#"{"offset":0}"#), None);
        assert_eq!(requested("POST", "/", "text/html", ""), None);
    }

    #[test]
    fn only_embedded_files_are_served() {
        assert_eq!(requested("GET", "/ui/lib/api.js", "*/*", ""), Some("lib/api.js"));
        for path in ["/ui/", "/ui/../web_ui.rs", "/main.js"] {
            assert_eq!(requested("GET", path, "text/html", ""), None, "{path}");
        }
    }
}
