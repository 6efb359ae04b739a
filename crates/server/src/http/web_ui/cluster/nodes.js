// The nodes, their health, and what `seedlog doctor` finds on this one.

import { call } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { count, elapsed, number, sentence, size } from "../lib/format.js";
import { Resource } from "../lib/resource.js";
import { badge, card, figures, loaded, muted, notice, pageHeader } from "../widgets/blocks.js";
import { numericColumn, table } from "../widgets/table.js";

/** A node knows only its own version. */
const isThisNode = (server) => server.version !== undefined;

/** The node that serves the page, from the response of `/v1/servers`. */
export const thisNode = ({ servers, non_members }) => servers.concat(non_members).find(isThisNode);

function stateOf({ gossip, not_ready }) {
  if (gossip?.liveness === "dead") return { tone: "bad", text: `Unreachable for ${elapsed(gossip.gone_ms)}` };
  if (gossip?.liveness === "left") return { tone: "warn", text: `Left ${elapsed(gossip.gone_ms)} ago` };
  if (not_ready) return { tone: "bad", text: "Not ready" };
  return { tone: "good", text: "Not reported down" };
}

/** The state of the cluster in a few words, from the resource of `/v1/servers`. */
export function health({ data, error }) {
  if (error) return { tone: "bad", text: error.isUnanswered ? "Node not responding" : "Health unknown" };
  if (!data) return { tone: "neutral", text: "Connecting" };
  if (!data.servers.some((server) => server.is_leader)) return { tone: "bad", text: "No leader" };
  const unhealthy = data.servers.filter((server) => stateOf(server).tone !== "good").length;
  if (unhealthy > 0) return { tone: "warn", text: `${unhealthy} of ${count(data.servers.length, "node")} unhealthy` };
  const voters = data.servers.filter((server) => server.role !== "learner").length;
  if (voters === 2) return { tone: "warn", text: "Only two voters" };
  return { tone: "good", text: "No failure reported" };
}

/** The members, and the other nodes that gossip knows. */
export function nodesCard({ servers, non_members }) {
  const leader = servers.find((server) => server.is_leader);
  // Only the leader knows both indexes.
  const lagOf = (server) => (server === leader ? 0 : Math.max(0, leader?.last_index - server.matched_index));
  const columns = [
    { title: "Name", cell: (it) => [h("b", it.name || it.id), isThisNode(it) && muted(" (this node)")] },
    { title: "State", cell: (it) => badge(stateOf(it).tone, stateOf(it).text) },
    { title: "Role", cell: (it) => badge(it.is_leader ? "info" : "neutral", it.role.replace("_", "-")) },
    { title: "Address", cell: (it) => h("code", it.rpc_addr) },
    { title: "ID", cell: (it) => h("code.muted", it.id) },
    numericColumn("Replication lag", lagOf, (lag) => count(lag, "entry", "entries")),
  ];
  const rows = servers.toSorted((one, other) => one.name.localeCompare(other.name)).concat(non_members);
  return card({ title: "Nodes" }, table({ columns, rows }));
}

/** What this node reports about itself to every caller. */
export function nodeWarnings({ not_ready, held_back } = {}) {
  return [
    not_ready && notice("bad", `This node is not ready: ${not_ready}.`),
    held_back && notice("warn", `Disk space cannot be reclaimed: ${held_back.what}. ${sentence(held_back.advice)}`),
  ];
}

/** The findings of `seedlog doctor` on this node, if the caller may see them. */
export function findingsView(signal) {
  const doctor = new Resource(signal, () => call("/v1/doctor", { signal }), 30_000);
  const finding = ({ what, advice }) => notice("warn", h("b", sentence(what)), h("p", sentence(advice)));
  const render = ({ findings }) =>
    h("div.stack.padded", findings.length > 0 ? findings.map(finding) : muted("No problems found."));
  return () => doctor.error?.status !== 403 && card({ title: "Findings on this node" }, loaded(doctor, render));
}

export function nodesView({ signal, servers }) {
  const findings = findingsView(signal);
  const render = (data) => {
    const node = thisNode(data);
    return [
      nodeWarnings(node),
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
