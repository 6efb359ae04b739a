//! `seedlog certs`: creates and shows the certificates, keys and policy files of a cluster.

mod authority;
pub mod files;
mod init;
mod issue;
mod names;
mod show;

use crate::failure::{Exit, Failure};
use crate::output::{self, Output};
use clap::{Args, Subcommand};
use serde_json::json;
use std::path::Path;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  seedlog certs init certs                                     all files for nodes on this machine
  seedlog certs issue certs node-2 --node --host node-2.example.org   a certificate for another node
  seedlog certs issue certs web                                a certificate for a client
  seedlog certs show certs/*.pem")]
pub struct CertsArgs {
    #[command(subcommand)]
    command: CertsCommand,
}

#[derive(Debug, Subcommand)]
enum CertsCommand {
    /// Create a certificate authority, certificates, a gossip key and an access control list
    Init(init::InitArgs),
    /// Issue a client or node certificate, signed by the CA in a directory
    Issue(issue::IssueArgs),
    /// Show the subject, issuer and expiry date of certificates
    Show(show::ShowArgs),
}

/// Creates the files for nodes on this machine, as `seedlog certs init DIR` does.
pub fn create(dir: &Path) -> Result<(), Failure> {
    init::create(&init::InitArgs { dir: dir.to_owned(), ..Default::default() }).map(drop)
}

pub fn run(args: CertsArgs, format: Output) -> Exit {
    match args.command {
        CertsCommand::Init(args) => {
            let paths: Vec<String> = init::create(&args)?.iter().map(|path| path.display().to_string()).collect();
            output::change(format, &json!({ "files": paths }), &(paths.join("\n") + "\n"))
        }
        CertsCommand::Issue(args) => issue::run(args, format),
        CertsCommand::Show(args) => show::run(args, format),
    }
}
