// Numbers, sizes and times as text.

export const DURATION_UNITS = { d: 86_400_000, h: 3_600_000, min: 60_000, s: 1000, ms: 1 };
export const SIZE_UNITS = { TiB: 2 ** 40, GiB: 2 ** 30, MiB: 2 ** 20, KiB: 2 ** 10, B: 1 };

export const number = new Intl.NumberFormat("en-US", { maximumFractionDigits: 1 }).format;

/** Such as `1 record` or `1,200 records`. */
export const count = (amount, one, many = `${one}s`) => `${number(amount)} ${amount === 1 ? one : many}`;

/** The sum of `amountOf` over `items`. */
export const sum = (items, amountOf) => items.reduce((total, item) => total + amountOf(item), 0);

function largestUnit(units, fits) {
  const entries = Object.entries(units);
  const [name, factor] = entries.find(([, factor]) => fits(factor)) ?? entries.at(-1);
  return { name, factor };
}

/** A rounded size. */
export function size(bytes) {
  const { name, factor } = largestUnit(SIZE_UNITS, (factor) => bytes >= factor);
  return `${number(Math.round(bytes) / factor)}\u00a0${name}`;
}

/** A setting in the largest unit that divides it, such as `36 h`. */
export function exact(amount, units) {
  const { name, factor } = largestUnit(units, (factor) => amount % factor === 0);
  return `${amount / factor} ${name}`;
}

/** An elapsed time. Each unit is used from two on, so 36 hours are not shown as a day. */
export function elapsed(ms) {
  if (ms < 2000) return ms < 1000 ? "0 s" : "1 s";
  const { name, factor } = largestUnit(DURATION_UNITS, (factor) => ms >= 2 * factor);
  return `${number(Math.floor(ms / factor))} ${name}`;
}

/** How long ago a time was. 0 means never. */
export function ago(timeMs) {
  if (!timeMs) return "–";
  return Date.now() - timeMs < 5000 ? "just now" : `${elapsed(Date.now() - timeMs)} ago`;
}

/** A date and time in the browser's time zone. A timestamp outside the years 1970 to 9999 stays a number. */
export function dateTime(timeMs) {
  const date = new Date(Number(timeMs));
  if (!(timeMs >= 0 && date.getFullYear() <= 9999)) return `${timeMs} ms`;
  const local = new Date(date.getTime() - date.getTimezoneOffset() * 60_000);
  return local.toISOString().replace("T", " ").replace("Z", "");
}

export const TIME_ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone;

/** Turns a message of the node into a sentence. */
export const sentence = (text) => text.replace(/^[a-z](?=[a-z]* )/, (it) => it.toUpperCase()).replace(/\.?$/, ".");

/** Replaces the control characters that could hide or reorder text with their escapes. */
export function visible(text) {
  const escaped = (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
  // biome-ignore lint/suspicious/noControlCharactersInRegex: finding them is the purpose
  return text.replace(/[\0-\x08\v\f\x0e-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]/g, escaped);
}
