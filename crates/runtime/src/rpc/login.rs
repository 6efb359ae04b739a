//! The user name and the password of a client.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use std::fmt;
use std::sync::Arc;
use tonic::metadata::AsciiMetadataValue;

/// A user name and its password, for [`Dialer::with_login`](super::Dialer::with_login). `Debug` hides the password.
#[derive(Clone)]
pub struct Login {
    user: Arc<str>,
    password: Arc<str>,
}

/// A password was not sent, because the connection would not protect it.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("a password cannot be sent without TLS")]
pub struct PasswordWithoutTls;

impl Login {
    /// The password is used as it is, without Unicode normalization.
    pub fn new(user: impl AsRef<str>, password: impl AsRef<str>) -> Login {
        Login { user: user.as_ref().into(), password: password.as_ref().into() }
    }

    pub fn user(&self) -> &str {
        &self.user
    }

    pub fn password(&self) -> &str {
        &self.password
    }

    /// The value of the header `authorization` for Basic authentication (RFC 7617). Its `Debug` hides it, too.
    pub fn basic_header(&self) -> AsciiMetadataValue {
        let encoded = STANDARD.encode(format!("{}:{}", self.user, self.password));
        let mut header: AsciiMetadataValue = format!("Basic {encoded}").parse().expect("base64 is printable");
        header.set_sensitive(true);
        header
    }

    /// The only message of the SASL mechanism PLAIN (RFC 4616).
    pub fn plain_message(&self) -> Bytes {
        format!("\0{}\0{}", self.user, self.password).into()
    }
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login").field("user", &self.user).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_encodings_match_the_examples_of_the_rfcs() {
        assert_eq!(Login::new("Aladdin", "open sesame").basic_header(), "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==");
        assert_eq!(Login::new("tim", "tanstaaftanstaaf").plain_message(), "\0tim\0tanstaaftanstaaf");
    }

    #[test]
    fn debug_output_hides_the_password() {
        let login = Login::new("Aladdin", "open sesame");
        assert_eq!(format!("{login:?} {:?}", login.basic_header()), r#"Login { user: "Aladdin", .. } Sensitive"#);
    }
}
