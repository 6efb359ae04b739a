// The lag of a group or partition, and the node's verdict on its progress.

import { h } from "../lib/dom.js";
import { elapsed, number } from "../lib/format.js";
import { badge, muted } from "../widgets/blocks.js";

const STATUSES = {
  caught_up: { tone: "good", text: "Caught up", hint: "No readable record follows the committed offsets" },
  keeping_up: { tone: "good", text: "Keeping up", hint: "The group commits regularly, and its backlog does not grow" },
  catching_up: { tone: "good", text: "↓ Catching up", hint: "The backlog shrinks" },
  measuring: { tone: "neutral", text: "Measuring…", hint: "This node has not seen enough commits yet" },
  blocked: { tone: "warn", text: "Blocked", hint: "The group waits for an open transaction" },
  stopped: { tone: "neutral", text: "Stopped", hint: "There are records to read, but no consumer" },
  not_committing: { tone: "warn", text: "Not committing", hint: "A partition with records has never had a commit" },
  falling_behind: { tone: "warn", text: "↑ Falling behind", hint: "The group commits, but its backlog grows" },
  stalled: { tone: "bad", text: "Stalled", hint: "A partition has had no commit for much longer than usual" },
};

/** The lag of a group. It is unknown if the group has no partitions. */
export const groupLag = ({ lag }) => (lag === null ? muted("Unknown") : number(lag));

/** The age of the oldest record that a group or partition has not committed. */
export const timeLag = ({ lag_ms }) => (lag_ms === null ? "–" : elapsed(lag_ms));

/** The status of a group. */
export function groupProgress({ status }) {
  if (!(status in STATUSES)) return "–";
  const { tone, text, hint } = STATUSES[status];
  return h("span", { title: hint }, badge(tone, text));
}

/** Marks a stalled partition. */
export function stalledBadge({ stalled_ms }) {
  return stalled_ms !== null && badge("bad", `Stalled for ${elapsed(stalled_ms)}`);
}
