//! [`MetricsPage`] collects the metrics of one scrape. It wraps the Prometheus client library, and has one method for
//! each kind of metric.

use prometheus_client::encoding::{EncodeMetric, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::{Registry, Unit};
use seedlog_runtime::histogram::{Distribution, Exemplar};
use std::collections::BTreeMap;
use std::fmt;

/// For each sample, the values of its `N` labels and its count.
pub trait Rows<const N: usize>: IntoIterator<Item = ([String; N], u64)> {}
impl<const N: usize, T: IntoIterator<Item = ([String; N], u64)>> Rows<N> for T {}

/// Exemplars (links to traces), keyed by the name and labels of a series, and then by bucket index.
pub type Exemplars = BTreeMap<(String, String), BTreeMap<usize, Exemplar>>;

/// The metrics of one scrape. Names get the prefix `seedlog_`, except those of the process metrics.
///
/// The library adds a full stop to each help text, and `_total` to the names of counters.
/// It leaves out a metric without samples: one whose value is `None`, or that has no rows.
#[derive(Default)]
pub struct MetricsPage {
    pub(super) registry: Registry,
    pub(super) exemplars: Exemplars,
    /// All metrics, including those without samples.
    #[cfg(test)]
    pub(super) definitions: Vec<MetricDefinition>,
}

#[derive(Debug)]
enum SampleValue {
    Count(u64),
    Number(f64),
    Distribution(Distribution),
}

/// A metric with one sample for each combination of labels.
#[derive(Debug)]
struct MetricFamily {
    kind: MetricType,
    labels: Vec<&'static str>,
    /// The label values, in the order of `labels`, and the value of each sample.
    samples: Vec<(Vec<String>, SampleValue)>,
}

impl EncodeMetric for MetricFamily {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        for (texts, value) in &self.samples {
            let labels: Vec<_> = self.labels.iter().copied().zip(texts.iter().map(String::as_str)).collect();
            if matches!(self.kind, MetricType::Info) {
                return encoder.encode_info(&labels);
            }
            let mut encoder = encoder.encode_family(&labels)?;
            match (self.kind, value) {
                (MetricType::Counter, SampleValue::Count(count)) => {
                    encoder.encode_counter::<NoLabelSet, _, u64>(count, None)
                }
                (MetricType::Counter, SampleValue::Number(number)) => {
                    encoder.encode_counter::<NoLabelSet, _, f64>(number, None)
                }
                // The library refuses larger integers.
                (_, SampleValue::Count(count)) if *count >= i64::MAX as u64 => encoder.encode_gauge(&(*count as f64)),
                (_, SampleValue::Count(count)) => encoder.encode_gauge(count),
                (_, SampleValue::Number(number)) => encoder.encode_gauge(number),
                (_, SampleValue::Distribution(values)) => {
                    encoder.encode_histogram::<NoLabelSet>(values.sum, values.count(), &values.buckets, None)
                }
            }?;
        }
        Ok(())
    }

    fn metric_type(&self) -> MetricType {
        self.kind
    }

    fn is_empty(&self) -> bool {
        self.samples.is_empty()
    }
}

impl MetricsPage {
    fn register(&mut self, name: &str, help: &str, unit: Option<Unit>, samples: MetricFamily) {
        self.register_without_prefix(format!("seedlog_{name}"), help, unit, samples);
    }

    fn register_without_prefix(&mut self, name: String, help: &str, unit: Option<Unit>, samples: MetricFamily) {
        #[cfg(test)]
        self.definitions.push(MetricDefinition::new(&name, help, unit.as_ref(), &samples));
        match unit {
            Some(unit) => self.registry.register_with_unit(name, help, unit, samples),
            None => self.registry.register(name, help, samples),
        }
    }

