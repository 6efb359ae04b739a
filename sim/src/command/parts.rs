//! A sweep that several machines share. Each machine runs one part of the seeds and writes its sums to a common
//! directory. The file `summary.txt` there has the sums of all parts that have ended.

use super::sums::SweepTotals;
use super::{PlanOptions, write};
use std::fs;
use std::ops::Range;
use std::path::Path;
use std::str::FromStr;

/// Part `index` of `count` parts; the first one is 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SweepPart {
    index: u64,
    count: u64,
}

impl FromStr for SweepPart {
    type Err = String;

    fn from_str(text: &str) -> Result<SweepPart, String> {
        let numbers = text.split_once('/').and_then(|(index, count)| Some((index.parse().ok()?, count.parse().ok()?)));
        match numbers {
            Some((index, count)) if index < count => Ok(SweepPart { index, count }),
            _ => Err(format!("{text:?} is not a part such as 0/20 (the first of 20) or 19/20 (the last one)")),
        }
    }
}

impl SweepPart {
    pub const ALL: SweepPart = SweepPart { index: 0, count: 1 };

    /// The seeds of this part.
    ///
    /// # Errors
    /// If there are fewer seeds than parts.
    pub fn select_seeds(self, seeds: &Range<u64>) -> Result<Range<u64>, String> {
        let length = seeds.end - seeds.start;
        if length < self.count {
            return Err(format!("{} parts need at least as many seeds, and {seeds:?} are {length}", self.count));
        }
        let start = |index: u64| seeds.start + (u128::from(length) * u128::from(index) / u128::from(self.count)) as u64;
        Ok(start(self.index)..start(self.index + 1))
    }

    /// Adds the sums of this part to the directory, and returns the summary of all parts that are there.
    ///
    /// # Errors
    /// If a file cannot be read, parsed or written.
    pub fn report(self, directory: &Path, totals: &SweepTotals, options: PlanOptions) -> Result<String, String> {
        let json = serde_json::to_string(totals).map_err(|error| error.to_string())?;
        self.replace(directory, &format!("part-{}-of-{}.json", self.index, self.count), &json)?;
        loop {
            let (parts, total) = self.read_all(directory)?;
            let summary = self.summary(parts, &total, options);
            self.replace(directory, "summary.txt", &summary)?;
            // Another part may have ended in between, and may have written its summary before this one.
            if self.read_all(directory)?.0 == parts {
                return Ok(summary);
            }
        }
    }

    fn read_all(self, directory: &Path) -> Result<(u64, SweepTotals), String> {
        let mut parts = 0;
        let mut total = SweepTotals::default();
        for index in 0..self.count {
            let file = directory.join(format!("part-{index}-of-{}.json", self.count));
            let error = |error: String| format!("{}: {error}", file.display());
            let json = match fs::read_to_string(&file) {
                Err(missing) if missing.kind() == std::io::ErrorKind::NotFound => continue,
                json => json.map_err(|failed| error(failed.to_string()))?,
            };
            total.add_sweep(serde_json::from_str(&json).map_err(|failed| error(failed.to_string()))?);
            parts += 1;
        }
        Ok((parts, total))
    }

    fn summary(self, parts: u64, total: &SweepTotals, options: PlanOptions) -> String {
        format!(
            "{}\n{parts} of {} parts: {} seeds, {} failed; {:.0} seeds per core-hour\n",
            total.details(options),
            self.count,
            total.done,
            total.failure_count(),
            total.done as f64 / total.core_s * 3600.0,
        )
    }

    /// Replaces a file atomically, so that other machines never read a partial one.
    fn replace(self, directory: &Path, name: &str, text: &str) -> Result<(), String> {
        let unfinished = directory.join(format!(".{name}.{}", self.index));
        let file = directory.join(name);
        write(&unfinished, text)?;
        fs::rename(&unfinished, &file).map_err(|error| format!("{}: {error}", file.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OPTIONS: PlanOptions = PlanOptions { nodes: None, mirror: false, workload: None };

    #[test]
    fn each_seed_is_in_one_part() {
        for (seeds, count) in [(0..1000, 7), (5..12, 7), (u64::MAX - 100..u64::MAX, 3)] {
            let parts = (0..count).map(|index| SweepPart { index, count }.select_seeds(&seeds).unwrap());
            let end = parts.fold(seeds.start, |end, part| {
                assert!(part.start == end && !part.is_empty());
                part.end
            });
            assert_eq!(end, seeds.end);
        }
        assert!(SweepPart { index: 0, count: 8 }.select_seeds(&(5..12)).unwrap_err().contains("8 parts"));
    }

    #[test]
    fn a_part_is_a_number_below_the_count() {
        assert_eq!("19/20".parse(), Ok(SweepPart { index: 19, count: 20 }));
        for wrong in ["20/20", "0/0", "1", "a/b", "-1/3", ""] {
            assert!(wrong.parse::<SweepPart>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_last_summary_has_all_parts() {
        let directory = tempfile::tempdir().unwrap();
        let report = |index, failed: &[u64]| {
            let failed = failed.iter().map(|seed| ("raft".to_owned(), vec![*seed])).collect();
            let totals = SweepTotals { done: 10, core_s: 60.0, failed, ..SweepTotals::default() };
            SweepPart { index, count: 3 }.report(&directory.path().join("new"), &totals, OPTIONS).unwrap()
        };
        assert!(report(2, &[]).ends_with("1 of 3 parts: 10 seeds, 0 failed; 600 seeds per core-hour\n"));
        report(0, &[7]);
        // A part that ran twice counts once.
        report(0, &[7]);
        let last = report(1, &[]);
        assert!(last.contains("raft: 1 seeds failed: [7]\n3 of 3 parts: 30 seeds, 1 failed;"), "{last}");
        assert_eq!(fs::read_to_string(directory.path().join("new/summary.txt")).unwrap(), last);
    }
}
