//! Confirmation prompts for commands whose effect cannot be undone. Without a terminal, the answer is no.

use crate::failure::Failure;
use crate::printable;
use std::io::{self, IsTerminal as _};
use std::sync::OnceLock;

static CLUSTER: OnceLock<String> = OnceLock::new();

/// Makes each question name this cluster. With a profile, the command line does not show which one it is.
pub fn name_cluster(description: String) {
    CLUSTER.get_or_init(|| description);
}

/// Asks whether to delete `what`.
pub fn confirm(what: &str) -> Result<(), Failure> {
    confirm_action("delete", "deleted", what, "This can only be undone from a backup.")
}

/// Asks whether to do `verb` with `what`. `participle` is the verb as in "nothing was deleted".
pub fn confirm_action(verb: &str, participle: &str, what: &str, warning: &str) -> Result<(), Failure> {
    let cluster = CLUSTER.get().map(|cluster| format!("cluster: {cluster}"));
    if !io::stdin().is_terminal() {
        let cluster = cluster.map(|cluster| format!("; {cluster}")).unwrap_or_default();
        return Err(Failure::usage(format!("nothing was {participle}: to {verb} {what}, use --yes{cluster}")));
    }
    cluster.inspect(|cluster| eprintln!("{}", printable::line(cluster)));
    eprint!("{} [y/N] ", printable::lines(format_args!("{verb} {what}? {warning}")));
    let mut answer = String::new();
    let read = io::stdin().read_line(&mut answer);
    read.map_err(|error| Failure::new(format!("cannot read the answer: {error}")))?;
    if matches!(answer.trim(), "y" | "Y" | "yes") {
        Ok(())
    } else {
        Err(Failure::new(format!("nothing was {participle}")))
    }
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
