// The dialogs that move the offsets of a group. They commit exactly what their preview shows.

import { h, redraw, Slot } from "../lib/dom.js";
import { count, number, sum, TIME_ZONE, visible } from "../lib/format.js";
import { contentOf, preview, valuePreview } from "../records/content.js";
import { watchTopics } from "../topics/list.js";
import { totalsOf } from "../topics/summary.js";
import { badge, clipped, errorNotice, loading, muted, notice } from "../widgets/blocks.js";
import { openDialog } from "../widgets/dialog.js";
import { field, input, partitionOptions, select, timeInput } from "../widgets/form.js";
import { numericColumn, pagedTable } from "../widgets/table.js";
import { commitPlan, isCurrent, planReset } from "./plan.js";

const TARGETS = {
  earliest: "Earliest",
  latest: "Latest",
  time: "A time",
  offset: "An offset",
  shift: "Shift by a number",
};

function effect({ from, to, distance }) {
  if (distance > 0 && from === undefined) return badge("warn", `First commit, skips up to ${number(distance)}`);
  if (distance > 0) return badge("warn", `Skips ${number(distance)}`);
  if (distance < 0) return badge("info", `Repeats ${number(-distance)}`);
  return muted(from === undefined && to !== undefined ? "First commit" : "None");
}

const COLUMNS = [
  { title: "Topic", cell: (it) => clipped(it.topic.name) },
  numericColumn("Partition", (it) => it.partition, String),
  numericColumn("Old offset", (it) => it.from, String),
  numericColumn(
    "New offset",
    (it) => it.to,
    (offset) => h("b", offset),
  ),
  { title: "Effect", cell: effect },
];

/** Explains why a group with members cannot be changed. */
export function membersNotice(group) {
  return (
    group?.member_count > 0 &&
    notice(
      "bad",
      h("b", `The group has ${count(group.member_count, "member")}. `),
      "Stop its consumers first, because they would overwrite the offsets. Then continue here.",
    )
  );
}

function summary({ topics, moves }) {
  const [{ record, mayBeAborted, to }] = moves;
  if (mayBeAborted) {
    const reason = "The consumer may be stuck on a record of an aborted transaction, so the group moves by one offset.";
    return h("p", `Offset ${to - 1} has no committed record. ${reason}`);
  }
  if (record) {
    return [
      h("p", "The group will never process this record. It stays in the topic."),
      h("pre", muted("Key    "), preview(contentOf(record, "key")), muted("\nValue  "), valuePreview(record)),
    ];
  }
  const hasGaps = topics.some(({ topic }) => totalsOf(topic.partitions).hasGaps);
  const isEstimate = hasGaps || moves.some((it) => it.from === undefined && it.distance > 0);
  const records = (sign) => {
    const total = sum(moves, (move) => Math.max(0, sign * move.distance));
    return h("b", isEstimate && total > 0 && "up to ", count(total, "record"));
  };
  const clamped = moves.filter((move) => move.isClamped).length;
  return [
    h("p", "The group will skip ", records(1), " and repeat ", records(-1), "."),
    clamped > 0 &&
      notice("warn", `The offset is out of range in ${count(clamped, "partition")}; the nearest one is used.`),
  ];
}

/** Renders to the `plan`, once it is known, and the `content` that shows it. */
function previewView({ name, topics }, form, signal) {
  const names = form.topic ? [form.topic] : topics;
  if (names.length === 0) return () => ({ content: muted("Choose a topic to see a preview.") });
  if (form[form.target] === "") return () => ({ content: muted(`Enter the ${form.target} to see a preview.`) });
  const state = { page: 1 };
  planReset(name, names, form, signal)
    .then(
      (plan) => (state.plan = plan),
      (error) => (state.error = error),
    )
    .then(redraw);
  const turnTo = (page) => (state.page = page);
  return () => {
    const { plan, error, page } = state;
    if (!plan) return { content: errorNotice(error) ?? loading() };
    const moves = pagedTable({ columns: COLUMNS, rows: plan.moves, page, turnTo });
    return { plan, content: [summary(plan), h("section.card", { "aria-label": "Preview" }, moves)] };
  };
}

function openWithPreview(resource, { title, action, form, fieldsView }) {
  const group = resource.data;
  openDialog((signal) => {
    const slot = new Slot(signal);
    const fields = fieldsView?.(signal);
    return () => {
      const { plan, content } = slot.render(JSON.stringify(form), (signal) => previewView(group, { ...form }, signal));
      return {
        title,
        action,
        body: [membersNotice(resource.data), fields?.(), content],
        isDestructive: true,
        isBlocked: !plan?.changes.length || resource.data?.member_count !== 0,
        async submit() {
          if (!(await isCurrent(plan))) {
            slot.restart();
            throw new Error("The group has moved since the preview, so nothing was changed. Check the new preview");
          }
          await commitPlan(plan);
          await resource.refresh();
          return `Committed ${count(plan.changes.length, "new offset")}.`;
        },
      };
    };
  });
}

/** A group without a topic can get its first offsets in any. */
function resetFields(form, ownTopics, allTopics) {
  const names = ownTopics.length > 0 ? ownTopics : allTopics.map((topic) => topic.name);
  const topicOptions = {
    "": ownTopics.length > 0 ? "All topics of the group" : "Choose…",
    ...Object.fromEntries(names.map((name) => [name, name])),
  };
  const partitionCount = allTopics.find((topic) => topic.name === form.topic)?.partitions.length ?? 0;
  return h(
    "div.fields",
    field("Topic", select(form, "topic", topicOptions, { onchange: () => (form.partition = "") })),
    field("Partition", select(form, "partition", partitionOptions(partitionCount, "All"))),
    field("Move to", select(form, "target", TARGETS)),
    form.target === "time" && field(`Timestamp (${TIME_ZONE})`, timeInput(form, "time")),
    form.target === "offset" && field("Offset", input(form, "offset", { inputmode: "numeric" })),
    form.target === "shift" && field("Shift", input(form, "shift", { placeholder: "Such as 1 or -100" })),
  );
}

export function openResetOffsets(resource) {
  const { name, topics } = resource.data;
  const topic = topics.length === 1 ? topics[0] : "";
  const form = { topic, partition: "", target: "earliest", time: "", offset: "", shift: "" };
  const fieldsView = (signal) => {
    const allTopics = watchTopics(signal);
    return () => resetFields(form, topics, allTopics.data ?? []);
  };
  const title = `Reset the offsets of ${visible(name)}`;
  openWithPreview(resource, { title, action: "Reset offsets", form, fieldsView });
}

export function openSkipRecord(resource, { topic, partition }) {
  const form = { topic, partition: String(partition), target: "skip" };
  openWithPreview(resource, {
    title: `Skip one record in partition ${partition} of ${topic}?`,
    action: "Skip record",
    form,
  });
}
