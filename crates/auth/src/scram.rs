//! SCRAM without channel binding (RFC 5802, RFC 7677): its keys, and both sides of the exchange.
//!
//! ```text
//!                                           client                  server
//! client: n,,n=USER,r=CLIENT_NONCE          ClientExchange::new     ClientFirstMessage::parse
//! server: r=NONCE,s=SALT,i=ITERATIONS                               Challenge::message
//! client: c=biws,r=NONCE,p=PROOF            ClientExchange::prove   Challenge::verify
//! server: v=SIGNATURE
//! ```
//!
//! The caller supplies all random bytes, so that a seed controls them in the simulation.

use crate::password::BadLogin;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use ring::{digest, hmac, pbkdf2};
use seedlog_state::access::{Credential, Mechanism, Secret};
use std::num::NonZeroU32;
use std::ops::RangeInclusive;
use subtle::ConstantTimeEq as _;

/// The range of PBKDF2 iterations that Kafka accepts.
pub const ITERATIONS_MIN: u32 = 4096;
pub const ITERATIONS_MAX: u32 = 16_384;

/// `SaltedPassword` of the RFC. Blocks the thread for a few milliseconds with 4,096 iterations.
pub fn salted_password(mechanism: Mechanism, password: &[u8], salt: &[u8], iterations: u32) -> Vec<u8> {
    let algorithm = match mechanism {
        Mechanism::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
        Mechanism::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
    };
    let mut salted = vec![0; key_bytes(mechanism)];
    pbkdf2::derive(algorithm, NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN), salt, password, &mut salted);
    salted
}

/// The length of a salted password, and of each key.
pub fn key_bytes(mechanism: Mechanism) -> usize {
    algorithm(mechanism).digest_algorithm().output_len()
}

/// What a server stores in place of a salted password.
pub fn credential(mechanism: Mechanism, salted_password: &[u8], salt: &[u8], iterations: u32) -> Credential {
    Credential {
        mechanism,
        iterations,
        salt: salt.to_vec(),
        stored_key: Secret(hash(mechanism, &sign(mechanism, salted_password, b"Client Key"))),
        server_key: Secret(sign(mechanism, salted_password, b"Server Key")),
        is_paired: false,
    }
}

/// `ClientProof` of the RFC. `auth_message` is the three messages so far, without the GS2 header and the proof.
pub(crate) fn client_proof(mechanism: Mechanism, salted_password: &[u8], auth_message: &[u8]) -> Vec<u8> {
    let client_key = sign(mechanism, salted_password, b"Client Key");
    xor(&client_key, &sign(mechanism, &hash(mechanism, &client_key), auth_message))
}

/// Turns random bytes into a salt or a nonce of 25 digits and letters, which looks like one of Kafka's Java client.
pub fn random_text(random: &[u8; 32]) -> String {
    random[..25].iter().filter_map(|byte| char::from_digit(u32::from(byte % 36), 36)).collect()
}

/// A credential for a user that does not exist, so that its login fails like one with a wrong password. The same `key`
/// and `user` always give the same salt. No password matches it.
pub fn decoy(key: &Secret, user: &str, mechanism: Mechanism, iterations: u32) -> Credential {
    let random = sign(mechanism, &key.0, user.as_bytes());
    let salt = random_text(random.first_chunk().expect("both hashes have 32 bytes or more")).into_bytes();
    let zeros = Secret(vec![0; key_bytes(mechanism)]);
    Credential { mechanism, iterations, salt, stored_key: zeros.clone(), server_key: zeros, is_paired: false }
}

/// The client's side of a login.
pub struct ClientExchange {
    mechanism: Mechanism,
    nonce: String,
    /// The first message after its header.
    bare: String,
}

/// The client's response to a challenge.
pub struct ClientProof {
    pub message: String,
    /// The final message of a server that knows the password.
    pub expected_response: String,
}

