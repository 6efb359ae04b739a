//! Checks that hold for any login message. The fuzz target `logins` and a test call them.

use crate::scram::{self, Challenge, ClientFirstMessage};
use crate::{BadLogin, Password};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use seedlog_state::access::{Credential, Mechanism, Secret};

const USER: &str = "billing";
const PASSWORD: &str = "pencil";
const SALT: &[u8] = b"salt";
const SERVER_NONCE: &str = "server";
/// More iterations would only slow the fuzzer down.
const ITERATIONS: u32 = 1;

/// Tries the input as a PLAIN message, as Basic credentials, and as the two messages of a SCRAM client with a newline
/// between them.
///
/// # Panics
/// If a login succeeds without the password, or if a correct one fails.
pub fn logins(input: &[u8]) {
    check_plain(input);
    check_basic(input);

    let mut messages = input.splitn(2, |byte| *byte == b'\n');
    let first = messages.next().unwrap_or_default();
    let last = messages.next().unwrap_or_default();
    if ClientFirstMessage::parse(first).is_ok() {
        let first = str::from_utf8(first).expect("it was parsed");
        for mechanism in Mechanism::ALL {
            ScramExchange { first, credential: credential(mechanism) }.check(last);
        }
    }
}

fn credential(mechanism: Mechanism) -> Credential {
    let password = Password::new(USER.into(), PASSWORD.into()).expect("the password is valid");
    password.credential(mechanism, SALT, ITERATIONS)
}

fn logs_in(parsed: Result<Password, BadLogin>) -> bool {
    parsed.is_ok_and(|password| password.user == USER && password.matches(&credential(Mechanism::Sha256)))
}

fn check_plain(message: &[u8]) {
    let is_correct = ["", USER].iter().any(|acts_as| message == format!("{acts_as}\0{USER}\0{PASSWORD}").as_bytes());
    assert_eq!(logs_in(Password::of_plain(message)), is_correct);
}

/// The input is first the whole header, and then the credentials before their encoding.
fn check_basic(input: &[u8]) {
    let correct = format!("{USER}:{PASSWORD}");
    if Password::of_basic(input).is_some_and(logs_in) {
        assert_eq!(input["Basic".len()..].trim_ascii(), BASE64_STANDARD.encode(&correct).as_bytes());
    }

    let header = format!("Basic {}", BASE64_STANDARD.encode(input));
    assert_eq!(Password::of_basic(header.as_bytes()).map(logs_in), Some(input == correct.as_bytes()));
}

/// A SCRAM exchange after a valid first message.
struct ScramExchange<'a> {
    first: &'a str,
    credential: Credential,
}

impl ScramExchange<'_> {
    fn check(&self, last: &[u8]) {
        let header = self.first.strip_suffix(self.bare()).expect("it is the end of the message");
        let binding = format!("c={},", BASE64_STANDARD.encode(header));
        let client_nonce = self.bare().split(',').nth(1).expect("it was parsed");
        let correct = format!("{binding}{client_nonce}{SERVER_NONCE}");
        assert!(self.accepts(self.with_proof(&correct, PASSWORD)));
        assert!(!self.accepts(self.with_proof(&correct, "guess")));

        let decoy = scram::decoy(&Secret::default(), USER, self.credential.mechanism, ITERATIONS);
        assert!(!ScramExchange { first: self.first, credential: decoy }.accepts(last));

        let text = String::from_utf8_lossy(last);
        let signed = text.rsplit_once(",p=").map_or(&*text, |(signed, _)| signed);
        let proved = self.with_proof(signed, PASSWORD);
        if self.accepts(last) {
            assert_eq!(last, proved.as_bytes());
        }
        // Even with the password, the message must belong to this exchange.
        if self.accepts(proved) {
            assert!(signed.starts_with(&binding) && signed.contains(SERVER_NONCE), "{signed}");
        }
    }

    /// The first message without its GS2 header.
    fn bare(&self) -> &str {
        self.first.splitn(3, ',').nth(2).expect("it was parsed")
    }

    fn challenge(&self) -> Challenge {
        let first = ClientFirstMessage::parse(self.first.as_bytes()).expect("it was parsed");
        Challenge::new(first, self.credential.clone(), SERVER_NONCE)
    }

    fn accepts(&self, last: impl AsRef<[u8]>) -> bool {
        self.challenge().verify(last.as_ref()).is_ok()
    }

    /// The final message of a client that has this password.
    fn with_proof(&self, signed: &str, password: &str) -> String {
        let mechanism = self.credential.mechanism;
        let salted = scram::salted_password(mechanism, password.as_bytes(), SALT, ITERATIONS);
        let auth_message = format!("{},{},{signed}", self.bare(), self.challenge().message());
        let proof = scram::client_proof(mechanism, &salted, auth_message.as_bytes());
        format!("{signed},p={}", BASE64_STANDARD.encode(proof))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kept_inputs_still_pass() {
        for line in include_str!("../../fuzz/corpus/logins.base64").lines() {
            logins(&BASE64_STANDARD.decode(line).unwrap());
        }
    }
}
