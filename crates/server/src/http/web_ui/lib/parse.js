// Reads what the user has typed. Each error names the field and its value.

/** A whole number. It may have a sign only if `min` is negative, because `+1` looks like a relative offset. */
export function parseInteger(label, text, { min = 0, max = Number.MAX_SAFE_INTEGER } = {}) {
  const pattern = min < 0 ? /^[+-]?\d+$/ : /^\d+$/;
  if (!pattern.test(text.trim())) {
    throw new Error(`${label} must be a whole number${min < 0 ? "" : " without a sign"}, not "${text}"`);
  }
  const value = Number(text);
  if (value < min || value > max) throw new Error(`${label} must be between ${min} and ${max}, not ${text}`);
  return value;
}

/** A number with one of the `units`. The API writes "unlimited" as 0. */
export function parseLimit(label, text, units) {
  if (/^(unlimited|none|-1)$/i.test(text.trim())) return 0;
  const [, amount, unit = ""] = text.trim().match(/^(\d+(?:\.\d+)?)\s*([a-z]+)$/i) ?? [];
  const names = Object.keys(units);
  const value = Math.round(amount * units[names.find((name) => name.toLowerCase() === unit.toLowerCase())]);
  if (value > 0) return value;
  throw new Error(`${label} must be a positive number with a unit (${names.join(", ")}), not "${text}"`);
}

/** Milliseconds since 1970. A time without a zone is in the browser's time zone. */
export function parseTime(label, text) {
  const timeMs = /^\d{4}-\d\d-\d\dT/.test(text) ? Date.parse(text) : NaN;
  if (Number.isNaN(timeMs)) throw new Error(`${label} must be a time such as 2026-01-31T14:30:00Z, not "${text}"`);
  return timeMs;
}

/** Lines of the form `name=value`. */
export function parsePairs(label, text) {
  const lines = text.split("\n").filter((line) => line.trim());
  return lines.map((line) => {
    const at = line.indexOf("=");
    if (at < 1) throw new Error(`${label} must have the form name=value, not "${line}"`);
    return { name: line.slice(0, at).trim(), value: line.slice(at + 1) };
  });
}
