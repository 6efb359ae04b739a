//! Logins with a signed OAuth token (JWT). [`TokenRules::verify`] is a pure function of the token, the issuer's keys and
//! the time. [`Issuer`] keeps these keys up to date, and `message.rs` takes a token from a login message.

#[cfg(feature = "fetch-keys")]
mod fetch;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
mod holder;
mod issuer;
mod keys;
mod message;
#[cfg(test)]
mod tests;

#[cfg(feature = "fetch-keys")]
pub use fetch::{KeyFetcher, KeyLocation};
pub use issuer::{Issuer, IssuerOutage, KeySource, TokenFailure, TokenSettings};
pub use keys::KeySet;
pub use message::BearerLogin;

use jsonwebtoken::dangerous::insecure_decode_claims;
use seedlog_state::access::check_principal_name;
use serde_json::{Map, Value};
use std::time::Duration;

const TOKEN_BYTES_MAX: usize = 16 << 10;
/// How far the issuer's clock may be ahead.
const NOT_BEFORE_TOLERANCE_S: f64 = 30.0;
const LOGIN_DURATION_MAX: Duration = Duration::from_secs(3600);

type Claims = Map<String, Value>;

/// What a token must say.
#[derive(Debug, Clone)]
pub struct TokenRules {
    pub issuer: String,
    /// The token must name one of them.
    pub audiences: Vec<String>,
    pub audience_claim: String,
    pub user_claim: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifiedToken {
    pub user: String,
    /// Until the token expires, and at most an hour.
    pub login_duration: Duration,
}

/// Why a token is refused. The text may quote single claims, but never the token.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadToken {
    #[error("the token has {bytes} bytes, and the limit is {TOKEN_BYTES_MAX}")]
    TooLarge { bytes: usize },
    #[error("the token is not a signed JWT")]
    Malformed,
    #[error("the token's algorithm is {found}, expected RS256, PS256, ES256 or EdDSA with a key of that type")]
    Algorithm { found: String },
    #[error("the issuer has no signing key with the id {id}")]
    UnknownKey { id: String },
    #[error("the token's signature is wrong")]
    Signature,
    #[error("the token's claim {name} is {found}, expected {expected}")]
    Claim { name: String, found: String, expected: String },
    #[error("the token's type is {found}, expected an access token")]
    Kind { found: String },
    #[error("the token's claim {sign} shows a person's login, but {user_claim} names the application")]
    OfPerson { sign: &'static str, user_claim: String },
    #[error("the token expired {seconds} s ago, by this node's clock")]
    Expired { seconds: u64 },
    #[error("the token is valid only in {seconds} s, by this node's clock")]
    NotYetValid { seconds: u64 },
    #[error("the token's user cannot log in: {why}")]
    UserName { why: String },
}

impl TokenRules {
    /// `now_ms` counts from 1970.
    ///
    /// # Errors
    /// The first rule that the token breaks.
    pub fn verify(&self, token: &[u8], keys: &KeySet, now_ms: u64) -> Result<VerifiedToken, BadToken> {
        if token.len() > TOKEN_BYTES_MAX {
            return Err(BadToken::TooLarge { bytes: token.len() });
        }
        // Another issuer also has other keys, so checking the signature first would hide the cause.
        let claims: Claims = insecure_decode_claims(token).map_err(|_| BadToken::Malformed)?;
        self.check_issuer_and_audience(&claims)?;
        keys.check_signature(token)?;

        let text = |name: &str| claims.get(name).and_then(Value::as_str);
        let header = jsonwebtoken::decode_header(token).map_err(|_| BadToken::Malformed)?;
        let mut kinds = [header.typ.as_deref(), text("typ"), text("token_use")].into_iter().flatten();
        if let Some(kind) = kinds.find(|kind| has_other_purpose(kind)) {
            return Err(BadToken::Kind { found: quoted(Some(&kind.into())) });
        }
        let user = text(&self.user_claim).ok_or_else(|| bad_claim(&claims, &self.user_claim, "a name".to_owned()))?;
        check_principal_name(user).map_err(|why| BadToken::UserName { why })?;
        let follows_rfc_9068 = header.typ.as_deref().is_some_and(|kind| kind.to_ascii_lowercase().ends_with("at+jwt"));
        holder::check(&claims, &self.user_claim, follows_rfc_9068)?;
        Ok(VerifiedToken { user: user.to_owned(), login_duration: login_duration(&claims, now_ms)? })
    }

    fn check_issuer_and_audience(&self, claims: &Claims) -> Result<(), BadToken> {
        if claims.get("iss").and_then(Value::as_str) != Some(&self.issuer) {
            return Err(bad_claim(claims, "iss", format!("{:?}", self.issuer)));
        }
        let audiences = match claims.get(&self.audience_claim) {
            Some(Value::Array(audiences)) => audiences.as_slice(),
            single => single.map_or_default(std::slice::from_ref),
        };
        if !audiences.iter().any(|audience| self.audiences.iter().any(|wanted| audience == wanted)) {
            return Err(bad_claim(claims, &self.audience_claim, format!("one of {:?}", self.audiences)));
        }
        Ok(())
    }
}

/// Whether a `typ` or `token_use` says that the token is no access token. Many issuers write `JWT` for all kinds.
fn has_other_purpose(kind: &str) -> bool {
    const OTHER_KINDS: [&str; 6] = ["id", "id_token", "serialized-id", "refresh", "offline", "logout"];
    let kind = kind.to_ascii_lowercase();
    match kind.strip_suffix("+jwt") {
        // RFC 9068 has `at+jwt` and `application/at+jwt`. Okta puts its name before it.
        Some(purpose) => purpose.rsplit(['/', '-']).next() != Some("at"),
        None => OTHER_KINDS.contains(&&*kind),
    }
}

fn login_duration(claims: &Claims, now_ms: u64) -> Result<Duration, BadToken> {
    let seconds_until = |name: &str| {
        let time =
            claims.get(name).and_then(Value::as_f64).ok_or_else(|| bad_claim(claims, name, "a time".to_owned()))?;
        Ok(time - now_ms as f64 / 1000.0)
    };
    if claims.contains_key("nbf")
        && let seconds = seconds_until("nbf")?
        && seconds > NOT_BEFORE_TOLERANCE_S
    {
        return Err(BadToken::NotYetValid { seconds: seconds as u64 });
    }
    match seconds_until("exp")? {
        seconds if seconds > 0.0 => Ok(Duration::from_secs_f64(seconds.min(LOGIN_DURATION_MAX.as_secs_f64()))),
        seconds => Err(BadToken::Expired { seconds: -seconds as u64 }),
    }
}

fn bad_claim(claims: &Claims, name: &str, expected: String) -> BadToken {
    BadToken::Claim { name: name.to_owned(), found: quoted(claims.get(name)), expected }
}

/// Anyone can choose the value, so it is escaped and cut.
fn quoted(value: Option<&Value>) -> String {
    value.map_or_else(|| "missing".to_owned(), |value| format!("{:.255}", value.to_string()))
}
