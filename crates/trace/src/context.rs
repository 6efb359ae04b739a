//! [`Context`]: links a call to its trace across processes, through the W3C headers `traceparent` and `tracestate`.

use std::fmt;
use std::sync::Arc;

/// The names of the HTTP headers, which are also the keys of the gRPC metadata.
pub const TRACEPARENT: &str = "traceparent";
pub const TRACESTATE: &str = "tracestate";

/// The length of a `traceparent` of version 00.
const TRACEPARENT_BYTES: usize = 55;
/// The longest `tracestate` that is passed on. The standard asks for at least this length.
const STATE_BYTES_MAX: usize = 512;

/// Identifies a trace, and the span in it that is the parent of a call's spans.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Context {
    pub trace_id: u128,
    pub span_id: u64,
    /// Whether the caller keeps this trace.
    pub sampled: bool,
    /// What other tracing systems added to the trace. It is passed on unchanged.
    pub state: Option<Arc<str>>,
}

impl Context {
    /// Reads the headers. Returns `None` if `traceparent` is invalid; the call then begins a new trace, as the standard
    /// says.
    pub fn parse(traceparent: &str, tracestate: &str) -> Option<Context> {
        let (version, rest) = traceparent.split_at_checked(2)?;
        // A later version may have more fields after those of version 00.
        let has_more_fields = version != "00" && traceparent.as_bytes().get(TRACEPARENT_BYTES) == Some(&b'-');
        if traceparent.len() != TRACEPARENT_BYTES && !has_more_fields {
            return None;
        }

        let fields = rest.get(..TRACEPARENT_BYTES - 2)?.strip_prefix('-')?;
        let (trace_id, fields) = fields.split_at_checked(32)?;
        let (span_id, flags) = fields.strip_prefix('-')?.split_at_checked(16)?;

        let version = parse_hex(version)?;
        let flags = parse_hex(flags.strip_prefix('-')?)?;
        let trace_id = parse_hex(trace_id)?;
        let span_id = parse_hex(span_id)? as u64;
        if version == 0xff || trace_id == 0 || span_id == 0 {
            return None;
        }

        let is_passed_on = !tracestate.is_empty() && tracestate.len() <= STATE_BYTES_MAX && is_printable(tracestate);
        let state = is_passed_on.then(|| Arc::from(tracestate));
        Some(Context { trace_id, span_id, sampled: flags & 1 == 1, state })
    }

    /// The value of `traceparent`.
    pub fn traceparent(&self) -> String {
        self.to_string()
    }

    /// The value of `tracestate`; empty if there is none.
    pub fn tracestate(&self) -> &str {
        self.state.as_deref().unwrap_or_default()
    }
}

impl fmt::Display for Context {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Context { trace_id, span_id, sampled, .. } = self;
        write!(f, "00-{trace_id:032x}-{span_id:016x}-{:02x}", u8::from(*sampled))
    }
}

/// Parses a hexadecimal number. The standard allows only lower-case digits.
fn parse_hex(digits: &str) -> Option<u128> {
    let valid = digits.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    if valid { u128::from_str_radix(digits, 16).ok() } else { None }
}

fn is_printable(text: &str) -> bool {
    text.bytes().all(|byte| matches!(byte, b' '..=b'~'))
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIVEN: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

    #[test]
    fn a_header_comes_back_as_it_was_given() {
        let context = Context::parse(GIVEN, "vendor=1,other=2").unwrap();
        assert_eq!((context.trace_id, context.span_id), (0x0af7651916cd43dd8448eb211c80319c, 0xb7ad6b7169203331));
        assert_eq!((context.traceparent().as_str(), context.tracestate()), (GIVEN, "vendor=1,other=2"));
        let unsampled = GIVEN.replace("-01", "-00");
        assert_eq!(Context::parse(&unsampled, "").unwrap().traceparent(), unsampled);
        assert_eq!(Context::parse(&GIVEN.replace("-01", "-03"), "").map(|context| context.sampled), Some(true));
    }

    #[test]
    fn a_later_version_is_read_as_far_as_it_is_known() {
        let later = format!("cc{}-what-the-future-brings", &GIVEN[2..]);
        assert_eq!(Context::parse(&later, "").map(|context| context.traceparent()).as_deref(), Some(GIVEN));
        assert!(Context::parse(&format!("cc{}", &GIVEN[2..]), "").is_some());
        assert_eq!(Context::parse(&format!("cc{}.", &GIVEN[2..]), ""), None);
    }

    #[test]
    fn an_invalid_header_is_none() {
        let zeros = |digits: &str| GIVEN.replace(digits, &"0".repeat(digits.len()));
        for bad in [
            "",
            "00",
            "é0-",
            &GIVEN[..54],
            &format!("{GIVEN}-more"),
            &GIVEN.to_uppercase(),
            &GIVEN.replacen("00", "ff", 1),
            &GIVEN.replace('-', "_"),
            &GIVEN.replace("0af7", "+af7"),
            &GIVEN.replace("0af7", "é7"),
            &zeros("0af7651916cd43dd8448eb211c80319c"),
            &zeros("b7ad6b7169203331"),
        ] {
            assert_eq!(Context::parse(bad, ""), None, "{bad}");
        }
    }

    #[test]
    fn a_state_that_is_too_long_or_no_text_is_dropped_and_the_trace_is_not() {
        for state in ["x".repeat(513), "a=\n".to_owned()] {
            assert_eq!(Context::parse(GIVEN, &state).map(|context| context.state), Some(None));
        }
    }
}
