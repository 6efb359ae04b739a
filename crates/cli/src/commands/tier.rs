//! `seedlog tier verify` and `claim`: check the bucket of tiered storage, and take it over from another cluster.

use crate::connect::{self, Connection, RespondingNode};
use crate::failure::{DAMAGED, Exit, Failure};
use crate::logs::print_message;
use crate::node::report;
use crate::output::{self, Output, counted, progress, question};
use clap::Args;
use indicatif::DecimalBytes;
use seedlog_backup::PartitionRange;
use seedlog_client::{LostOffsets, VerifyTierResponse};
use serde_json::json;
use std::process::ExitCode;

#[derive(Debug, Args)]
#[command(after_help = "\
The first node at --addr that responds checks that its bucket has all evicted records. Without --read, it only lists
the objects.

Exits with 1 if records are missing or damaged, and lists their offsets.

Examples:
  seedlog tier verify
  seedlog tier verify --read --output json | jq .lost")]
pub struct VerifyArgs {
    /// Download every object, and check its checksums
    #[arg(long)]
    read: bool,

    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Args)]
#[command(after_help = "\
A restored or recovered cluster shares the bucket of its source, and neither deletes objects while it sees the
other. Run this command when the other cluster is gone for good. Deletion resumes after tier-delete-delay.

To move the objects to another bucket, change `tier` on all nodes, copy the objects, and run this command.

Examples:
  seedlog tier claim
  seedlog tier claim --partial --yes")]
pub struct ClaimArgs {
    /// Claim the bucket even if it lacks evicted records
    #[arg(long)]
    partial: bool,

    /// Skip the confirmation prompt
    #[arg(long, short)]
    yes: bool,

    #[command(flatten)]
    connection: Connection,
}

pub async fn verify(args: VerifyArgs, format: Output) -> Exit {
    let verified = run_verification(&connect::node(&args.connection).await?, args.read).await?;
    let VerifyTierResponse { objects, bytes, lost_offset_count, .. } = verified;
    let as_json = json!({
        "objects": objects,
        "bytes": bytes,
        "is_read": args.read,
        "lost_offset_count": lost_offset_count,
        "lost": report::offsets_json(&lost_ranges(&verified)),
    });

    let verb = if args.read { "read" } else { "listed" };
    let checked = format!("{verb} {} with {} of evicted records", counted(objects, "object"), DecimalBytes(bytes));
    let text = match loss_text(&verified) {
        Some(loss) => format!("{checked}\nDAMAGED: {loss}\n"),
        None => format!("ok: {checked}\n"),
    };
    let done = output::result(format, &as_json, &text)?;
    Ok(if lost_offset_count == 0 { done } else { ExitCode::from(DAMAGED) })
}

pub async fn claim(args: ClaimArgs, format: Output) -> Exit {
    let node = connect::node(&args.connection).await?;
    if !args.yes {
        let warning = "Another cluster that uses it, but is stopped, may lose its evicted records.";
        question::confirm_action("claim", "claimed", "the tiered storage for this cluster", warning)?;
    }
    match loss_text(&run_verification(&node, false).await?) {
        Some(loss) if args.partial => print_message("WARN", loss),
        Some(loss) => return Err(Failure::new(format!("nothing was claimed; use --partial to accept that {loss}"))),
        None => {}
    }

    let url = node.client.claim_tier().await.map_err(|error| Failure::change(&node.addr, error))?;
    let text = format!(
        "this cluster has claimed {url}\n\
         the objects were only listed; run `seedlog tier verify --read` before you delete another copy of them\n"
    );
    output::change(format, &json!({ "folder_url": url }), &text)
}

async fn run_verification(node: &RespondingNode, read: bool) -> Result<VerifyTierResponse, Failure> {
    let bar = progress::bar(None, "{pos} objects");
    let verified = node.client.verify_tier(read, |so_far| bar.set_position(so_far.objects)).await;
    bar.finish_and_clear();
    verified.map_err(|error| Failure::call(&node.addr, error))
}

fn lost_ranges(verified: &VerifyTierResponse) -> Vec<PartitionRange> {
    let range = |LostOffsets { topic, partition, first_offset, next_offset }| PartitionRange {
        topic,
        partition,
        range: first_offset..next_offset,
    };
    verified.lost.iter().cloned().map(range).collect()
}

fn loss_text(verified: &VerifyTierResponse) -> Option<String> {
    let what = format!("{} cannot be read:", counted(verified.lost_offset_count, "evicted offset"));
    (verified.lost_offset_count > 0).then(|| report::with_offset_list(&what, &lost_ranges(verified)))
}
