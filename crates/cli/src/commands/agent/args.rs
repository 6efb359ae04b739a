//! The flags of `seedlog agent`. Their values stay text here: `layers.rs` reads the values of flags, environment and
//! file in the same way, so that an error names the place that the value comes from.

use super::declare::SettingDeclaration;
use super::settings::ALL_SETTINGS;
use super::value::ValueKind;
use clap::{Arg, ArgAction, Args, ValueHint};

const AFTER_HELP: &str = "\
Flags take precedence over environment variables, which take precedence over the configuration file. The keys in the
file are the flag names. Sizes are in bytes unless they have a unit, such as 64MiB:

  data-dir: /var/lib/seedlog          # agent.yaml; in agent.toml: data-dir = \"/var/lib/seedlog\"
  bootstrap: true
  segment-bytes-max: 16MiB

Examples:
  seedlog agent --data-dir /var/lib/seedlog --bootstrap     a new cluster, on loopback
  # joins an existing cluster
  seedlog agent --data-dir /var/lib/seedlog --bind-addr 10.0.0.2:8401 --insecure \\
      --start-join-addrs 10.0.0.1:8401
  seedlog agent --config-file /etc/seedlog/agent.yaml       all settings from a file
  # prints the settings and exits
  SEEDLOG_RPC_PORT=9000 seedlog agent --print-config

On SIGINT or SIGTERM the node finishes in-flight requests and exits with 0. It exits with 2 if a setting is invalid.
With --output json it prints one line to stdout when it is ready: an object with rpc_addr, http_addr, data_dir,
node_name, node_id, cluster_id and pid.";

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP, args = flags())]
pub struct AgentArgs {
    /// Print each setting and where its value comes from, then exit
    #[arg(long)]
    pub print_config: bool,
}

/// One flag for each setting, and one for the file with further settings. The id of a flag is its name.
pub fn flags() -> impl Iterator<Item = Arg> {
    let file = Arg::new("config-file").long("config-file").env("SEEDLOG_CONFIG_FILE").value_name("FILE");
    let file = file.value_hint(ValueHint::FilePath).help("Configuration file: YAML (.yaml, .yml) or TOML (.toml)");
    std::iter::once(file).chain(ALL_SETTINGS.iter().map(flag))
}

fn flag(setting: &'static SettingDeclaration) -> Arg {
    let SettingDeclaration { name, help, heading, value_name, kind, default, .. } = setting;
    let flag = Arg::new(&**name).long(&**name).env(&*setting.variable).help(help).help_heading(heading);
    let flag = flag.value_name(value_name).default_value(default.as_deref());
    let flag = flag.hide_default_value(setting.described_default().is_some());
    match kind {
        ValueKind::Switch => flag.num_args(0..=1).require_equals(true).default_missing_value("true"),
        ValueKind::List => flag.action(ArgAction::Append),
        ValueKind::Path => flag.value_hint(ValueHint::AnyPath),
        ValueKind::Text | ValueKind::Number | ValueKind::Size => flag,
    }
}
