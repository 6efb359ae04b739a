//! `seedlog dev` with one node, which runs in this process and does not gossip.

use super::session::{RunningNode, Session};
use super::settings::DevSettings;
use crate::commands::agent::print;
use crate::commands::doctor::node::{LocalChecks, ProcessDiagnostics};
use crate::failure::Exit;
use crate::logs::Logs;
use crate::node::foreground::{self, NotReadyPolicy};
use crate::process::signals::Signals;
use seedlog_agent::Agent;
use std::process::ExitCode;
use std::time::Duration;

/// How long the node may take to become ready after it has opened its log. It normally needs under a second.
const READY_TIMEOUT: Duration = Duration::from_secs(30);

pub async fn run(dev: &DevSettings<'_>, session: &Session<'_>, mut signals: Signals, logs: Logs) -> Exit {
    let name = dev.node_names().remove(0);
    let settings = dev.of_node([("data-dir", dev.data_dir.display().to_string()), ("node-name", name.clone())])?;
    let mut config = settings.config().await?;
    config.bootstrap = true;
    config.must_be_only_member = true;
    config.gossip_addr = None;
    config.passwords.is_enabled |= dev.accepts_logins_without_tls;

    let telemetry = settings.telemetry().start(&mut config).await?;
    let checks = LocalChecks::new(&config, Some(&settings.security()))?;
    let diagnostics = ProcessDiagnostics::start(checks, print::settings(&settings.printable), logs);
    diagnostics.set_creating_fixtures(true);
    config.program = Some(diagnostics.clone());

    let Some(agent) = foreground::start(config, &mut signals).await? else { return Ok(ExitCode::SUCCESS) };
    let on_ready = async |agent: &Agent| {
        let nodes = [RunningNode {
            name,
            rpc_addr: agent.rpc_addr(),
            http_addr: agent.http_addr(),
            data_dir: dev.data_dir.clone(),
            pid: std::process::id(),
            is_leader: true,
        }];
        session.create_fixtures(&nodes).await?;
        diagnostics.set_creating_fixtures(false);
        session.open(&nodes)
    };
    diagnostics.watch_files();
    let serving = foreground::run(&agent, signals, NotReadyPolicy::FailAfter(READY_TIMEOUT), on_ready);
    telemetry.export_during(&agent, serving).await
}
