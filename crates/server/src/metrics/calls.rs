//! Metrics about client requests and the records that they write and read.

use super::page::MetricsPage;
use crate::call::MethodCounts;
use crate::service::Service;

pub fn add(page: &mut MetricsPage, service: &Service) {
    let mut counts = Vec::new();
    let mut durations = Vec::new();
    for MethodCounts { method, by_code, durations: took } in service.usage().calls.by_method() {
        counts.extend(by_code.into_iter().map(|(code, count)| ([method.into(), code.into()], count)));
        if took.count() > 0 {
            durations.push((method, took));
        }
    }
    let help = "Completed client requests, by gRPC method and code. HTTP requests count as the equivalent method, and \
                Kafka requests as `KafkaProduce`, `KafkaFetch` and so on. Each request in a `ProduceStream` counts. \
                A tail closed by its client counts as `CANCELLED`";
    page.counters("requests", help, ["method", "code"], counts);
    let refused =
        service.usage().calls.failures_by_reason().into_iter().map(|(reason, count)| ([reason.into_owned()], count));
    let help = "Failed client requests, by error reason, such as `DISK_FULL`. Errors that exist only in the Kafka \
                protocol use the name of their Kafka error code";
    page.counters("refused_requests", help, ["reason"], refused);
    let help = "Time from a request's arrival to its response. Excludes tails, scrubs, backups and reads with wait_ms";
    page.durations_by_method("request_duration", help, durations);

    let traffic = &service.usage().traffic;
    let (records, bytes) = traffic.produced.now();
    page.counter("produced_records", "Records that clients appended through this node", records);
    page.byte_counter("produced", "Bytes of the records that clients appended through this node", bytes);
    let (records, bytes) = traffic.consumed.now();
    page.counter("consumed_records", "Records that this node read for clients", records);
    page.byte_counter("consumed", "Bytes of the records that this node read for clients", bytes);
    page.count_histogram("produce_batch_records", "Records in a produce request", traffic.batch_records.now());
    page.counter("dropped_spans", "Trace spans that did not reach a collector", service.monitor().tracer().dropped());
}