impl ClientExchange {
    /// `nonce` must be new for each exchange: see [`random_text`].
    pub fn new(mechanism: Mechanism, user: &str, nonce: &str) -> ClientExchange {
        let user = user.replace('=', "=3D").replace(',', "=2C");
        ClientExchange { mechanism, nonce: nonce.to_owned(), bare: format!("n={user},r={nonce}") }
    }

    pub fn first_message(&self) -> String {
        format!("n,,{}", self.bare)
    }

    /// Blocks the thread as [`salted_password`] does.
    ///
    /// # Errors
    /// If the challenge is malformed, belongs to another exchange, or has iterations outside `iterations_allowed`. A
    /// false server could ask for too few to make the password easier to guess, or for too many to block the client.
    pub fn prove(
        self,
        password: &str,
        challenge: &[u8],
        iterations_allowed: RangeInclusive<u32>,
    ) -> Result<ClientProof, BadLogin> {
        let challenge = str::from_utf8(challenge).map_err(|_| BadLogin::Malformed)?;
        let mut attributes = challenge.split(',');
        let nonce = attribute(attributes.next(), "r=")?;
        let salt = BASE64_STANDARD.decode(attribute(attributes.next(), "s=")?).map_err(|_| BadLogin::Malformed)?;
        let iterations: u32 = attribute(attributes.next(), "i=")?.parse().map_err(|_| BadLogin::Malformed)?;
        if !iterations_allowed.contains(&iterations) {
            return Err(BadLogin::Malformed);
        }
        if !nonce.starts_with(&self.nonce) {
            return Err(BadLogin::Nonce);
        }

        let salted = salted_password(self.mechanism, password.as_bytes(), &salt, iterations);
        // `biws` is the header of the first message, `n,,`, in base64.
        let without_proof = format!("c=biws,r={nonce}");
        let auth_message = format!("{},{challenge},{without_proof}", self.bare);
        let proof = client_proof(self.mechanism, &salted, auth_message.as_bytes());
        let server_key = sign(self.mechanism, &salted, b"Server Key");
        let signature = sign(self.mechanism, &server_key, auth_message.as_bytes());
        Ok(ClientProof {
            message: format!("{without_proof},p={}", BASE64_STANDARD.encode(proof)),
            expected_response: format!("v={}", BASE64_STANDARD.encode(signature)),
        })
    }
}

/// The first message of a client.
pub struct ClientFirstMessage {
    pub user: String,
    gs2_header: String,
    /// The message after its header.
    bare: String,
    nonce: String,
}

impl ClientFirstMessage {
    /// # Errors
    /// If the message is malformed, demands channel binding, or asks to act as another user.
    pub fn parse(message: &[u8]) -> Result<ClientFirstMessage, BadLogin> {
        let message = str::from_utf8(message).map_err(|_| BadLogin::Malformed)?;
        let parts: Vec<&str> = message.splitn(3, ',').collect();
        let [binding @ ("n" | "y"), authorization_id, bare] = parts[..] else { return Err(BadLogin::Malformed) };

        let mut attributes = bare.split(',');
        let user = attribute(attributes.next(), "n=")?;
        let nonce = attribute(attributes.next(), "r=")?;
        if !authorization_id.is_empty() && attribute(Some(authorization_id), "a=")? != user {
            return Err(BadLogin::OtherUser);
        }
        Ok(ClientFirstMessage {
            user: user.replace("=2C", ",").replace("=3D", "="),
            gs2_header: format!("{binding},{authorization_id},"),
            bare: bare.to_owned(),
            nonce: nonce.to_owned(),
        })
    }
}

/// The server's state between the two messages of a client.
pub struct Challenge {
    first: ClientFirstMessage,
    credential: Credential,
    /// The client's nonce, followed by the server's.
    nonce: String,
}

impl Challenge {
    /// `server_nonce` must be new for each exchange: see [`random_text`].
    pub fn new(first: ClientFirstMessage, credential: Credential, server_nonce: &str) -> Challenge {
        Challenge { nonce: format!("{}{server_nonce}", first.nonce), first, credential }
    }

