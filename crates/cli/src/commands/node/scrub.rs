//! `seedlog node scrub`: lets a running node check its whole log and repair the damage.

use crate::connect::{self, Connection, RespondingNode};
use crate::failure::{DAMAGED, Exit, Failure};
use crate::output::{self, Output, progress};
use seedlog_client::ScrubResponse;
use serde_json::json;
use std::process::ExitCode;

pub const HELP: &str = "\
The first node at --addr that responds checks its copy of the log and repairs damaged entries from its peers. It
continues to serve requests during the check. Nodes also scrub slowly in the background: see `seedlog agent
--scrub-rate`.

Exits with 1 if data is damaged and no other node has a copy.

Examples:
  seedlog node scrub --addr 127.0.0.1:8410
  seedlog node scrub --output json | jq .damaged_segments";

pub async fn run(connection: Connection, format: Output) -> Exit {
    let RespondingNode { addr, client, .. } = connect::node(&connection).await?;
    if connection.addr.len() > 1 {
        eprintln!("seedlog: checking only the node at {addr}");
    }

    let failed = |error| Failure::call(&addr, error);
    // The size on disk includes preallocated space, so the bar may end a little early.
    let length = client.list_topics().await.map_err(failed)?.bytes;
    let bar = progress::bar(Some(length), "{bar:40} {bytes}/{total_bytes} {bytes_per_sec} {msg}");
    let scrubbed = client.scrub(|progress| {
        bar.set_position(progress.bytes);
        if progress.damaged_segments > 0 {
            bar.set_message(format!(
                "{} segments damaged, {} repaired",
                progress.damaged_segments, progress.repaired_segments
            ));
        }
    });

    let scrubbed = scrubbed.await.map_err(failed)?;
    bar.finish_and_clear();
    let ScrubResponse { bytes, damaged_segments, repaired_segments, lost, .. } = &scrubbed;
    let as_json = json!({
        "addr": addr,
        "bytes": bytes,
        "damaged_segments": damaged_segments,
        "repaired_segments": repaired_segments,
        "lost": lost,
    });
    let done = output::result(format, &as_json, &as_text(&scrubbed))?;
    Ok(if lost.is_empty() { done } else { ExitCode::from(DAMAGED) })
}

fn as_text(ScrubResponse { bytes, damaged_segments, repaired_segments, lost, .. }: &ScrubResponse) -> String {
    let read = indicatif::DecimalBytes(*bytes);
    let mut text = match damaged_segments {
        0 if lost.is_empty() => format!("{read} read, no damage\n"),
        damaged => format!("{read} read; damaged segments: {damaged}, repaired: {repaired_segments}\n"),
    };
    for what in lost {
        text.push_str(&format!("DAMAGED: {what}\n"));
    }
    text
}
