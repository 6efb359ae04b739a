//! Metrics about the process, its memory, connections and certificates, and access control.

use super::page::MetricsPage;
use prometheus_client::registry::Unit;
use seedlog_auth::AclCounters;
use seedlog_runtime::accept::{ConnectionCounts, connection_counts};
use seedlog_runtime::memory::{Budget, accounts, reservations};
use seedlog_runtime::process::{ProcessNumbers, process_numbers};
use seedlog_runtime::supervisor::panic_counts;
use seedlog_runtime::tls::{CertificateState, HandshakeCounts, certificate_state, handshake_counts};

pub const VERSION: &str = env!("CARGO_PKG_VERSION");

pub fn add(page: &mut MetricsPage) {
    page.info("build", "The version of the program", ["version"], [VERSION.to_owned()]);
    add_process(page, process_numbers().as_ref());
    let help = "Panics of the node's tasks. `seedlog status` names the tasks";
    page.counter("task_panics", help, panic_counts().values().sum::<u64>());
    add_connections(page, connection_counts());

    page.bytes("memory_limit", "The value of the `memory` setting", Budget::current().bytes() as u64);
    page.bytes("connection_memory", "Memory used by client connections and requests", accounts().bytes() as u64);
    page.bytes("request_memory", "Memory that is reserved for large requests", reservations().bytes() as u64);
    page.counter(
        "memory_refusals",
        "Large requests that were refused for lack of memory",
        reservations().refused_count(),
    );

    let HandshakeCounts(counts) = handshake_counts();
    let help = "Failed TLS handshakes. The reason is `no_certificate`, `bad_certificate` (expired, or from another \
                CA), `plaintext`, `late` (not done within 10 s), `too_many` (over 256 at once) or `other`";
    let counts = counts.into_iter().map(|(reason, count)| ([reason.to_owned()], count));
    page.counters("failed_handshakes", help, ["reason"], counts);
    add_certificates(page, certificate_state());
}

fn add_connections(page: &mut MetricsPage, counts: ConnectionCounts) {
    page.gauge("open_connections", "Open connections from clients and other nodes", counts.open);
    let help = "Connections closed or refused because too many were open, in all or of one application";
    page.counter("refused_connections", help, counts.refused);
    page.counter("silent_connections", "Connections closed because no request arrived within 30 s", counts.silent);
    let help = "Connections closed because the client reset too many calls or sent too many headers";
    page.counter("flooding_connections", help, counts.flooding);
    let help = "Connections closed because the client held too much memory: unfinished requests or unread responses";
    page.counter("memory_connections", help, counts.memory);
    let help = "Failed attempts to accept a connection, for example for lack of file descriptors";
    page.counter("failed_accepts", help, counts.failed);
}

fn add_certificates(page: &mut MetricsPage, CertificateState { expiries, rejected }: CertificateState) {
    let expiries = expiries.into_iter().map(|(file, expiry)| ([file.to_owned()], u64::try_from(expiry).unwrap_or(0)));
    let help = "The Unix time at which the first certificate in a file expires. The file is `server`, `server_ca`, \
                `peer` or `peer_ca`";
    page.gauges("certificate_expiry_timestamp_seconds", help, ["certificate"], expiries);
    let help = "Failed reloads of certificates, keys or CAs. The previous ones stayed in use";
    page.counter("rejected_certificates", help, rejected);
}

fn add_process(page: &mut MetricsPage, numbers: Option<&ProcessNumbers>) {
    page.process_cpu(numbers.map(|it| it.cpu_seconds));
    let memory = numbers.map(|it| it.resident_bytes as f64);
    page.process_gauge("process_resident_memory", "Resident memory of the process", Some(Unit::Bytes), memory);
    page.process_gauge("process_open_fds", "Open file descriptors", None, numbers.map(|it| it.open_files as f64));
    let help = "The limit on open file descriptors";
    page.process_gauge("process_max_fds", help, None, numbers.map(|it| it.open_files_max as f64));
    page.process_gauge("process_threads", "Threads of the process", None, numbers.map(|it| it.threads as f64));
    let help = "The Unix time at which the process started";
    page.process_gauge("process_start_time", help, Some(Unit::Seconds), numbers.map(|it| it.started_s));
}

/// These metrics have values only on a node with access control.
pub fn add_access_control(page: &mut MetricsPage, counters: Option<AclCounters>, failed_logins: u64) {
    page.counter("failed_logins", "Failed password logins", counters.and(Some(failed_logins)));
    let help = "Requests denied by access control. Denials are logged with the target `audit`";
    page.counter("refused_calls", help, counters.map(|it| it.refused));
    let help = "Successful reloads of the policy file";
    page.counter("replaced_policies", help, counters.map(|it| it.policies_replaced));
    let help = "Failed reloads of the policy file. The previous policy stayed in effect";
    page.counter("rejected_policies", help, counters.map(|it| it.policies_rejected));
}
