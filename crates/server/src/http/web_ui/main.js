// The frame of the page: the sidebar, and the view that the URL names.
//
// A view is a function that starts its requests and returns a function that renders it. Its `signal` aborts when the
// user leaves, so a late response never reaches another view.

import { aclsView, usersView } from "./cluster/access.js";
import { clientsView } from "./cluster/clients.js";
import { health, nodesView, thisNode } from "./cluster/nodes.js";
import { overviewView } from "./cluster/overview.js";
import { transactionsView } from "./cluster/transactions.js";
import { groupView } from "./groups/group.js";
import { groupsView } from "./groups/list.js";
import { call, getServers } from "./lib/api.js";
import { h, mount, redraw, Slot } from "./lib/dom.js";
import { Resource } from "./lib/resource.js";
import { currentRoute, href } from "./lib/route.js";
import { topicsView } from "./topics/list.js";
import { topicView } from "./topics/topic.js";
import { emptyState } from "./widgets/blocks.js";
import { closeDialog, renderDialog, renderToast } from "./widgets/dialog.js";
import { icon } from "./widgets/icons.js";

const SECTIONS = [
  { id: "overview", title: "Overview", view: overviewView },
  { id: "topics", title: "Topics", view: topicsView, itemView: topicView },
  { id: "groups", title: "Consumer groups", view: groupsView, itemView: groupView },
  { id: "transactions", title: "Transactions", view: transactionsView },
  { id: "clients", title: "Clients", view: clientsView },
  { id: "nodes", title: "Nodes", view: nodesView },
  { id: "users", title: "Users", view: usersView },
  { id: "acls", title: "ACLs", view: aclsView },
];

const pageSignal = new AbortController().signal;
const servers = new Resource(pageSignal, getServers, 2000, { mayWait: true });
const caller = new Resource(pageSignal, () => call("/v1/caller"), 60_000);
const content = new Slot(pageSignal);

const focusContent = () => document.querySelector("main").focus({ preventScroll: true });
const unknownView = () => () => emptyState("This page does not exist", "Choose a page from the menu.");

function sidebar(current) {
  const link = ({ id, title }) =>
    h("a", { href: href([id]), "aria-current": id === current && "page" }, icon(id), title);
  const { tone, text } = health(servers);
  const node = servers.data && thisNode(servers.data);
  return h(
    "aside.sidebar",
    h("a.brand", { href: href(["overview"]) }, h("img", { src: "/ui/icon.svg", alt: "" }), "seedlog"),
    h("nav", { "aria-label": "Main" }, SECTIONS.map(link)),
    h(
      "footer",
      h("a.health", { href: href(["nodes"]) }, h(`span.dot.${tone}`), h("span", { role: "status" }, text)),
      caller.data?.name && h("p", `Logged in as ${caller.data.name.replace(/^user:/, "")}`),
      node && h("p.version", `${node.name} · version ${node.version}`),
    ),
  );
}

function render() {
  const { section: id, name } = currentRoute();
  const section = SECTIONS.find((it) => it.id === id);
  const view = (name ? section?.itemView : section?.view) ?? unknownView;
  const key = `${id}/${name}`;
  const start = (signal) => {
    document.title = `${name || section?.title || "Not found"} · seedlog`;
    scrollTo(0, 0);
    return view({ name, signal, servers });
  };
  return [
    h("button.skip", { onclick: focusContent }, "Skip to content"),
    sidebar(id),
    h("main", { tabindex: -1 }, h("div.stack", { key }, content.render(key, start))),
    renderDialog(),
    renderToast(),
  ];
}

addEventListener("hashchange", () => {
  closeDialog();
  redraw();
  // The link that had the focus may be gone after the redraw.
  queueMicrotask(() => document.activeElement === document.body && focusContent());
});

addEventListener("keydown", (event) => {
  const searchBox = document.querySelector("main input[type=search]");
  if (event.key === "/" && searchBox && !event.target.closest("input, textarea, select, dialog")) {
    event.preventDefault();
    searchBox.focus();
    searchBox.select();
  }
});

mount(document.getElementById("app"), render);
