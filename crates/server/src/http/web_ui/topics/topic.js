// One topic and its tabs.

import { activityView, TOPIC_CHARTS } from "../groups/activity.js";
import { groupsTable, watchGroups } from "../groups/list.js";
import { callTopic } from "../lib/api.js";
import { h, Slot } from "../lib/dom.js";
import { ago, number, size } from "../lib/format.js";
import { Resource } from "../lib/resource.js";
import { currentRoute, href } from "../lib/route.js";
import { recordsTab } from "../records/tab.js";
import { openWriteRecord } from "../records/write.js";
import { badge, figures, loaded, pageHeader, tabs } from "../widgets/blocks.js";
import { button } from "../widgets/form.js";
import { icon } from "../widgets/icons.js";
import { listTable, numericColumn } from "../widgets/table.js";
import { TOPIC_COLUMNS } from "./list.js";
import { settingsTab } from "./settings.js";
import { recordCount, retention, topicBadges, totalsOf } from "./summary.js";

const TABS = [
  { id: "", title: "Records", view: recordsTab },
  { id: "activity", title: "Activity", view: activityTab },
  { id: "partitions", title: "Partitions", view: partitionsTab },
  { id: "groups", title: "Consumers", view: groupsTab },
  { id: "settings", title: "Settings", view: settingsTab },
];

function activityTab(resource, signal) {
  return activityView(TOPIC_CHARTS, () => callTopic(resource.data, "/activity", { signal }), signal);
}

function partitionsTab(resource) {
  const nameCell = ({ partition, stable_end, next_offset, dirty_bytes }) =>
    h(
      "span.inline",
      h("a", { href: href(["topics", resource.data.name], { partition }) }, `Partition ${partition}`),
      stable_end < next_offset && badge("warn", `Open transaction from offset ${stable_end}`),
      dirty_bytes > 0 && badge("neutral", `${size(dirty_bytes)} awaiting compaction`),
    );
  const columns = [
    { title: "Partition", value: (it) => it.partition, cell: nameCell },
    numericColumn("First offset", (it) => it.first_offset, String),
    numericColumn("End offset", (it) => it.next_offset, String),
    TOPIC_COLUMNS.records,
    TOPIC_COLUMNS.size,
    TOPIC_COLUMNS.lastWrite,
  ];
  return () => {
    const rows = resource.data.partitions.map((it, partition) => ({ ...it, ...totalsOf([it]), partition }));
    return listTable({ columns, rows, keyOf: (it) => it.partition, defaultSort: "partition" });
  };
}

function groupsTab(resource, signal) {
  const groups = watchGroups(signal, resource.data.name);
  return () => loaded(groups, groupsTable);
}

export function topicView({ name, signal }) {
  // The view keeps the first id, so it never mixes two topics of the same name.
  let id;
  const resource = new Resource(signal, async () => {
    const topic = await callTopic({ name, id }, "", { signal });
    id = topic.id;
    return topic;
  });
  const slot = new Slot(signal);

  const render = (topic) => {
    const totals = totalsOf(topic.partitions);
    const tab = TABS.find((it) => it.id === currentRoute().tab) ?? TABS[0];
    return [
      figures({
        Records: recordCount(totals),
        Size: size(totals.bytes),
        Partitions: number(topic.partitions.length),
        Retention: retention(topic),
        "Last write": ago(totals.lastTimeMs),
      }),
      tabs(TABS, tab),
      h(
        "div.stack",
        { key: tab.id },
        slot.render(tab.id, (signal) => tab.view(resource, signal)),
      ),
    ];
  };
  return () => {
    const topic = resource.data;
    const mayWrite = topic?.allowed.includes("write") && !topic.mirror_of;
    const actions = mayWrite && button([icon("plus"), "Write record"], () => openWriteRecord(resource));
    const badges = topic && topicBadges(topic);
    return [pageHeader({ title: name, parent: "Topics", badges, actions }), loaded(resource, render)];
  };
}
