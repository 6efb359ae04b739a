// The charts of a group or a topic for the last hour.

import { h } from "../lib/dom.js";
import { elapsed, number, size } from "../lib/format.js";
import { Resource } from "../lib/resource.js";
import { loaded } from "../widgets/blocks.js";
import { Chart } from "../widgets/chart.js";

const PAUSE_MS = 5000;
const wholeNumber = (value) => number(Math.round(value));

/** The field of a step for each label of a chart. */
export const GROUP_CHARTS = [
  {
    title: "Records per second",
    format: number,
    fields: { written: "produced_records_per_s", committed: "committed_records_per_s" },
  },
  { title: "Lag in records", format: wholeNumber, fields: { records: "lag" } },
  { title: "Lag in time", format: elapsed, fields: { behind: "lag_ms" } },
];

export const TOPIC_CHARTS = [
  { title: "Records per second", format: number, fields: { written: "produced_records_per_s" } },
  { title: "Bytes per second", format: size, fields: { stored: "produced_bytes_per_s" } },
  { title: "Highest lag of a group", format: wholeNumber, fields: { records: "lag" } },
];

/** The view of some charts. `load` calls the node's route for them. */
export function activityView(definitions, load, signal) {
  const resource = new Resource(signal, load, PAUSE_MS);
  const charts = definitions.map((definition) => new Chart(definition));
  const render = (activity) => charts.map((chart) => chart.render(activity));
  return () => loaded(resource, (activity) => h("div.charts", render(activity)));
}
