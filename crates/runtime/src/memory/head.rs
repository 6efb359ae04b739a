//! Counts the headers and the trailers of a response until the HTTP library has encoded them.

use super::{Account, Charge};
use bytes::Bytes;
use tonic::codegen::http::{HeaderMap, HeaderValue};

/// The state of a stream that waits for the socket, and its map of headers without their values.
const HEAD_BYTES: usize = 2 << 10;
/// Header values up to this length are assumed to be constants, such as a content type, and may enter the HPACK table.
const CONSTANT_BYTES_MAX: usize = 32;

struct CountedValue {
    value: HeaderValue,
    _charge: Charge,
}

impl AsRef<[u8]> for CountedValue {
    fn as_ref(&self) -> &[u8] {
        self.value.as_bytes()
    }
}

/// Charges `account` for `headers` until they are dropped. The longest value owns the charge, because the library does
/// not tell when it has sent a head.
pub fn charge_headers(headers: &mut HeaderMap, account: &Account) {
    let bytes: usize = headers.values().map(HeaderValue::len).sum();
    let Some(longest) = headers.values_mut().max_by_key(|value| value.len()) else { return };
    let counted = CountedValue { value: longest.clone(), _charge: account.charge(HEAD_BYTES + bytes) };
    *longest = HeaderValue::from_maybe_shared(Bytes::from_owner(counted)).expect("the value was valid before");
    // A sensitive value stays out of the HPACK table, which would keep the value and its charge alive.
    longest.set_sensitive(longest.len() > CONSTANT_BYTES_MAX);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::Accounts;

    #[test]
    fn a_head_counts_until_it_is_dropped() {
        let accounts = &*Box::leak(Box::new(Accounts::new(1 << 30)));
        let mut response = tonic::Status::not_found("x".repeat(50_000)).into_http::<()>();
        let before = response.headers().clone();
        charge_headers(response.headers_mut(), &accounts.open());
        assert_eq!(response.headers(), &before);
        assert!(accounts.bytes() > HEAD_BYTES + 50_000);
        drop(response);
        assert_eq!(accounts.bytes(), 0);
    }
}
