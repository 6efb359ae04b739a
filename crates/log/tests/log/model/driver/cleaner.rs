//! Retention, relocation and compaction. Like a leader, the driver plans them from committed and durable entries.

use super::{Crashed, Driver};
use crate::model::compare::rewrites::{check_relocation, checked_compacted_frames};
use crate::model::reference::Request;
use crate::model::reference::compaction::{ExpectedPass, PassKind};
use crate::model::reference::partition::{Frame, covered_offsets, total_bytes};
use crate::model::requests::partition_id;
use crate::model::steps::{Cleaning, PassLimits};
use seedlog_log::{AbortedStretch, CleanableRecords, CompactionPass, LiveRange, PassError, PassPlan, SpaceUsage};
use seedlog_state::cleaner::Relocation;
use seedlog_state::{Command, Outcome};

const AMPLE_LIMITS: PassLimits = PassLimits { keys_max: 1000, entry_bytes_max: 4 << 20 };
/// No pass of a case needs this many steps.
const PASS_STEPS_MAX: u64 = 1000;

pub struct RunningPass {
    pass: CompactionPass,
    expected: ExpectedPass,
    revision: u64,
}

fn pass_plan(limits: PassLimits, cleanable_end: u64, expired_end: u64) -> PassPlan {
    let PassLimits { keys_max, entry_bytes_max } = limits;
    PassPlan { cleanable_end, expired_end, keys_max, entry_bytes_max, secret: [7; 16] }
}

impl Driver {
    pub(super) fn clean(&mut self, cleaning: Cleaning) -> Result<(), Crashed> {
        self.commit_all()?;
        let model = &self.newest().model;
        match cleaning {
            Cleaning::Compact { leader, target, steps, limits, is_delayed } => {
                let running = self.passes[leader].take();
                let running = running.or_else(|| self.whole_pass(partition_id(model, target), limits));
                self.passes[leader] = self.continue_pass(running, steps, is_delayed)?;
            }
            Cleaning::RemoveAborted { leader, steps, limits } => {
                let running = self.passes[leader].take();
                let running = running.or_else(|| self.pass_without_keys(limits));
                self.passes[leader] = self.continue_pass(running, steps, false)?;
            }
            Cleaning::DrainOldestSegment { limits } => self.complete_pass(self.partial_pass(limits))?,
            Cleaning::RelocateOldestSegment { bytes_max, merges_extents } => {
                self.relocate_oldest_segment(bytes_max, merges_extents)?;
            }
            Cleaning::Relocate { target, from_percent, bytes_max, is_delayed } => {
                let Some(partition) = model.partitions.get(&partition_id(model, target)) else { return Ok(()) };
                let offsets = partition.offset_at_percent(from_percent)..partition.state.next_offset;
                if !offsets.is_empty() {
                    let range = LiveRange { partition: partition.state.id, offsets, bytes: 0, merged: 0..0 };
                    self.deliver(self.relocation(&range, None, bytes_max), is_delayed);
                }
            }
            Cleaning::ApplyRetention { is_delayed } => self.deliver(self.retention(), is_delayed),
            Cleaning::DeliverDelayed => {
                for request in std::mem::take(&mut self.delayed) {
                    self.apply(request);
                }
            }
        }
        Ok(())
    }

    fn deliver(&mut self, request: Request, is_delayed: bool) {
        if is_delayed {
            self.delayed.push(request);
        } else {
            self.apply(request);
        }
    }

    fn retention(&self) -> Request {
        let version = self.newest();
        let mut points = Vec::new();
        for (&id, _) in version.model.partitions.iter().filter(|(_, it)| !it.offsets().is_empty()) {
            let limits = version.model.topic_of(id).unwrap().retention();
            let reads = self.reads(&version, id);
            let mut point = 0;
            if limits.bytes_max > 0 {
                point = reads.checked_trim_point_by_size(limits.bytes_max, &self.segment_ends(&version, id));
            }
            if limits.age_ms_max > 0 {
                point = point.max(reads.checked_trim_point_by_age(version.model.aged_index(limits.age_ms_max)));
            }
            points.push((id, point, limits));
        }
        Request::Command(Command::ApplyRetention(points))
    }

