//! Reads a password from a file, the environment, stdin or a prompt. It is never a command-line argument, because other
//! users of the machine could see that.

use crate::failure::Failure;
use console::Term;
use seedlog_auth::Password;
use seedlog_client::Login;
use seedlog_runtime::text::without_bom;
use seedlog_state::access::check_user_name;
use std::io::{self, IsTerminal as _, Read};
use std::os::unix::ffi::OsStringExt as _;
use std::path::Path;

/// Limits the input, so that reading a file such as /dev/zero ends. No password is this long.
const INPUT_BYTES_MAX: usize = 64 << 10;

/// The names of the flags and of the environment variable that make one login.
pub struct LoginFlags {
    pub user: &'static str,
    pub password_file: &'static str,
    pub password_variable: &'static str,
}

impl LoginFlags {
    /// Takes the password from `file`, else from the environment, else from a prompt. `None` if there is no user.
    pub fn read(&self, user: Option<&str>, file: Option<&Path>) -> Result<Option<Login>, Failure> {
        let sources = format!("{} or {}", self.password_file, self.password_variable);
        let Some(user) = user.filter(|user| !user.is_empty()) else {
            return match file {
                Some(_) => Err(Failure::usage(format!("{} also needs {}", self.password_file, self.user))),
                None => Ok(None),
            };
        };
        // curl takes NAME:PASSWORD, so this message must not repeat the value.
        if user.contains(':') {
            return Err(Failure::usage(format!("{} takes only a name; give the password with {sources}", self.user)));
        }
        check_user_name(user).map_err(|why| Failure::usage(format!("{}: {why}", self.user)))?;

        let password = if let Some(file) = file {
            from_file(file).map_err(|why| format!("{} {}: {why}", self.password_file, file.display()))
        } else if let Some(value) = std::env::var_os(self.password_variable) {
            validate_password(value.into_vec()).map_err(|why| format!("{}: {why}", self.password_variable))
        } else if io::stderr().is_terminal() {
            prompt(&format!("Password for {} {user}: ", self.user))
        } else {
            Err(format!("the user {user:?} needs a password, and there is no terminal for a prompt: use {sources}"))
        };
        Ok(Some(Login::new(user, password.map_err(Failure::usage)?)))
    }
}

/// Reads a new password from stdin. On a terminal, asks twice and does not echo it.
pub fn from_stdin() -> Result<String, String> {
    if !io::stdin().is_terminal() {
        return read_single_line(io::stdin());
    }
    let password = prompt("New password: ")?;
    if prompt("Enter it again: ")? != password {
        return Err("the passwords do not match".to_owned());
    }
    Ok(password)
}

#[allow(clippy::disallowed_types, reason = "not a file of the log")]
fn from_file(path: &Path) -> Result<String, String> {
    read_single_line(std::fs::File::open(path).map_err(|error| error.to_string())?)
}

/// Reads from the terminal, even if stdin is a pipe with records.
fn prompt(question: &str) -> Result<String, String> {
    eprint!("{question}");
    let typed = Term::stderr().read_secure_line().map_err(|error| format!("cannot read the password: {error}"))?;
    validate_password(typed.into_bytes())
}

/// The line ending is not part of the password, but spaces are.
fn read_single_line(input: impl Read) -> Result<String, String> {
    let mut bytes = Vec::new();
    input.take(INPUT_BYTES_MAX as u64 + 1).read_to_end(&mut bytes).map_err(|error| error.to_string())?;
    if bytes.len() > INPUT_BYTES_MAX {
        return Err(format!("the input has more than {INPUT_BYTES_MAX} bytes, expected one line with the password"));
    }

    let text = without_bom(&bytes);
    let line = text.strip_suffix(b"\r\n").or(text.strip_suffix(b"\n")).unwrap_or(text);
    if line.contains(&b'\n') {
        return Err("the input has several lines, expected one line with the password".to_owned());
    }
    validate_password(line.to_vec())
}

fn validate_password(password: Vec<u8>) -> Result<String, String> {
    Password::new(String::new(), password.clone())?;
    String::from_utf8(password).map_err(|_| "the password is not valid UTF-8".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_one_line_with_its_spaces() {
        for input in [" a b ", " a b \n", "\u{feff} a b \r\n"] {
            assert_eq!(read_single_line(input.as_bytes()).as_deref(), Ok(" a b "));
        }
        for (input, why) in [(&b"\n"[..], "has 0 bytes"), (b"a\nb", "several lines"), (b"\xff", "UTF-8")] {
            assert!(read_single_line(input).unwrap_err().contains(why), "{why}");
        }
        assert!(read_single_line(io::repeat(b'a')).unwrap_err().contains("more than 65536 bytes"));
    }
}
