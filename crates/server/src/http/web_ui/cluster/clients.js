// The applications that use the cluster, and the shares that are used most.

import { call } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { count, elapsed, number, size } from "../lib/format.js";
import { Resource } from "../lib/resource.js";
import { badge, card, clipped, emptyState, loaded, muted, notice, pageHeader } from "../widgets/blocks.js";
import { listTable, numericColumn, table } from "../widgets/table.js";

const WARNING_FRACTION = 0.8;

const fractionOf = (share) => (share ? share.used / Math.max(share.max, 1) : 0);
const limitName = (share) => share.limit.replaceAll("_", " ");
const amount = (share, value) => (share.limit.endsWith("_bytes") ? size(value) : number(value));
const rate = (bytes) => (bytes > 0 ? `${size(bytes)}/s` : "–");
const delay = (ms) => (ms < 2000 ? `${number(ms)} ms` : elapsed(ms));
const nameOrDash = (name) => (name ? clipped(name) : "–");

function percentBadge(share) {
  const fraction = fractionOf(share);
  return badge(fraction >= WARNING_FRACTION ? "warn" : "neutral", `${Math.floor(100 * fraction)}%`);
}

function largestShareCell({ largest_share: share }) {
  return fractionOf(share) < 0.01 ? "–" : [percentBadge(share), muted(` of ${limitName(share)}`)];
}

const CLIENT_COLUMNS = [
  { title: "User", value: (it) => it.user, cell: (it) => h("b", clipped(it.user)) },
  { title: "Client ID", value: (it) => it.client_id, cell: (it) => nameOrDash(it.client_id) },
  { title: "Host", value: (it) => it.host, cell: (it) => (it.host ? h("code", it.host) : muted("others")) },
  { title: "Node", value: (it) => it.node, cell: (it) => clipped(it.node) },
  numericColumn("Connections", (it) => it.connections),
  numericColumn("Produced", (it) => it.produced_bytes_per_s, rate),
  numericColumn("Consumed", (it) => it.consumed_bytes_per_s, rate),
  numericColumn(
    "Throttled",
    (it) => it.throttle_ms,
    (ms) => (ms > 0 ? badge("warn", delay(ms)) : "–"),
  ),
  { title: "Largest share", isNumeric: true, value: (it) => fractionOf(it.largest_share), cell: largestShareCell },
];

const SHARE_COLUMNS = [
  { title: "Owner", cell: (it) => clipped(it.owner) },
  { title: "Limit", cell: limitName },
  { title: "Node", cell: (it) => (it.node ? clipped(it.node) : muted("all")) },
  { title: "Used", isNumeric: true, cell: (it) => amount(it, it.used) },
  { title: "Share", isNumeric: true, cell: (it) => amount(it, it.max) },
  { title: "Usage", isNumeric: true, cell: percentBadge },
];

export function clientsView({ signal }) {
  const resource = new Resource(signal, () => call("/v1/clients", { signal, query: { all_nodes: true } }));
  const render = ({ clients, omitted_clients: omitted, missing_nodes: missing, shares }) => [
    missing.length > 0 && notice("warn", `The list lacks the clients of ${missing.join(", ")}, which gave no report.`),
    listTable({
      noun: "clients",
      columns: CLIENT_COLUMNS,
      rows: clients,
      textOf: (it) => [it.user, it.client_id, it.host, it.node].join(" "),
      empty: emptyState("No clients", "", "clients"),
    }),
    omitted > 0 && h("p.muted", `This list omits ${count(omitted, "less active client")}.`),
    shares.length > 0 && card({ title: "Most used shares" }, table({ columns: SHARE_COLUMNS, rows: shares })),
  ];
  return () => [pageHeader({ title: "Clients" }), loaded(resource, render)];
}
