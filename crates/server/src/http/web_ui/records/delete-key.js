// Deletes a key as `seedlog topic delete-key` does. Clients hash keys in different ways, so only a search can tell which
// partitions need a tombstone.

import { callTopic } from "../lib/api.js";
import { searchStep } from "./search.js";

const STEP_RECORDS = 1000;

/** The newest record of each partition that has the key. Keys that name a schema can have several stored forms. */
async function newestRecords(topic, key_text) {
  const newest = new Map();
  let ranges = [];
  do {
    const step = await searchStep(topic, { key_text, ranges, max_records: STEP_RECORDS });
    if (step.undecoded_records > 0) throw new Error(`Cannot decode the key at ${step.decode_error}`);
    for (const it of step.records) newest.set(JSON.stringify([it.partition, it.key, it.key_text]), it);
    ranges = step.remaining;
  } while (ranges.length > 0);
  return [...newest.values()];
}

/** Writes the tombstones, and returns their partitions. */
export async function deleteKey(topic, keyText, headers) {
  if (!keyText) throw new Error("Enter the key to delete");
  const { partitions } = await callTopic(topic, "");
  const found = await newestRecords(topic, keyText);
  const isHeld = (partition) => partition.stable_end < partition.next_offset;
  const scope = partitions.some(isHeld) ? ", apart from those that an open transaction may hide" : "";
  if (found.length === 0) throw new Error(`No record has this key${scope}`);

  const targets = found.filter((record) => record.value !== null);
  // The search cannot see the records of an open transaction.
  const { key, key_text } = found[0];
  partitions.forEach((state, partition) => {
    const isTarget = targets.some((it) => it.partition === partition);
    if (isHeld(state) && !isTarget) targets.push({ partition, key, key_text });
  });
  if (targets.length === 0) throw new Error("This key is already deleted");

  for (const { partition, key, key_text } of targets) {
    const record = { key, key_text, headers, value: null };
    await callTopic(topic, "/records", { method: "POST", body: { partition, record } });
  }
  return [...new Set(targets.map((it) => it.partition))].sort((one, other) => one - other);
}
