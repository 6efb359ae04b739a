//! Serves `proto/log/v1/openapi.json`. The tests compare it with the routes; `ci/steps/openapi` compares it with a
//! running node.

use axum::http::header;
use axum::response::{IntoResponse as _, Response};

const DOCUMENT: &str = include_str!("../../../../proto/log/v1/openapi.json");

pub fn document() -> Response {
    ([(header::CONTENT_TYPE, "application/json")], DOCUMENT).into_response()
}

#[cfg(test)]
mod tests {
    use super::DOCUMENT;
    use crate::http::failure::BadBody;
    use crate::http::failure::HttpError;
    use crate::http::query::BadQuery;
    use crate::http::routes::ROUTES;
    use crate::metrics::format::Format;
    use seedlog_api::ApiError;
    use serde_json::Value;
    use std::collections::BTreeSet;
    use std::time::Duration;

    fn document() -> Value {
        serde_json::from_str(DOCUMENT).unwrap()
    }

    fn operations(document: &Value) -> Vec<(String, String, &Value)> {
        let paths = document["paths"].as_object().unwrap().iter();
        paths
            .flat_map(|(path, methods)| {
                let methods = methods.as_object().unwrap().iter();
                methods.map(move |(method, operation)| (path.clone(), method.to_uppercase(), operation))
            })
            .collect()
    }

    #[test]
    fn every_route_is_described_and_nothing_else() {
        let document = document();
        let described: BTreeSet<_> =
            operations(&document).into_iter().map(|(path, method, _)| (path, method)).collect();
        let routed: BTreeSet<_> =
            ROUTES.iter().map(|(path, method, _)| ((*path).to_owned(), method.to_string())).collect();
        assert_eq!(described, routed);
    }

    #[test]
    fn every_query_parameter_is_described_and_nothing_else() {
        let document = document();
        for (path, method, operation) in operations(&document) {
            let given = operation["parameters"].as_array().map(Vec::as_slice).unwrap_or_default();
            let described: BTreeSet<&str> = given
                .iter()
                .map(|parameter| match parameter["$ref"].as_str() {
                    Some(reference) => document.pointer(reference.strip_prefix('#').unwrap()).unwrap(),
                    None => parameter,
                })
                .filter(|parameter| parameter["in"] == "query")
                .map(|parameter| parameter["name"].as_str().unwrap())
                .collect();
            let (_, _, endpoint) =
                ROUTES.iter().find(|(at, takes, _)| *at == path && takes.as_str() == method).unwrap();
            assert_eq!(described, endpoint.parameters().iter().copied().collect(), "{method} {path}");
        }
    }

    /// One failure of each kind that an operation can return. A new variant does not compile until it is added
    /// here.
    fn failures() -> Vec<HttpError> {
        let text = String::new;
        let all = vec![
            HttpError::Body(BadBody::Empty { expected: "" }),
            HttpError::Query(BadQuery::Repeated { name: "" }),
            HttpError::LastEventId { given: text() },
            HttpError::BodyTooLarge { bytes: 0 },
            HttpError::BodyTimeout { after: Duration::ZERO },
            HttpError::IncompleteBody { error: text() },
            HttpError::UnexpectedBody { path: text() },
            HttpError::ResponseTimeout { after: Duration::ZERO, writes: true },
            HttpError::ForeignHost { given: text(), accepted: text() },
            HttpError::ForeignOrigin { given: text() },
            HttpError::OnlyWithTls { rpc_addr: text() },
            HttpError::NotLive { what: text() },
            HttpError::NotReady { reasons: Vec::new(), what: None },
        ];
        for failure in &all {
            match failure {
                HttpError::Body(_) | HttpError::Query(_) | HttpError::LastEventId { .. } => {}
                HttpError::BodyTooLarge { .. } | HttpError::BodyTimeout { .. } | HttpError::IncompleteBody { .. } => {}
                HttpError::UnexpectedBody { .. } | HttpError::ResponseTimeout { .. } => {}
                HttpError::ForeignHost { .. } | HttpError::ForeignOrigin { .. } => {}
                HttpError::OnlyWithTls { .. } | HttpError::NotLive { .. } | HttpError::NotReady { .. } => {}
                // These two are for requests that match no operation.
                HttpError::NoSuchPath { .. } | HttpError::NoSuchMethod { .. } => {}
                HttpError::Api(_) => {}
            }
        }
        all.into_iter().chain(ApiError::examples().into_iter().map(HttpError::Api)).collect()
    }

    #[test]
    fn every_status_that_there_is_is_described_and_no_other() {
        let document = document();
        let described: BTreeSet<String> = operations(&document)
            .into_iter()
            .flat_map(|(_, _, operation)| operation["responses"].as_object().unwrap().keys().cloned())
            .collect();
        let returned: BTreeSet<String> =
            failures().iter().map(|failure| failure.status().as_str().to_owned()).chain(["200".to_owned()]).collect();
        assert_eq!(described, returned);
    }

    #[test]
    fn the_metrics_are_of_the_type_that_is_described() {
        let content = &document()["paths"]["/metrics"]["get"]["responses"]["200"]["content"];
        let types: Vec<&String> = content.as_object().unwrap().keys().collect();
        assert_eq!(types, [Format::OpenMetrics, Format::Text].map(Format::content_type));
    }

    #[test]
    fn it_is_of_this_version() {
        assert_eq!(document()["info"]["version"], env!("CARGO_PKG_VERSION"));
    }
}
