// The table of records, whose rows open.

import { h } from "../lib/dom.js";
import { dateTime, TIME_ZONE } from "../lib/format.js";
import { icon } from "../widgets/icons.js";
import { preview, valuePreview } from "./content.js";
import { detailView } from "./detail.js";
import { keyContent } from "./keys.js";

/** Remembers which rows are open. The record that the query names by partition and offset is open at first. */
export class RecordTable {
  #rows = new Map();

  constructor(topic, query) {
    Object.assign(this, { topic, query });
  }

  get hasOpenRow() {
    return [...this.#rows.values()].some((row) => row.detail);
  }

  render(records) {
    this.#rows = new Map(records.map((record) => [record, this.#rows.get(record) ?? this.#newRow(record)]));
    const headings = [
      h("th.toggle", { "aria-label": "Details" }),
      h("th.partition", "Partition"),
      h("th.offset", "Offset"),
      h("th.time", `Timestamp (${TIME_ZONE})`),
      h("th.key", "Key"),
      h("th.value", "Value"),
    ];
    return h(
      "table.records",
      h("thead", h("tr", headings)),
      h(
        "tbody",
        records.flatMap((it) => this.#renderRow(it)),
      ),
    );
  }

  /** The cells are built once, because a preview may have to look through a megabyte. */
  #newRow(record) {
    const { partition, offset, conditions, keyFormat } = this.query;
    const cells = [
      h("td.partition", record.partition),
      h("td.offset", { title: record.offset }, record.offset),
      h("td.time", record.timestamp_ms === undefined ? "–" : dateTime(record.timestamp_ms)),
      h("td.key", preview(keyContent(record, keyFormat), conditions.text ?? conditions.key_text)),
      h("td.value", valuePreview(record, conditions.text)),
    ];
    const isNamed = record.partition === partition && record.offset === offset;
    return { cells, detail: isNamed ? detailView(this.topic, record, keyFormat) : undefined };
  }

  #renderRow(record) {
    const row = this.#rows.get(record);
    const key = `Partition ${record.partition}, offset ${record.offset}`;
    const onclick = ({ target, currentTarget }) => {
      const selectsText = !getSelection().isCollapsed && currentTarget.contains(getSelection().anchorNode);
      if (selectsText && !target.closest("button")) return;
      row.detail = row.detail ? undefined : detailView(this.topic, record, this.query.keyFormat);
    };
    const toggle = h("button", { "aria-label": key, "aria-expanded": String(Boolean(row.detail)) }, icon("chevron"));
    return [
      h("tr.record", { key, onclick, class: row.detail && "open" }, h("td.toggle", toggle), row.cells),
      row.detail && h("tr.detail", { key: `${key}, detail` }, h("td", { colspan: 6 }, row.detail())),
    ];
  }
}
