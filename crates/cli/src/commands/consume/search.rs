//! `seedlog consume --key`, `--search` and `--where`: the nodes search step by step, and the command prints the
//! matches.

use super::args::ConsumeArgs;
use super::decode::{RecordDecoder, names_schema};
use super::quota::PrintQuota;
use super::show::RecordLayout;
use super::start::partition_starts;
use super::until::EndPosition;
use crate::args::{StartPosition, moment};
use crate::failure::{Failure, INTERRUPTED};
use crate::output::{StdoutState, counted, progress};
use crate::printable;
use crate::process::signals::Signals;
use seedlog_client::{Bookmarks, SearchRange, SearchRequest, SearchResponse, TopicClient};
use seedlog_runtime::{clock, select};
use std::collections::BTreeMap;
use std::io::{self, Write as _};

/// The most matches in one step.
const STEP_MATCHES_MAX: u64 = 10_000;
/// A step merges its partitions by time, and discards the matches that its response has no room for. So after this many
/// matches, the search continues with [`MERGED_PARTITIONS_MAX`] partitions at a time, unless it is to print only the
/// earliest matches.
const MERGED_MATCHES_MAX: u64 = 1_000;
const MERGED_PARTITIONS_MAX: usize = 32;
const PROGRESS_TEMPLATE: &str = "{bar:30} {human_pos}/{human_len} offsets searched, {msg} found";

struct TopicSearch {
    client: TopicClient,
    addr: String,
    /// The conditions, without ranges.
    request: SearchRequest,
    /// What is left to search.
    ranges: Vec<SearchRange>,
    partitions: u64,
    /// The total number of offsets to search. It can grow if the topic is compacted during the search.
    offsets: u64,
    searched_offsets: u64,
    deleted_offsets: u64,
    /// The number of offsets that were not searched because they are behind an open transaction.
    held_back_offsets: u64,
    /// The number of records that may match but could not be decoded, and the first reason.
    undecoded_records: u64,
    decode_error: String,
    has_transient_decode_error: bool,
    /// For each field of the condition, whether a record has had it.
    was_field_found: BTreeMap<String, bool>,
    found: u64,
    /// Whether all offsets are searched and all matches are printed.
    is_complete: bool,
}

/// Searches `topic`. However the search ends, a line on stderr says what it has covered.
pub async fn run(
    args: &ConsumeArgs,
    topic: &TopicClient,
    quota: PrintQuota,
    layout: &RecordLayout,
) -> Result<(), Failure> {
    let mut search = TopicSearch::open(args, topic).await?;
    let may_have_missed = !args.decode && search.newest_record_names_schema().await;
    let decoder = RecordDecoder::new(search.client.clone(), args);
    let mut signals = Signals::install()?;
    let ended = select! {
        () = signals.next() => Err(Failure::with_exit_code(INTERRUPTED, "interrupted before the end")),
        ended = search.print(quota, layout, decoder) => ended,
    };
    // stderr may be the same closed pipe as stdout.
    if may_have_missed {
        let _ =
            writeln!(io::stderr(), "seedlog: the records seem to name a schema; --decode also searches their fields");
    }
    let _ = writeln!(io::stderr(), "seedlog: {}", printable::line(search.summary(&args.topic)));
    if ended.is_ok() && search.has_transient_decode_error {
        return Err(Failure::new("the search may have missed records, because their schemas are not available now"));
    }
    ended
}

impl TopicSearch {
    async fn open(args: &ConsumeArgs, client: &TopicClient) -> Result<TopicSearch, Failure> {
        let addr = args.cluster.servers.format_addrs();
        let client = client.with_bookmarks(Bookmarks::default());
        let topic = client.info().await.map_err(|error| Failure::call(&addr, error))?;
        let client = client.topic_id(topic.id);
        if let Some(until) = args.until {
            until.check_is_no_unix_time(&topic)?;
        }

        let now_ms = clock::wall_ms();
        let mut request = SearchRequest {
            key: args.key.clone().map(Into::into),
            text: args.search.clone().unwrap_or_default(),
            field_condition: args.field_condition.clone().unwrap_or_default(),
            decode: args.decode,
            ..SearchRequest::default()
        };
        if let StartPosition::Time(moment) = args.from {
            request.since_ms = Some(moment.unix_ms(now_ms));
        }
        let mut end_offset = None;
        match args.until {
            Some(EndPosition::Time(ms)) => request.until_ms = Some(ms),
            Some(EndPosition::Offset(offset)) => end_offset = Some(offset),
            None => {}
        }

        let mut offsets = 0;
        let mut ranges = Vec::new();
        for chosen in partition_starts(&client, &addr, &topic, args.partition, args.from, now_ms).await? {
            let readable = chosen.offsets()?;
            let end = readable.end.min(end_offset.unwrap_or(u64::MAX));
            let first_offset = readable.start.max(chosen.partition.first_offset).min(end);
            offsets += end - first_offset;
            ranges.push(SearchRange { partition: chosen.number, first_offset, end_offset, ..SearchRange::default() });
        }

        let partitions = ranges.len() as u64;
        Ok(TopicSearch {
            client,
            addr,
            request,
            ranges,
            partitions,
            offsets,
            searched_offsets: 0,
            deleted_offsets: 0,
            held_back_offsets: 0,
            undecoded_records: 0,
            decode_error: String::new(),
            has_transient_decode_error: false,
            was_field_found: BTreeMap::new(),
            found: 0,
            is_complete: false,
        })
    }