    /// Checks that the live ranges are exactly the records of the oldest segment, and the extents to merge with them.
    fn checked_space(&self, merges_extents: bool) -> SpaceUsage {
        let version = self.newest();
        let extents_max = if merges_extents { 0 } else { usize::MAX };
        let topics = &version.checkpoint.state.topics;
        let space = self.log.reader.space(topics, version.model.last.index, extents_max, &mut Default::default());
        let space = space.unwrap();
        let oldest_end = self.segment_starts(&version).get(1).copied();
        assert_eq!(space.oldest_segment_end_index, oldest_end, "end of the oldest segment");

        let mut live_bytes = 0;
        for (id, partition) in &version.model.partitions {
            let found = space.live_ranges.iter().filter(|it| it.partition == *id);
            let merged = found.clone().next().filter(|_| merges_extents).map_or(0..0, |it| it.merged.clone());
            let must_move = |frame: &Frame| {
                oldest_end.is_none_or(|end| frame.storing_index() < end) || merged.contains(&frame.offsets.start)
            };
            let runs = partition.live_frames().chunk_by(|a, b| must_move(a) == must_move(b));
            let ranges = runs.filter(|run| must_move(&run[0])).map(covered_offsets);
            let expected: Vec<_> = ranges.map(|it| it.start.max(partition.state.first_offset)..it.end).collect();
            assert_eq!(found.map(|it| it.offsets.clone()).collect::<Vec<_>>(), expected, "live ranges");
            live_bytes += total_bytes(partition.live_frames()) + 384 * partition.extents().count() as u64;
        }
        // The position of a trim point is an estimate.
        let is_exact = version.model.partitions.values().all(|it| it.state.first_offset == 0);
        let allowed = if is_exact { live_bytes } else { 0 }..=live_bytes;
        assert!(allowed.contains(&space.live_bytes), "{} live bytes, expected {allowed:?}", space.live_bytes);
        space
    }

    fn relocation(&self, range: &LiveRange, earlier: Option<&Relocation>, bytes_max: usize) -> Request {
        let version = self.newest();
        let topics = &version.checkpoint.state.topics;
        let (relocation, body) = self.log.reader.relocation(topics, range.clone(), earlier, bytes_max).unwrap();
        let partition = &version.model.partitions[&range.partition];
        let frames = partition.frames_in(range.offsets.start..relocation.to.min(range.offsets.end)).to_vec();
        check_relocation(&relocation, &frames, partition);
        assert!(frames.len() == 1 || body.len() <= bytes_max, "the relocation is too large");
        if 2 * total_bytes(partition.frames_in(range.offsets.clone())) <= bytes_max as u64 {
            assert_eq!(relocation.to, range.offsets.end, "end of a relocation that has room");
        }
        Request::Relocate { relocation, body, frames }
    }

    fn relocate_oldest_segment(&mut self, bytes_max: usize, merges_extents: bool) -> Result<(), Crashed> {
        let space = self.checked_space(merges_extents);
        let mut earlier = None;
        for mut range in space.live_ranges {
            while !range.offsets.is_empty() {
                let mut request = self.relocation(&range, earlier.as_ref(), bytes_max);
                let Request::Relocate { relocation, .. } = &mut request else { unreachable!() };
                relocation.begins_segment = earlier.is_none() && space.oldest_segment_end_index.is_none();
                range.offsets.start = relocation.to;
                earlier = Some(relocation.clone());
                self.apply(request);
            }
        }
        self.commit_all()?;
        let first_index = self.log.reader.first_index();
        self.purge(true)?;
        assert!(earlier.is_none() || self.log.reader.first_index() > first_index, "the oldest segment stays");
        Ok(())
    }

    /// `None` unless the partition belongs to a compacted topic.
    fn checked_plan(&self, id: u32, limits: PassLimits) -> Option<PassPlan> {
        let version = self.newest();
        let settings = version.model.topic_of(id).ok()?.compaction()?;
        let reads = self.reads(&version, id);
        let partition = reads.expected;
        let mut cleanable_end = CleanableRecords::all(&partition.state).end;
        assert_eq!(cleanable_end, partition.stable_end(), "cleanable end");
        if settings.lag_ms_min > 0 {
            let aged_index = version.model.aged_index(settings.lag_ms_min);
            cleanable_end = reads.checked_trim_point_by_age(aged_index).clamp(partition.dirty_start(), cleanable_end);
            let found = self.log.reader.cleanable(&partition.state, &reads.location, aged_index).unwrap();
            assert_eq!(found.end, cleanable_end, "cleanable end with a minimum lag");
        }

        let compaction = partition.state.compaction;
        let aged_index = version.model.aged_index(settings.tombstone_retention_ms);
        let expired_end = compaction.waiting_tombstones.filter(|it| it.index < aged_index).map_or(0, |it| it.end);
        let found = compaction.expired_end(&version.checkpoint.state.ages, settings.tombstone_retention_ms);
        assert_eq!(found, expired_end, "end of the expired tombstones");
        Some(pass_plan(limits, cleanable_end, expired_end))
    }

    fn begin_pass(&self, kind: PassKind, id: u32, plan: PassPlan, offsets: std::ops::Range<u64>) -> RunningPass {
        let partition_at_start = self.newest().model.partitions[&id].clone();
        let state = partition_at_start.state;
        let expected = ExpectedPass { kind, plan, start: offsets.start, partition_at_start };
        let pass = match kind {
            PassKind::Whole => CompactionPass::new(&state, plan),
            PassKind::Partial => CompactionPass::partial(&state, plan, offsets),
            PassKind::WithoutKeys => CompactionPass::without_keys(&state, plan, offsets),
        };
        RunningPass { pass, expected, revision: state.compaction.revision }
    }

