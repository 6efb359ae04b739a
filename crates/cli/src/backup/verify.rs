use crate::failure::Failure;
use crate::moment;
use crate::output::{self, Output};
use clap::Args;
use seedlog_backup::{Verified, verify};
use serde_json::json;
use std::ops::Range;
use std::process::ExitCode;

#[derive(Debug, Args)]
#[command(after_help = "\
The command reads the last finished backup and checks every byte. The first damage is an error that names the file.

Examples:
  seedlog backup verify /mnt/backup/seedlog
  seedlog backup verify s3://my-bucket/seedlog --output json | jq .taken_ms")]
pub struct VerifyBackup {
    /// The target of `seedlog backup create`
    pub target: String,
}

pub async fn run(args: VerifyBackup, format: Output) -> Result<ExitCode, Failure> {
    let verified = verify(&mut super::target(&args.target)?).await.map_err(Failure::new)?;
    let Verified { cluster_id, taken_ms, records, chunks, bytes } = verified;
    let as_json = json!({
        "cluster_id": cluster_id,
        "taken_ms": taken_ms,
        "records": records.iter().map(|range| json!({ "first_offset": range.start, "next_offset": range.end }))
            .collect::<Vec<_>>(),
        "chunks": chunks,
        "bytes": bytes,
    });
    let shown = |Range { start, end }: &Range<u64>| format!("{start}..{end}");
    let text = format!(
        "sound: {bytes} bytes in {chunks} chunks\n\
         record offsets  {}\n\
         taken           {}\n\
         cluster         {cluster_id}\n",
        records.iter().map(shown).collect::<Vec<_>>().join(", "),
        moment::shown(taken_ms as i64),
    );
    output::result(format, &as_json, &text)
}
