//! [`OriginalBytes`]: lets `produce --json` copy a key or value that `consume --json` has printed in decoded form.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use crc_fast::CrcAlgorithm;
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OriginalBytes {
    /// In base64.
    bytes: String,
    /// The checksum of the decoded text. A filter that masks a field there must not be undone by the original bytes.
    text_crc: u64,
}

impl OriginalBytes {
    /// `None` if the `shown` bytes are the `stored` ones.
    pub fn of(stored: &[u8], shown: &[u8]) -> Option<OriginalBytes> {
        (stored != shown).then(|| OriginalBytes { bytes: STANDARD.encode(stored), text_crc: checksum(shown) })
    }

    /// `field` is `key` or `value`, and `shown` what the line has there.
    pub fn into_bytes(self, field: &str, shown: Option<&[u8]>) -> Result<Bytes, String> {
        if shown.is_none_or(|shown| checksum(shown) != self.text_crc) {
            return Err(format!(
                "{field}_text was changed or removed; remove {field}_original to write it as plain text"
            ));
        }
        STANDARD.decode(self.bytes).map(Bytes::from).map_err(|error| format!("{field}_original is damaged: {error}"))
    }
}

fn checksum(text: &[u8]) -> u64 {
    crc_fast::checksum(CrcAlgorithm::Crc32Iscsi, text)
}
