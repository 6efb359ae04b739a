// The dialogs that empty and delete a topic.

import { watchGroups } from "../groups/list.js";
import { callTopic, mapInParallel } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { count, size } from "../lib/format.js";
import { href, navigate } from "../lib/route.js";
import { itemLinks, notice } from "../widgets/blocks.js";
import { openDialog } from "../widgets/dialog.js";
import { field, input } from "../widgets/form.js";
import { totalsOf } from "./summary.js";

function lossNotice({ partitions }) {
  const { records, hasGaps, bytes } = totalsOf(partitions);
  const amount = `${hasGaps ? "up to " : ""}${count(records, "record")} (${size(bytes)})`;
  return notice("warn", "This permanently deletes ", h("b", amount), ` in ${count(partitions.length, "partition")}.`);
}

/** States what is lost, which are the `partitions` of `lost()`, and asks for the name of the topic. */
function confirmLoss(topic, { verb, lost, detail, submit }) {
  const form = { name: "" };
  openDialog((signal) => {
    const groups = watchGroups(signal, topic.name);
    return () => ({
      title: `${verb} ${topic.name}?`,
      body: [
        lossNotice(lost()),
        h("p", detail),
        groups.data?.length > 0 &&
          h(
            "p",
            "Read by: ",
            itemLinks(
              "groups",
              groups.data.map((group) => group.name),
            ),
          ),
        field("Type the name of the topic to confirm", input(form, "name")),
      ],
      action: `${verb} topic`,
      isDestructive: true,
      isBlocked: form.name !== topic.name,
      submit: () => submit(signal),
    });
  });
}

async function trimAll(topic) {
  const held = topic.partitions.findIndex((it) => it.stable_end < it.next_offset);
  if (held >= 0) throw new Error(`Partition ${held} has an open transaction. Open this dialog again when it has ended`);

  const partitions = topic.partitions.map((it, partition) => ({ ...it, partition }));
  const filled = partitions.filter((it) => it.first_offset < it.next_offset);
  let done = 0;
  try {
    await mapInParallel(filled, async ({ partition, next_offset }) => {
      await callTopic(topic, "/trim", { method: "POST", body: { partition, first_offset: next_offset } });
      done += 1;
    });
  } catch (error) {
    error.message = `Emptied ${done} of ${count(filled.length, "partition")}: ${error.message}`;
    throw error;
  }
}

export function openEmptyTopic(resource) {
  const topic = resource.data;
  confirmLoss(topic, {
    verb: "Empty",
    lost: () => topic,
    detail: "The topic and its settings stay, as do any records that are newer than those counted here.",
    async submit() {
      await trimAll(topic);
      await resource.refresh();
      return `Emptied the topic ${topic.name}.`;
    },
  });
}

export function openDeleteTopic(resource) {
  const topic = resource.data;
  confirmLoss(topic, {
    verb: "Delete",
    lost: () => resource.data ?? topic,
    detail:
      "The settings of the topic and the offsets that groups have committed in it are deleted too. A running producer " +
      "will create the topic again, with default settings, unless auto-create-topics is off or it lacks the permission.",
    async submit(signal) {
      await callTopic(topic, "", { method: "DELETE" });
      if (!signal.aborted) navigate(href(["topics"]));
      return `Deleted the topic ${topic.name}.`;
    },
  });
}
