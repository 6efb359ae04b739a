// Binary keys, as Kafka's IntegerSerializer and LongSerializer write them, and UUIDs in 16 bytes.

import { bytesOf, contentOf } from "./content.js";

/** An integer of `size` bytes in big-endian order. */
function integerFormat(label, size) {
  return {
    label,
    size,
    fromHex: (hex) => String(BigInt.asIntN(8 * size, BigInt(`0x${hex}`))),
    toHex(text) {
      if (!/^-?\d+$/.test(text) || BigInt.asIntN(8 * size, BigInt(text)) !== BigInt(text)) return undefined;
      return BigInt.asUintN(8 * size, BigInt(text))
        .toString(16)
        .padStart(2 * size, "0");
    },
  };
}

export const KEY_FORMATS = {
  int: integerFormat("Integer", 4),
  long: integerFormat("Long", 8),
  uuid: {
    label: "Binary UUID",
    size: 16,
    fromHex: (hex) => hex.replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-"),
    toHex: (text) => text.replaceAll("-", "").match(/^[0-9a-f]{32}$/i)?.[0],
  },
};

/** The key of a record. With a `format` of `KEY_FORMATS`, a key of its size gets a `display` text. */
export function keyContent(record, format) {
  const content = contentOf(record, "key");
  const bytes = content && format && bytesOf(content);
  if (!bytes || bytes.length !== format.size) return content;
  const hex = Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
  return { ...content, decoded: undefined, display: format.fromHex(hex) };
}

/** The base64 of the key that `text` stands for. */
export function keyToBase64(text, format) {
  const hex = format.toHex(text.trim());
  if (hex === undefined) throw new Error(`the key is "${text}", expected the type ${format.label}`);
  return btoa(String.fromCharCode(...hex.match(/../g).map((pair) => Number.parseInt(pair, 16))));
}