    /// The server's first message.
    pub fn message(&self) -> String {
        let Credential { salt, iterations, .. } = &self.credential;
        format!("r={},s={},i={iterations}", self.nonce, BASE64_STANDARD.encode(salt))
    }

    /// Checks the client's final message, and returns the server's.
    ///
    /// # Errors
    /// If the message is malformed, belongs to another exchange, or does not prove the password.
    pub fn verify(self, message: &[u8]) -> Result<String, BadLogin> {
        let message = str::from_utf8(message).map_err(|_| BadLogin::Malformed)?;
        let (without_proof, proof) = message.rsplit_once(",p=").ok_or(BadLogin::Malformed)?;
        let proof = BASE64_STANDARD.decode(proof).map_err(|_| BadLogin::Malformed)?;
        let mut attributes = without_proof.split(',');
        if attribute(attributes.next(), "c=")? != BASE64_STANDARD.encode(&self.first.gs2_header) {
            return Err(BadLogin::Malformed);
        }

        // librdkafka before 2.6.1 sends its own nonce twice (librdkafka#4895).
        let nonce = attribute(attributes.next(), "r=")?;
        if nonce != self.nonce && nonce.strip_prefix(&self.first.nonce) != Some(&self.nonce) {
            return Err(BadLogin::Nonce);
        }

        let Credential { mechanism, ref stored_key, ref server_key, .. } = self.credential;
        let auth_message = format!("{},{},{without_proof}", self.first.bare, self.message());
        let client_key = xor(&proof, &sign(mechanism, &stored_key.0, auth_message.as_bytes()));
        let is_proved = bool::from(hash(mechanism, &client_key).ct_eq(&stored_key.0));
        if !is_proved || proof.len() != key_bytes(mechanism) {
            return Err(BadLogin::WrongPassword);
        }
        Ok(format!("v={}", BASE64_STANDARD.encode(sign(mechanism, &server_key.0, auth_message.as_bytes()))))
    }
}

fn attribute<'a>(text: Option<&'a str>, name: &str) -> Result<&'a str, BadLogin> {
    text.and_then(|text| text.strip_prefix(name)).filter(|value| !value.is_empty()).ok_or(BadLogin::Malformed)
}

fn algorithm(mechanism: Mechanism) -> hmac::Algorithm {
    match mechanism {
        Mechanism::Sha256 => hmac::HMAC_SHA256,
        Mechanism::Sha512 => hmac::HMAC_SHA512,
    }
}

fn sign(mechanism: Mechanism, key: &[u8], message: &[u8]) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(algorithm(mechanism), key), message).as_ref().to_vec()
}

fn hash(mechanism: Mechanism, bytes: &[u8]) -> Vec<u8> {
    digest::digest(algorithm(mechanism).digest_algorithm(), bytes).as_ref().to_vec()
}

