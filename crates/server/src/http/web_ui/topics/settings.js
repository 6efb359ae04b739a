// The tab with the settings of a topic.

import { h } from "../lib/dom.js";
import { number, size } from "../lib/format.js";
import { badge, card, muted } from "../widgets/blocks.js";
import { button } from "../widgets/form.js";
import { table } from "../widgets/table.js";
import { openEditTopic, otherConfigs, retentionSources } from "./configure.js";
import { openDeleteTopic, openEmptyTopic } from "./delete.js";
import { retention } from "./summary.js";

const COLUMNS = [
  { title: "Setting", cell: (it) => it.name },
  { title: "Value", cell: (it) => h("b", it.value) },
  {
    title: "Note",
    cell: (it) =>
      h(
        "span.inline",
        it.has_effect === false && badge("warn", "No effect"),
        muted(it.note || (it.is_inherited ? "the cluster's default" : "")),
      ),
  },
];

function rowsOf(topic) {
  return [
    { name: "Partitions", value: number(topic.partitions.length) },
    { name: "Cleanup policy", value: topic.cleanup_policy },
    { name: "Retention", value: retention(topic), note: retentionSources(topic) },
    { name: "Record size limit", value: size(topic.record_bytes_max), note: `${number(topic.record_bytes_max)} bytes` },
    {
      name: "Fencing token",
      value: topic.fencing_token || "None",
      note: topic.token_required && "Writes need a token",
    },
    ...(topic.mirror_of ? [{ name: "Mirror of", value: topic.mirror_of }] : []),
    ...otherConfigs(topic).map((config) => ({ ...config, name: h("code", config.name) })),
  ];
}

export function settingsTab(resource) {
  const action = (label, text, open) =>
    h(
      "div.bar",
      h("p", text),
      button(label, () => open(resource), { class: "danger" }),
    );
  return () => {
    const { name, allowed } = resource.data;
    const mayEdit = allowed.includes("alter") || allowed.includes("alter_configs");
    const aside = mayEdit && button("Edit settings", () => openEditTopic(resource));
    return [
      card({ title: "Settings", aside }, table({ columns: COLUMNS, rows: rowsOf(resource.data) })),
      allowed.includes("delete") &&
        card(
          { title: "Delete data" },
          action("Empty topic", "Delete all records, and keep the topic and its settings.", openEmptyTopic),
          name !== "default" && action("Delete topic", "Delete the topic with all its records.", openDeleteTopic),
        ),
    ];
  };
}
