//! The encoding of commands and checkpoints: postcard (<https://postcard.jamesmunns.com/wire-format>). The fields of a
//! struct stand in the order of their declaration, and a variant of an enum begins with its number. So a change of such
//! a type changes the data format.

use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_allocvec(value).expect("postcard encodes all types of the state")
}

/// As [`encode`], at the end of `out`.
pub(crate) fn append(out: &mut Vec<u8>, value: &impl Serialize) {
    *out = postcard::to_extend(value, std::mem::take(out)).expect("postcard encodes all types of the state");
}

/// `None` unless `bytes` are exactly what [`encode`] writes for the value.
pub(crate) fn decode<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    decode_start(bytes).filter(|(_, rest)| rest.is_empty()).map(|(value, _)| value)
}

/// As [`decode`], for the start of `bytes`. Also returns the rest.
pub(crate) fn decode_start<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Option<(T, &[u8])> {
    postcard::take_from_bytes(bytes).ok().filter(|(value, rest)| encode(value) == bytes[..bytes.len() - rest.len()])
}

/// Stores a persistent map as a list of pairs. The map's own decoder would allocate whatever length the input claims.
pub(crate) mod map {
    use imbl::OrdMap;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub fn serialize<K, V, S>(map: &OrdMap<K, V>, to: S) -> Result<S::Ok, S::Error>
    where
        K: Serialize + Ord,
        V: Serialize,
        S: Serializer,
    {
        to.collect_seq(map)
    }

    pub fn deserialize<'de, K, V, D>(from: D) -> Result<OrdMap<K, V>, D::Error>
    where
        K: Deserialize<'de> + Ord + Clone,
        V: Deserialize<'de> + Clone,
        D: Deserializer<'de>,
    {
        Vec::<(K, V)>::deserialize(from).map(OrdMap::from_iter)
    }
}
