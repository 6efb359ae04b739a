//! Confirmation prompts for commands that delete data. Without a terminal, the answer is no.

use crate::failure::Failure;
use std::io::{self, IsTerminal as _};

/// Asks whether to delete `what`.
pub fn confirm(what: &str) -> Result<(), Failure> {
    if !io::stdin().is_terminal() {
        return Err(Failure::usage(format!("nothing was deleted: to delete {what}, use --yes")));
    }
    eprint!("delete {what}? This can only be undone from a backup. [y/N] ");
    let mut answer = String::new();
    let read = io::stdin().read_line(&mut answer);
    read.map_err(|error| Failure::new(format!("cannot read the answer: {error}")))?;
    if matches!(answer.trim(), "y" | "Y" | "yes") { Ok(()) } else { Err(Failure::new("nothing was deleted")) }
}

/// As [`confirm`], for an amount that other clients can change during the prompt. `what` returns the current amount
/// in words, or `None` if the command deletes nothing. After a change, the command asks once more.
pub async fn confirm_current(mut what: impl AsyncFnMut() -> Result<Option<String>, Failure>) -> Result<(), Failure> {
    let Some(asked) = what().await? else { return Ok(()) };
    confirm(&asked)?;
    let Some(now) = what().await?.filter(|now| *now != asked) else { return Ok(()) };
    eprintln!("the amount changed while waiting for confirmation, and may still grow");
    confirm(&now)
}
