//! The fuzz target of the codec.

use crate::api::{Api, with_apis};
use crate::consumer::{self, Assignment, Subscription};
use crate::frame::RequestHeader;
use crate::messages;
use crate::wire::{Decoder, Version, Wire};

/// The first two bytes select an API and its version. The rest is decoded as its request and as its response. The
/// whole input is also decoded as a request header, a subscription and an assignment.
///
/// # Panics
/// If a decoded message does not keep its encoding.
pub fn message(bytes: &[u8]) {
    round_trip::<RequestHeader>(bytes, RequestHeader::VERSION);
    if let Some(subscription) = consumer::decode::<Subscription>(bytes) {
        assert_eq!(consumer::decode(&subscription.to_bytes(true)), Some(subscription));
    }
    if let Some(assignment) = consumer::decode::<Assignment>(bytes) {
        assert_eq!(consumer::decode(&assignment.to_bytes()), Some(assignment));
    }

    let [api, version, bytes @ ..] = bytes else { return };
    let api = Api::ALL[usize::from(*api) % Api::ALL.len()];
    let version = api.version(api.versions().start() + i16::from(*version) % api.versions().len() as i16);
    macro_rules! check {
        ($($name:ident = $key:literal, $versions:expr, $flexible:expr, $request:ident, $response:ident;)*) => {
            match api {$(
                Api::$name => {
                    round_trip::<messages::$request>(bytes, version);
                    round_trip::<messages::$response>(bytes, version);
                }
            )*}
        };
    }
    with_apis!(check);
}

fn round_trip<M: Wire>(bytes: &[u8], version: Version) {
    let Some(first) = reencoded::<M>(bytes, version) else { return };
    assert!(first.len() <= bytes.len());
    assert_eq!(reencoded::<M>(&first, version), Some(first));
}

fn reencoded<M: Wire>(bytes: &[u8], version: Version) -> Option<Vec<u8>> {
    let mut out = Vec::new();
    M::decode_tagged(&mut Decoder::of_request(bytes, version)).ok()?.encode_tagged(version, &mut out);
    Some(out)
}
