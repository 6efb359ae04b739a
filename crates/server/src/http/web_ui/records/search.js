// A search in steps. The node keeps no state: each response says which ranges remain.

import { callTopic } from "../lib/api.js";
import { h, redraw } from "../lib/dom.js";
import { count, sum } from "../lib/format.js";
import { href } from "../lib/route.js";
import { notice } from "../widgets/blocks.js";

const PAGE_RECORDS = 50;
const KEPT_RECORDS_MAX = 200;
const STEP_RECORDS_MAX = 5000;

/** One step of a search. */
export function searchStep(topic, body, signal) {
  return callTopic(topic, "/search", { method: "POST", query: { values: "text", decode: true }, body, signal });
}

/** The number of offsets in ranges that have an end. */
export const offsetsIn = (ranges) => sum(ranges, (range) => range.end_offset - range.first_offset);

/** The first record of a range that meets the conditions, if there is one. */
export async function firstRecord(topic, range, conditions, signal) {
  let ranges = [range];
  while (ranges.length > 0) {
    const { records, remaining } = await searchStep(topic, { ...conditions, ranges, max_records: 1 }, signal);
    if (records.length > 0) return records[0];
    ranges = remaining;
  }
  return undefined;
}

/** Says that a search cannot see some offsets yet. */
export function heldBackNotice(topic, offsets) {
  const link = h("a", { href: href(["transactions"], { filter: topic.name }) }, "open transactions");
  return offsets > 0 && notice("neutral", `Not included: ${count(offsets, "offset")} held back by `, link, ".");
}

/** Says how many records a search could not decode. Otherwise explains the first listed record with an error. */
export function decodingNotice({ undecoded, decodeError, records }) {
  if (undecoded > 0) {
    return notice("warn", `Could not decode ${count(undecoded, "record")} that may match, first at ${decodeError}.`);
  }
  const failed = records.flatMap((it) => [it.value_decoded, it.key_decoded]).find((decoded) => decoded?.error);
  return failed && notice("neutral", `A record seems to name schema ${failed.schema_id}, but ${failed.error}.`);
}

/** A search that pauses after each page of matches. */
export class Search {
  /** `running`, `paused`, `stopped`, `failed` or `complete`. Only a complete search has covered all its ranges. */
  state;
  error;
  /** The last of the `found` records. */
  records = [];
  found = 0;
  /** The numbers of offsets. `total` is known after the first step. */
  searched = 0;
  deleted = 0;
  heldBack = 0;
  total;
  /** The number of records that could not be decoded, and the first reason. */
  undecoded = 0;
  decodeError;
  /** The fields of the condition that no record has had. */
  absentFields;

  constructor(topic, { conditions, ranges }, signal, pageRecords = PAGE_RECORDS) {
    Object.assign(this, { topic, conditions, ranges, pageRecords });
    signal.addEventListener("abort", () => this.stop());
    this.resume();
  }

  /** Searches for the next page, from where the last successful step has ended. */
  async resume() {
    this.controller = new AbortController();
    this.state = "running";
    this.error = undefined;
    const { signal } = this.controller;
    const goal = this.found + this.pageRecords;
    try {
      while (this.ranges.length > 0 && this.found < goal) {
        const max_records = Math.min(goal - this.found, STEP_RECORDS_MAX);
        const step = await searchStep(this.topic, { ...this.conditions, ranges: this.ranges, max_records }, signal);
        const absent = step.absent_fields ?? [];
        this.absentFields = this.absentFields?.filter((path) => absent.includes(path)) ?? absent;
        this.#add(step);
        redraw();
      }
      this.state = this.ranges.length > 0 ? "paused" : "complete";
    } catch (error) {
      if (signal.aborted) return;
      this.state = "failed";
      this.error = error;
    }
    redraw();
  }

  stop() {
    this.controller.abort();
    this.state = "stopped";
  }

  #add({ records, remaining, searched_offsets, deleted_offsets, held_back_offsets, undecoded_records, decode_error }) {
    // The first step also counts the offsets that were deleted before the search began.
    if (this.total !== undefined) this.deleted += deleted_offsets;
    this.heldBack += held_back_offsets;
    this.undecoded += undecoded_records;
    this.decodeError ??= decode_error;
    this.records = this.records.concat(records).slice(-KEPT_RECORDS_MAX);
    this.found += records.length;
    this.ranges = remaining;
    this.searched += searched_offsets;
    this.total = this.searched + offsetsIn(remaining);
  }
}
