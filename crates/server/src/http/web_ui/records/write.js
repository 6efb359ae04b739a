// The dialog that writes a record or deletes a key.

import { callTopic } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { parsePairs } from "../lib/parse.js";
import { Resource } from "../lib/resource.js";
import { href, navigate, recordHref } from "../lib/route.js";
import { notice } from "../widgets/blocks.js";
import { openDialog } from "../widgets/dialog.js";
import { field, input, partitionOptions, select, textArea } from "../widgets/form.js";
import { deleteKey } from "./delete-key.js";
import { searchStep } from "./search.js";

const SAMPLED_RECORDS = 10;
const SAMPLE_PAUSE_MS = 30_000;
const TYPES = { text: "Text or JSON", base64: "Binary, as base64", tombstone: "Tombstone (null)" };

function requestOf(form) {
  const values = { text: { value_text: form.value }, base64: { value: form.value.trim() }, tombstone: { value: null } };
  const headers = parsePairs("A header", form.headers).map(({ name, value }) => ({ name, value_text: value }));
  return {
    partition: form.partition ? Number(form.partition) : undefined,
    record: { key_text: form.key || undefined, headers, ...values[form.type] },
  };
}

/** Whether one of the newest values names a schema. A caller who may only write does not learn this. */
async function usesSchema(topic, signal) {
  if (!topic.allowed.includes("read")) return false;
  const { records } = await searchStep(topic, { newest_first: true, max_records: SAMPLED_RECORDS }, signal);
  return records.some((record) => record.value_decoded);
}

function tombstoneEffect(isCompacted, deletesKey) {
  if (!isCompacted) return "This topic is not compacted, so a tombstone deletes nothing.";
  if (!deletesKey) return "The tombstone deletes the earlier records of its key in this partition only.";
  return "This searches the topic for the key, and writes a tombstone to each partition that has it.";
}

async function write(topic, form, deletesKey) {
  const request = requestOf(form);
  if (deletesKey) {
    const partitions = await deleteKey(topic, form.key, request.record.headers);
    return `Deleted the key in ${partitions.length === 1 ? "partition" : "partitions"} ${partitions.join(", ")}.`;
  }
  const { partition, offset } = await callTopic(topic, "/records", { method: "POST", body: request });
  const link = h("a", { href: recordHref(topic.name, partition, offset) }, `partition ${partition} at offset ${offset}`);
  return h("span", "Wrote the record to ", link, ".");
}

export function openWriteRecord(resource) {
  const topic = resource.data;
  const isCompacted = topic.cleanup_policy.includes("compact");
  const form = { key: "", partition: "", type: "text", value: "", headers: "" };
  // A record cannot be taken back, so Enter after the key must not send it.
  const onkeydown = (event) => event.key === "Enter" && event.preventDefault();

  openDialog((signal) => {
    const schema = new Resource(signal, () => usesSchema(topic, signal), SAMPLE_PAUSE_MS);
    return () => {
      const isTombstone = form.type === "tombstone";
      const deletesKey = isTombstone && isCompacted && !form.partition;
      const lacksSchema = schema.data && form.type === "text";
      return {
        title: `Write a record to ${topic.name}`,
        body: [
          field("Key", input(form, "key", { placeholder: "No key", onkeydown })),
          h(
            "div.fields",
            field("Partition", select(form, "partition", partitionOptions(topic.partitions.length, "Automatic"))),
            field("Type", select(form, "type", TYPES)),
          ),
          isTombstone
            ? h("p", tombstoneEffect(isCompacted, deletesKey))
            : field("Value", textArea(form, "value", { rows: 7 })),
          field("Headers", textArea(form, "headers"), "One per line, as name=value"),
          lacksSchema && notice("warn", "The records of this topic name a schema. Its consumers may fail on plain text."),
        ],
        action: deletesKey ? "Delete key" : "Write record",
        isDestructive: isTombstone || lacksSchema,
        isBlocked: !schema.loadedAt && !schema.error,
        async submit() {
          const message = await write(topic, form, deletesKey);
          await resource.refresh();
          // The newest records are loaded again, without a partition or an offset that would narrow the next search.
          resource.writtenAt = Date.now();
          if (!signal.aborted) navigate(href(["topics", topic.name]));
          return message;
        },
      };
    };
  });
}
