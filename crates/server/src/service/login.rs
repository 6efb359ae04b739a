//! The entry points for Basic and PLAIN logins, in which the client sends the password itself. Each connection can have
//! only one such login in progress.

use super::Service;
use crate::guard::as_user;
use seedlog_api::ApiError;
use seedlog_auth::{BadLogin, Password};
use seedlog_runtime::rpc::Caller;
use seedlog_runtime::spawn;

impl Service {
    /// Logs in with an `authorization` header. A header with a scheme other than Basic, which a proxy may have added,
    /// leaves the caller unchanged.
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
        let login_guard = self.caller().login_lock.clone().lock_owned().await;
        if let Ok(password) = &password
            && let Some(serial) = self.guarded_broker().remembered_serial(password)
        {
            return Ok(as_user(self.caller(), &password.user, serial));
        }

        // A cached password succeeds immediately, so a client could guess quickly by cancelling every call that takes
        // longer. The verification therefore runs in its own task, which holds the connection's login lock until the
        // failure has been logged and its delay has passed.
        let service = self.clone();
        let verification = spawn(async move {
            let _login_guard = login_guard;
            service.guarded_broker().verify(service.caller(), mechanism, password).await
        });
        verification.await.map_err(|_| ApiError::ShuttingDown)?
    }
}