    fn whole_pass(&self, id: u32, limits: PassLimits) -> Option<RunningPass> {
        let plan = self.checked_plan(id, limits)?;
        Some(self.begin_pass(PassKind::Whole, id, plan, self.newest().model.partitions[&id].offsets()))
    }

    fn partial_pass(&self, limits: PassLimits) -> Option<RunningPass> {
        let range = self.checked_space(false).live_ranges.pop()?;
        let plan = self.checked_plan(range.partition, limits)?;
        Some(self.begin_pass(PassKind::Partial, range.partition, plan, range.offsets))
    }

    fn pass_without_keys(&self, limits: PassLimits) -> Option<RunningPass> {
        let version = self.newest();
        let stretch = AbortedStretch::all(&version.checkpoint.state.topics).pop()?;
        let partition = &version.model.partitions[&stretch.partition.id];
        let ends = partition.aborted_ranges.iter().map(|it| it.end).filter(|end| *end <= partition.stable_end());
        assert_eq!(stretch.ranges, ends.clone().count(), "removable ranges");
        let first_aborted = partition.aborted_ranges[0].start.max(partition.state.first_offset);
        assert_eq!(stretch.offsets, first_aborted.min(partition.first_unrelocated_offset())..ends.max().unwrap());
        let plan = pass_plan(limits, stretch.offsets.end, 0);
        Some(self.begin_pass(PassKind::WithoutKeys, stretch.partition.id, plan, stretch.offsets))
    }

    /// Returns the pass unless it has ended. A delayed entry ends it.
    fn continue_pass(
        &mut self,
        running: Option<RunningPass>,
        steps: u64,
        is_delayed: bool,
    ) -> Result<Option<RunningPass>, Crashed> {
        let Some(mut running) = running else { return Ok(None) };
        for _ in 0..steps {
            let version = self.newest();
            let partition = version.model.partitions.get(&running.expected.partition_at_start.state.id);
            let partition = partition.filter(|it| it.state.compaction.revision == running.revision);
            let built = running.pass.step(&self.log.reader, &version.checkpoint.state.topics);
            if matches!(built, Err(PassError::Outdated)) {
                assert!(partition.is_none_or(|it| it.state.first_offset >= running.pass.end()), "a pass gives up");
                return Ok(None);
            }
            let partition = partition.expect("an outdated pass continues");
            let Some(entry) = built.unwrap() else { continue };

            let frames = checked_compacted_frames(&entry, &running.pass, &running.expected, partition);
            let request = Request::Relocate { relocation: entry.relocation, body: entry.body, frames };
            if is_delayed {
                self.delayed.push(request);
                return Ok(None);
            }
            let outcome = self.apply(request);
            let Outcome::Relocated { revision, .. } = outcome else { panic!("a pass ends with {outcome:?}") };
            if running.pass.is_complete() {
                return Ok(None);
            }
            self.commit_all()?;
            running.pass.confirm_applied(revision);
            running.revision = revision;
        }
        Ok(Some(running))
    }

    fn complete_pass(&mut self, running: Option<RunningPass>) -> Result<(), Crashed> {
        let unfinished = self.continue_pass(running, PASS_STEPS_MAX, false)?;
        assert!(unfinished.is_none(), "a pass does not end");
        self.commit_all()
    }

    /// Checks that the cleaner can remove all aborted transactions, and all obsolete records of one partition.
    pub(super) fn clean_completely(&mut self) -> Result<(), Crashed> {
        self.apply(Request::Command(Command::ResetTransactions));
        self.commit_all()?;
        let model = &self.newest().model;
        for _ in model.partitions.values().filter(|it| !it.aborted_ranges.is_empty()) {
            self.complete_pass(self.pass_without_keys(AMPLE_LIMITS))?;
        }
        assert_eq!(self.log.writer.state().topics.range_count(), 0, "ranges after all passes");

        let is_compacted = |id: &u32| model.topic_of(*id).unwrap().compaction().is_some();
        let Some(id) = model.partitions.keys().copied().find(is_compacted) else { return Ok(()) };
        for _ in 0..2 {
            // Entries begin to age at the first count.
            for ms in [0, 1 << 30] {
                self.apply(Request::Command(Command::CountTime { term: self.term, ms }));
            }
            self.commit_all()?;
            self.complete_pass(self.whole_pass(id, AMPLE_LIMITS))?;
        }
        let partition = &self.newest().model.partitions[&id];
        let with_key = partition.unaborted_records(partition.offsets()).filter(|it| it.key.is_some());
        assert!(with_key.count() <= partition.table().len() + 1, "obsolete records remain after all passes");
        Ok(())
    }
}
