// An open record: its value, key or a header as JSON, text or hex, and its schema.

import { h } from "../lib/dom.js";
import { count, dateTime, number, size, visible } from "../lib/format.js";
import { recordHref } from "../lib/route.js";
import { muted, notice } from "../widgets/blocks.js";
import { showToast } from "../widgets/dialog.js";
import { button } from "../widgets/form.js";
import { bytesOf, contentOf, hexDump, preview } from "./content.js";
import { formatJson, isJson } from "./json.js";
import { keyContent } from "./keys.js";
import { formatName, schemaView } from "./schema.js";

/** Longer content is shown in steps, because its layout blocks the browser. */
const STEP_BYTES = 64 << 10;
const STEP_HEADERS = 50;

const decode = (bytes) => new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);
const FORMATS = { JSON: (bytes) => formatJson(decode(bytes)), Text: (bytes) => visible(decode(bytes)), Hex: hexDump };

function download(bytes, fileName) {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob([bytes], { type: "application/octet-stream" }));
  link.download = fileName;
  link.click();
  URL.revokeObjectURL(link.href);
}

function copy(text) {
  navigator.clipboard.writeText(text).then(
    () => showToast("Copied."),
    (error) => showToast(error.message),
  );
}

/** `openSchema` returns the view of the schema that the content names. */
function contentView(title, content, fileName, openSchema) {
  if (!content) return () => [h("header", h("h3", title)), h("pre.muted", "null")];
  const { decoded, display } = content;
  const raw = bytesOf(content);
  const readable = decoded?.json ?? display;
  const text = readable ?? content.text;
  const formats = content.text !== undefined && !decoded && !display ? ["Text", "Hex"] : ["Hex", "Text"];
  if (decoded?.format) formats.unshift("Schema");
  if (text !== undefined && isJson(text)) formats.unshift("JSON");

  let shown;
  const show = (format, length = STEP_BYTES) => {
    if (format === "Schema") {
      shown = { format, view: openSchema() };
      return;
    }
    const bytes = format === "JSON" && readable ? bytesOf({ text: readable }) : raw;
    const formatted = FORMATS[format](bytes.subarray(0, length));
    const body = h("pre", { tabindex: 0, class: format === "Hex" && "hex" }, formatted);
    shown = { format, length, total: bytes.length, view: () => body };
  };
  show(formats.find((format) => format !== "Schema"));
  const choice = (format) => button(format, () => show(format), { "aria-pressed": String(format === shown.format) });

  return () => [
    h(
      "header",
      h("h3", title),
      h("div.segments", { role: "group", "aria-label": "Format" }, formats.map(choice)),
      h(
        "div.actions",
        text !== undefined && navigator.clipboard && button("Copy", () => copy(text)),
        button("Download", () => download(raw, fileName)),
      ),
    ),
    decoded?.error && notice("warn", `This seems to name schema ${decoded.schema_id}, but ${decoded.error}.`),
    shown.view(),
    shown.length < shown.total &&
      h(
        "p.inline",
        muted(`The first ${size(shown.length)} of ${size(shown.total)}`),
        button("Show more", () => show(shown.format, 4 * shown.length)),
      ),
  ];
}

export function detailView(topic, record, keyFormat) {
  const { partition, offset, headers = [] } = record;
  const key = keyContent(record, keyFormat);
  const value = contentOf(record, "value");
  const valueSize = value ? count(bytesOf(value).length, "byte") : "tombstone";
  let headersShown = STEP_HEADERS;
  let viewer;
  const open = (title, content) => {
    const part = title.toLowerCase();
    const fileName = `${topic.name}-${partition}-${offset}-${part}.bin`;
    viewer = contentView(title, content, fileName, () => schemaView(topic, record, part));
  };
  open("Value", value);

  const fact = (name, content) => [h("dt", name), h("dd", content)];
  const opener = (title, content, label = preview(content)) =>
    button(label, () => open(title, content), { class: "link", title: `Show the ${title.toLowerCase()}` });
  const schemaFact = (name, it) => it?.format && fact(name, `${formatName(it)}, ID ${it.schema_id}`);
  const header = (it) => fact(preview({ text: it.name }), opener("Header", contentOf(it, "value")));

  return () =>
    h(
      "div.record-detail",
      h("div.viewer", viewer()),
      h(
        "div.facts",
        h(
          "header",
          h("h3", "Record"),
          h("a", { href: recordHref(topic.name, partition, offset) }, "Link to this record"),
        ),
        h(
          "dl",
          fact("Key", opener("Key", key)),
          fact("Value", opener("Value", value, valueSize)),
          schemaFact("Key schema", key?.decoded),
          schemaFact("Value schema", value?.decoded),
          fact("Timestamp", record.timestamp_ms ?? "–"),
          fact("Appended", dateTime(record.append_time_ms)),
          record.type && fact("Type", record.type),
        ),
        h("header", h("h3", `Headers (${number(headers.length)})`)),
        h("dl", headers.slice(0, headersShown).map(header)),
        headers.length > headersShown && button("More headers", () => (headersShown += STEP_HEADERS)),
      ),
    );
}
