//! Draws which parts of a file's unsynced writes survive a power loss.

use super::inode::{PAGE_BYTES, SECTOR_BYTES, UnsyncedChange};
use rand::RngExt;
use rand_chacha::ChaCha12Rng;
use std::collections::BTreeMap;

/// What a power loss did to an unsynced change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PowerLossOutcome {
    Survived,
    Lost,
    Torn,
}

/// The outcome of a power loss for one unsynced range of a file.
pub(super) struct RangeOutcome {
    pub(super) position: u64,
    pub(super) length: u64,
    pub(super) outcome: PowerLossOutcome,
}

/// Which sectors of a write reached the disk.
pub(super) enum SurvivingSectors {
    All,
    Nothing,
    /// This many sectors at the start.
    Prefix(u64),
    /// For each sector, whether it survives.
    Scattered(Vec<bool>),
}

impl SurvivingSectors {
    pub(super) fn draw(sectors: u64, rng: &mut ChaCha12Rng) -> SurvivingSectors {
        match rng.random_range(0..4u32) {
            0 => SurvivingSectors::All,
            1 => SurvivingSectors::Nothing,
            _ if sectors < 2 && rng.random_bool(0.5) => SurvivingSectors::All,
            _ if sectors < 2 => SurvivingSectors::Nothing,
            2 => SurvivingSectors::Prefix(rng.random_range(1..sectors)),
            _ => SurvivingSectors::Scattered((0..sectors).map(|_| rng.random_bool(0.5)).collect()),
        }
    }

    pub(super) fn keeps(&self, sector: u64) -> bool {
        match self {
            SurvivingSectors::All => true,
            SurvivingSectors::Nothing => false,
            SurvivingSectors::Prefix(sectors) => sector < *sectors,
            SurvivingSectors::Scattered(kept) => kept[sector as usize],
        }
    }

    pub(super) fn outcome(&self) -> PowerLossOutcome {
        match self {
            SurvivingSectors::All => PowerLossOutcome::Survived,
            SurvivingSectors::Nothing => PowerLossOutcome::Lost,
            SurvivingSectors::Scattered(kept) if kept.iter().all(|kept| *kept) => PowerLossOutcome::Survived,
            SurvivingSectors::Scattered(kept) if !kept.contains(&true) => PowerLossOutcome::Lost,
            SurvivingSectors::Prefix(_) | SurvivingSectors::Scattered(_) => PowerLossOutcome::Torn,
        }
    }
}

/// What a power loss does to the changed pages of a map.
pub(super) struct DirtyPages(BTreeMap<u64, DirtyPage>);

struct DirtyPage {
    /// How many writes to this page have been replayed so far.
    replayed_writes: u64,
    /// The kernel wrote the page to the disk after this many writes. Later ones are lost.
    written_back_after: u64,
    write_count: u64,
    kept: SurvivingSectors,
}

impl DirtyPages {
    pub(super) fn draw(pending: &[UnsyncedChange], rng: &mut ChaCha12Rng) -> DirtyPages {
        let mut write_counts: BTreeMap<u64, u64> = BTreeMap::new();
        for change in pending {
            if let UnsyncedChange::Mapped { position, bytes } = change {
                for page in pages_of(*position, bytes.len() as u64) {
                    *write_counts.entry(page).or_default() += 1;
                }
            }
        }
        let draw = |(page, write_count): (u64, u64)| {
            let kept = SurvivingSectors::draw(PAGE_BYTES / SECTOR_BYTES, rng);
            let written_back_after = if rng.random_bool(0.5) { write_count } else { rng.random_range(0..=write_count) };
            (page, DirtyPage { replayed_writes: 0, written_back_after, write_count, kept })
        };
        DirtyPages(write_counts.into_iter().map(draw).collect())
    }

    /// Replays a mapped write onto the durable content, as far as it survives. Skips bytes past the end of the file.
    pub(super) fn write_back(&mut self, durable: &mut [u8], position: u64, bytes: &[u8]) {
        for page_number in pages_of(position, bytes.len() as u64) {
            let page = self.0.get_mut(&page_number).expect("drawn for every mapped write");
            page.replayed_writes += 1;
            if page.replayed_writes > page.written_back_after {
                continue;
            }
            for nth in 0..PAGE_BYTES / SECTOR_BYTES {
                let first = page_number * PAGE_BYTES + nth * SECTOR_BYTES;
                let from = first.max(position);
                let to = (first + SECTOR_BYTES).min(position + bytes.len() as u64).min(durable.len() as u64);
                if from < to && page.kept.keeps(nth) {
                    let source = &bytes[(from - position) as usize..(to - position) as usize];
                    durable[from as usize..to as usize].copy_from_slice(source);
                }
            }
        }
    }

    pub(super) fn outcomes(&self) -> impl Iterator<Item = RangeOutcome> {
        self.0.iter().map(|(number, page)| {
            let outcome = match page.kept.outcome() {
                PowerLossOutcome::Survived if page.written_back_after < page.write_count => PowerLossOutcome::Lost,
                outcome => outcome,
            };
            RangeOutcome { position: number * PAGE_BYTES, length: PAGE_BYTES, outcome }
        })
    }
}

fn pages_of(position: u64, length: u64) -> std::ops::Range<u64> {
    position / PAGE_BYTES..(position + length).div_ceil(PAGE_BYTES)
}
