//! Starts a broker with its data directory, and runs it until it is told to stop.

use super::args::DevArgs;
use super::chaos::Chaos;
use super::dir::DevDataDir;
use super::session::{Audience, Session};
use super::settings::{self, DevSettings};
use super::{cluster, single};
use crate::commands::agent::Settings;
use crate::failure::Exit;
use crate::logs::Logs;
use crate::process::signals::Signals;
use clap::ArgMatches;
use std::sync::Arc;

/// A single node or a cluster, as the command line describes it. It can serve many times.
pub struct DevBroker<'a> {
    pub args: &'a DevArgs,
    pub matches: &'a ArgMatches,
    pub given: &'a Settings,
    /// The value of `--log`.
    pub log: Option<&'a str>,
    pub logs: Logs,
}

impl DevBroker<'_> {
    pub async fn serve(&self, chaos: Option<Arc<Chaos>>, audience: Audience, signals: Signals) -> Exit {
        let args = self.args;
        let mut dir = DevDataDir::choose(settings::data_dir_flag(self.given), args.keep)?;
        dir.check_node_count(args.nodes).await?;
        let settings = DevSettings::new(args, self.matches, &dir.path).await?;
        let session = Session::bind(args, &settings, &dir, chaos, audience).await?;

        let ended = if args.nodes == 1 {
            single::run(&settings, &session, signals, self.logs.clone()).await
        } else {
            // The faults of a sweep cause many warnings.
            let log = self.log.or(args.is_sweep().then_some("error"));
            cluster::run(&settings, &session, &mut dir, log, signals).await
        };
        session.end();
        ended
    }
}
