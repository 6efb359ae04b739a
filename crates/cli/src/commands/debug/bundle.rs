//! `seedlog debug bundle`: one text file for a bug report. The user can read the file before sending it.

use crate::args::local_path;
use crate::args::moment::format_timestamp;
use crate::commands::certs::files::{self, NewFile};
use crate::commands::doctor::{self, cluster};
use crate::commands::status;
use crate::connect::Connection;
use crate::failure::{Exit, Failure};
use crate::output::{self, Output};
use crate::printable;
use clap::{Args, ValueHint};
use seedlog_client::Setting;
use seedlog_runtime::clock;
use serde_json::json;
use std::path::PathBuf;

#[derive(Debug, Args)]
#[command(after_help = "\
The file contains the output of `seedlog doctor` and `seedlog status`, plus the settings, recent log lines and
metrics of each node that responds. It includes addresses and names, but no passwords, keys or records. Exits
with 1 if no node returns diagnostics.

Examples:
  seedlog debug bundle
  seedlog debug bundle report.txt --addr 127.0.0.1:8410")]
pub struct DebugBundleArgs {
    /// The file to create [default: seedlog-debug-TIME.txt]
    #[arg(value_hint = ValueHint::FilePath)]
    pub file: Option<PathBuf>,

    #[command(flatten)]
    pub connection: Connection,
}

pub async fn run(args: DebugBundleArgs, format: Output) -> Exit {
    let now = format_timestamp((clock::wall_ms() / 1000 * 1000) as i64);
    let path = args.file.unwrap_or_else(|| format!("seedlog-debug-{}.txt", now.replace([':', '-'], "")).into());
    local_path::absolute(&path, "a local file")?;
    if files::path_exists(&path) {
        return Err(Failure::new(format!("{} already exists; choose another name", path.display())));
    }

    let cluster::ClusterReport { members, responses, findings } = cluster::examine(&args.connection, true).await?;
    let mut text = format!("seedlog {}, {now}\n", env!("SEEDLOG_VERSION"));
    let found = doctor::as_text(&findings);
    let mut add = |title: &str, content: &str| text += &format!("\n===== {title} =====\n{}\n", content.trim_end());
    add("findings", if findings.is_empty() { "none" } else { &found });
    add("status", &status::as_text(&members));
    for doctor::diagnosis::NodeDiagnosis { node, diagnosis, .. } in &responses {
        let setting = |Setting { name, value, source }: &Setting| format!("{name} = {value}  # {source}\n");
        add(&format!("{node}: settings"), &diagnosis.settings.iter().map(setting).collect::<String>());
        add(&format!("{node}: log"), &Vec::from_iter(diagnosis.log_lines.iter().map(printable::line)).join("\n"));
        add(&format!("{node}: metrics"), &diagnosis.metrics);
    }

    // Log lines can be sensitive, so only the owner may read the file.
    files::write(&[NewFile::secret(path.clone(), printable::lines(text))], false)?;
    let path = path.display();
    if responses.is_empty() {
        return Err(Failure::new(format!("no node returned diagnostics, so {path} contains only the findings")));
    }
    output::result(format, &json!({ "file": path.to_string(), "nodes": responses.len() }), &format!("{path}\n"))
}
