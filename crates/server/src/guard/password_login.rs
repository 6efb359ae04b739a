//! Starts the logins that send the password itself: Basic and PLAIN. A connection has one in progress at a time.

use super::login::as_user;
use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_auth::{BadLogin, Password};
use seedlog_runtime::rpc::Caller;
use seedlog_runtime::spawn;

impl Service {
    /// An `authorization` header with another scheme, as a proxy may add it, leaves the caller unchanged.
    pub(crate) async fn log_in_with_basic(&self, header: &[u8]) -> Result<Caller, ApiError> {
        match Password::of_basic(header) {
            Some(password) => self.log_in("Basic", password).await,
            None => Ok(self.caller().clone()),
        }
    }

    pub(crate) async fn log_in_with_plain(&self, message: &[u8]) -> Result<Caller, ApiError> {
        self.log_in("PLAIN", Password::of_plain(message)).await
    }

    async fn log_in(&self, mechanism: &'static str, password: Result<Password, BadLogin>) -> Result<Caller, ApiError> {
        if !self.accepts_passwords() {
            return Err(ApiError::PasswordsDisabled);
        }
        let turn = self.caller().login_turn.clone().lock_owned().await;
        if let Ok(password) = &password
            && let Some(serial) = self.node().remembered_serial(password)
        {
            return Ok(as_user(self.caller(), &password.user, serial));
        }

        // A remembered password succeeds at once, so a client could guess by cancelling each call that takes longer.
        // The task therefore keeps the connection's turn until a failure is logged, and its delay is over.
        let service = self.clone();
        let verification = spawn(async move {
            let _turn = turn;
            service.node().verify(service.caller(), mechanism, password).await
        });
        verification.await.map_err(|_| ApiError::ShuttingDown)?
    }
}
