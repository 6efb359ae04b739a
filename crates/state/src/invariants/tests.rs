use super::*;
use crate::Command;
use crate::checkpoint::Checkpoint;
use crate::entry::{Append, Conditions, Entry, EntryId, EntryKind};
use crate::groups::{Committer, GroupChange, GroupOffset, TransactionOffsets};
use crate::settings::TopicChange;
use crate::transactions::{ProducerEpoch, TransactionChange, TransactionEnding};
use bytes::Bytes;
use proptest::prelude::*;
use seedlog_records::{Batch, ProducerSequence};

/// What a client does with a transactional id and a partition. Both need not exist.
#[derive(Debug, Clone, Copy)]
enum Action {
    CreateTopic,
    DeleteTopic,
    Trim,
    Init,
    Begin,
    Write,
    SendOffset,
    End(TransactionEnding),
    CommitOffset,
    DeleteGroup,
}

use Action::*;

const ACTIONS: [Action; 11] = [
    CreateTopic,
    DeleteTopic,
    Trim,
    Init,
    Begin,
    Write,
    SendOffset,
    End(TransactionEnding::Commit),
    End(TransactionEnding::Abort),
    CommitOffset,
    DeleteGroup,
];

fn apply(log: &mut Checkpoint, kind: EntryKind, payload: Bytes) {
    let id = EntryId { term: 1, index: log.next_index() };
    log.apply(&Entry { id, kind, time_ms: 0, payload: payload.into() }).unwrap();
}

fn perform(log: &mut Checkpoint, action: Action, name: &str, partition: PartitionId, turn: u64) {
    let index = log.next_index();
    let producer = log.state.transactions.get(name).map_or(ProducerEpoch { id: 1, epoch: 0 }, |known| known.producer);
    let transaction = |change| Command::Transaction { name: name.into(), change };
    let group = |change| Command::Group { name: "readers".into(), change };

    let command = match action {
        CreateTopic => Command::CreateTopic { name: name.into(), settings: TopicChange::default() },
        DeleteTopic => Command::DeleteTopic { topic: partition },
        Trim => Command::Trim(vec![(partition, u64::MAX)]),
        Init => {
            transaction(TransactionChange::Init { named: None, new_id: 100 + index, timeout_ms: 9, seen_index: index })
        }
        Begin => transaction(TransactionChange::Begin { producer }),
        End(ending) => transaction(TransactionChange::End { producer, turn, ending }),
        SendOffset => {
            let offsets = [(partition, GroupOffset::default())].into();
            let offsets = TransactionOffsets { group: "readers".into(), by: None, offsets };
            transaction(TransactionChange::Offsets { producer, turn, offsets })
        }
        CommitOffset => {
            let offsets = [(partition, Some(GroupOffset::default()))].into();
            group(GroupChange::CommitOffsets { by: Committer::NonMember, offsets })
        }
        DeleteGroup => group(GroupChange::Delete),
        Write => {
            let sequence = ProducerSequence { id: producer.id, epoch: producer.epoch, sequence: turn as u32 };
            let batch = Batch::from_iter(["record"]).in_transaction(sequence);
            let append = Append { partition, conditions: Conditions::default(), gap: 0, batch };
            return apply(log, EntryKind::Records, append.encode());
        }
    };
    apply(log, EntryKind::Command, command.encode());
}

fn open_transaction(content: Action) -> Checkpoint {
    let mut log = Checkpoint::default();
    for action in [CreateTopic, Init, Begin, content] {
        perform(&mut log, action, "a", 1, 0);
    }
    log
}

#[test]
fn a_lost_transaction_is_noticed_by_its_records_and_by_its_offsets() {
    for (content, invariant) in [(Write, "know each other"), (SendOffset, "pending offset")] {
        let state = State { transactions: Default::default(), ..open_transaction(content).state };
        assert!(state.check_invariants().is_err_and(|broken| broken.0.contains(invariant)), "{content:?}");
    }
}

proptest! {
    #[test]
    fn no_order_of_requests_breaks_an_invariant(
        steps in prop::collection::vec((prop::sample::select(&ACTIONS[..]), "[ab]", 0..4_u32, 0..2_u64), 0..60),
    ) {
        let mut log = open_transaction(Write);
        for (action, name, partition, turn) in steps {
            perform(&mut log, action, &name, partition, turn);
            prop_assert_eq!(log.state.check_invariants(), Ok(()));
        }
    }
}
