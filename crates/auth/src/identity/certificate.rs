//! Reads the identity from a certificate.

use super::{Identity, USER};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::FromDer;

/// Longer subjects are refused. SPIFFE allows 2048 bytes.
const SUBJECT_BYTES_MAX: usize = 2048;
const SPIFFE: &str = "spiffe://";

/// A certificate from which no identity can be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadCertificate {
    #[error("the bytes are not an X.509 certificate: {0}")]
    Unreadable(String),
    #[error("the certificate has no subject: neither a common name (CN) nor a SPIFFE ID")]
    Nobody,
    #[error("the certificate has {count} {what}, and one is allowed")]
    Several { what: &'static str, count: usize },
    #[error("the subject {subject:?} has control characters")]
    ControlCharacters { subject: String },
    #[error("the subject has {bytes} bytes, and at most {SUBJECT_BYTES_MAX} are allowed")]
    TooLong { bytes: usize },
    #[error("the subject {subject:?} begins with {USER:?}, which is reserved for users with a password")]
    Reserved { subject: String },
}

impl Identity {
    /// Reads the subject from a certificate (DER): the SPIFFE ID if there is one, or else the common name (CN).
    ///
    /// This does not verify the certificate: pass only one that the TLS handshake has verified.
    ///
    /// # Errors
    /// If the certificate has no subject, or more than one.
    pub fn of_certificate(der: &[u8]) -> Result<Identity, BadCertificate> {
        let unreadable = |error: String| BadCertificate::Unreadable(error);
        let (_, certificate) = X509Certificate::from_der(der).map_err(|error| unreadable(error.to_string()))?;
        let names = certificate.subject_alternative_name().map_err(|error| unreadable(error.to_string()))?;
        let names = names.map_or(&[][..], |extension| &extension.value.general_names);
        let spiffe = names.iter().filter_map(|name| match name {
            // The scheme of a URI is not case-sensitive.
            GeneralName::URI(uri) if uri.get(..SPIFFE.len()).is_some_and(|s| s.eq_ignore_ascii_case(SPIFFE)) => {
                Some(*uri)
            }
            _ => None,
        });

        let subject = match at_most_one("SPIFFE IDs", spiffe)? {
            Some(id) => id,
            None => {
                let common = certificate.subject().iter_common_name().map(|name| name.as_str());
                let common: Result<Vec<&str>, _> = common.collect();
                let common =
                    common.map_err(|error| unreadable(format!("its common name is not valid text: {error}")))?;
                at_most_one("common names", common.into_iter())?.unwrap_or_default()
            }
        };

        match subject {
            "" => Err(BadCertificate::Nobody),
            long if long.len() > SUBJECT_BYTES_MAX => Err(BadCertificate::TooLong { bytes: long.len() }),
            _ if subject.chars().any(char::is_control) => {
                Err(BadCertificate::ControlCharacters { subject: subject.to_owned() })
            }
            _ if subject.starts_with(USER) => Err(BadCertificate::Reserved { subject: subject.to_owned() }),
            subject => Ok(Identity::new(subject)),
        }
    }
}

/// Returns the single name in `found`, if any, and fails if there are several. `what` names them in the error.
fn at_most_one<'a>(
    what: &'static str,
    found: impl Iterator<Item = &'a str>,
) -> Result<Option<&'a str>, BadCertificate> {
    match &found.collect::<Vec<_>>()[..] {
        [] => Ok(None),
        [one] => Ok(Some(one)),
        several => Err(BadCertificate::Several { what, count: several.len() }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, DnType, KeyPair, SanType};

    fn subject(common_names: &[&str], uris: &[&str]) -> Result<String, BadCertificate> {
        let mut params = CertificateParams::default();
        params.distinguished_name = rcgen::DistinguishedName::new();
        for name in common_names {
            params.distinguished_name.push(DnType::CommonName, *name);
        }
        params.subject_alt_names = uris.iter().map(|uri| SanType::URI((*uri).try_into().unwrap())).collect();
        let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        Identity::of_certificate(certificate.der()).map(|identity| identity.subject().to_owned())
    }

    #[test]
    fn the_subject_is_the_spiffe_id_or_else_the_common_name() {
        assert_eq!(subject(&["root"], &[]).unwrap(), "root");
        assert_eq!(subject(&["root"], &["https://example.org/root"]).unwrap(), "root");
        let id = "spiffe://example.org/web";
        assert_eq!(subject(&[], &[id]).unwrap(), id);
        assert_eq!(subject(&["root"], &[id]).unwrap(), id, "the common name does not count beside a SPIFFE ID");
    }

    #[test]
    fn a_certificate_without_one_clear_subject_is_refused() {
        assert_eq!(subject(&[], &[]), Err(BadCertificate::Nobody));
        assert_eq!(subject(&[""], &[]), Err(BadCertificate::Nobody));
        let two = subject(&["root"], &["spiffe://a/b", "SPIFFE://a/c"]);
        assert_eq!(two, Err(BadCertificate::Several { what: "SPIFFE IDs", count: 2 }));
        assert!(matches!(subject(&["root\nnobody"], &[]), Err(BadCertificate::ControlCharacters { .. })));
        assert!(matches!(subject(&[&"n".repeat(2049)], &[]), Err(BadCertificate::TooLong { bytes: 2049 })));
        assert!(matches!(subject(&["user:ann"], &[]), Err(BadCertificate::Reserved { .. })));
        assert!(matches!(Identity::of_certificate(b"root"), Err(BadCertificate::Unreadable(_))));
    }
}
