//! `seedlog completions` and `seedlog man`: the files that a package installs beside the binary.

use crate::failure::{Exit, Failure};
use crate::output;
use clap::{Args, Command, ValueHint};
use clap_complete::Shell;
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  seedlog completions bash > /etc/bash_completion.d/seedlog
  seedlog completions zsh > \"${fpath[1]}/_seedlog\"
  seedlog completions fish > ~/.config/fish/completions/seedlog.fish")]
pub struct CompletionsArgs {
    /// The shell
    #[arg(value_enum)]
    pub shell: Shell,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  seedlog man | man -l -
  seedlog man agent > seedlog-agent.1
  seedlog man --dir /usr/local/share/man/man1")]
pub struct ManArgs {
    /// Print the man page for this subcommand [default: the page for `seedlog`]
    pub command: Option<String>,

    /// Write the man pages for all commands to this directory instead
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath, conflicts_with = "command")]
    pub dir: Option<PathBuf>,
}

/// Prints the completion script for `cli`, the definition of the top-level command.
pub fn completions(args: CompletionsArgs, mut cli: Command) -> Exit {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut cli, "seedlog", &mut script);
    output::bytes(&script)?;
    Ok(ExitCode::SUCCESS)
}

/// Prints one man page, or writes all of them to `--dir`. `cli` is the definition of the top-level command.
pub fn man(args: ManArgs, mut cli: Command) -> Exit {
    // Sets the full name of each subcommand and adds the global options to it.
    cli.build();
    if let Some(dir) = args.dir {
        write_pages(cli, &dir)
            .map_err(|error| Failure::new(format!("cannot write the pages to {}: {error}", dir.display())))?;
        return Ok(ExitCode::SUCCESS);
    }

    let page = match &args.command {
        None => cli,
        Some(name) => match cli.find_subcommand(name).filter(|command| !command.is_hide_set()) {
            Some(command) => command.clone(),
            None => {
                let known: Vec<&str> = cli.get_subcommands().map(Command::get_name).collect();
                let known = known.join(", ");
                return Err(Failure::usage(format!("no command {name:?}; the commands are {known}")));
            }
        },
    };

    let mut roff = Vec::new();
    man_page(page).render(&mut roff).expect("memory can be written");
    output::bytes(&roff)?;
    Ok(ExitCode::SUCCESS)
}

/// The page of one command. Its last line names the program and the version.
fn man_page(page: Command) -> clap_mangen::Man {
    clap_mangen::Man::new(page).source(concat!("seedlog ", env!("CARGO_PKG_VERSION")))
}

/// Writes the pages of the command and of all commands below it.
fn write_pages(command: Command, dir: &Path) -> io::Result<()> {
    for subcommand in
        command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set() && subcommand.get_name() != "help")
    {
        write_pages(subcommand.clone(), dir)?;
    }
    man_page(command).generate_to(dir).map(drop)
}
