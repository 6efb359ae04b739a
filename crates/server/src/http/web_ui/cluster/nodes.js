// The nodes, their health, and what `seedlog doctor` finds on this one.

import { call } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { count, number, sentence, size, visible } from "../lib/format.js";
import { Resource } from "../lib/resource.js";
import { badge, card, figures, loaded, muted, notice, pageHeader } from "../widgets/blocks.js";
import { numericColumn, table } from "../widgets/table.js";

/** A node knows only its own version. */
const isThisNode = (server) => server.version !== undefined;

/** The node that serves the page, from the response of `/v1/servers`. */
export const thisNode = ({ servers, non_members }) => servers.concat(non_members).find(isThisNode);

const CLUSTER_TONES = { healthy: "good", degraded: "warn", unavailable: "bad" };
const NODE_BADGES = {
  healthy: badge("good", "Healthy"),
  degraded: badge("warn", "Has a problem"),
  not_ready: badge("bad", "Not ready"),
  unreachable: badge("bad", "Unreachable"),
  unconfirmed: badge("neutral", "Unknown"),
};

/** The state of the cluster in a few words, from the resource of `getServers`. */
export function health({ data, error }) {
  if (error) return { tone: "bad", text: error.isUnanswered ? "Node not responding" : "Health unknown" };
  if (!data) return { tone: "neutral", text: "Connecting" };
  return { tone: CLUSTER_TONES[data.health.state], text: data.health.headline };
}

/** The members, and the other nodes that gossip knows. */
export function nodesCard(data) {
  const ownId = thisNode(data)?.id;
  const columns = [
    { title: "Name", cell: (it) => [h("b", it.name || it.id), it.id === ownId && muted(" (this node)")] },
    { title: "State", cell: (it) => NODE_BADGES[it.state] },
    { title: "Role", cell: (it) => badge(it.role === "leader" ? "info" : "neutral", it.role.replace("_", "-")) },
    { title: "Address", cell: (it) => h("code", it.rpc_addr) },
    { title: "ID", cell: (it) => h("code.muted", it.id) },
    numericColumn(
      "Replication lag",
      (it) => it.lag,
      (lag) => count(lag, "entry", "entries"),
    ),
  ];
  const isOutside = (node) => node.role === "non_member";
  const order = (one, other) => isOutside(one) - isOutside(other) || one.name.localeCompare(other.name);
  return card({ title: "Nodes" }, table({ columns, rows: data.health.nodes.toSorted(order) }));
}

/** The problems of the cluster, as `seedlog status` words them. */
export function clusterWarnings(data) {
  const { state, summary } = data.health;
  const heldBack = thisNode(data)?.held_back;
  return [
    state !== "healthy" && notice(CLUSTER_TONES[state], visible(summary)),
    heldBack && notice("warn", `Disk space cannot be reclaimed: ${heldBack.what}. ${sentence(heldBack.advice)}`),
  ];
}

/** The findings of `seedlog doctor` on this node, if the caller may see them. */
export function findingsView(signal) {
  const doctor = new Resource(signal, () => call("/v1/doctor", { signal }), 30_000);
  const finding = ({ what, advice }) => notice("warn", h("b", sentence(what)), h("p", sentence(advice)));
  const render = ({ findings }) =>
    h("div.stack.padded", findings.length > 0 ? findings.map(finding) : muted("This node has found no problem of its own."));
  return () => doctor.error?.status !== 403 && card({ title: "Findings on this node" }, loaded(doctor, render));
}

export function nodesView({ signal, servers }) {
  const findings = findingsView(signal);
  const render = (data) => {
    const node = thisNode(data);
    return [
      clusterWarnings(data),
      node &&
        figures({
          "This node": node.name,
          Version: node.version,
          Records: number(node.kept_records),
          "Free disk": node.disk_free_bytes === null ? "–" : size(node.disk_free_bytes),
          "Raft term": number(node.term),
        }),
      nodesCard(data),
      findings(),
    ];
  };
  return () => [pageHeader({ title: "Nodes" }), loaded(servers, render)];
}
