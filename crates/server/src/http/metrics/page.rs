//! [`Page`]: the metrics of one scrape, and the kinds of metrics. Only this file and `format.rs` use the Prometheus
//! library.

use prometheus_client::encoding::{EncodeMetric, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::{Registry, Unit};
use seedlog_runtime::histogram::{Distribution, Exemplar};
use std::collections::BTreeMap;
use std::fmt;

/// For each sample, the values of its `N` labels and its count.
pub trait Rows<const N: usize>: IntoIterator<Item = ([String; N], u64)> {}
impl<const N: usize, T: IntoIterator<Item = ([String; N], u64)>> Rows<N> for T {}

/// The exemplars of a metric, by the labels of a sample and the position of its bucket.
pub type Exemplars = BTreeMap<(String, String), BTreeMap<usize, Exemplar>>;

/// The library adds a full stop to each help text, and `_total` to the names of counters.
/// It leaves out a metric without samples: one whose value is `None`, or that has no rows.
#[derive(Default)]
pub struct Page {
    pub(super) registry: Registry,
    pub(super) exemplars: Exemplars,
    /// All metrics, including those without samples.
    #[cfg(test)]
    pub(super) definitions: Vec<Definition>,
}

#[derive(Debug)]
enum Value {
    Count(u64),
    Number(f64),
    Distribution(Distribution),
}

/// A metric with one sample for each combination of labels.
#[derive(Debug)]
struct Samples {
    kind: MetricType,
    labels: Vec<&'static str>,
    /// Each sample has one text for each label.
    samples: Vec<(Vec<String>, Value)>,
}

impl EncodeMetric for Samples {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        for (texts, value) in &self.samples {
            let labels: Vec<_> = self.labels.iter().copied().zip(texts.iter().map(String::as_str)).collect();
            if matches!(self.kind, MetricType::Info) {
                return encoder.encode_info(&labels);
            }
            let mut encoder = encoder.encode_family(&labels)?;
            match (self.kind, value) {
                (MetricType::Counter, Value::Count(count)) => encoder.encode_counter::<NoLabelSet, _, u64>(count, None),
                (MetricType::Counter, Value::Number(number)) => {
                    encoder.encode_counter::<NoLabelSet, _, f64>(number, None)
                }
                // The library refuses larger integers.
                (_, Value::Count(count)) if *count >= i64::MAX as u64 => encoder.encode_gauge(&(*count as f64)),
                (_, Value::Count(count)) => encoder.encode_gauge(count),
                (_, Value::Number(number)) => encoder.encode_gauge(number),
                (_, Value::Distribution(values)) => {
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

impl Page {
    fn register(&mut self, name: &str, help: &str, unit: Option<Unit>, samples: Samples) {
        self.register_without_prefix(format!("seedlog_{name}"), help, unit, samples);
    }

    fn register_without_prefix(&mut self, name: String, help: &str, unit: Option<Unit>, samples: Samples) {
        #[cfg(test)]
        self.definitions.push(Definition::new(&name, help, unit.as_ref(), &samples));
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
        self.register(name, help, None, one(MetricType::Gauge, value.into().map(Value::Count)));
    }

    /// One gauge for each combination of values of the `labels`.
    pub fn gauges<const N: usize>(&mut self, name: &str, help: &str, labels: [&'static str; N], rows: impl Rows<N>) {
        self.register(name, help, None, labelled(MetricType::Gauge, labels, rows));
    }

    /// The name ends in `_bytes`.
    pub fn bytes(&mut self, name: &str, help: &str, value: impl Into<Option<u64>>) {
        self.register(name, help, Some(Unit::Bytes), one(MetricType::Gauge, value.into().map(Value::Count)));
    }

    /// The name ends in `_seconds`.
    pub fn seconds(&mut self, name: &str, help: &str, value: impl Into<Option<f64>>) {
        self.register(name, help, Some(Unit::Seconds), one(MetricType::Gauge, value.into().map(Value::Number)));
    }

    pub fn counter(&mut self, name: &str, help: &str, value: impl Into<Option<u64>>) {
        self.register(name, help, None, one(MetricType::Counter, value.into().map(Value::Count)));
    }

    /// One counter for each combination of values of the `labels`.
    pub fn counters<const N: usize>(&mut self, name: &str, help: &str, labels: [&'static str; N], rows: impl Rows<N>) {
        self.register(name, help, None, labelled(MetricType::Counter, labels, rows));
    }

    /// The name ends in `_bytes_total`.
    pub fn byte_counter(&mut self, name: &str, help: &str, value: u64) {
        self.register(name, help, Some(Unit::Bytes), one(MetricType::Counter, Some(Value::Count(value))));
    }

    pub fn counts(&mut self, name: &str, help: &str, values: Distribution) {
        self.register(name, help, None, one(MetricType::Histogram, Some(Value::Distribution(values))));
    }

    /// The name ends in `_seconds`.
    pub fn durations(&mut self, name: &str, help: &str, values: Distribution) {
        self.register(name, help, Some(Unit::Seconds), one(MetricType::Histogram, Some(Value::Distribution(values))));
    }

    /// One histogram of durations for each method. The name ends in `_seconds`.
    pub fn durations_by_method(&mut self, name: &str, help: &str, values: Vec<(&'static str, Distribution)>) {
        let mut samples = Vec::new();
        for (value, distribution) in values {
            let series = (format!("seedlog_{name}_seconds_bucket"), format!("method=\"{value}\""));
            self.exemplars.insert(series, distribution.exemplars.clone());
            samples.push((vec![value.to_owned()], Value::Distribution(distribution)));
        }
        let samples = Samples { kind: MetricType::Histogram, labels: vec!["method"], samples };
        self.register(name, help, Some(Unit::Seconds), samples);
    }

    /// A metric without the prefix `seedlog_`, as Prometheus' own client libraries name it.
    pub fn process(&mut self, name: &str, help: &str, unit: Option<Unit>, value: Option<f64>) {
        self.register_without_prefix(name.to_owned(), help, unit, one(MetricType::Gauge, value.map(Value::Number)));
    }

    pub fn process_cpu(&mut self, seconds: Option<f64>) {
        let help = "CPU time used by the process";
        let samples = one(MetricType::Counter, seconds.map(Value::Number));
        self.register_without_prefix("process_cpu".to_owned(), help, Some(Unit::Seconds), samples);
    }
}

fn one(kind: MetricType, value: Option<Value>) -> Samples {
    Samples { kind, labels: Vec::new(), samples: value.into_iter().map(|value| (Vec::new(), value)).collect() }
}

fn labelled<const N: usize>(kind: MetricType, labels: [&'static str; N], rows: impl Rows<N>) -> Samples {
    let samples = rows.into_iter().map(|(values, count)| (Vec::from(values), Value::Count(count)));
    Samples { kind, labels: labels.to_vec(), samples: samples.collect() }
}

/// A metric as docs/reference/metrics.md lists it.
#[cfg(test)]
pub struct Definition {
    /// As in a query: with its suffixes.
    pub name: String,
    pub kind: MetricType,
    pub labels: Vec<&'static str>,
    pub help: String,
}

#[cfg(test)]
impl Definition {
    fn new(name: &str, help: &str, unit: Option<&Unit>, samples: &Samples) -> Definition {
        let unit = unit.map(|unit| format!("_{}", unit.as_str())).unwrap_or_default();
        let suffix = match samples.kind {
            MetricType::Counter => "_total",
            MetricType::Info => "_info",
            _ => "",
        };
        let name = format!("{name}{unit}{suffix}");
        Definition { name, kind: samples.kind, labels: samples.labels.clone(), help: help.to_owned() }
    }
}
