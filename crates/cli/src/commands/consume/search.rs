//! `seedlog consume --key` and `--search`: the nodes search step by step, and the command prints the matches.

use super::args::Consume;
use super::show::Shape;
use super::source::partition_starts;
use super::start::StartAt;
use super::stop::Stop;
use super::until::Until;
use crate::failure::{Failure, INTERRUPTED};
use crate::output::{Reader, counted};
use crate::signals::Signals;
use crate::{moment, progress};
use seedlog_client::{Bookmarks, Cluster, SearchRange, SearchRequest};
use seedlog_runtime::{clock, select};
use std::io::{self, Write as _};

/// The most matches in one step.
const RECORDS_MAX: u64 = 10_000;
const PROGRESS: &str = "{bar:30} {human_pos}/{human_len} offsets searched, {msg} found";

struct Search {
    cluster: Cluster,
    addr: String,
    /// The next step. Its ranges are what is left to search.
    request: SearchRequest,
    partitions: u64,
    /// The number of offsets to search in all steps. It grows if compaction overtakes the search.
    offsets: u64,
    searched_offsets: u64,
    deleted_offsets: u64,
    held_back_offsets: u64,
    found: u64,
    /// Whether all offsets are searched and all matches are printed.
    is_complete: bool,
}

/// Searches `topic`. However the search ends, a line on stderr says what it has covered.
pub async fn run(args: &Consume, topic: &Cluster, stop: Stop, shape: &Shape) -> Result<(), Failure> {
    let mut search = Search::open(args, topic).await?;
    let mut signals = Signals::install()?;
    let ended = select! {
        () = signals.next() => Err(Failure::with_exit_code(INTERRUPTED, "interrupted before the end")),
        ended = search.print(stop, shape) => ended,
    };
    // stderr may be the same closed pipe as stdout.
    let _ = writeln!(io::stderr(), "seedlog: {}", search.summary(&args.topic));
    ended
}

impl Search {
    async fn open(args: &Consume, cluster: &Cluster) -> Result<Search, Failure> {
        let addr = args.cluster.servers.shown();
        let cluster = cluster.with_bookmarks(Bookmarks::default());
        let topic = cluster.info().await.map_err(|error| Failure::call(&addr, error))?;
        let cluster = cluster.topic_id(topic.id);

        let now_ms = clock::wall_ms();
        let mut request = SearchRequest {
            key: args.key.clone().map(Into::into),
            text: args.search.clone().unwrap_or_default(),
            ..SearchRequest::default()
        };
        if let StartAt::Time(moment) = args.from {
            request.since_ms = Some(moment.unix_ms(now_ms));
        }
        let mut end_offset = None;
        match args.until {
            Some(Until::Time(ms)) => request.until_ms = Some(ms),
            Some(Until::Offset(offset)) => end_offset = Some(offset),
            None => {}
        }

        let mut offsets = 0;
        for chosen in partition_starts(&cluster, &addr, &topic, args.partition, args.from, now_ms).await? {
            let readable = chosen.offsets()?;
            let end = readable.end.min(end_offset.unwrap_or(u64::MAX));
            let first_offset = readable.start.max(chosen.partition.first_offset).min(end);
            offsets += end - first_offset;
            request.ranges.push(SearchRange {
                partition: chosen.number,
                first_offset,
                end_offset,
                ..SearchRange::default()
            });
        }

        let partitions = request.ranges.len() as u64;
        Ok(Search {
            cluster,
            addr,
            request,
            partitions,
            offsets,
            searched_offsets: 0,
            deleted_offsets: 0,
            held_back_offsets: 0,
            found: 0,
            is_complete: false,
        })
    }

    async fn print(&mut self, mut stop: Stop, shape: &Shape) -> Result<(), Failure> {
        let mut bar = None;
        let mut buffer = Vec::new();
        while !self.request.ranges.is_empty() {
            if stop.is_reached() {
                return Ok(());
            }
            let new_bar = || progress::bar(Some(self.offsets), PROGRESS).with_message(self.found.to_string());
            bar.get_or_insert_with(new_bar).set_position(self.searched_offsets);

            self.request.max_records = stop.count.unwrap_or(RECORDS_MAX).min(RECORDS_MAX) as u32;
            let step = self.cluster.search(self.request.clone()).await;
            let step = step.map_err(|error| Failure::call(&self.addr, error))?;
            self.searched_offsets += step.searched_offsets;
            self.deleted_offsets += step.deleted_offsets;
            self.held_back_offsets += step.held_back_offsets;
            self.offsets = self.searched_offsets + offset_count(&step.remaining);
            self.request.ranges = step.remaining;
            if step.records.is_empty() {
                continue;
            }

            // Dropping the bar erases it, so that the records do not land in its line.
            bar = None;
            let admitted = step.records.iter().take_while(|record| stop.admits(record)).count();
            self.found += admitted as u64;
            let reader = shape.print(&step.records[..admitted], &mut buffer).await?;
            if reader == Reader::Closed || admitted < step.records.len() {
                return Ok(());
            }
        }
        self.is_complete = true;
        Ok(())
    }

    fn summary(&self, topic: &str) -> String {
        let mut found = format!("found {}", counted(self.found, "record"));
        if let Some(ms) = self.request.since_ms {
            found += &format!(" from {}", moment::shown(ms));
        }
        if let Some(ms) = self.request.until_ms {
            found += &format!(" until {}", moment::shown(ms));
        }

        let partitions = counted(self.partitions, "partition");
        let mut scope = format!("{} in {partitions} of {topic:?}", counted(self.offsets, "offset"));
        if self.deleted_offsets > 0 {
            scope += &format!("; not searched: {} deleted meanwhile", counted(self.deleted_offsets, "offset"));
        }
        if self.held_back_offsets > 0 {
            scope += &format!("; not searched: {} behind open transactions", counted(self.held_back_offsets, "offset"));
        }
        if self.is_complete {
            format!("{found}; searched {scope}")
        } else {
            format!("{found}, and there may be more; stopped after {} of {scope}", self.searched_offsets)
        }
    }
}

fn offset_count(ranges: &[SearchRange]) -> u64 {
    ranges.iter().filter_map(|range| range.end_offset?.checked_sub(range.first_offset)).sum()
}
