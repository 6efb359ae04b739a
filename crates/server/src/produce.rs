//! `log.v1.Produce`: checks a request and appends its records.

use crate::limits::{HEADERS_MAX, Limits};
use crate::service::Service;
use bytes::Bytes;
use seedlog_api::v1::{ProduceRequest, ProduceResponse};
use seedlog_api::{ApiError, ELEMENTS_MAX, encode, is_field};
use seedlog_auth::Action;
use seedlog_log::{Append, Conditions, PRODUCER_ID_BYTES_MAX, ProducerSequence};
use seedlog_raft::Produced;
use seedlog_records::{Batch, Compression, HEADER_BYTES};
use seedlog_runtime::{blocking, clock};

impl Service {
    /// Appends the record or the batch, all of it or nothing, if the request's conditions hold. Returns when it is
    /// committed.
    ///
    /// # Errors
    /// Any [`ApiError`]; docs/clients.md lists them. After [`ApiError::OutcomeUnknown`] the records may or may not be in the log.
    pub async fn produce(&self, request: ProduceRequest) -> Result<ProduceResponse, ApiError> {
        let partition = self.open(Action::Produce, &request.log)?;
        if self.stopping().is_set() {
            return Err(ApiError::ShuttingDown);
        }
        let batch = self.checked(unchecked(request)?).await?;
        let bytes = self.traffic().requested(&batch);
        let produced = partition.produce_for(self.trace(), batch).await;
        produced.map(|produced| self.appended(produced, bytes)).map_err(|error| self.produce_error(error))
    }

    /// Checks the records. A small compressed batch can take milliseconds, so it does not use the threads of Raft.
    pub(crate) async fn checked(&self, Append { conditions, batch }: Append) -> Result<Append, ApiError> {
        let batch = if batch.compression()? == Compression::None {
            check(batch, self.limits())
        } else {
            let (turn, limits) = (self.decompressions().acquire_owned().await, self.limits().clone());
            blocking(move || (check(batch, &limits), turn).0).await
        };
        Ok(Append { conditions, batch: batch? })
    }

    /// Counts the records, and returns the answer to their request. `bytes` is their size.
    pub(crate) fn appended(&self, produced: Produced, bytes: u64) -> ProduceResponse {
        let Produced { first_offset, count, repeated, .. } = produced;
        if !repeated {
            self.traffic().produced.add(count.into(), bytes);
            self.has_room();
        }
        ProduceResponse { offset: first_offset, count, repeated, error: None }
    }
}

/// Reads the fields of a request, and encodes its records if the client has not. [`Service::checked`] must follow.
pub(crate) fn unchecked(request: ProduceRequest) -> Result<Append, ApiError> {
    default_group(request.group)?;
    let mut conditions =
        Conditions { expected_offset: request.expected_offset, fencing_token: request.fencing_token, producer: None };
    let producer = producer(&request)?;
    let batch = match (request.record.as_slice(), &request.records[..], request.batch.is_empty()) {
        ([], [], true) => return Err(ApiError::EmptyRequest),
        ([], [], false) => Batch::parse(request.batch)?,
        (records, [], true) | ([], records, true) => encode(records, clock::wall_ms(), Compression::None)?,
        (_, _, true) => return Err(ApiError::RecordAndRecords),
        (_, _, false) => return Err(malformed("the request has a batch and records: set one of them".to_owned())),
    };
    if let Some(one) = &producer
        && one.sequence.checked_add(batch.count().into()).is_none()
    {
        let (sequence, count) = (one.sequence, batch.count());
        return Err(malformed(format!("sequence {sequence} plus {count} records exceeds {}", u64::MAX)));
    }
    conditions.producer = producer;
    Ok(Append { conditions, batch })
}

