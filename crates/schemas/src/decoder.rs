//! [`Decoder`]: decodes the keys and values of one read, within a budget of output and of requests to the registry.

use crate::schema::{DecodeError, Schema, SchemaFormat, SchemaLookup, SchemaName, SchemaRegistry, SubjectFilter};
use seedlog_runtime::clock;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// A zero byte and the schema id.
const HEADER_BYTES: usize = 5;

/// A producer can name any schema id, and binary data can look like one. So one decoder stops asking the registry after
/// this many failures, for keys and for values separately.
const FAILED_FETCHES_MAX: usize = 8;
/// Searches share a few threads, so one decoder starts no request after it has waited this long for the registry.
const FETCH_TIME_MAX: Duration = Duration::from_secs(3);
/// The most memory for the schemas that a decoder keeps at hand.
const SCHEMA_BYTES_MAX: usize = 8 << 20;
/// A few bytes can expand to megabytes of JSON. This bounds the work for a batch of such records.
const OUTPUT_BYTES_MAX: usize = 128 << 20;

/// The thresholds of [`Decoder::is_due_for_renewal`].
const RENEWAL_FETCH_TIME: Duration = Duration::from_millis(500);
const RENEWAL_OUTPUT_BYTES: usize = 8 << 20;

/// Returns the schema id if `bytes` may be in Confluent's wire format: a zero byte, a positive id in four big-endian
/// bytes, and the payload.
///
/// Source: <https://docs.confluent.io/platform/current/schema-registry/fundamentals/serdes-develop/index.html>.
pub fn schema_id(bytes: &[u8]) -> Option<u32> {
    let [0, id @ ..] = *bytes.first_chunk::<HEADER_BYTES>()? else { return None };
    u32::try_from(i32::from_be_bytes(id)).ok().filter(|id| *id > 0)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecordPart {
    Key,
    Value,
}

impl RecordPart {
    fn subject(self, topic: &str) -> String {
        match self {
            RecordPart::Key => format!("{topic}-key"),
            RecordPart::Value => format!("{topic}-value"),
        }
    }
}

/// A key or a value that names a schema.
#[derive(Debug, PartialEq, Eq)]
pub struct Decoded<'a> {
    pub schema_id: u32,
    /// `None` if the schema is not available.
    pub format: Option<SchemaFormat>,
    /// JSON in UTF-8.
    pub json: Result<&'a [u8], DecodeError>,
}

/// A registry as one reader of a topic may see it.
#[derive(Clone)]
pub struct RegistryView {
    pub registry: Arc<dyn SchemaRegistry>,
    pub topic: Arc<str>,
    /// `None` if the caller may see all schemas.
    pub filter: Option<Arc<SubjectFilter>>,
}

/// Decodes keys and values. Its methods can block while they wait for the registry. Use a new decoder for each read.
#[derive(Default)]
pub struct Decoder {
    registry: Option<RegistryView>,
    schemas: BTreeMap<(RecordPart, u32), Arc<dyn Schema>>,
    schema_bytes: usize,
    /// A schema can have thousands of subjects, which are too many to check for each record.
    denials: BTreeMap<(RecordPart, u32), DecodeError>,
    fetch_time: Duration,
    /// The errors of failed requests, by [`RecordPart`].
    failures: [Vec<DecodeError>; 2],
    output_bytes: usize,
    json: Vec<u8>,
}

impl Decoder {
    /// Without a registry, each key or value that names a schema gets an error that names the setting.
    pub fn new(registry: Option<RegistryView>) -> Decoder {
        Decoder { registry, ..Decoder::default() }
    }

    /// Decodes a key or a value to at most `bytes_max` bytes of JSON. Returns `None` if it is not in the wire format.
    pub fn decode(&mut self, part: RecordPart, bytes: &[u8], bytes_max: usize) -> Option<Decoded<'_>> {
        let schema_id = schema_id(bytes)?;
        let schema = self.schema(part, schema_id);
        let format = schema.as_ref().ok().map(|schema| schema.source().format);

        self.json.clear();
        let written = schema.and_then(|schema| {
            if self.output_bytes >= OUTPUT_BYTES_MAX {
                return Err(DecodeError::transient(format!(
                    "the batch expands to more than {OUTPUT_BYTES_MAX} bytes of JSON"
                )));
            }
            schema.write_json(&bytes[HEADER_BYTES..], &mut self.json, bytes_max)
        });
        self.output_bytes += self.json.len();