    /// A failure counts as no, because the search itself reports it.
    async fn newest_record_names_schema(&self) -> bool {
        let request = SearchRequest { newest_first: true, max_records: 1, ..SearchRequest::default() };
        self.client.search(request).await.is_ok_and(|step| step.records.iter().any(names_schema))
    }

    async fn print(
        &mut self,
        mut quota: PrintQuota,
        layout: &RecordLayout,
        mut decoder: RecordDecoder,
    ) -> Result<(), Failure> {
        let mut bar = None;
        let mut buffer = Vec::new();
        while !self.ranges.is_empty() {
            if quota.is_exhausted() {
                return Ok(());
            }
            let new_bar = || progress::bar(Some(self.offsets), PROGRESS_TEMPLATE).with_message(self.found.to_string());
            bar.get_or_insert_with(new_bar).set_position(self.searched_offsets);

            let max_records = quota.records_left.unwrap_or(STEP_MATCHES_MAX).min(STEP_MATCHES_MAX) as u32;
            let merges_all = self.found < MERGED_MATCHES_MAX || quota.records_left.is_some();
            let ranges_max = if merges_all { usize::MAX } else { MERGED_PARTITIONS_MAX };
            let ranges = self.ranges.drain(..ranges_max.min(self.ranges.len())).collect();
            let step = self.client.search(SearchRequest { max_records, ranges, ..self.request.clone() }).await;
            let mut step = step.map_err(|error| Failure::call(&self.addr, error))?;
            self.advance(&mut step);
            if step.records.is_empty() {
                continue;
            }

            // Dropping the bar erases it, so that the records do not land in its line.
            bar = None;
            let admitted = step.records.iter().take_while(|record| quota.admit(record)).count();
            self.found += admitted as u64;
            let mut decoded = step.records[..admitted].to_vec();
            decoder.apply_all(&mut decoded, step.decoded).await?;
            let reader = layout.print(&decoded, &step.records, &mut buffer).await?;
            if reader == StdoutState::Closed || admitted < step.records.len() {
                return Ok(());
            }
        }
        self.is_complete = true;
        Ok(())
    }

    /// Adds the counts of a step, and takes its remaining ranges.
    fn advance(&mut self, step: &mut SearchResponse) {
        for field in &step.compared_fields {
            *self.was_field_found.entry(field.path.clone()).or_default() |= field.was_found;
        }

        self.searched_offsets += step.searched_offsets;
        self.deleted_offsets += step.deleted_offsets;
        self.held_back_offsets += step.held_back_offsets;
        self.undecoded_records += step.undecoded_records();
        self.has_transient_decode_error |= step.has_transient_decode_error;
        if self.decode_error.is_empty() {
            self.decode_error.clone_from(&step.decode_error);
        }
        self.ranges.splice(..0, step.remaining.drain(..));
        self.offsets = self.searched_offsets + offset_count(&self.ranges);
    }

    fn summary(&self, topic: &str) -> String {
        let mut found = format!("found {}", counted(self.found, "record"));
        if let Some(ms) = self.request.since_ms {
            found += &format!(" from {}", moment::format_timestamp(ms));
        }
        if let Some(ms) = self.request.until_ms {
            found += &format!(" until {}", moment::format_timestamp(ms));
        }

        let partitions = counted(self.partitions, "partition");
        let mut scope = format!("{} in {partitions} of {topic:?}", counted(self.offsets, "offset"));
        if self.deleted_offsets > 0 {
            scope += &format!("; not searched: {} deleted meanwhile", counted(self.deleted_offsets, "offset"));
        }
        if self.held_back_offsets > 0 {
            scope += &format!("; not searched: {} behind open transactions", counted(self.held_back_offsets, "offset"));
        }
        if self.undecoded_records > 0 {
            let records = counted(self.undecoded_records, "record");
            scope += &format!("; could not decode {records} (first: {})", self.decode_error);
        }
        // The fields of a record are compared only if it has the key and the text.
        let has_compared_all = self.is_complete && self.request.key.is_none() && self.request.text.is_empty();
        for (path, _) in self.was_field_found.iter().filter(|(_, was_found)| has_compared_all && !**was_found) {
            scope += &format!("; no searched record has a field {path:?} that can be compared");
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
