// Tables. A column has a `title`, a `value` by which it sorts, a `cell` that renders it, and maybe `isNumeric`.

import { h } from "../lib/dom.js";
import { number } from "../lib/format.js";
import { currentRoute, setParameters } from "../lib/route.js";
import { emptyState } from "./blocks.js";
import { button, searchBox } from "./form.js";

const PAGE_ROWS = 50;
const compareText = new Intl.Collator("en", { numeric: true }).compare;

/** A column of numbers. A missing one is shown as a dash. */
export function numericColumn(title, value, format = number) {
  return { title, value, isNumeric: true, cell: (row) => (Number.isFinite(value(row)) ? format(value(row)) : "–") };
}

const alignment = (column) => ({ class: column.isNumeric && "numeric" });
const plainHeading = (column) => h("th", alignment(column), column.title);

/** A table of all `rows`. `keyOf` identifies a row across refreshes. */
export function table({ columns, rows, keyOf, heading = plainHeading }) {
  const cells = (row) => columns.map((column) => h("td", alignment(column), (column.cell ?? column.value)(row)));
  return h(
    "div.scroll",
    h(
      "table",
      h("thead", h("tr", columns.map(heading))),
      h(
        "tbody",
        rows.map((row) => h("tr", { key: keyOf?.(row) }, cells(row))),
      ),
    ),
  );
}

/** One page of a table. `page` counts from 1, and `turnTo` is called with another one. */
export function pagedTable({ rows, page, turnTo, ...options }) {
  const last = Math.ceil(rows.length / PAGE_ROWS);
  const current = Math.max(1, Math.min(page, last));
  const start = (current - 1) * PAGE_ROWS;
  const shown = rows.slice(start, start + PAGE_ROWS);
  return [
    table({ ...options, rows: shown }),
    last > 1 &&
      h(
        "footer.bar",
        h("span.muted", `${number(start + 1)}–${number(start + shown.length)} of ${number(rows.length)}`),
        h(
          "div.actions",
          button("Previous", () => turnTo(current - 1), { disabled: current === 1 }),
          button("Next", () => turnTo(current + 1), { disabled: current === last }),
        ),
      ),
  ];
}

const sortName = (column) => column.title.toLowerCase();

function sorted(rows, columns, sort) {
  const column = columns.find((it) => it.value && sortName(it) === sort.replace(/^-/, ""));
  if (!column) return rows;
  const sign = sort.startsWith("-") ? -1 : 1;
  const compare = column.isNumeric ? (one, other) => (one ?? -1) - (other ?? -1) : compareText;
  return rows.toSorted((one, other) => sign * compare(column.value(one), column.value(other)));
}

function sortingHeading(column, sort) {
  if (!column.value) return plainHeading(column);
  const name = sortName(column);
  const direction = (sort === name && "ascending") || (sort === `-${name}` && "descending");
  const descends = direction ? direction === "ascending" : column.isNumeric;
  const onclick = () => setParameters({ sort: descends ? `-${name}` : name, page: "" });
  return h("th", { ...alignment(column), "aria-sort": direction }, button(column.title, onclick));
}

/**
 * The main table of a view, whose filter, order and page are in the URL. The filter looks at `textOf` each row.
 * `noun` names the rows, and `empty` is shown if there are none.
 */
export function listTable({ noun, columns, rows, keyOf, textOf, defaultSort = "", empty }) {
  if (rows.length === 0) return h("section.card", empty);
  const { filter = "", sort = defaultSort, page } = currentRoute().parameters;
  const wanted = filter.trim().toLowerCase();
  const matches = textOf ? rows.filter((row) => textOf(row).toLowerCase().includes(wanted)) : rows;
  const oninput = (event) => setParameters({ filter: event.target.value, page: "" });

  return h(
    "section.card",
    textOf &&
      h(
        "div.bar",
        searchBox(`Filter ${noun}`, { value: filter, oninput }),
        h(
          "span.muted",
          wanted ? `${number(matches.length)} of ${number(rows.length)}` : `${number(rows.length)} in total`,
        ),
      ),
    matches.length === 0
      ? emptyState(`No ${noun} match the filter`, "", "search")
      : pagedTable({
          columns,
          keyOf,
          rows: sorted(matches, columns, sort),
          heading: (column) => sortingHeading(column, sort),
          page: parseInt(page, 10) || 1,
          turnTo: (page) => setParameters({ page }),
        }),
  );
}