    pub fn info<const N: usize>(&mut self, name: &str, help: &str, labels: [&'static str; N], values: [String; N]) {
        self.register(name, help, None, labelled(MetricType::Info, labels, [(values, 1)]));
    }

    pub fn flag(&mut self, name: &str, help: &str, holds: bool) {
        self.gauge(name, help, u64::from(holds));
    }

    pub fn gauge(&mut self, name: &str, help: &str, value: impl Into<Option<u64>>) {
        self.register(name, help, None, unlabelled(MetricType::Gauge, value.into().map(SampleValue::Count)));
    }

    /// One gauge for each combination of values of the `labels`.
    pub fn gauges<const N: usize>(&mut self, name: &str, help: &str, labels: [&'static str; N], rows: impl Rows<N>) {
        self.register(name, help, None, labelled(MetricType::Gauge, labels, rows));
    }

    /// Adds a gauge, and appends `_bytes` to its name.
    pub fn bytes(&mut self, name: &str, help: &str, value: impl Into<Option<u64>>) {
        let samples = unlabelled(MetricType::Gauge, value.into().map(SampleValue::Count));
        self.register(name, help, Some(Unit::Bytes), samples);
    }

    /// Adds a gauge, and appends `_seconds` to its name.
    pub fn seconds(&mut self, name: &str, help: &str, value: impl Into<Option<f64>>) {
        let samples = unlabelled(MetricType::Gauge, value.into().map(SampleValue::Number));
        self.register(name, help, Some(Unit::Seconds), samples);
    }

    pub fn counter(&mut self, name: &str, help: &str, value: impl Into<Option<u64>>) {
        self.register(name, help, None, unlabelled(MetricType::Counter, value.into().map(SampleValue::Count)));
    }

    /// One counter for each combination of values of the `labels`.
    pub fn counters<const N: usize>(&mut self, name: &str, help: &str, labels: [&'static str; N], rows: impl Rows<N>) {
        self.register(name, help, None, labelled(MetricType::Counter, labels, rows));
    }

    /// Adds a counter, and appends `_bytes_total` to its name.
    pub fn byte_counter(&mut self, name: &str, help: &str, value: u64) {
        self.register(name, help, Some(Unit::Bytes), unlabelled(MetricType::Counter, Some(SampleValue::Count(value))));
    }

    pub fn count_histogram(&mut self, name: &str, help: &str, values: Distribution) {
        self.register(name, help, None, unlabelled(MetricType::Histogram, Some(SampleValue::Distribution(values))));
    }

    /// Adds a histogram, and appends `_seconds` to its name.
    pub fn duration_histogram(&mut self, name: &str, help: &str, values: Distribution) {
        let samples = unlabelled(MetricType::Histogram, Some(SampleValue::Distribution(values)));
        self.register(name, help, Some(Unit::Seconds), samples);
    }

    /// One histogram of durations for each method. The name ends in `_seconds`.
    pub fn durations_by_method(&mut self, name: &str, help: &str, values: Vec<(&'static str, Distribution)>) {
        let mut samples = Vec::new();
        for (method, distribution) in values {
            let series = (format!("seedlog_{name}_seconds_bucket"), format!("method=\"{method}\""));
            self.exemplars.insert(series, distribution.exemplars.clone());
            samples.push((vec![method.to_owned()], SampleValue::Distribution(distribution)));
        }
        let samples = MetricFamily { kind: MetricType::Histogram, labels: vec!["method"], samples };
        self.register(name, help, Some(Unit::Seconds), samples);
    }

    /// A metric without the prefix `seedlog_`, as Prometheus' own client libraries name it.
    pub fn process_gauge(&mut self, name: &str, help: &str, unit: Option<Unit>, value: Option<f64>) {
        let samples = unlabelled(MetricType::Gauge, value.map(SampleValue::Number));
        self.register_without_prefix(name.to_owned(), help, unit, samples);
    }

    pub fn process_cpu(&mut self, seconds: Option<f64>) {
        let help = "CPU time used by the process";
        let samples = unlabelled(MetricType::Counter, seconds.map(SampleValue::Number));
        self.register_without_prefix("process_cpu".to_owned(), help, Some(Unit::Seconds), samples);
    }
}

fn unlabelled(kind: MetricType, value: Option<SampleValue>) -> MetricFamily {
    MetricFamily { kind, labels: Vec::new(), samples: value.into_iter().map(|value| (Vec::new(), value)).collect() }
}

fn labelled<const N: usize>(kind: MetricType, labels: [&'static str; N], rows: impl Rows<N>) -> MetricFamily {
    let samples = rows.into_iter().map(|(values, count)| (Vec::from(values), SampleValue::Count(count)));
    MetricFamily { kind, labels: labels.to_vec(), samples: samples.collect() }
}

/// A metric as docs/reference/metrics.md lists it.
#[cfg(test)]
pub struct MetricDefinition {
    /// The full name, including the suffixes for unit and type.
    pub name: String,
    pub kind: MetricType,
    pub labels: Vec<&'static str>,
    pub help: String,
}

#[cfg(test)]
impl MetricDefinition {
    fn new(name: &str, help: &str, unit: Option<&Unit>, samples: &MetricFamily) -> MetricDefinition {
        let unit = unit.map(|unit| format!("_{}", unit.as_str())).unwrap_or_default();
        let suffix = match samples.kind {
            MetricType::Counter => "_total",
            MetricType::Info => "_info",
            _ => "",
        };
        let name = format!("{name}{unit}{suffix}");
        MetricDefinition { name, kind: samples.kind, labels: samples.labels.clone(), help: help.to_owned() }
    }
}
