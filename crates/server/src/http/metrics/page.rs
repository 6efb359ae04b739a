//! [`Page`]: the metrics of one scrape, and the kinds of metrics. Only this file and `format.rs` use the Prometheus
//! library.

use prometheus_client::encoding::{EncodeMetric, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::{Registry, Unit};
use seedlog_runtime::histogram::{Distribution, Exemplar};
use std::collections::BTreeMap;
use std::fmt;

/// Names and values.
type Labels = Vec<(&'static str, String)>;

/// For each sample, the values of its `N` labels and its count.
pub trait Rows<const N: usize>: IntoIterator<Item = ([String; N], u64)> {}
impl<const N: usize, T: IntoIterator<Item = ([String; N], u64)>> Rows<N> for T {}

/// The exemplars of a metric, by the labels of a sample and the position of its bucket.
pub type Exemplars = BTreeMap<(String, String), BTreeMap<usize, Exemplar>>;

/// The library adds a full stop to each help text, and `_total` to the names of counters.
pub struct Page {
    /// Their names begin with `seedlog_`.
    pub(super) own: Registry,
    /// The metrics of the process, which have standard names.
    pub(super) process: Registry,
    pub(super) exemplars: Exemplars,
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
    samples: Vec<(Labels, Value)>,
}

impl EncodeMetric for Samples {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        for (labels, value) in &self.samples {
            let mut encoder = encoder.encode_family(labels)?;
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
    pub fn new() -> Page {
        let own = Registry::with_prefix("seedlog");
        Page { own, process: Registry::default(), exemplars: Exemplars::new() }
    }

    pub fn info(&mut self, name: &str, help: &str, labels: &[(&'static str, &str)]) {
        let labels: Labels = labels.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
        self.own.register(name, help, Info::new(labels));
    }

    pub fn flag(&mut self, name: &str, help: &str, holds: bool) {
        self.gauge(name, help, holds.into());
    }

    pub fn gauge(&mut self, name: &str, help: &str, value: u64) {
        self.own.register(name, help, one(MetricType::Gauge, Value::Count(value)));
    }

    /// One gauge for each combination of values of the `labels`.
    pub fn gauges<const N: usize>(&mut self, name: &str, help: &str, labels: [&'static str; N], rows: impl Rows<N>) {
        self.own.register(name, help, labelled(MetricType::Gauge, labels, rows));
    }

    /// The name ends in `_bytes`.
    pub fn bytes(&mut self, name: &str, help: &str, value: u64) {
        self.own.register_with_unit(name, help, Unit::Bytes, one(MetricType::Gauge, Value::Count(value)));
    }

    /// The name ends in `_seconds`.
    pub fn seconds(&mut self, name: &str, help: &str, value: f64) {
        self.own.register_with_unit(name, help, Unit::Seconds, one(MetricType::Gauge, Value::Number(value)));
    }

    pub fn counter(&mut self, name: &str, help: &str, value: u64) {
        self.own.register(name, help, one(MetricType::Counter, Value::Count(value)));
    }

    /// One counter for each combination of values of the `labels`.
    pub fn counters<const N: usize>(&mut self, name: &str, help: &str, labels: [&'static str; N], rows: impl Rows<N>) {
        self.own.register(name, help, labelled(MetricType::Counter, labels, rows));
    }

    /// The name ends in `_bytes_total`.
    pub fn byte_counter(&mut self, name: &str, help: &str, value: u64) {
        self.own.register_with_unit(name, help, Unit::Bytes, one(MetricType::Counter, Value::Count(value)));
    }

    pub fn counts(&mut self, name: &str, help: &str, values: Distribution) {
        self.own.register(name, help, one(MetricType::Histogram, Value::Distribution(values)));
    }

    /// The name ends in `_seconds`.
    pub fn durations(&mut self, name: &str, help: &str, values: Distribution) {
        let samples = one(MetricType::Histogram, Value::Distribution(values));
        self.own.register_with_unit(name, help, Unit::Seconds, samples);
    }

    /// One histogram of durations for each method. The name ends in `_seconds`.
    pub fn durations_by_method(&mut self, name: &str, help: &str, values: Vec<(&'static str, Distribution)>) {
        let mut samples = Vec::new();
        for (value, distribution) in values {
            let series = (format!("seedlog_{name}_seconds_bucket"), format!("method=\"{value}\""));
            self.exemplars.insert(series, distribution.exemplars.clone());
            samples.push((vec![("method", value.to_owned())], Value::Distribution(distribution)));
        }
        let samples = Samples { kind: MetricType::Histogram, samples };
        self.own.register_with_unit(name, help, Unit::Seconds, samples);
    }

    /// A metric without the prefix `seedlog_`, as Prometheus' own client libraries name it.
    pub fn process(&mut self, name: &str, help: &str, unit: Option<Unit>, value: f64) {
        let samples = one(MetricType::Gauge, Value::Number(value));
        match unit {
            Some(unit) => self.process.register_with_unit(name, help, unit, samples),
            None => self.process.register(name, help, samples),
        }
    }

    pub fn process_cpu(&mut self, seconds: f64) {
        let help = "CPU time used by the process";
        let samples = one(MetricType::Counter, Value::Number(seconds));
        self.process.register_with_unit("process_cpu", help, Unit::Seconds, samples);
    }
}

fn one(kind: MetricType, value: Value) -> Samples {
    Samples { kind, samples: vec![(Labels::new(), value)] }
}

fn labelled<const N: usize>(kind: MetricType, labels: [&'static str; N], rows: impl Rows<N>) -> Samples {
    let sample = |(values, count)| (labels.into_iter().zip(values).collect(), Value::Count(count));
    Samples { kind, samples: rows.into_iter().map(sample).collect() }
}