/// Checks every record, so that each reader can decode what the log stores.
fn check(batch: Batch, limits: &Limits) -> Result<Batch, ApiError> {
    /// So many headers for the type and the origins are free, so that a mirror can copy the largest record.
    const FIELDS_MAX: usize = 64;
    if let Some(id) = batch.producer_id() {
        return Err(malformed(format!("the batch has the producer id {id}, expected -1: use the field producer_id")));
    }
    let (mut all_headers, count, max) = (0, batch.count() as usize, limits.batch_bytes_max);
    let batch = batch.check(max, |record| {
        let length = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
        let (index, mut bytes, mut headers, mut fields) =
            (record.index as usize, length(record.key) + length(record.value), 0, 0);
        for header in record.headers.clone() {
            if fields < FIELDS_MAX && is_field(header) {
                fields += 1;
            } else {
                (bytes, headers) = (bytes + header.0.len() + length(header.1), headers + 1);
            }
        }
        all_headers += headers + fields;
        if headers > HEADERS_MAX {
            return Err(malformed(format!("record {index} has {headers} headers, the limit is {HEADERS_MAX}")));
        }
        if count.max(index) + all_headers / 4 > ELEMENTS_MAX {
            let limit = format!("the limit is {ELEMENTS_MAX} records, and four headers count as one");
            return Err(malformed(format!(
                "the batch has {count} records and at least {all_headers} headers; {limit}"
            )));
        }
        let max = limits.record_bytes_max;
        if bytes > max { Err(ApiError::RecordTooLarge { index, bytes, max }) } else { Ok(()) }
    })?;
    let bytes = batch.bytes().len() - HEADER_BYTES;
    if bytes > max {
        return Err(ApiError::BatchTooLarge { bytes, max });
    }
    Ok(batch)
}

fn producer(request: &ProduceRequest) -> Result<Option<ProducerSequence>, ApiError> {
    let ProduceRequest { producer_id, sequence, allow_sequence_gap, known_end, generated_id, .. } = request;
    let bytes = producer_id.len();
    if bytes > PRODUCER_ID_BYTES_MAX {
        return Err(malformed(format!("producer_id has {bytes} bytes, the limit is {PRODUCER_ID_BYTES_MAX}")));
    }
    if producer_id.is_empty() {
        let without = [
            ("sequence", *sequence != 0),
            ("allow_sequence_gap", *allow_sequence_gap),
            ("known_end", *known_end != 0),
            ("generated_id", *generated_id),
        ];
        return match without.into_iter().find(|(_, given)| *given) {
            Some((field, _)) => Err(malformed(format!("{field} is set without producer_id"))),
            None => Ok(None),
        };
    }
    Ok(Some(ProducerSequence {
        id: Bytes::copy_from_slice(producer_id.as_bytes()),
        sequence: *sequence,
        gap_allowed: *allow_sequence_gap,
        known_end: Some(*known_end),
        generated: *generated_id,
    }))
}

fn malformed(what: String) -> ApiError {
    ApiError::Malformed { what }
}

