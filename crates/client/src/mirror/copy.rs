//! Copies records: reads from the source, sends to the destination and waits for the results, all at the same time.

use super::look::Standing;
use super::{Mirror, MirrorError, News, Side, producer_id};
use crate::client::Start;
use crate::cluster::{Delivery, Producer, ProducerOptions};
use seedlog_api::v1::{Origin, Record};
use seedlog_runtime::clock;
use tokio::sync::mpsc;

/// Why a copy has ended without an error.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Ended {
    /// All records are copied.
    Complete,
    /// The source has deleted the next record.
    Overtaken,
}

/// The sent records: the offset of each in the source, and its future result.
type Sent = mpsc::UnboundedSender<(u64, Delivery)>;

impl Mirror {
    /// Copies records from `standing.position` on, up to `end` if there is one.
    pub(super) async fn copy(
        &self,
        standing: &Standing,
        end: Option<u64>,
        tell: &mut (dyn FnMut(News) + Send),
    ) -> Result<Ended, MirrorError> {
        let producer = self.destination.producer(ProducerOptions {
            id: Some(producer_id(&standing.source_id)),
            known_end: standing.known_end,
            first_sequence: standing.position.max(standing.source_range.start),
            buffer_bytes_max: self.options.buffer_bytes_max,
            delivery_timeout: self.options.delivery_timeout,
            fencing_token: self.options.fencing_token,
            first_after_gap: standing.trimmed().is_some(),
            // The position means that all earlier records are copied, so there must be no gaps.
            continue_on_error: false,
            ..ProducerOptions::default()
        });
        let (sent, mut deliveries) = mpsc::unbounded_channel();
        let reading = self.read(standing, end, producer, sent, tell);
        let settling = async {
            while let Some((offset, delivery)) = deliveries.recv().await {
                delivery.await.map_err(|error| MirrorError::delivery(offset, error))?;
                let mut progress = self.locked();
                progress.position = Some(offset + 1);
                progress.source_end = progress.source_end.max(progress.position);
                progress.copied += 1;
            }
            Ok(())
        };
        let watching = async {
            loop {
                clock::sleep(self.options.look_every).await;
                match self.look_again(standing).await {
                    Err(error) if !error.is_passing() => return error,
                    // Reading or writing fails, too, and returns the error.
                    _ => {}
                }
            }
        };
        // Wait for the results of all records that were read before returning.
        let copying = async {
            let mut settling = std::pin::pin!(settling);
            let read = seedlog_runtime::select! {
                settled = &mut settling => return settled.map(|()| Ended::Complete),
                read = reading => read,
            };
            settling.await?;
            read
        };
        seedlog_runtime::select! {
            ended = copying => ended,
            error = watching => Err(error),
        }
    }

    /// Reads records and gives them to `producer`.
    async fn read(
        &self,
        standing: &Standing,
        end: Option<u64>,
        producer: Producer,
        sent: Sent,
        tell: &mut (dyn FnMut(News) + Send),
    ) -> Result<Ended, MirrorError> {
        let mut next = standing.position.max(standing.source_range.start);
        let mut tail = self.source.tail(Start::Offset(next));
        while end.is_none_or(|end| next < end) {
            let record = match tail.next().await {
                Ok(record) => record,
                Err(error) => match error.out_of_range() {
                    Some(valid) if next < valid.start => return Ok(Ended::Overtaken),
                    _ if error.is_passing() => {
                        tell(News::Trouble { error: MirrorError::Call { side: Side::Source, error } });
                        continue;
                    }
                    _ => return Err(MirrorError::Call { side: Side::Source, error }),
                },
            };
            let offset = record.offset;
            let delivery = producer.send(copied(record, standing)?).await;
            let delivery = delivery.map_err(|error| MirrorError::delivery(offset, error))?;
            // The receiver lives as long as this future.
            _ = sent.send((offset, delivery));
            next = offset + 1;
        }
        Ok(Ended::Complete)
    }
}

/// The record for the destination.
fn copied(record: Record, standing: &Standing) -> Result<Record, MirrorError> {
    let Standing { source_id, destination_id, .. } = standing;
    let Record { offset, append_time_ms, mut origins, .. } = record;
    if let Some(home) = origins.iter().find(|origin| origin.cluster_id == *destination_id) {
        let (destination_id, at_home) = (destination_id.clone(), home.offset);
        return Err(MirrorError::Loop { offset, destination_id, at_home });
    }
    origins.push(Origin { cluster_id: source_id.clone(), offset, append_time_ms });
    Ok(Record { offset: 0, term: 0, append_time_ms: 0, origins, ..record })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Header;

    fn standing() -> Standing {
        let (source_id, destination_id) = ("source".into(), "here".into());
        Standing { source_id, destination_id, position: 0, known_end: 0, source_range: 0..9 }
    }

    fn from(cluster_id: &str, offset: u64) -> Origin {
        Origin { cluster_id: cluster_id.into(), offset, append_time_ms: 1 }
    }

    #[test]
    fn a_record_is_copied_as_it_is_with_the_places_where_it_was() {
        let sent = Record {
            value: "v".into(),
            key: Some("k".into()),
            headers: vec![Header { name: "h".into(), value: "1".into() }],
            timestamp_ms: Some(-3),
            r#type: 2,
            ..Record::default()
        };
        let read = Record { offset: 7, term: 4, append_time_ms: 50, origins: vec![from("first", 3)], ..sent.clone() };
        let origin = Origin { cluster_id: "source".into(), offset: 7, append_time_ms: 50 };
        let wanted = Record { origins: vec![from("first", 3), origin], ..sent };
        assert_eq!(copied(read, &standing()), Ok(wanted));
    }

    #[test]
    fn a_record_that_came_from_the_destination_is_refused_also_after_a_detour() {
        let read = Record { offset: 7, origins: vec![from("here", 5), from("between", 2)], ..Record::default() };
        let refused = MirrorError::Loop { offset: 7, destination_id: "here".into(), at_home: 5 };
        assert_eq!(copied(read, &standing()), Err(refused));
    }
}
