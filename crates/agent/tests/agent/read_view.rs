//! A view reads only what was readable when it was taken.

use crate::compaction::{TOPIC, start};
use seedlog_api::v1::TopicChange;
use seedlog_broker::{PartitionSlice, SliceOutcome};
use seedlog_records::{Builder, Compression, ProducerSequence};
use seedlog_state::entry::{Append, Conditions};
use seedlog_state::topics::Isolation;
use seedlog_state::transactions::{TransactionChange, TransactionEnding, TransactionProgress};

/// A fetch asks for such offsets after it has read the partition alone, in a newer state.
#[tokio::test]
async fn a_view_does_not_serve_a_record_that_was_aborted_after_it_was_taken() {
    let agent = start(TopicChange::default()).await;
    let topic = agent.broker().topics().local(TOPIC).unwrap();
    let partition = topic.partition_id(0).unwrap();

    let transaction = agent.broker().transaction("writer");
    let TransactionProgress { producer, turns, .. } = transaction.init(None, 60_000, 0).await.unwrap();
    transaction.change(TransactionChange::Begin { producer }).await.unwrap();
    let mut builder = Builder::with_capacity(0);
    builder.push(0, None, Some(b"value"), std::iter::empty());
    let sequence = ProducerSequence { id: producer.id, epoch: producer.epoch, sequence: 0 };
    let batch = builder.finish(Compression::None).in_transaction(sequence);
    let append = Append { partition, conditions: Conditions::default(), gap: 0, batch };
    topic.partition(0).unwrap().produce(append).await.unwrap();

    let view = topic.read_view([partition]);
    let abort = TransactionChange::End { producer, turn: turns.end, ending: TransactionEnding::Abort };
    transaction.change(abort).await.unwrap();

    for (isolation, expected) in [(Isolation::Committed, 0), (Isolation::Uncommitted, 1)] {
        let slice = PartitionSlice { partition, offsets: 0..1, records_max: 1, bytes_max: 1024 };
        let outcomes = view.read(vec![slice], isolation, 1024).await.unwrap();
        let [SliceOutcome::Read(page)] = &outcomes[..] else { panic!("{outcomes:?}") };
        assert_eq!((page.list.len() as u64, page.next_offset), (expected, expected), "{isolation:?}");
    }
}
