//! Inspects the data directory of the surviving node for `seedlog cluster recover`, and explains to the operator which
//! records the new cluster will keep and which may be lost.

use crate::args::moment;
use crate::commands::node::verify::missing_records_text;
use crate::failure::Failure;
use crate::node::report::{evicted_records, evicted_text};
use crate::node::report::{topics_json, topics_table};
use seedlog_agent::StoppedNode;
use seedlog_log::{DataDir, Identity, LogEnd, verify_data_dir};
use seedlog_runtime::disk::Disk;
use serde_json::{Value, json};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub struct SurvivingNode {
    dir: PathBuf,
    identity: Identity,
    stopped: StoppedNode,
    pub end: LogEnd,
}

impl SurvivingNode {
    /// Checks every byte of the data directory `dir`, and changes nothing.
    pub fn read(disk: &Arc<dyn Disk>, dir: &Path) -> Result<SurvivingNode, Failure> {
        let refused = |why: String| Failure::new(format!("{}: {why}; nothing was changed", dir.display()));
        let report = verify_data_dir(&**disk, dir).map_err(|error| refused(error.to_string()))?;
        let Some(end) = report.end.filter(|end| end.last.is_some()) else {
            let damage = report.damage.iter().map(ToString::to_string);
            let files = report.damaged_files.iter().map(|(file, what)| format!("{}: {what}", file.display()));
            let first = damage.chain(files).next().unwrap_or_else(|| "it has no log".to_owned());
            return Err(refused(format!(
                "{first}; `seedlog node verify` lists all damage; recover from another node or from a backup"
            )));
        };

        let identity = DataDir::read_identity(&**disk, dir).map_err(|error| refused(error.to_string()))?;
        let identity = identity.ok_or_else(|| refused("the file `identity` is missing".to_owned()))?;
        let stopped = StoppedNode::read(disk, dir, identity, &end.membership);
        let stopped = stopped.map_err(|error| refused(error.to_string()))?;
        Ok(SurvivingNode { dir: dir.to_owned(), identity, stopped, end })
    }

    /// The name and the address that the node had in the old cluster.
    pub fn name_and_addr(&self) -> (&str, &str) {
        self.stopped.me.as_ref().map_or(("", ""), |me| (&me.name, &me.rpc_addr))
    }

    /// Which records may be lost, as a sentence.
    fn loss_text(&self) -> String {
        let stopped = &self.stopped;
        let others = other_voter_names(stopped);
        if stopped.is_tail_lost {
            return "LOST: the disk of this node had lost the end of its log. Later records and topic changes are \
                    lost, including acknowledged ones."
                .to_owned();
        }
        if !stopped.others_suffice {
            return "Nothing is lost if this disk has kept all that it synced: the cluster acknowledged no record \
                    without this node."
                .to_owned();
        }
        if stopped.has_led {
            return format!(
                "Probably nothing is lost: this node was the leader, and has every record that was acknowledged until \
                 it stopped or lost the others. Later records and topic changes are lost if {others} elected \
                 another leader after that."
            );
        }

        format!(
            "LOST: later records and topic changes, if there were any. {others} could acknowledge them before \
             this node received them."
        )
    }

    pub fn as_json(&self) -> Value {
        let SurvivingNode { identity, stopped, end, .. } = self;
        json!({
            "cluster_id": identity.cluster_id.to_string(),
            "node_id": identity.node_id.to_string(),
            "name": self.name_and_addr().0,
            "last_term": end.last.map(|last| last.term),
            "last_index": end.last.map(|last| last.index),
            "topics": topics_json(&end.topics),
            "kept_records": end.kept_records,
            "lacking": end.lacking,
            "unconfirmed_records": end.appended_records - end.committed_records,
            "led": stopped.has_led,
            "may_lack_records": stopped.is_tail_lost || stopped.others_suffice,
        })
    }
}

fn other_voter_names(stopped: &StoppedNode) -> String {
    let mut names: Vec<&str> = stopped.others.iter().map(|peer| peer.name.as_str()).collect();
    names.sort_unstable();
    names.join(" and ")
}

impl fmt::Display for SurvivingNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SurvivingNode { dir, identity, stopped, end } = self;
        let LogEnd { committed_records, appended_records, topics, time_ms, .. } = end;
        let name = stopped.me.as_ref().map_or("a node that its cluster had removed", |me| &me.name);
        writeln!(f, "{} has the data of {name} ({identity}).", dir.display())?;
        if !stopped.others.is_empty() {
            writeln!(f, "The other voters are {}.", other_voter_names(stopped))?;
        }
        if let Some(last) = end.last {
            writeln!(f, "Newest entry: term {}, index {}.", last.term, last.index)?;
        }

        writeln!(
            f,
            "\nKept: these records, up to {}.\n{}",
            moment::format_timestamp(*time_ms as i64),
            topics_table(topics)
        )?;
        if committed_records < appended_records {
            writeln!(
                f,
                "The newest {} records are kept, too, although they may never have been acknowledged.",
                appended_records - committed_records
            )?;
        }
        if let Some(lacking) = missing_records_text(end) {
            writeln!(f, "LOST: {lacking}")?;
        }
        write!(f, "{}{}", evicted_text(evicted_records(topics)), self.loss_text())
    }
}