        // Kafka's LongSerializer writes eight bytes, which look like a schema id for numbers from 2^24 on.
        let does_not_fit = written.as_ref().is_err_and(|error| !error.is_transient() || self.expects_no_key_schema());
        if does_not_fit && part == RecordPart::Key && bytes.len() == size_of::<i64>() {
            return None;
        }
        Some(Decoded { schema_id, format, json: written.map(|()| &self.json[..]) })
    }

    /// Whether there is no registry, or it has refused so many ids of keys that the others are not requested.
    fn expects_no_key_schema(&self) -> bool {
        let failures = &self.failures[RecordPart::Key as usize];
        self.registry.is_none() || failures.iter().filter(|error| !error.is_transient()).count() >= FAILED_FETCHES_MAX
    }

    /// Returns the schema with this id, which the `part` of a record has named.
    ///
    /// # Errors
    /// If there is no registry, if it has no valid schema with this id, if the caller may not see the schema, or if the
    /// budget of requests is used up.
    pub fn schema(&mut self, part: RecordPart, id: u32) -> SchemaLookup {
        if let Some(known) = self.schemas.get(&(part, id)) {
            return Ok(known.clone());
        }
        if let Some(denial) = self.denials.get(&(part, id)) {
            return Err(denial.clone());
        }

        let lookup = self.ask_registry(part, id);
        if let Err(error) = &lookup
            && error.is_denied()
        {
            self.denials.insert((part, id), error.clone());
        }
        // Other failures are not kept here, because there can be one for each record. The registry caches them.
        let schema = lookup?;
        if self.schema_bytes >= SCHEMA_BYTES_MAX {
            self.schemas.clear();
            self.schema_bytes = 0;
        }
        self.schema_bytes += schema.memory();
        self.schemas.insert((part, id), schema.clone());
        Ok(schema)
    }

    /// Takes the schema from the registry's cache, or requests it if the budget allows.
    fn ask_registry(&mut self, part: RecordPart, id: u32) -> SchemaLookup {
        let Some(RegistryView { registry, topic, filter }) = &self.registry else {
            let what = "this node has no schema registry: give it the setting schema-registry";
            return Err(DecodeError::transient(what));
        };
        let name = SchemaName { id, subject: part.subject(topic) };
        if let Some(lookup) = registry.cached(&name, filter.as_deref()) {
            return lookup;
        }

        let failures = &mut self.failures[part as usize];
        if self.fetch_time >= FETCH_TIME_MAX {
            let what = format!("schema {id} was not requested, because the registry is slow; try again");
            return Err(DecodeError::transient(what));
        }
        if failures.len() >= FAILED_FETCHES_MAX {
            let what = format!("schema {id} was not requested, because {FAILED_FETCHES_MAX} others have failed");
            return Err(DecodeError::transient(what));
        }

        let started_at = clock::now();
        let lookup = registry.fetch(&name, filter.as_deref()).inspect_err(|error| failures.push(error.clone()));
        self.fetch_time += started_at.elapsed();
        lookup
    }

    /// The bytes of JSON that this decoder has written.
    pub fn output_bytes(&self) -> usize {
        self.output_bytes
    }

    /// Whether the caller should end its read at the next opportunity, so that it stays far from the budgets.
    pub fn is_due_for_renewal(&self) -> bool {
        self.fetch_time >= RENEWAL_FETCH_TIME || self.output_bytes >= RENEWAL_OUTPUT_BYTES
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::SchemaSource;
    use std::sync::atomic::{AtomicUsize, Ordering};

    /// Writes as many bytes as it may.
    struct Expanding(SchemaSource);

    impl Schema for Expanding {
        fn source(&self) -> &SchemaSource {
            &self.0
        }

        fn write_json(&self, _: &[u8], json: &mut Vec<u8>, bytes_max: usize) -> Result<(), DecodeError> {
            json.extend_from_slice(&vec![b'1'; bytes_max]);
            Ok(())
        }
    }

    /// Has the schemas 1 to 1000, each with 100 kB of text, and is unavailable for schema 1001.
    #[derive(Debug, Default)]
    struct CountingRegistry {
        fetches: AtomicUsize,
    }

    impl SchemaRegistry for CountingRegistry {
        fn cached(&self, _: &SchemaName, _: Option<&SubjectFilter>) -> Option<SchemaLookup> {
            None
        }

        fn fetch(&self, name: &SchemaName, _: Option<&SubjectFilter>) -> SchemaLookup {
            self.fetches.fetch_add(1, Ordering::Relaxed);
            let source = SchemaSource { format: SchemaFormat::Json, text: " ".repeat(100_000), references: Vec::new() };
            match name.id {
                ..=1000 => Ok(Arc::new(Expanding(source))),
                1001 => Err(DecodeError::transient("unavailable")),
                _ => Err(DecodeError::new("unknown")),
            }
        }
    }

    fn decoder_of(registry: Arc<CountingRegistry>) -> Decoder {
        Decoder::new(Some(RegistryView { registry, topic: "orders".into(), filter: None }))
    }

    fn framed(id: u32) -> Vec<u8> {
        [&[0][..], &id.to_be_bytes()].concat()
    }

    fn decodes(decoder: &mut Decoder, part: RecordPart, id: u32, bytes_max: usize) -> bool {
        decoder.decode(part, &framed(id), bytes_max).unwrap().json.is_ok()
    }

    #[test]
    fn only_a_zero_byte_and_a_positive_id_are_the_wire_format() {
        assert_eq!(schema_id(b"\0\0\0\x01\x02rest"), Some(258));
        for other in [&b""[..], b"\0\0\0\x01", b"\x01\0\0\0\x01", b"\0\x80\0\0\0", &42_i64.to_be_bytes()] {
            assert_eq!(schema_id(other), None, "{other:?}");
        }
    }

    #[test]
    fn without_a_registry_the_error_names_the_setting_and_a_long_key_is_no_error() {
        let mut decoder = Decoder::new(None);
        let error = decoder.decode(RecordPart::Value, &framed(7), 10).unwrap().json.unwrap_err();
        assert!(error.to_string().contains("schema-registry"), "{error}");
        assert_eq!(decoder.decode(RecordPart::Key, &1_800_000_000_000_i64.to_be_bytes(), 10), None);
    }

    #[test]
    fn a_key_of_eight_bytes_is_reported_if_the_registry_is_unavailable() {
        let mut decoder = decoder_of(Arc::default());
        let key = |id| [framed(id), vec![1, 2, 3]].concat();
        assert!(decoder.decode(RecordPart::Key, &key(1001), 10).is_some_and(|decoded| decoded.json.is_err()));
        assert_eq!(decoder.decode(RecordPart::Key, &key(2000), 10), None);
    }

    #[test]
    fn unknown_ids_in_keys_cause_few_requests_and_do_not_affect_values() {
        let registry = Arc::new(CountingRegistry::default());
        let mut decoder = decoder_of(registry.clone());
        assert!((2000..3000).all(|id| !decodes(&mut decoder, RecordPart::Key, id, 1)));
        assert!((0..10).all(|_| decodes(&mut decoder, RecordPart::Value, 1, 1)));
        assert_eq!(registry.fetches.load(Ordering::Relaxed), FAILED_FETCHES_MAX + 1);
    }

    #[test]
    fn a_schema_that_was_not_requested_is_no_lasting_error() {
        let mut decoder = decoder_of(Arc::default());
        assert!((2000..2100).all(|id| !decodes(&mut decoder, RecordPart::Value, id, 1)));
        assert!(decoder.schema(RecordPart::Value, 1).is_err_and(|error| error.is_transient()));

        let number = |id| [framed(id), vec![1, 2, 3]].concat();
        assert!((2000..2100).all(|id| decoder.decode(RecordPart::Key, &number(id), 10).is_none()));
    }

    #[test]
    fn the_schemas_and_the_output_of_one_decoder_are_bounded() {
        let new = || decoder_of(Arc::default());
        let mut decoder = new();
        assert!((1..=1000).all(|id| decodes(&mut decoder, RecordPart::Value, id, 1)));
        assert!(decoder.schemas.len() <= 11);

        let mut decoder = new();
        assert_eq!((0..1000).filter(|_| decodes(&mut decoder, RecordPart::Value, 1, 1 << 20)).count(), 128);
    }
}
