//! Refuses a JSON body whose parsing would take much more memory than its bytes: one with very many objects, or with a
//! long string in an unexpected field, which the parser would repeat in its error.

use crate::limits::SMALL_REQUEST_BYTES_MAX as LIMIT;
use seedlog_api::ELEMENTS_MAX;

/// The fields whose strings may be long.
const LONG_STRING_FIELDS: [&[u8]; 5] = [b"value", b"value_text", b"key", b"key_text", b"name"];

/// Checks a body without parsing it. `has_long_list` says whether the endpoint takes a list of records or partitions;
/// other endpoints accept only small bodies.
///
/// # Errors
/// A message with the value and its limit.
pub fn check(json: &[u8], has_long_list: bool) -> Result<(), String> {
    let bytes = json.len();
    if bytes <= LIMIT {
        return Ok(());
    }
    if !has_long_list {
        return Err(format!("the body has {bytes} bytes, the limit for this path is {LIMIT}"));
    }

    let mut objects = 0_usize;
    let mut at = 0;
    let mut field: &[u8] = b"";
    while let Some(byte) = json.get(at) {
        at += 1;
        if *byte == b'{' {
            objects += 1;
        }
        if *byte == b'"' {
            let string = string_content(&json[at..]);
            let bytes = string.len();
            if bytes > LIMIT && !LONG_STRING_FIELDS.iter().any(|long| long.eq_ignore_ascii_case(field)) {
                return Err(format!("the string at byte {at} has {bytes} bytes, the limit for this field is {LIMIT}"));
            }
            at += bytes + 1;
            field = string;
        } else if *byte != b':' && !byte.is_ascii_whitespace() {
            // The next string is not the value of this field.
            field = b"";
        }
    }

    // The outermost object is the request itself.
    let elements = objects.saturating_sub(1);
    if elements > ELEMENTS_MAX {
        return Err(format!("the request has {elements} records and headers, the limit is {ELEMENTS_MAX}"));
    }
    Ok(())
}

/// The bytes before the quote that ends a string.
fn string_content(json: &[u8]) -> &[u8] {
    let mut end = 0;
    while end < json.len() && json[end] != b'"' {
        end += if json[end] == b'\\' { 2 } else { 1 };
    }
    &json[..end.min(json.len())]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_bytes_of_records_may_be_long() {
        let long = r#"{\"{\\"#.repeat(LIMIT);
        let record = format!(r#"{{"record":{{"value_text" : "{long}"}}}}"#);
        assert_eq!(check(record.as_bytes(), true), Ok(()));
        let cases = [
            (record, false, "for this path is 65536"),
            (format!(r#"{{"record":{{"value_text":"key","{long}":1}}}}"#), true, "has 393216 bytes"),
            (format!(r#"{{"record":{{"key":null,"{long}":1}}}}"#), true, "has 393216 bytes"),
            (format!(r#"{{"records":"{long}"}}"#), true, "at byte 12 has 393216 bytes"),
            (format!(r#"{{"records":[{}{{}}]}}"#, "{},".repeat(ELEMENTS_MAX)), true, "65537 records"),
        ];
        for (body, has_long_list, said) in cases {
            assert!(check(body.as_bytes(), has_long_list).unwrap_err().contains(said), "{said}");
        }
    }
}
