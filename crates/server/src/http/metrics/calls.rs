//! Calls of clients, and the records that they write and read.

use super::page::Page;
use crate::call::MethodCounts;
use crate::service::Service;

pub fn add(page: &mut Page, service: &Service) {
    let (mut counts, mut durations) = (Vec::new(), Vec::new());
    for MethodCounts { method, by_code, durations: took } in service.calls().by_method() {
        counts.extend(by_code.into_iter().map(|(code, count)| ([method.into(), code.into()], count)));
        if took.count() > 0 {
            durations.push((method, took));
        }
    }
    page.counters("requests", "Finished calls of clients", ["method", "code"], counts);
    let refused = service.calls().refused().into_iter().map(|(reason, count)| ([reason.into_owned()], count));
    let help = "Failed calls of clients, by the reason in the error";
    page.counters("refused_requests", help, ["reason"], refused);
    let help = "From the arrival of a request to its answer. Tails, scrubs and reads with wait_ms are left out";
    page.durations_by_method("request_duration", help, durations);

    let traffic = service.traffic();
    let (records, bytes) = traffic.produced.now();
    page.counter("produced_records", "Records that clients appended through this node", records);
    page.byte_counter("produced", "Bytes of the records that clients appended through this node", bytes);
    let (records, bytes) = traffic.consumed.now();
    page.counter("consumed_records", "Records that this node read for clients", records);
    page.byte_counter("consumed", "Bytes of the records that this node read for clients", bytes);
    page.counts("produce_batch_records", "Records in a produce request", traffic.batch_records.now());
    page.counter("dropped_spans", "Spans of traces that reached no collector", service.monitor().tracer().dropped());
}
