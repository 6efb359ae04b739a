//! `seedlog debug trace FILE`: prints the calls in the files of `--debug-dir` as trees.

mod calls;
mod tree;

use crate::failure::{Exit, Failure};
use crate::output::{self, Output};
use calls::{TracedCall, TracedCalls};
use clap::{Args, ValueHint};
use serde_json::json;
use std::io::{self, BufRead as _, BufReader};
use std::path::{Path, PathBuf};

#[derive(Debug, Args)]
#[command(after_help = "\
Nodes write trace files when started with `seedlog agent --debug-dir DIR`. Pass the files of all nodes to follow a
request across the cluster.

START is the time since the request began, in milliseconds. Each node uses its own clock, so spans from different
nodes may be skewed.

Examples:
  seedlog debug trace debug/traces-*.log                     the five slowest requests
  seedlog debug trace debug/traces-*.log --id 4bf92f35       the request with this trace id prefix
  seedlog debug trace debug/traces-1.log -n 100 --output json")]
pub struct TraceArgs {
    /// Trace files
    #[arg(required = true, value_hint = ValueHint::FilePath)]
    pub files: Vec<PathBuf>,

    /// Number of requests to print, slowest first
    #[arg(short = 'n', long = "count", default_value = "5", value_name = "N")]
    pub count: usize,

    /// Print the request with this trace id or id prefix
    #[arg(long, value_name = "ID", conflicts_with = "count")]
    pub id: Option<String>,
}

pub fn run(args: TraceArgs, format: Output) -> Exit {
    let mut calls = TracedCalls::default();
    for file in args.files {
        read_spans(&file, &mut calls)?;
    }

    let all = calls.by_id.len();
    let chosen = match &args.id {
        Some(id) => calls.with_id_prefix(&id.to_lowercase()),
        None => calls.slowest(args.count),
    };
    if chosen.is_empty() && args.count > 0 {
        let what =
            args.id.map_or("the files contain no traces".to_owned(), |id| format!("no request has the trace id {id}"));
        return Err(Failure::new(what));
    }
    if format == Output::Text && args.id.is_none() && chosen.len() < all {
        eprintln!("{} of {all} requests, slowest first", chosen.len());
    }
    let text: Vec<String> = chosen.iter().map(tree::tree_text).collect();
    output::result(format, &json!(chosen.iter().map(as_json).collect::<Vec<_>>()), &text.join("\n"))
}

fn as_json(call: &TracedCall) -> serde_json::Value {
    json!({ "trace_id": call.trace_id(), "duration_ns": call.duration_ns(), "spans": call.spans })
}

/// Reads the spans of a file.
#[allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "not a file of the log")]
fn read_spans(path: &Path, calls: &mut TracedCalls) -> Result<(), Failure> {
    let unreadable = |error: io::Error| Failure::new(format!("cannot read {}: {error}", path.display()));
    let mut file = BufReader::new(std::fs::File::open(path).map_err(unreadable)?);
    let mut line = Vec::new();
    let mut number = 0;
    // Ignore a last line without a newline: the node has not finished writing it.
    while file.read_until(b'\n', &mut line).map_err(unreadable)? > 0 && line.ends_with(b"\n") {
        number += 1;
        let no_span = |error| Failure::new(format!("line {number} of {} is not a span: {error}", path.display()));
        calls.add(serde_json::from_slice(&line).map_err(no_span)?);
        line.clear();
    }
    Ok(())
}
