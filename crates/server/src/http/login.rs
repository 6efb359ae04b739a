//! Authenticates the requests of the TLS port. The port without TLS never looks at a password.

use crate::endpoints::Stage;
use axum::http::header;
use axum::http::request::Parts;
use seedlog_api::ApiError;
use seedlog_runtime::rpc::Caller;

/// Load balancers have no credentials.
const OPEN_PATHS: [&str; 2] = ["/livez", "/readyz"];

/// If the request has a password, replaces the caller in its extensions with the user.
///
/// # Errors
/// If the password is wrong, or if the caller has no identity.
pub async fn authenticate(stage: &Stage, parts: &mut Parts) -> Result<(), ApiError> {
    if OPEN_PATHS.contains(&parts.uri.path()) {
        return Ok(());
    }
    let mut caller: Caller = parts.extensions.get().cloned().unwrap_or_default();
    let service = match stage {
        Stage::Serving(service) => service,
        Stage::Starting { .. } if caller.identity.is_some() => return Ok(()),
        Stage::Starting { reason, .. } => return Err(ApiError::Starting { what: reason.clone() }),
    };

    if let Some(authorization) = parts.headers.get(header::AUTHORIZATION) {
        caller = service.called_by(Some(&caller)).log_in_with_basic(authorization.as_bytes()).await?;
    }
    if caller.identity.is_none() {
        return Err(service.node().unauthenticated());
    }
    parts.extensions.insert(caller);
    Ok(())
}
