//! `seedlog cluster recover`: creates a new cluster from a surviving node after a permanent loss of quorum.

mod survivor;

use crate::args::local_path;
use crate::failure::{Exit, Failure};
use crate::logs::print_message;
use crate::node::{new_dir, stopped, tls_mark};
use crate::output::{self, Output};
use clap::Args;
use seedlog_agent::{FoundedCluster, NewCluster};
use seedlog_runtime::disk::{Disk, RealDisk};
use serde_json::json;
use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use survivor::SurvivingNode;

#[derive(Debug, Args)]
#[command(after_help = "\
Do not use this command if a majority of the voters can be brought back: restart them instead, and no data is lost.

Records that were acknowledged but never replicated to this node are lost. The command first reports which records
may be affected, and asks for confirmation. It copies the data to NEW_DIR and leaves the old directory unchanged.
The new cluster gets a new id, so nodes of the old cluster cannot join it.

If several nodes survive, recover only from the one with the most recent log. Compare them with `seedlog node verify
DIR --compare OTHER_DIR`.

Examples:
  seedlog cluster recover --from /var/lib/seedlog /var/lib/seedlog.new
  mv /var/lib/seedlog /var/lib/seedlog.old
  mv /var/lib/seedlog.new /var/lib/seedlog")]
pub struct RecoverArgs {
    /// Data directory of the surviving node, which must be stopped
    #[arg(long, value_name = "OLD_DIR")]
    pub from: PathBuf,

    /// The data directory of the new cluster's first node; must be empty or not exist yet
    #[arg(value_name = "NEW_DIR")]
    pub to: PathBuf,

    #[command(flatten)]
    pub voters: new_dir::VotersFlag,

    /// Skip the confirmation prompt
    #[arg(long)]
    pub yes: bool,
}

pub fn run(args: RecoverArgs, format: Output) -> Exit {
    let from = absolute(&args.from)?;
    let to = absolute(&args.to)?;
    let refused = |dir: &Path, why: String| Failure::usage(format!("{}: {why}; nothing was changed", dir.display()));
    if to.starts_with(&from) {
        return Err(refused(&to, "the new directory must be outside of the old one".to_owned()));
    }

    let disk = RealDisk::new();
    let _lock = stopped::lock(&disk, &from).map_err(|why| refused(&from, why))?;
    let disk: Arc<dyn Disk> = Arc::new(disk);
    new_dir::check(&*disk, &to).map_err(Failure::usage)?;

    let survivor = SurvivingNode::read(&disk, &from)?;
    print_message("WARN", &survivor);
    if survivor.end.open_transactions > 0 {
        let open = output::counted(survivor.end.open_transactions as u64, "open transaction");
        print_message("WARN", format_args!("the new cluster aborts {open}, which the old one may have committed"));
    }
    if !args.yes {
        confirm()?;
    }

    let new = NewCluster::begin(&disk, &to).map_err(Failure::new)?.with_voters(args.voters.voters);
    new.copy_log(&from).map_err(|error| new_dir::incomplete(&to, error))?;
    tls_mark::copy(&*disk, &from, &to).map_err(|error| new_dir::incomplete(&to, error))?;
    let (name, rpc_addr) = survivor.name_and_addr();
    let founded = new.finish(name, rpc_addr).map_err(|error| new_dir::incomplete(&to, error))?;
    let json_output = json!({
        "data_dir": to.display().to_string(),
        "cluster_id": founded.identity.cluster_id.to_string(),
        "node_id": founded.identity.node_id.to_string(),
        "voters": founded.voters,
        "survivor": survivor.as_json(),
    });
    output::change(format, &json_output, &next_steps(&to, &founded, &survivor))
}

fn absolute(dir: &Path) -> Result<PathBuf, Failure> {
    local_path::absolute(dir, "a local directory")
}

fn confirm() -> Result<(), Failure> {
    if !io::stdin().is_terminal() {
        return Err(Failure::usage("nothing was changed: to skip the confirmation prompt, use --yes"));
    }
    eprint!("Create a new cluster without the lost records? Type yes: ");
    let mut answer = String::new();
    io::stdin().read_line(&mut answer).map_err(|error| Failure::new(format!("cannot read the answer: {error}")))?;
    if answer.trim() == "yes" { Ok(()) } else { Err(Failure::new("nothing was changed")) }
}

fn next_steps(dir: &Path, founded: &FoundedCluster, survivor: &SurvivingNode) -> String {
    format!(
        "\
{dir} holds the first node of the new cluster {cluster_id}, with {records} records.

1. Move this directory to the place of the old one, or set --data-dir, and start the node with its previous settings.
   {first_write}
2. On each other machine, delete or move away the old data directory, and start the node with its previous settings.
   It joins the new cluster and gets all records. Never start a node with its old data again.
3. Check the new cluster: seedlog status
",
        dir = dir.display(),
        cluster_id = founded.identity.cluster_id,
        first_write = new_dir::first_write_text(founded),
        records = survivor.end.kept_records,
    )
}