/// There is one Raft group. A request for another one gets an error instead of being ignored.
pub(crate) fn default_group(group: u32) -> Result<(), ApiError> {
    if group == 0 { Ok(()) } else { Err(ApiError::Unsupported { field: "group".into() }) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_api::v1::{Header, Record};

    fn accept(request: ProduceRequest, limits: &Limits) -> Result<Append, ApiError> {
        unchecked(request).and_then(|append| Ok(Append { batch: check(append.batch, limits)?, ..append }))
    }

    fn record(value_bytes: usize) -> Record {
        Record { value: vec![b'x'; value_bytes].into(), ..Record::default() }
    }

    fn one(record: Record) -> ProduceRequest {
        ProduceRequest { record: Some(record), ..ProduceRequest::default() }
    }

    fn batch(records: Vec<Record>) -> ProduceRequest {
        ProduceRequest { records, ..ProduceRequest::default() }
    }

    fn refusal(request: ProduceRequest) -> String {
        accept(request, &Limits::default()).unwrap_err().to_string()
    }

    #[tokio::test]
    async fn a_record_of_exactly_the_limit_goes_in_and_one_byte_more_names_both_numbers() {
        let max = Limits::default().record_bytes_max;
        assert_eq!(accept(one(record(max)), &Limits::default()).map(|batch| batch.batch.count()), Ok(1));
        let refused = refusal(one(record(max + 1)));
        assert!(refused.contains(&(max + 1).to_string()) && refused.contains(&max.to_string()), "{refused}");
    }

    #[tokio::test]
    async fn key_and_headers_count_too() {
        let headers = vec![Header { name: "n".repeat(1 << 19), value: vec![0; 1 << 18].into() }];
        let large =
            Record { value: vec![0; 1 << 17].into(), key: Some(vec![0; 1 << 17].into()), headers, ..Record::default() };
        assert_eq!(seedlog_api::record_bytes(&large), 1 << 20);
        assert!(accept(one(large.clone()), &Limits::default()).is_ok());
        let larger = Record { key: Some(vec![0; (1 << 17) + 1].into()), ..large };
        assert!(refusal(one(larger)).contains("1048577"));
    }

    #[test]
    fn compression_lifts_no_limit() {
        let compressed = |records: Vec<Record>| ProduceRequest {
            batch: encode(&records, 0, Compression::Zstd).unwrap().bytes().clone(),
            ..ProduceRequest::default()
        };
        let sent = compressed(vec![record(0); ELEMENTS_MAX]);
        assert_eq!(accept(sent.clone(), &Limits::default()).unwrap().batch.bytes(), &sent.batch);
        assert!(refusal(compressed(vec![record(0); ELEMENTS_MAX + 1])).contains("65537 records"));
        assert!(refusal(compressed(vec![record(2 << 20)])).contains("2097152"));
        assert!(refusal(compressed(vec![record(1 << 20); 4])).contains("more than the limit of 4194304 bytes"));
    }

    #[tokio::test]
    async fn exactly_one_of_record_and_records() {
        assert_eq!(accept(ProduceRequest::default(), &Limits::default()), Err(ApiError::EmptyRequest));
        let both = ProduceRequest { records: vec![record(1)], ..one(record(1)) };
        assert_eq!(accept(both, &Limits::default()), Err(ApiError::RecordAndRecords));
        assert_eq!(accept(batch(vec![record(1); 3]), &Limits::default()).map(|batch| batch.batch.count()), Ok(3));
    }

    #[tokio::test]
    async fn fields_without_effect_or_meaning_are_refused_by_name() {
        let base = one(record(1));
        let cases = [
            ("group", ProduceRequest { group: 1, ..base.clone() }),
            ("sequence is set without producer_id", ProduceRequest { sequence: 1, ..base.clone() }),
            ("allow_sequence_gap is set without", ProduceRequest { allow_sequence_gap: true, ..base.clone() }),
            ("known_end is set without", ProduceRequest { known_end: 1, ..base.clone() }),
            ("generated_id is set without", ProduceRequest { generated_id: true, ..base.clone() }),
            ("129 bytes, the limit is 128", ProduceRequest { producer_id: "p".repeat(129), ..base.clone() }),
            (
                "sequence 18446744073709551615 plus 1 records exceeds 18446744073709551615",
                ProduceRequest { producer_id: "p".into(), sequence: u64::MAX, ..base },
            ),
        ];
        for (name, request) in cases {
            assert!(refusal(request).contains(name), "{name}");
        }
    }

    #[tokio::test]
    async fn conditions_go_into_the_entry_as_they_were_given() {
        let request = ProduceRequest {
            producer_id: "p".into(),
            sequence: 7,
            known_end: 2,
            generated_id: true,
            expected_offset: Some(0),
            fencing_token: Some(3),
            ..one(record(1))
        };
        let Conditions { producer, expected_offset, fencing_token } =
            accept(request, &Limits::default()).unwrap().conditions;
        let wanted =
            ProducerSequence { id: "p".into(), sequence: 7, gap_allowed: false, known_end: Some(2), generated: true };
        assert_eq!(producer, Some(wanted));
        assert_eq!((expected_offset, fencing_token), (Some(0), Some(3)));
    }

    #[tokio::test]
    async fn a_record_has_at_most_a_thousand_headers() {
        let accepted = |headers| {
            let record = seedlog_api::v1::Record { headers: vec![Default::default(); headers], ..Default::default() };
            accept(ProduceRequest { record: Some(record), ..ProduceRequest::default() }, &Limits::default())
        };
        assert!(accepted(1000).is_ok());
        assert_eq!(accepted(1001).unwrap_err().to_string(), "record 0 has 1001 headers, the limit is 1000");
    }
}
