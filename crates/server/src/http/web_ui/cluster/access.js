// The lists of users and ACLs.

import { list } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { visible } from "../lib/format.js";
import { Resource } from "../lib/resource.js";
import { currentRoute, href } from "../lib/route.js";
import { badge, clipped, emptyState, loaded, pageHeader } from "../widgets/blocks.js";
import { listTable } from "../widgets/table.js";

const PAUSE_MS = 10_000;

const words = (name) => name.replaceAll("_", " ");

const USER_COLUMNS = [
  { title: "Name", value: (it) => it.name, cell: (it) => h("b", clipped(it.name)) },
  {
    title: "Mechanisms",
    cell: (it) =>
      h(
        "span.inline",
        it.mechanisms.map((name) => badge("neutral", name)),
      ),
  },
  { title: "Permissions", cell: (it) => h("a", { href: href(["acls"], { user: it.name }) }, "Show ACLs") },
];

const ACL_COLUMNS = [
  { title: "Principal", value: (it) => it.principal, cell: (it) => h("b", clipped(it.principal)) },
  { title: "Allowed operation", value: (it) => it.operation, cell: (it) => badge("info", words(it.operation)) },
  { title: "Resource type", value: (it) => words(it.resource_type) },
  {
    title: "Resource",
    value: (it) => it.resource_name,
    cell: (it) => h("span.inline", h("code", clipped(it.resource_name)), it.is_prefix && badge("neutral", "prefix")),
  },
];

export function usersView({ signal }) {
  const resource = new Resource(signal, () => list("users", { signal }), PAUSE_MS);
  const render = ({ users }) =>
    listTable({
      noun: "users",
      columns: USER_COLUMNS,
      rows: users,
      keyOf: (user) => user.name,
      textOf: (user) => user.name,
      empty: emptyState(
        "No users",
        ["On a cluster with TLS, add one with ", h("code", "seedlog user add NAME"), "."],
        "users",
      ),
    });
  return () => [pageHeader({ title: "Users" }), loaded(resource, render)];
}

export function aclsView({ signal }) {
  const resource = new Resource(signal, () => list("acls", { signal }), PAUSE_MS);
  const render = ({ acls }) => {
    const { user } = currentRoute().parameters;
    const applies = (acl) => !user || [`User:${user}`, "User:*"].includes(acl.principal);
    return [
      user && h("p", "The ACLs that apply to ", h("b", visible(user)), ". ", h("a", { href: href(["acls"]) }, "Show all")),
      listTable({
        noun: "ACLs",
        columns: ACL_COLUMNS,
        rows: acls.filter(applies),
        textOf: (acl) => ACL_COLUMNS.map((column) => column.value(acl)).join(" "),
        empty: emptyState("No ACLs", ["Add one with ", h("code", "seedlog acl allow"), "."], "acls"),
      }),
      h("p.muted", "A node's policy file can grant further permissions, which this list does not show."),
    ];
  };
  return () => [pageHeader({ title: "ACLs" }), loaded(resource, render)];
}
