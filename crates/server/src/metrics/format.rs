//! Encodes the metrics in one of the two text formats of Prometheus, chosen by the request's `Accept` header.

use super::page::{Exemplars, MetricsPage};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse as _, Response};
use prometheus_client::encoding::{prometheus_text, text};
use seedlog_runtime::histogram::Exemplar;
use std::fmt::{self, Write as _};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// With exemplars. Prometheus prefers it.
    OpenMetrics,
    /// Version 0.0.4, which `promtool` and older programs read.
    Text,
}

impl MetricsPage {
    /// The page in the OpenMetrics format.
    pub fn to_text(&self) -> String {
        Format::OpenMetrics.encode(self)
    }

    /// The page in the format that the client prefers.
    pub fn response(self, headers: &HeaderMap) -> Response {
        let format = Format::preferred(headers);
        let mut text = format.encode(&self);
        // Only the length is charged to the connection's memory account, so release the spare capacity.
        text.shrink_to_fit();
        ([(header::CONTENT_TYPE, format.content_type()), (header::VARY, "accept")], text).into_response()
    }
}

impl Format {
    /// OpenMetrics, unless the client prefers plain text. Unlike a general negotiation, this ignores the parameters of
    /// a media type, because each version of Prometheus sends others.
    pub fn preferred(headers: &HeaderMap) -> Format {
        let accept = headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
        let ranges = accept.flat_map(|value| value.split(','));

        let mut text = 0.0;
        let mut open_metrics = None;
        let mut any = 0.0;
        for range in ranges {
            let mut parts = range.split(';').map(str::trim);
            let media_type = parts.next().unwrap_or_default().to_ascii_lowercase();
            let quality: f32 = match parts.find_map(|part| part.strip_prefix("q=")) {
                Some(given) => given.parse().unwrap_or(0.0),
                None => 1.0,
            };
            match &*media_type {
                "text/plain" => text = quality.max(text),
                "application/openmetrics-text" => open_metrics = Some(quality.max(open_metrics.unwrap_or(0.0))),
                "*/*" => any = quality.max(any),
                _ => {}
            }
        }

        if text > open_metrics.unwrap_or(any) { Format::Text } else { Format::OpenMetrics }
    }

    pub fn content_type(self) -> &'static str {
        match self {
            Format::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
            Format::Text => prometheus_text::CONTENT_TYPE,
        }
    }

    pub fn encode(self, page: &MetricsPage) -> String {
        let mut encoded = String::new();
        self.write(page, &mut encoded).expect("writing to a string cannot fail");
        if self == Format::OpenMetrics && page.exemplars.values().any(|exemplars| !exemplars.is_empty()) {
            return with_exemplars(&encoded, &page.exemplars);
        }
        encoded
    }

    fn write(self, page: &MetricsPage, out: &mut String) -> fmt::Result {
        match self {
            Format::OpenMetrics => text::encode(out, &page.registry),
            Format::Text => prometheus_text::encode(out, &page.registry),
        }
    }
}

/// Adds the exemplars to the lines of their buckets. The library takes exemplars only from its own histograms.
fn with_exemplars(text: &str, exemplars: &Exemplars) -> String {
    let mut out = String::with_capacity(text.len() + 100 * exemplars.len());
    let mut last = None;
    let mut bucket = 0;
    for line in text.lines() {
        out += line;
        let series = series(line);
        bucket = if series.is_some() && series == last { bucket + 1 } else { 0 };
        last = series;

        let known = series.and_then(|(name, labels)| exemplars.get(&(name.to_owned(), labels.to_owned())));
        if let Some(Exemplar { trace_id, value, at_ms }) = known.and_then(|known| known.get(&bucket)) {
            let at = *at_ms as f64 / 1000.0;
            write!(out, " # {{trace_id=\"{trace_id:032x}\"}} {value} {at}").expect("writing to a string cannot fail");
        }
        out.push('\n');
    }
    out
}

/// The name and the labels of a line such as `name_bucket{le="0.1",method="Produce"} 7`, without `le`.
fn series(line: &str) -> Option<(&str, &str)> {
    let (name, rest) = line.split_once("{le=\"")?;
    let (_, labels) = rest.split_once("\",")?;
    Some((name, labels.rsplit_once('}')?.0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::HeaderValue;

    #[test]
    fn a_client_gets_the_format_that_it_prefers() {
        let preferred = |accept: &'static str| {
            Format::preferred(&HeaderMap::from_iter([(header::ACCEPT, HeaderValue::from_static(accept))]))
        };
        assert_eq!(Format::preferred(&HeaderMap::new()), Format::OpenMetrics);
        let prometheus_3 = "application/openmetrics-text;version=1.0.0;escaping=allow-utf-8;q=0.6,\
            application/openmetrics-text;version=0.0.1;q=0.5,text/plain;version=1.0.0;escaping=allow-utf-8;q=0.4,\
            text/plain;version=0.0.4;q=0.3,*/*;q=0.2";
        let prometheus_2 = "application/openmetrics-text;version=1.0.0,application/openmetrics-text;version=0.0.1;q=0.75,\
            text/plain;version=0.0.4;q=0.5,*/*;q=0.1";
        let browser = "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8";
        for accept in [prometheus_3, prometheus_2, browser, "", "*/*", "text/plain;q=0.5, */*", "text/plain;q=x"] {
            assert_eq!(preferred(accept), Format::OpenMetrics, "{accept}");
        }
        let only_text = "text/plain;version=0.0.4;q=1, */*;q=0.1";
        for accept in
            ["text/plain", "Text/Plain; version=0.0.4", only_text, "text/plain, application/openmetrics-text;q=0"]
        {
            assert_eq!(preferred(accept), Format::Text, "{accept}");
        }
    }
}
