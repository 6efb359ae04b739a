//! The variable-length integers of Kafka's record format (zigzag-encoded, like `sint64` in Protocol Buffers), and
//! nullable byte strings that are prefixed with such a length.

#[inline]
fn zigzag(number: i64) -> u64 {
    ((number << 1) ^ (number >> 63)) as u64
}

/// The encoded length of `number`, in bytes.
#[inline]
pub fn len(number: i64) -> usize {
    (zigzag(number) | 1).ilog2() as usize / 7 + 1
}

#[inline]
pub fn put(out: &mut Vec<u8>, number: i64) {
    let mut rest = zigzag(number);
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

/// Decodes a number and advances `bytes`. Returns `None` if it is truncated, or if it has more than `BITS` bits, which
/// Kafka clients reject.
#[inline(always)]
pub fn take<const BITS: u32>(bytes: &mut &[u8]) -> Option<i64> {
    let mut number = 0;
    let mut shift = 0;
    loop {
        let byte = *bytes.split_off_first()?;
        if BITS - shift < 7 && byte >> (BITS - shift) != 0 {
            return None;
        }
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some((number >> 1) as i64 ^ -((number & 1) as i64));
        }
        shift += 7;
    }
}

#[inline]
pub fn bytes_len(bytes: Option<&[u8]>) -> usize {
    bytes.map_or(1, |bytes| len(bytes.len() as i64) + bytes.len())
}

/// Appends a byte string with its length. Null is encoded as the length -1.
#[inline]
pub fn put_bytes(out: &mut Vec<u8>, bytes: Option<&[u8]>) {
    put(out, bytes.map_or(-1, |bytes| bytes.len() as i64));
    out.extend_from_slice(bytes.unwrap_or_default());
}

/// Decodes a byte string and advances `bytes`. Returns `Some(None)` for null, and `None` for invalid input.
#[inline(always)]
pub fn take_bytes<'a>(bytes: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    match take::<32>(bytes)? {
        -1 => Some(None),
        length => bytes.split_off(..usize::try_from(length).ok()?).map(Some),
    }
}
