//! Checks that the claim with the user's name describes the one to whom the token was issued.

use super::{BadToken, Claims, bad_claim};
use serde_json::Value;

/// The claims that name an application. It also appears in the tokens of each person who signs in to it (RFC 9068,
/// section 2.2).
const APPLICATION_CLAIMS: [&str; 5] = ["client_id", "clientId", "azp", "appid", "cid"];
/// An issuer sets these when a person has authenticated.
const LOGIN_CLAIMS: [&str; 2] = ["auth_time", "amr"];
/// These describe a person or a session. A service account of Keycloak can have them, too.
const PERSON_CLAIMS: [&str; 7] = ["sid", "acr", "username", "preferred_username", "upn", "email", "name"];

/// If the token `follows_rfc_9068`, an application's own token has its client id as the subject.
pub(super) fn check(claims: &Claims, user_claim: &str, follows_rfc_9068: bool) -> Result<(), BadToken> {
    // Cognito writes the flag as text.
    let is_true = |flag: &Value| *flag == true || *flag == "true";
    if user_claim == "email" && !claims.get("email_verified").is_none_or(is_true) {
        return Err(bad_claim(claims, "email_verified", "true".to_owned()));
    }
    if !APPLICATION_CLAIMS.contains(&user_claim) {
        return Ok(());
    }

    let text = |name: &str| claims.get(name).and_then(Value::as_str).unwrap_or_default();
    let application = text(user_claim);
    // Auth0 appends this to the subject of an application.
    if matches!(text("sub").strip_prefix(application), Some("" | "@clients")) {
        return Ok(());
    }
    let is_service_account = claims.contains_key("clientHost")
        || text("preferred_username").eq_ignore_ascii_case(&format!("service-account-{application}"));
    let other_signs = PERSON_CLAIMS.into_iter().chain(follows_rfc_9068.then_some("sub"));
    let mut signs = LOGIN_CLAIMS.into_iter().chain(other_signs.filter(|_| !is_service_account));
    match signs.find(|sign| claims.contains_key(*sign)) {
        Some(sign) => Err(BadToken::OfPerson { sign, user_claim: user_claim.to_owned() }),
        None => Ok(()),
    }
}
