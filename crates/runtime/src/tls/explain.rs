//! Turns the errors of failed TLS handshakes into messages that tell an operator what is wrong, and on which side.

use super::files::provider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::{AlertDescription, CertificateError, Error, InvalidMessage, RootCertStore};
use std::io;
use std::sync::Arc;

pub(super) fn tls_error(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

/// The error that a client finds in its own certificate.
pub fn own_fault(chain: &[CertificateDer<'_>], roots: RootCertStore) -> Option<CertificateError> {
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider()).build().ok()?;
    let (own, intermediates) = chain.split_first()?;
    match verifier.verify_client_cert(own, intermediates, UnixTime::now()) {
        Err(Error::InvalidCertificate(fault)) => Some(fault),
        _ => None,
    }
}

/// The client's message for a failed connection to `host`. `own_fault` is the error in its own certificate.
pub fn client_error_message(
    error: &io::Error,
    host: &str,
    own_fault: impl FnOnce() -> Option<CertificateError>,
) -> String {
    match tls_error(error) {
        None if error.kind() == io::ErrorKind::UnexpectedEof => {
            "the server closed the connection during the TLS handshake; does this port speak TLS?".to_owned()
        }
        None => error.to_string(),
        Some(Error::InvalidMessage(InvalidMessage::InvalidContentType)) => {
            "the server does not speak TLS at this port".to_owned()
        }
        Some(Error::InvalidCertificate(why)) => {
            format!("the server's certificate {}", describe_certificate_error(why, host))
        }
        Some(Error::AlertReceived(AlertDescription::CertificateExpired)) => {
            let why = describe_certificate_error(&own_fault().unwrap_or(CertificateError::Expired), host);
            format!("the server refused this client: the certificate {why}")
        }
        Some(Error::AlertReceived(alert)) => format!("the server refused this client: {}", describe_alert(*alert)),
        Some(error) => error.to_string(),
    }
}

/// The server's message for a failed handshake.
pub fn server_error_message(error: &io::Error) -> String {
    match tls_error(error) {
        Some(Error::NoCertificatesPresented) => "the client presented no certificate".to_owned(),
        Some(Error::InvalidCertificate(why)) => {
            format!("the client's certificate {}", describe_certificate_error(why, "clients"))
        }
        Some(Error::AlertReceived(alert)) => format!("the client refused this server: {}", describe_alert(*alert)),
        _ => error.to_string(),
    }
}

/// Describes the error as a phrase that follows "the certificate", such as "has expired".
pub(super) fn describe_certificate_error(error: &CertificateError, host: &str) -> String {
    match error {
        CertificateError::ExpiredContext { not_after, .. } => format!("expired at {}", format_time(not_after)),
        CertificateError::Expired => "has expired".to_owned(),
        CertificateError::NotValidYetContext { not_before, .. } => {
            format!("is valid only from {}", format_time(not_before))
        }
        CertificateError::NotValidYet => "is not valid yet".to_owned(),
        // Another CA may have the same name. Then the signature is wrong.
        CertificateError::UnknownIssuer | CertificateError::BadSignature => "is signed by an unknown CA".to_owned(),
        CertificateError::NotValidForNameContext { expected, presented } => {
            let expected = match expected {
                ServerName::DnsName(name) => name.as_ref().to_owned(),
                _ => host.to_owned(),
            };
            format!("is not valid for {expected}; its names: {}", format_names(presented))
        }
        CertificateError::NotValidForName => format!("is not valid for {host}"),
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "has the wrong extended key usage: clients need clientAuth, and servers need serverAuth".to_owned()
        }
        error => format!("is not valid: {error}"),
    }
}

/// rustls writes the names of a certificate like `DnsName("localhost")` and `IpAddress(127.0.0.1)`.
fn format_names(presented: &[String]) -> String {
    let plain = |name: &String| {
        let inner = name.split_once('(').and_then(|(_, rest)| rest.strip_suffix(')'));
        inner.unwrap_or(name).trim_matches('"').to_owned()
    };
    match presented {
        [] => "none".to_owned(),
        presented => presented.iter().map(plain).collect::<Vec<_>>().join(", "),
    }
}

fn describe_alert(alert: AlertDescription) -> String {
    match alert {
        AlertDescription::CertificateRequired => "it requires a client certificate".to_owned(),
        AlertDescription::UnknownCA => "the certificate is signed by a CA that it does not trust".to_owned(),
        AlertDescription::CertificateExpired => "the certificate has expired".to_owned(),
        // The server's response to a signature of another CA of the same name.
        AlertDescription::DecryptError => "the certificate is signed by a CA that it does not trust".to_owned(),
        AlertDescription::BadCertificate
        | AlertDescription::UnsupportedCertificate
        | AlertDescription::CertificateUnknown => "it considers the certificate invalid".to_owned(),
        AlertDescription::ProtocolVersion => "the other side does not support TLS 1.3".to_owned(),
        alert => format!("{alert:?}"),
    }
}

fn format_time(time: &UnixTime) -> String {
    crate::clock::format_timestamp(time.as_secs().saturating_mul(1000))
}
