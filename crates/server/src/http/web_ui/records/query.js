// Which records to show. The URL holds the query, and a form edits it.

import { h } from "../lib/dom.js";
import { count, dateTime } from "../lib/format.js";
import { parseInteger, parseTime } from "../lib/parse.js";
import { button, field, input, partitionOptions, searchBox, select, timeInput } from "../widgets/form.js";
import { icon } from "../widgets/icons.js";
import { KEY_FORMATS, keyToBase64 } from "./keys.js";

const MATCHES = { "": "Contains", key: "Key equals", field: "Fields match" };
const PLACEHOLDERS = {
  "": "Search keys, values and headers",
  key: "Search the topic for an exact key",
  field: "customer.id = 42 and items[0].price > 10",
};
const KEYS = { "": "Automatic", ...Object.fromEntries(Object.entries(KEY_FORMATS).map(([id, it]) => [id, it.label])) };
const STARTS = { "": "Newest first", oldest: "Oldest first", offset: "From an offset" };

/** The condition of a search for the text in the search box. */
function contentCondition(q, match, keyFormat) {
  if (!q) return {};
  if (match === "field") return { field_condition: q };
  if (match === "key") return keyFormat ? { key: keyToBase64(q, keyFormat) } : { key_text: q };
  return { text: q };
}

/** Reads the parameters of the URL. Returns the `conditions` and `ranges` of a search, and its `scope` in words. */
export function parseQuery({ q, match, start, keys, ...parameters }, topic) {
  const optional = (name, parse, limits) =>
    parameters[name] ? parse(`"${name}"`, parameters[name], limits) : undefined;
  const partition = optional("partition", parseInteger, { max: topic.partitions.length - 1 });
  const isLive = Boolean(parameters.live);
  const offset = start === "offset" && !isLive ? optional("offset", parseInteger) : undefined;
  const since_ms = optional("since", parseTime);
  const until_ms = optional("until", parseTime);
  if (since_ms >= until_ms) throw new Error(`"since" must be before "until", which is ${dateTime(until_ms)}`);

  const keyFormat = Object.hasOwn(KEY_FORMATS, keys) ? KEY_FORMATS[keys] : undefined;
  const partitions = partition === undefined ? [...topic.partitions.keys()] : [partition];
  const scope = [
    partition === undefined ? `in ${count(partitions.length, "partition")}` : `in partition ${partition}`,
    offset !== undefined && `from offset ${offset}`,
    q && `for the ${{ key: "key", field: "condition" }[match] ?? "text"} “${q}”`,
    since_ms !== undefined && `since ${dateTime(since_ms)}`,
    until_ms !== undefined && `until ${dateTime(until_ms)}`,
  ];
  return {
    partition,
    offset,
    isLive,
    keyFormat,
    isFiltered: Boolean(q || parameters.since || parameters.until),
    conditions: { ...contentCondition(q, match, keyFormat), since_ms, until_ms, newest_first: !start },
    ranges: partitions.map((partition) => ({ partition, first_offset: offset ?? 0 })),
    scope: scope.filter(Boolean).join(" "),
  };
}

// The URL has times in UTC, so that it means the same in every time zone.
const toUtc = (local) => local && new Date(local).toISOString();
const toLocal = (utc) => (Date.parse(utc) >= 0 ? dateTime(Date.parse(utc)).replace(" ", "T").slice(0, 19) : "");

/** The view of the form. It calls `apply` with new parameters for the URL. */
export function queryForm(parameters, partitionCount, apply) {
  const { q = "", match = "", start = "", partition = "", offset = "", live = "", keys = "" } = parameters;
  const form = {
    q,
    match,
    start,
    partition,
    offset,
    live,
    keys,
    since: toLocal(parameters.since),
    until: toLocal(parameters.until),
  };
  const submit = (changes) => {
    const offset = form.start === "offset" ? form.offset : "";
    apply({ ...form, offset, since: toUtc(form.since), until: toUtc(form.until), ...changes });
  };
  const onsubmit = (event) => {
    event.preventDefault();
    submit();
  };
  const onchange = (event) => event.target.form.requestSubmit();

  return () =>
    h(
      "form.query",
      { role: "search", onsubmit },
      h(
        "div",
        select(form, "match", MATCHES, { "aria-label": "Match" }),
        searchBox("Search records", {
          placeholder: PLACEHOLDERS[form.match],
          value: form.q,
          oninput: (event) => (form.q = event.target.value),
        }),
        h("button.primary", "Search"),
        field("Keys", select(form, "keys", KEYS, { onchange })),
        button([icon("live"), "Live"], () => submit({ live: live ? "" : "1" }), {
          "aria-pressed": String(Boolean(live)),
        }),
      ),
      h(
        "div",
        !live && field("Order", select(form, "start", STARTS, { onchange })),
        !live && form.start === "offset" && field("Offset", input(form, "offset", { inputmode: "numeric", size: 8 })),
        field("Partition", select(form, "partition", partitionOptions(partitionCount, "All"), { onchange })),
        field("Since", timeInput(form, "since")),
        field("Until", timeInput(form, "until")),
        Object.keys(parameters).length > 0 && button("Clear", () => apply({}), { class: "link" }),
      ),
    );
}
