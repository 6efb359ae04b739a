// The lag of a group or partition, and the node's verdict on its progress.

import { h } from "../lib/dom.js";
import { count, elapsed, number } from "../lib/format.js";
import { badge } from "../widgets/blocks.js";

const STATUSES = {
  caught_up: { tone: "good", text: "Caught up", hint: "No readable record follows the committed offsets" },
  keeping_up: { tone: "good", text: "Keeping up", hint: "The group commits regularly, and its backlog does not grow" },
  catching_up: { tone: "good", text: "↓ Catching up", hint: "The backlog shrinks" },
  measuring: { tone: "neutral", text: "Measuring…", hint: "This node has not seen enough commits yet" },
  stopped: { tone: "neutral", text: "Stopped", hint: "There are records to read, but no consumer" },
  falling_behind: { tone: "warn", text: "↑ Falling behind", hint: "The group commits, but its backlog grows" },
  stalled: { tone: "bad", text: "Stalled", hint: "A partition has had no commit for much longer than usual" },
};

/** The lag of a group. Partitions without a committed offset make it unknown, or a lower bound. */
export function groupLag({ lag, uncommitted_partitions: uncommitted }) {
  if (lag === null) return h("span.muted", { title: "The group has committed no offset" }, "Unknown");
  if (!uncommitted) return number(lag);
  return h("span", { title: `No committed offset in ${count(uncommitted, "partition")}` }, `≥ ${number(lag)}`);
}

/** The age of the oldest record that a group or partition has not committed. */
export const timeLag = ({ lag_ms }) => (lag_ms === null ? "–" : elapsed(lag_ms));

/** The status of a group. */
export function groupProgress({ status, member_count, uncommitted_partitions: uncommitted }) {
  if (status === "not_committing" || (uncommitted > 0 && member_count === 0 && status !== "stalled")) {
    return badge("warn", `No commit in ${count(uncommitted, "partition")}`);
  }
  if (!(status in STATUSES)) return "–";
  const { tone, text, hint } = STATUSES[status];
  return h("span", { title: hint }, badge(tone, text));
}

/** Marks a stalled partition. */
export function stalledBadge({ stalled_ms }) {
  return stalled_ms !== null && badge("bad", `Stalled for ${elapsed(stalled_ms)}`);
}
