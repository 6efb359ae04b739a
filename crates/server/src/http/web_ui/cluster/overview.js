// The first page: health, traffic, and the topics and groups that matter most.

import { GROUP_COLUMNS, watchGroups } from "../groups/list.js";
import { call } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { number, size } from "../lib/format.js";
import { Resource } from "../lib/resource.js";
import { href } from "../lib/route.js";
import { TOPIC_COLUMNS, watchTopics } from "../topics/list.js";
import { badge, card, emptyState, figures, loaded, pageHeader } from "../widgets/blocks.js";
import { Chart } from "../widgets/chart.js";
import { table } from "../widgets/table.js";
import { clusterWarnings, findingsView, health, nodesCard, thisNode } from "./nodes.js";

const ROWS = 5;

const CHARTS = [
  { title: "Records per second", format: number, fields: { in: "produced_records", out: "consumed_records" } },
  { title: "Bytes per second", format: size, fields: { in: "produced_bytes", out: "consumed_bytes" } },
  { title: "Produce latency", format: (ms) => `${number(ms)} ms`, fields: { p50: "ack_ms_p50", p99: "ack_ms_p99" } },
];
const COUNTERS = ["produced_records", "consumed_records", "produced_bytes", "consumed_bytes"];

/** The traffic of the whole cluster, with its counters as rates. */
async function loadTraffic(signal) {
  const { step_ms, steps } = await call("/v1/activity", { signal });
  const ratesOf = (cluster) => Object.fromEntries(COUNTERS.map((name) => [name, (1000 * cluster[name]) / step_ms]));
  return { step_ms, steps: steps.map(({ at_ms, cluster }) => ({ at_ms, ...cluster, ...ratesOf(cluster) })) };
}

function trafficCharts(charts, traffic, nodeCount) {
  const included = traffic.steps.at(-1)?.nodes ?? nodeCount;
  return [
    h(
      "div.charts",
      charts.map((chart) => chart.render(traffic)),
    ),
    included < nodeCount && h("p.muted", `The latest figures cover ${included} of ${nodeCount} nodes.`),
  ];
}

/** The first rows of a list, by the column `rankedBy`. */
function topCard({ title, section, resource, columns, rankedBy: { value } }) {
  const render = (all) => {
    if (all.length === 0) return emptyState(`No ${section}`);
    const rows = all.toSorted((one, other) => value(other) - value(one)).slice(0, ROWS);
    return table({ columns, rows, keyOf: (row) => row.name });
  };
  return card({ title, aside: h("a", { href: href([section]) }, `All ${section}`) }, loaded(resource, render));
}

export function overviewView({ signal, servers }) {
  const activity = new Resource(signal, () => loadTraffic(signal), 5000);
  const charts = CHARTS.map((definition) => new Chart(definition));
  const topics = watchTopics(signal);
  const groups = watchGroups(signal);
  const findings = findingsView(signal);

  const render = (data) => {
    const node = thisNode(data);
    return [
      clusterWarnings(data),
      figures({
        Nodes: data.servers.length,
        Topics: topics.data ? number(topics.data.length) : "–",
        "Consumer groups": groups.data ? number(groups.data.length) : "–",
        Records: node ? number(node.kept_records) : "–",
        "Free disk": Number.isFinite(node?.disk_free_bytes) ? size(node.disk_free_bytes) : "–",
      }),
      loaded(activity, (traffic) => trafficCharts(charts, traffic, data.servers.length)),
      h(
        "div.halves",
        topCard({
          title: "Recently written topics",
          section: "topics",
          resource: topics,
          columns: [TOPIC_COLUMNS.name, TOPIC_COLUMNS.records, TOPIC_COLUMNS.size, TOPIC_COLUMNS.lastWrite],
          // Busy topics keep their places.
          rankedBy: { value: (topic) => Math.min(topic.lastTimeMs, topics.loadedAt - 60_000) },
        }),
        topCard({
          title: "Groups with the most lag",
          section: "groups",
          resource: groups,
          columns: [GROUP_COLUMNS.name, GROUP_COLUMNS.lag, GROUP_COLUMNS.progress],
          rankedBy: GROUP_COLUMNS.lag,
        }),
      ),
      nodesCard(data),
      findings(),
    ];
  };
  return () => {
    const { tone, text } = health(servers);
    return [pageHeader({ title: "Overview", badges: badge(tone, text) }), loaded(servers, render)];
  };
}
