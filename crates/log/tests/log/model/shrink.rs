//! The proptest strategy for cases. It shrinks a case by removing steps until each remaining one is needed.

use super::steps::Case;
use super::swarm::draw_case;
use proptest::prelude::*;
use proptest::strategy::{NewTree, ValueTree};
use proptest::test_runner::TestRunner;
use std::ops::Range;

#[derive(Debug)]
pub struct AnyCase;

impl Strategy for AnyCase {
    type Tree = ShrinkingCase;
    type Value = Case;

    fn new_tree(&self, runner: &mut TestRunner) -> NewTree<Self> {
        let failing = draw_case(any::<u64>().new_tree(runner)?.current());
        Ok(ShrinkingCase { chunk_steps: failing.steps.len(), failing, omitted: 0..0, has_shrunk_in_round: true })
    }
}

pub struct ShrinkingCase {
    failing: Case,
    /// The steps of `failing` that the current attempt leaves out.
    omitted: Range<usize>,
    chunk_steps: usize,
    has_shrunk_in_round: bool,
}

impl ShrinkingCase {
    /// Each round goes from the last step to the first, with chunks half as long as in the round before.
    fn omit_next_chunk(&mut self) -> bool {
        let mut end = self.omitted.start;
        if end == 0 && (self.chunk_steps > 1 || self.has_shrunk_in_round) {
            self.chunk_steps = self.chunk_steps.div_ceil(2);
            self.has_shrunk_in_round = false;
            end = self.failing.steps.len();
        }
        self.omitted = end.saturating_sub(self.chunk_steps)..end;
        !self.omitted.is_empty()
    }
}

impl ValueTree for ShrinkingCase {
    type Value = Case;

    fn current(&self) -> Case {
        let mut case = self.failing.clone();
        case.steps.drain(self.omitted.clone());
        case
    }

    fn simplify(&mut self) -> bool {
        self.failing = self.current();
        self.has_shrunk_in_round = true;
        self.omit_next_chunk()
    }

    fn complicate(&mut self) -> bool {
        self.omit_next_chunk()
    }
}
