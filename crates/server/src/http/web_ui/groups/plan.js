// Computes the new offsets of a group, and commits them.

import { callGroup, callTopic, mapInParallel } from "../lib/api.js";
import { parseInteger, parseTime } from "../lib/parse.js";
import { firstRecord } from "../records/search.js";

async function committedOffsets(group, topic, signal) {
  const { offsets } = await callGroup(group, "/offsets", { query: { topic: topic.name }, signal });
  return new Map(offsets.map(({ partition, offset }) => [partition, offset]));
}

/** The offset that the form asks for in `range`. A partition without a committed offset cannot be shifted. */
async function targetOf(form, { topic, range, position, signal }) {
  switch (form.target) {
    case "earliest":
      return { offset: range.first_offset };
    case "latest":
      return { offset: range.end_offset };
    case "offset":
      return { offset: parseInteger("The offset", form.offset) };
    case "shift": {
      const shift = parseInteger("The shift", form.shift, { min: Number.MIN_SAFE_INTEGER });
      return position === undefined ? {} : { offset: position + shift };
    }
    case "time": {
      const record = await firstRecord(topic, range, { since_ms: parseTime("The time", form.time) }, signal);
      return { offset: record?.offset ?? range.end_offset };
    }
    case "skip":
      return skipTarget(topic, range, position ?? range.first_offset, signal);
  }
}

/**
 * After compaction, the next record may lie behind a gap, so adding 1 would skip nothing. But the gap may also be an
 * aborted transaction, whose records some consumers read, so the record behind it may be a good one.
 */
async function skipTarget(topic, range, position, signal) {
  const record = await firstRecord(topic, { ...range, first_offset: position }, {}, signal);
  if (record?.offset !== position && position < topic.partitions[range.partition].gaps_end) {
    return { offset: position + 1, mayBeAborted: true };
  }
  if (!record) throw new Error(`Partition ${range.partition} has no committed record to skip`);
  return { offset: record.offset + 1, record };
}

/** Each move goes `from` an offset `to` another, over `distance` offsets. */
async function planTopic(group, name, form, signal) {
  const topic = await callTopic({ name }, "", { signal });
  const committed = await committedOffsets(group, topic, signal);
  const partitions = form.partition ? [Number(form.partition)] : [...topic.partitions.keys()];

  const moves = await mapInParallel(partitions, async (partition) => {
    const { first_offset, stable_end, next_offset } = topic.partitions[partition];
    const range = { partition, first_offset, end_offset: stable_end };
    const clamp = (offset) => Math.min(Math.max(offset, first_offset), next_offset);
    const from = committed.get(partition);
    const position = from === undefined ? undefined : clamp(from);
    const { offset, ...skipped } = await targetOf(form, { topic, range, position, signal });
    if (offset === undefined) return { topic, partition, distance: 0 };
    const to = clamp(offset);
    // Without a committed offset, the group may have read nothing.
    const distance = to - (position ?? first_offset);
    return { topic, partition, from, to, distance, isClamped: to !== offset, ...skipped };
  });
  return { topic, moves };
}

/** Returns the `moves` that the form asks for in the topics with these `names`. */
export async function planReset(group, names, form, signal) {
  const topics = await mapInParallel(names, (name) => planTopic(group, name, form, signal));
  const moves = topics.flatMap((it) => it.moves);
  return { group, topics, moves, changes: moves.filter((move) => move.from !== move.to) };
}

/** Whether the group still has the offsets that the plan starts from. */
export async function isCurrent({ group, topics }) {
  const isTopicCurrent = async ({ topic, moves }) => {
    const committed = await committedOffsets(group, topic);
    return moves.every((move) => committed.get(move.partition) === move.from);
  };
  return (await mapInParallel(topics, isTopicCurrent)).every(Boolean);
}

/** Commits all changes at once. */
export function commitPlan({ group, changes }) {
  const offsets = changes.map(({ topic, partition, to }) => ({
    topic: topic.name,
    topic_id: topic.id,
    partition,
    offset: to,
  }));
  return callGroup(group, "/offsets", { method: "PUT", body: { offsets } });
}
