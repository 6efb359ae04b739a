// The schema that a key or a value names.

import { callTopic } from "../lib/api.js";
import { h, redraw } from "../lib/dom.js";
import { visible } from "../lib/format.js";
import { errorNotice, loading } from "../widgets/blocks.js";
import { formatJson, isJson } from "./json.js";

const FORMAT_NAMES = { avro: "Avro", protobuf: "Protobuf", json: "JSON Schema" };

/** Such as `Avro`, for the `key_decoded` or `value_decoded` of a record. */
export const formatName = ({ format }) => FORMAT_NAMES[format] ?? "Schema";

const schemaText = (text) => h("pre", { tabindex: 0 }, isJson(text) ? formatJson(text) : visible(text));

/** Loads and shows the schema of a record's `part`, which is `key` or `value`. */
export function schemaView(topic, { partition, offset }, part) {
  let body = loading();
  callTopic(topic, "/schema", { query: { partition, offset, of: part } })
    .then(({ text, references }) => {
      const reference = (it) => [h("p.inline.muted", `Reference ${visible(it.name)}`), schemaText(it.text)];
      body = [schemaText(text), references.map(reference)];
    })
    .catch((error) => (body = errorNotice(error)))
    .finally(redraw);
  return () => body;
}
