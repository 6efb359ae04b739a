//! Traces of calls: at a collector, and in the files of `--debug-dir`.

use crate::fixtures::cluster::Cluster;
use crate::fixtures::metrics::Metrics;
use crate::fixtures::node::{Node, SOON, must, run, text};
use crate::fixtures::trace_collector::{Collector, Received};
use seedlog_client::{Client, Record, TraceContext};
use seedlog_runtime::clock;
use seedlog_trace::{ExportTargets, Exporter, Ratio, Sampling, SpanKind, Tracer};
use std::collections::BTreeSet;
use std::time::Duration;
use tempfile::TempDir;

fn count(spans: &[Received], name: &str) -> usize {
    spans.iter().filter(|received| received.name() == name).count()
}

/// A cluster of one node.
fn agent(data_dir: &TempDir, args: &[&str]) -> Node {
    let data_dir = data_dir.path().to_str().unwrap();
    Node::agent(&[&["--data-dir", data_dir, "--bootstrap"], args].concat(), &[])
}

/// The only span with this name.
fn only<'a>(spans: &'a [Received], name: &str) -> &'a Received {
    assert_eq!(count(spans, name), 1, "{name}: {spans:#?}");
    spans.iter().find(|received| received.name() == name).unwrap()
}

/// The application's own trace leads through a follower and the leader to the disks of all three nodes.
#[tokio::test(flavor = "multi_thread")]
async fn one_trace_spans_the_client_the_follower_the_leader_and_its_peers() {
    let (collector, endpoint) = Collector::start().await;
    let cluster = Cluster::start(&["--otlp-endpoint", &endpoint]);
    let leader = cluster.leaders(0).remove(0);
    let follower = (0..3).find(|number| cluster.text(*number, "name") != leader).unwrap();
    let follower_name = cluster.text(follower, "name");

    let (tracer, spans) = Tracer::new(Sampling { ratio: Ratio::ALL, slow: Duration::MAX });
    let targets =
        ExportTargets { collector: Some(endpoint.parse().unwrap()), file: None, instance: "application".into() };
    let exporter = Exporter::start(tracer.clone(), spans, targets);
    let call = tracer.begin(None, clock::now()).unwrap();
    let context: TraceContext = call.context.clone();
    let client = Client::connect(cluster.text(follower, "rpc_addr")).unwrap().in_span(Some(context.clone()));
    client
        .produce(vec![Record { value: "secret".into(), key: Some("hidden".into()), ..Record::default() }])
        .await
        .unwrap();
    tracer.export(vec![tracer.end(&call, clock::now()).unwrap().span("order", SpanKind::Client, vec![], None)]);
    exporter.finish().await;

    let is_complete = |spans: &[Received]| {
        count(spans, "replicate") == 2
            && ["order", "Produce", "forward", "Forward"].iter().all(|it| count(spans, it) == 1)
    };
    let spans = collector.trace(context.trace_id, is_complete).await;
    for (name, from, parent) in [
        ("Produce", follower_name, "order"),
        ("forward", follower_name, "Produce"),
        ("Forward", &*leader, "forward"),
        ("commit", &*leader, "Forward"),
        ("apply", &*leader, "Forward"),
        ("write", &*leader, "commit"),
        ("sync", &*leader, "commit"),
    ] {
        let span = only(&spans, name);
        assert_eq!(span.from, from, "{name}");
        assert_eq!(span.span.parent_span_id, only(&spans, parent).span.span_id, "{name}");
        assert!(span.span.start_time_unix_nano <= span.span.end_time_unix_nano, "{name}");
    }
    let replicated = spans.iter().filter(|received| received.name() == "replicate");
    let peers: BTreeSet<String> = replicated.map(|received| received.attribute("peer").unwrap()).collect();
    let others = (0..3).map(|number| cluster.text(number, "name").to_owned()).filter(|name| *name != leader);
    assert_eq!(peers, others.collect());
    assert!(spans.iter().all(|received| !received.failed()), "{spans:#?}");
    let shown = format!("{spans:?}");
    assert!(!shown.contains("secret") && !shown.contains("hidden"), "{shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_has_a_span_to_which_the_node_adds_its_own() {
    let (collector, endpoint) = Collector::start().await;
    let dir = tempfile::tempdir().unwrap();
    let node = agent(&dir, &["--otlp-endpoint", &endpoint, "--trace-ratio", "0"]);
    let addr = node.rpc.clone();
    let traced = endpoint.clone();
    let commands = move || {
        must(&["produce", "--addr", &addr], b"without a trace\n");
        must(&["produce", "--addr", &addr, "--otlp-endpoint", &traced], b"a record\n");
        must(&["consume", "--addr", &addr, "--otlp-endpoint", &traced], b"");
    };
    tokio::task::spawn_blocking(commands).await.unwrap();
    for (command, step) in [("seedlog produce", "ProduceStream"), ("seedlog consume", "ConsumeStream")] {
        let [trace_id] = collector.traces_with(command)[..] else { panic!("{command} has no trace of its own") };
        let spans = collector.trace(trace_id, |spans| count(spans, step) > 0).await;
        // On a busy machine, a command may open a second stream.
        let command = &only(&spans, command).span.span_id;
        let mut steps = spans.iter().filter(|received| received.name() == step);
        assert!(steps.all(|step| step.span.parent_span_id == *command), "{spans:#?}");
    }
    assert_eq!(collector.traces_with("ProduceStream").len(), 1, "the ratio is 0");
}

#[test]
fn a_collector_that_is_away_delays_nothing_and_the_lost_spans_are_counted() {
    let dir = tempfile::tempdir().unwrap();
    let node = agent(&dir, &["--otlp-endpoint", "http://127.0.0.1:1", "--trace-ratio", "1"]);
    must(&["produce", "--addr", &node.rpc], b"a record\n");
    let dropped = || Metrics::of(&node.http).unwrap().get("dropped_spans_total");
    let started = std::time::Instant::now();
    while dropped() < 5.0 {
        assert!(started.elapsed() < SOON, "{}", node.stderr());
    }
    assert_eq!(node.stderr().matches("the collector at http://127.0.0.1:1 does not accept traces").count(), 1);
}

#[test]
fn the_files_of_a_debug_dir_show_a_call_as_a_tree() {
    let dir = tempfile::tempdir().unwrap();
    let debug = dir.path().join("debug");
    let mut node = Node::start_with(&["--debug-dir", debug.to_str().unwrap()]);
    must(&["produce", "--addr", &node.rpc, "--key", "hidden"], b"secret\n");
    assert_eq!(node.terminate(), Some(0));

    let metrics = std::fs::read_to_string(debug.join("metrics-1.log")).unwrap();
    assert!(metrics.starts_with("# time_ms ") && metrics.contains("\nseedlog_kept_records 1\n"), "{metrics}");
    let traces = debug.join("traces-1.log");
    let written = std::fs::read_to_string(&traces).unwrap();
    assert!(!written.contains("secret") && !written.contains("hidden"), "{written}");

    let shown = text(&must(&["debug", "trace", traces.to_str().unwrap(), "-n", "100"], b""));
    let steps = ["ProduceStream", "├─ propose", "├─ commit", "│  ├─ queue", "│  ├─ write", "│  └─ sync", "└─ apply"];
    let tree = shown.split("\n\n").find(|tree| tree.contains("commit")).unwrap_or_else(|| panic!("{shown}"));
    let found: Vec<&str> =
        tree.lines().skip(2).map(|line| line.split("  ").find(|it| !it.is_empty()).unwrap()).collect();
    assert_eq!(found.len(), steps.len(), "{tree}");
    assert!(tree.lines().skip(2).zip(steps).all(|(line, step)| line.starts_with(step)), "{tree}");

    let id = tree.split(' ').nth(1).unwrap();
    let call = must(&["debug", "trace", traces.to_str().unwrap(), "--id", &id[..12], "--output", "json"], b"");
    let call: serde_json::Value = serde_json::from_slice(&call).unwrap();
    assert_eq!((&call[0]["trace_id"], call[0]["spans"].as_array().unwrap().len()), (&id.into(), steps.len()));
    let unknown = run(&["debug", "trace", traces.to_str().unwrap(), "--id", "nothing"], b"");
    assert!(text(&unknown.stderr).contains("no request has the trace id nothing"), "{unknown:?}");
}

#[test]
fn wrong_settings_are_refused_by_name() {
    for (args, wanted) in [
        (["--otlp-endpoint", "localhost:4317"], "expected http://host:port, such as http://127.0.0.1:4317"),
        (["--trace-ratio", "5%"], "expected a number from 0 to 1"),
        (["--debug-dir", "/dev/null/debug"], "cannot create files in /dev/null/debug"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let data_dir = dir.path().join("data");
        let refused =
            run(&[&["agent", "--data-dir", data_dir.to_str().unwrap(), "--bootstrap"][..], &args].concat(), b"");
        let said = text(&refused.stderr);
        assert_eq!(refused.status.code(), Some(2), "{said}");
        assert!(said.contains(args[0].trim_start_matches('-')) && said.contains(wanted), "{said}");
        assert!(!data_dir.exists(), "the node has begun to write");
    }
}
