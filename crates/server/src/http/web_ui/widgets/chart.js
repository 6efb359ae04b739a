// Line charts.

import { h } from "../lib/dom.js";
import { dateTime, elapsed } from "../lib/format.js";

const xOf = (index, length) => (100 * index) / Math.max(1, length - 1);

/** Splits a series into runs of points at its missing values. The chart is 100 wide and 100 high. */
function runsOf(values, peak) {
  const runs = [[]];
  values.forEach((value, index) => {
    if (value === null) runs.push([]);
    else runs.at(-1).push({ x: xOf(index, values.length), y: 100 - (100 * value) / (peak || 1) });
  });
  return runs.filter((run) => run.length > 0);
}

// `h0` makes a single point visible.
const line = (run) => `M${run.map(({ x, y }) => `${x} ${y}`).join("L")}h0`;
const area = (run) => `${line(run)}V100H${run[0].x}z`;

/** A chart of one or two series. Its legend shows the latest values, or those of the step under the pointer. */
export class Chart {
  /** The position of the pointer, from 0 at the left edge to 1. */
  #pointer;

  /** `fields` has the name of the steps' field for each label. `format` turns a value into text. */
  constructor({ title, fields, format }) {
    Object.assign(this, { title, fields, format });
  }

  /** Each of `steps` has its time in `at_ms`. */
  render({ steps, step_ms }) {
    const { title, fields, format } = this;
    const series = Object.entries(fields).map(([label, name]) => ({ label, values: steps.map((step) => step[name]) }));
    const peak = Math.max(0, ...series.flatMap((it) => it.values));
    const isHovered = this.#pointer !== undefined && steps.length > 0;
    const shown = Math.round((this.#pointer ?? 1) * (steps.length - 1));

    const legend = ({ label, values }, index) => {
      const value = values[shown] ?? null;
      return h("span", h("b", value === null ? "–" : format(value)), h(`small.series-${index}`, label));
    };
    const paths = ({ values }, index) => {
      const runs = runsOf(values, peak);
      return [
        h(`path.area.series-${index}`, { d: runs.map(area).join("") }),
        h(`path.line.series-${index}`, { d: runs.map(line).join("") }),
      ];
    };
    const attributes = {
      viewBox: "0 0 100 100",
      preserveAspectRatio: "none",
      role: "img",
      "aria-label": title,
      onpointermove: (event) => this.#movePointer(event),
      onpointerleave: () => (this.#pointer = undefined),
    };
    const period = `Last ${elapsed(steps.length * step_ms)}`;
    const time = isHovered ? `At ${dateTime(steps[shown].at_ms).slice(11, 19)}` : period;
    return h(
      "section.card.chart",
      h("h2", title),
      h("p.legend", series.map(legend)),
      h(
        "svg",
        attributes,
        h("path.grid", { d: "M0 0h100M0 50h100M0 100h100" }),
        series.map(paths),
        isHovered && h("path.cursor", { d: `M${xOf(shown, steps.length)} 0v100` }),
      ),
      h("footer", h("small", time), h("small", `Peak ${format(peak)}`)),
    );
  }

  #movePointer({ clientX, currentTarget }) {
    const { left, width } = currentTarget.getBoundingClientRect();
    this.#pointer = Math.min(Math.max((clientX - left) / width, 0), 1);
  }
}