fn xor(left: &[u8], right: &[u8]) -> Vec<u8> {
    left.iter().zip(right).map(|(left, right)| left ^ right).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use Mechanism::{Sha256, Sha512};
    use proptest::prelude::*;
    use std::sync::LazyLock;

    // The example of RFC 7677, section 3.
    const CLIENT_FIRST: &str = "n,,n=user,r=rOprNGfwEbeRWgbNEkqO";
    const SERVER_NONCE: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
    const SERVER_FIRST: &str = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
    const CLIENT_FINAL: &str =
        "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
    const SERVER_FINAL: &str = "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=";

    static SALT: LazyLock<Vec<u8>> = LazyLock::new(|| BASE64_STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap());
    static SALTED: LazyLock<Vec<u8>> = LazyLock::new(|| salted_password(Sha256, b"pencil", &SALT, 4096));

    fn challenge(first: &[u8], server_nonce: &str) -> Result<Challenge, BadLogin> {
        Ok(Challenge::new(ClientFirstMessage::parse(first)?, credential(Sha256, &SALTED, &SALT, 4096), server_nonce))
    }

    #[test]
    fn the_exchange_of_the_rfc_succeeds_and_cannot_be_replayed() {
        let first = challenge(CLIENT_FIRST.as_bytes(), SERVER_NONCE).unwrap();
        assert_eq!(first.message(), SERVER_FIRST);
        assert_eq!(first.verify(CLIENT_FINAL.as_bytes()).unwrap(), SERVER_FINAL);
        let second = challenge(CLIENT_FIRST.as_bytes(), "other").unwrap();
        assert_eq!(second.verify(CLIENT_FINAL.as_bytes()), Err(BadLogin::Nonce));
    }

    #[test]
    fn the_client_sends_the_messages_of_the_rfc_and_refuses_a_foreign_or_weak_challenge() {
        let exchange = || ClientExchange::new(Sha256, "user", "rOprNGfwEbeRWgbNEkqO");
        let prove = |challenge: &str| exchange().prove("pencil", challenge.as_bytes(), ITERATIONS_MIN..=ITERATIONS_MAX);
        assert_eq!(exchange().first_message(), CLIENT_FIRST);
        let proof = prove(SERVER_FIRST).unwrap();
        assert_eq!([proof.message, proof.expected_response], [CLIENT_FINAL, SERVER_FINAL]);
        assert_eq!(prove(&SERVER_FIRST.replace("rOpr", "")).err(), Some(BadLogin::Nonce));
        assert_eq!(prove(&SERVER_FIRST.replace("4096", "1")).err(), Some(BadLogin::Malformed));
    }

    #[test]
    fn only_the_clients_own_nonce_may_precede_the_nonce() {
        for (nonce, expected) in [("ab", Ok(())), ("aab", Ok(())), ("xab", Err(BadLogin::Nonce))] {
            let challenge = challenge(b"n,,n=user,r=a", "b").unwrap();
            let without_proof = format!("n=user,r=a,{},c=biws,r={nonce}", challenge.message());
            let proof = BASE64_STANDARD.encode(client_proof(Sha256, &SALTED, without_proof.as_bytes()));
            assert_eq!(challenge.verify(format!("c=biws,r={nonce},p={proof}").as_bytes()).map(drop), expected);
        }
    }

    #[test]
    fn a_first_message_names_one_user() {
        let user = |message: &str| ClientFirstMessage::parse(message.as_bytes()).map(|first| first.user);
        assert_eq!(user("y,,n=a=2Cb=3D2C,r=1,tokenauth=false").unwrap(), "a,b=2C");
        assert_eq!(user("n,a=ann,n=ann,r=1").unwrap(), "ann");
        assert_eq!(user("n,a=root,n=ann,r=1"), Err(BadLogin::OtherUser));
        assert_eq!(user("p=tls-unique,,n=ann,r=1"), Err(BadLogin::Malformed));
    }

    #[test]
    fn the_salt_of_an_unknown_user_depends_on_the_key_the_name_and_the_mechanism() {
        let salt = |key, user, mechanism| decoy(&Secret(vec![key]), user, mechanism, 1).salt;
        assert_eq!(salt(1, "ann", Sha256), salt(1, "ann", Sha256));
        for other in [salt(2, "ann", Sha256), salt(1, "bob", Sha256), salt(1, "ann", Sha512)] {
            assert_ne!(salt(1, "ann", Sha256), other);
        }
    }

    proptest! {
        #[test]
        fn no_change_of_a_message_is_accepted_or_causes_a_panic(
            which in 0..2_usize,
            at: proptest::sample::Index,
            removed in 0..20_usize,
            inserted in "[,=nyarpcä\\x00A]{0,6}",
        ) {
            let original = [CLIENT_FIRST, CLIENT_FINAL].map(|text| text.as_bytes().to_vec());
            let mut messages = original.clone();
            let length = messages[which].len();
            let at = at.index(length + 1);
            messages[which].splice(at..length.min(at + removed), inserted.bytes());
            let verified = challenge(&messages[0], SERVER_NONCE).and_then(|it| it.verify(&messages[1]));
            assert_eq!(verified.is_ok(), messages == original);
        }
    }
}
