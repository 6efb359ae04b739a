use super::fuzzing::{HEADER, NOW_MS, jwk, key_set, rules, sign};
use super::*;
use serde_json::json;

const NOW_S: u64 = NOW_MS / 1000;

/// A null in `changes` removes the field.
fn changed(mut object: Value, changes: &Value) -> Value {
    let fields = object.as_object_mut().unwrap();
    fields.extend(changes.as_object().unwrap().clone());
    fields.retain(|_, value| !value.is_null());
    object
}

fn token(header: &str, changes: &Value) -> String {
    let claims = changed(json!({ "iss": "issuer", "aud": "seedlog", "sub": "billing", "exp": NOW_S + 60 }), changes);
    sign(header.as_bytes(), claims.to_string().as_bytes())
}

/// The seconds of the login, or the reason for the refusal.
fn verdict(token: &str, keys: &[Value]) -> String {
    match rules().verify(token.as_bytes(), &key_set(keys), NOW_MS) {
        Ok(verified) => format!("{} for {} s", verified.user, verified.login_duration.as_secs()),
        Err(bad) => bad.to_string(),
    }
}

#[test]
fn each_claim_is_required_with_its_type() {
    for (changes, expected) in [
        (json!({}), "billing for 60 s"),
        (json!({ "aud": ["account", "seedlog"], "nbf": NOW_S + 30 }), "billing for 60 s"),
        (json!({ "exp": 1e300, "sub": "system:serviceaccount:a:b" }), "system:serviceaccount:a:b for 3600 s"),
        (json!({ "iss": null }), r#"claim iss is missing, expected "issuer""#),
        (json!({ "iss": "issuer/" }), r#"claim iss is "issuer/", expected "issuer""#),
        (json!({ "iss": ["issuer"] }), "claim iss is"),
        (json!({ "aud": null }), "claim aud is missing"),
        (json!({ "aud": ["account"] }), r#"claim aud is ["account"], expected one of ["seedlog"]"#),
        (json!({ "exp": null }), "claim exp is missing"),
        (json!({ "exp": "9999999999" }), "expected a time"),
        (json!({ "exp": NOW_S }), "expired 0 s ago"),
        (json!({ "nbf": NOW_S + 31 }), "valid only in 31 s"),
        (json!({ "nbf": "0" }), "expected a time"),
        (json!({ "typ": "ID" }), r#"type is "ID", expected an access token"#),
        (json!({ "typ": "Logout" }), "expected an access token"),
        (json!({ "typ": "Bearer", "token_use": "access" }), "billing for 60 s"),
        (json!({ "token_use": "id" }), "expected an access token"),
        (json!({ "sub": null }), "claim sub is missing"),
        (json!({ "sub": "*" }), "is reserved"),
        (json!({ "sub": "CN=root" }), "is reserved"),
        (json!({ "sub": "a\nb" }), "control character"),
        (json!({ "padding": "x".repeat(TOKEN_BYTES_MAX) }), "the limit is 16384"),
    ] {
        let verdict = verdict(&token(HEADER, &changes), &[jwk()]);
        assert!(verdict.contains(expected), "{changes:.100}: {verdict}");
    }
}

#[test]
fn a_token_names_only_the_one_to_whom_it_was_issued() {
    let account = "service-account-billing";
    for (user_claim, changes, is_accepted) in [
        ("client_id", json!({ "auth_time": NOW_S }), true),
        ("client_id", json!({ "sub": "7", "preferred_username": account, "sid": "1" }), true),
        ("client_id", json!({ "sub": "7", "clientHost": "::1", "sid": "1" }), true),
        ("client_id", json!({ "sub": "7", "auth_time": NOW_S }), false),
        ("client_id", json!({ "sub": "7", "preferred_username": account, "amr": ["pwd"] }), false),
        ("client_id", json!({ "sub": "7", "preferred_username": "ann" }), false),
        ("client_id", json!({ "sub": "7", "preferred_username": "service-account-other" }), false),
        ("azp", json!({ "sub": "7", "sid": "1" }), false),
        ("sub", json!({ "auth_time": NOW_S, "email_verified": false }), true),
        ("email", json!({ "email_verified": true }), true),
        ("email", json!({ "email_verified": false }), false),
        ("email", json!({ "email_verified": "false" }), false),
    ] {
        let token = token(HEADER, &changed(json!({ user_claim: "billing" }), &changes));
        let rules = TokenRules { user_claim: user_claim.to_owned(), ..rules() };
        let verdict = rules.verify(token.as_bytes(), &key_set(&[jwk()]), NOW_MS);
        assert_eq!(verdict.is_ok(), is_accepted, "{user_claim} with {changes}: {verdict:?}");
    }

    let rules = TokenRules { user_claim: "client_id".to_owned(), ..rules() };
    for (subject, is_accepted) in [("billing", true), ("billing@clients", true), ("customer-7", false)] {
        let claims = json!({ "client_id": "billing", "sub": subject });
        let token = token(r#"{"alg":"EdDSA","kid":"a","typ":"at+jwt"}"#, &claims);
        assert_eq!(rules.verify(token.as_bytes(), &key_set(&[jwk()]), NOW_MS).is_ok(), is_accepted, "{subject}");
    }
}

#[test]
fn the_header_must_name_a_signing_key_and_its_algorithm() {
    let key = |changes| changed(jwk(), &changes);
    let other = key(json!({ "kid": "b", "x": "A".repeat(43) }));
    let secret = json!({ "kty": "oct", "kid": "a", "k": jwk()["x"] });
    for (header, keys, expected) in [
        (HEADER, vec![json!({ "kty": "future" }), json!(7), other.clone(), jwk()], "billing"),
        (r#"{"alg":"EdDSA"}"#, vec![jwk()], "billing"),
        (r#"{"alg":"EdDSA"}"#, vec![jwk(), other.clone()], "no signing key with the id null"),
        (r#"{"alg":"EdDSA","kid":"b"}"#, vec![jwk(), other.clone()], "signature is wrong"),
        (&json!({ "alg": "EdDSA", "kid": "b", "jwk": jwk() }).to_string(), vec![other], "signature is wrong"),
        (r#"{"alg":"none","kid":"a"}"#, vec![jwk()], "not a signed JWT"),
        (r#"{"alg":"HS256","kid":"a"}"#, vec![jwk(), secret.clone()], "algorithm is HS256"),
        (r#"{"alg":"ES256","kid":"a"}"#, vec![jwk()], "algorithm is ES256"),
        (r#"{"alg":"EdDSA","kid":"a","crit":["x"]}"#, vec![jwk()], "not a signed JWT"),
        (r#"{"alg":"EdDSA","kid":"a","typ":"application/at+jwt"}"#, vec![jwk()], "billing"),
        (r#"{"alg":"EdDSA","kid":"a","typ":"logout+jwt"}"#, vec![jwk()], "expected an access token"),
        (HEADER, vec![secret], "no signing key"),
        (HEADER, vec![key(json!({ "use": "enc" }))], "no signing key"),
        (HEADER, vec![key(json!({ "key_ops": ["encrypt"] }))], "no signing key"),
        (HEADER, vec![key(json!({ "alg": "RS256" }))], "no signing key"),
    ] {
        let verdict = verdict(&token(header, &json!({})), &keys);
        assert!(verdict.contains(expected), "{header} with {keys:?}: {verdict}");
    }
}

#[test]
fn a_sasl_message_may_have_extensions_and_the_name_of_its_user() {
    let parse = |message: &str| {
        let login = BearerLogin::of_sasl(message.as_bytes())?;
        login.check_acts_as("a,b").map(|()| login.token.to_vec())
    };
    for message in ["n,,\x01auth=Bearer t\x01\x01", "n,a=a=2Cb,\x01host=x\x01auth=bearer  t\x01trace=1\x01\x01"] {
        assert_eq!(parse(message), Ok(b"t".to_vec()), "{message:?}");
    }
    assert_eq!(parse("n,a=root,\x01auth=Bearer t\x01\x01"), Err(crate::BadLogin::OtherUser));
    for message in
        ["", "\x01", "n,,\x01auth=Bearer t\x01", "n,,\x01auth=Basic t\x01\x01", "p=x,,\x01auth=Bearer t\x01\x01"]
    {
        assert_eq!(parse(message), Err(crate::BadLogin::Malformed), "{message:?}");
    }
}
