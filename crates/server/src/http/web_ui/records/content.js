// A key, a value or the value of a header. The API gives it as text if it is UTF-8, and as base64 otherwise.
// If it names a schema, `decoded` has the schema's id, and the JSON or an error.

import { h } from "../lib/dom.js";
import { visible } from "../lib/format.js";
import { badge } from "../widgets/blocks.js";
import { formatName } from "./schema.js";

const PREVIEW_LENGTH = 240;
/** How much text precedes a match that would otherwise be out of sight. */
const CONTEXT_LENGTH = 40;
const HEX_LINE_BYTES = 16;

/** The field `key` or `value` of a record or header. Undefined if it is null. */
export function contentOf(owner, name) {
  const text = owner[`${name}_text`];
  const decoded = owner[`${name}_decoded`];
  if (text !== undefined) return { text, decoded };
  return typeof owner[name] === "string" ? { base64: owner[name], decoded } : undefined;
}

export function bytesOf({ text, base64 }) {
  return text === undefined ? Uint8Array.from(atob(base64), (it) => it.charCodeAt(0)) : new TextEncoder().encode(text);
}

const hex = (bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(" ");

/** Lines with the position, the bytes, and their ASCII characters. */
export function hexDump(bytes) {
  const lines = [];
  for (let start = 0; start < bytes.length; start += HEX_LINE_BYTES) {
    const line = bytes.subarray(start, start + HEX_LINE_BYTES);
    const ascii = String.fromCharCode(...line).replace(/[^ -~]/g, ".");
    lines.push(`${start.toString(16).padStart(8, "0")}  ${hex(line).padEnd(3 * HEX_LINE_BYTES)} ${ascii}`);
  }
  return lines.join("\n");
}

/** The beginning of the content, or the part in which `wanted` occurs. */
export function preview(content, wanted) {
  if (!content) return h("i.muted", "null");
  const { text, base64, decoded, display } = content;
  if (display !== undefined) return preview({ text: display }, wanted);
  if (decoded?.json) return [badge("info", formatName(decoded)), " ", preview({ text: decoded.json }, wanted)];
  if (decoded) {
    const firstBytes = bytesOf({ text: text?.slice(0, PREVIEW_LENGTH), base64: base64?.slice(0, PREVIEW_LENGTH) });
    return [h("span", { title: decoded.error }, badge("warn", `Schema ${decoded.schema_id}?`)), " ", hex(firstBytes)];
  }
  if (!text && !base64) return h("i.muted", "empty");
  if (base64) return [badge("neutral", "Binary"), " ", hex(bytesOf({ base64: base64.slice(0, PREVIEW_LENGTH) }))];

  const from = (start) =>
    visible(text.slice(start, start + PREVIEW_LENGTH)) + (text.length > start + PREVIEW_LENGTH ? "…" : "");
  const match = wanted && new RegExp(wanted.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"), "iu").exec(text);
  if (!match) return from(0);
  const start = Math.max(0, match.index - CONTEXT_LENGTH);
  const before = visible(text.slice(start, match.index));
  return [start > 0 && "…", before, h("mark", visible(match[0])), from(match.index + match[0].length)];
}

/** The preview of a record's value. */
export function valuePreview(record, wanted) {
  return record.value === null ? badge("warn", "Tombstone") : preview(contentOf(record, "value"), wanted);
}
