// The tab that browses and searches the records of a topic, and says what it has covered.

import { h, Slot } from "../lib/dom.js";
import { count, number } from "../lib/format.js";
import { currentRoute, href, navigate } from "../lib/route.js";
import { badge, emptyState, errorNotice, loading, muted, notice } from "../widgets/blocks.js";
import { button } from "../widgets/form.js";
import { liveView } from "./live.js";
import { parseQuery, queryForm } from "./query.js";
import { decodingNotice, heldBackNotice, Search } from "./search.js";
import { RecordTable } from "./table.js";

const BADGES = {
  running: badge("info", "Searching"),
  paused: badge("neutral", "More to search"),
  stopped: badge("warn", "Stopped"),
  failed: badge("bad", "Failed"),
  complete: badge("good", "Complete"),
};

/** A search that has ended may still have left records out. */
function stateBadge({ state, undecoded, heldBack, deleted }) {
  return state === "complete" && undecoded + heldBack + deleted > 0 ? badge("warn", "Incomplete") : BADGES[state];
}

function absentFieldNotices({ state, absentFields }) {
  const absent = (path) => notice("warn", "No searched record has a field ", h("code", path), " that can be compared.");
  return state === "complete" && absentFields?.map(absent);
}

function coverageText({ state, found, searched, total }, { isFiltered, scope, conditions }) {
  if (total === undefined) return `No offsets searched yet ${scope}.`;
  const isComplete = state === "complete";
  if (!isFiltered) {
    const part = conditions.newest_first ? "The newest " : "The first ";
    return [!isComplete && part, h("b", count(found, "record")), ` ${scope}.`];
  }
  return [
    (found > 0 || isComplete) && h("b", `${count(found, "match", "matches")}${isComplete ? "" : " so far"}. `),
    `Searched ${isComplete ? "all" : `${number(searched)} of`} ${count(total, "offset")} ${scope}.`,
  ];
}

function coverage(search, query, ...extras) {
  const { state, searched, total } = search;
  const isRunning = state === "running";
  const isInterrupted = state === "stopped" || state === "failed";
  return h(
    "div.coverage",
    (query.isFiltered || isInterrupted) && stateBadge(search),
    h("p", { role: "status", "aria-busy": String(isRunning) }, coverageText(search, query)),
    extras,
    (isRunning || isInterrupted) && [
      h("progress", { "aria-label": "Progress", max: total || 1, value: searched }),
      isRunning ? button("Stop", () => search.stop()) : button("Continue", () => search.resume()),
    ],
  );
}

/** A link to the same search without its partition, offset and times, if it has any. */
function wholeTopicLink() {
  const { name, parameters } = currentRoute();
  const { q, match, keys, partition, offset, since, until } = parameters;
  const isLimited = partition || offset || since || until;
  return isLimited && h("a", { href: href(["topics", name], { q, match, keys }) }, "Search the whole topic");
}

function withoutRecords({ state }, { isFiltered }) {
  if (state === "running") return loading();
  if (state !== "complete") return emptyState("The search is incomplete", "Continue it to cover the rest.", "warning");
  if (isFiltered) return emptyState("No matching records", wholeTopicLink(), "search");
  return emptyState("No records", "Turn on Live to see records as they arrive.");
}

function searchView(topic, query, signal) {
  const search = new Search(topic, query, signal);
  const table = new RecordTable(topic, query);
  const namesRecord = query.partition !== undefined && query.offset !== undefined && !query.isFiltered;
  const loadMore = () => search.state !== "running" && search.resume();
  // A second search, which goes on to the end without changing the list.
  let counter;
  const countAll = () => (counter = new Search(topic, query, signal, Infinity));

  return () => {
    const { state, records, found } = search;
    const isMissing = namesRecord && found === records.length && records[0]?.offset > query.offset;
    const widest = counter ?? search;
    return [
      coverage(
        widest,
        query,
        found > records.length && muted(`The first ${number(found - records.length)} are no longer shown.`),
        query.isFiltered && widest.state === "paused" && button("Count all", countAll),
      ),
      errorNotice(search.error ?? widest.error),
      heldBackNotice(topic, widest.heldBack),
      decodingNotice(widest),
      absentFieldNotices(widest),
      widest.deleted > 0 && notice("warn", `Not included: ${count(widest.deleted, "offset")} deleted meanwhile.`),
      isMissing && notice("warn", `Offset ${query.offset} has no record. The list begins with the next one.`),
      found > 0 ? table.render(records) : withoutRecords(search, query),
      found > 0 &&
        state !== "complete" &&
        h("footer.bar", button("Load more", loadMore, { "aria-busy": String(state === "running") })),
    ];
  };
}

function resultsView(topic, parameters, signal) {
  try {
    const query = parseQuery(parameters, topic);
    return (query.isLive ? liveView : searchView)(topic, query, signal);
  } catch (error) {
    return () => errorNotice(error);
  }
}

export function recordsTab(resource, signal) {
  const slot = new Slot(signal);
  const apply = (parameters) => {
    slot.restart();
    navigate(href(["topics", resource.data.name], parameters));
  };
  const start = (signal) => {
    const { parameters } = currentRoute();
    const form = queryForm(parameters, resource.data.partitions.length, apply);
    const results = resultsView(resource.data, parameters, signal);
    return () => [form(), results()];
  };
  const refusal = emptyState("No permission", "You may not read the records of this topic.", "lock");
  const records = () => slot.render(`${resource.writtenAt} ${location.hash}`, start);
  return () => h("section.card", resource.data.allowed.includes("read") ? records() : refusal);
}
