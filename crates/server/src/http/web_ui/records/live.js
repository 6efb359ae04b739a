// Follows the end of a topic. Each round searches the offsets that are new since the last one, newest first.

import { callTopic } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { count, number, sum } from "../lib/format.js";
import { Resource } from "../lib/resource.js";
import { badge, emptyState, loaded } from "../widgets/blocks.js";
import { decodingNotice, heldBackNotice, offsetsIn, searchStep } from "./search.js";
import { RecordTable } from "./table.js";

const ROWS_MAX = 100;
const STEPS_PER_ROUND_MAX = 10;
const PAUSE_MS = 1000;

/** Returns the state after another round. A failed round changes nothing, so the next one covers its offsets. */
async function advance(before, { topic, query, signal }) {
  const { partitions } = await callTopic(topic, "", { signal });
  const ends = partitions.map((it) => it.stable_end);
  const followed = partitions.filter((_, partition) => partition === (query.partition ?? partition));
  const heldBack = sum(followed, (it) => it.next_offset - it.stable_end);
  if (!before) return { ends, heldBack, records: [], found: 0, skipped: 0, undecoded: 0 };

  let ranges = ends
    .map((end_offset, partition) => ({ partition, first_offset: before.ends[partition] ?? 0, end_offset }))
    .filter((it) => it.first_offset < it.end_offset && it.partition === (query.partition ?? it.partition));
  const records = [];
  let { undecoded, decodeError } = before;
  for (let step = 0; step < STEPS_PER_ROUND_MAX && ranges.length > 0 && records.length < ROWS_MAX; step++) {
    const body = { ...query.conditions, ranges, newest_first: true, max_records: ROWS_MAX - records.length };
    const response = await searchStep(topic, body, signal);
    records.push(...response.records);
    ranges = response.remaining;
    undecoded += response.undecoded_records;
    decodeError ??= response.decode_error;
  }
  return {
    ends,
    heldBack,
    records: records.concat(before.records).slice(0, ROWS_MAX),
    found: before.found + records.length,
    skipped: before.skipped + offsetsIn(ranges),
    undecoded,
    decodeError,
  };
}

export function liveView(topic, query, signal) {
  const table = new RecordTable(topic, query);
  let state;
  const load = async () => {
    if (table.hasOpenRow) return state;
    const next = await advance(state, { topic, query, signal });
    // A row that was opened during the round must stay in place too.
    if (!table.hasOpenRow) state = next;
    return state;
  };
  const resource = new Resource(signal, load, PAUSE_MS);

  return () =>
    loaded(resource, ({ records, found, skipped, heldBack, undecoded, decodeError }) => [
      h(
        "div.coverage",
        table.hasOpenRow ? badge("warn", "Paused while a record is open") : badge("good", "Live"),
        h(
          "p",
          `${count(found, "new record")} ${query.scope}. `,
          found > ROWS_MAX && `The latest ${number(ROWS_MAX)} are shown. `,
          skipped > 0 && h("b", `Skipped ${count(skipped, "offset")} to keep up.`),
        ),
      ),
      heldBackNotice(topic, heldBack),
      decodingNotice({ undecoded, decodeError, records }),
      records.length > 0 ? table.render(records) : emptyState("Waiting for new records", "", "live"),
    ]);
}
