// Line icons on a grid of 24 by 24.

import { h } from "../lib/dom.js";

const PATHS = {
  overview: "M4 4h6v8H4zM14 4h6v4h-6zM14 12h6v8h-6zM4 16h6v4H4z",
  topics: "M12 3l9 5-9 5-9-5zM3 12l9 5 9-5M3 16l9 5 9-5",
  groups: "M9 3h6v5H9zM3 16h6v5H3zM15 16h6v5h-6zM12 8v4M6 16v-4h12v4",
  transactions: "M4 8h16l-4-4M20 16H4l4 4",
  clients: "M9 3v5M15 3v5M6 8h12v4a6 6 0 01-12 0zM12 18v3",
  nodes: "M3 4h18v6H3zM3 14h18v6H3zM7 7h1M7 17h1",
  users: "M8 8a4 4 0 108 0 4 4 0 10-8 0M4 21c0-8 16-8 16 0",
  acls: "M12 3l8 3v6c0 4-3 7-8 9-5-2-8-5-8-9V6zM9 12l2 2 4-4",
  search: "M4 11a7 7 0 1014 0 7 7 0 10-14 0M16 16l5 5",
  plus: "M12 5v14M5 12h14",
  chevron: "M9 6l6 6-6 6",
  live: "M3 12h4l3-7 4 14 3-7h4",
  empty: "M3 13l3-8h12l3 8v6H3zM3 13h5l2 3h4l2-3h5",
  warning: "M12 4l10 16H2zM12 10v4M12 17v.1",
  lock: "M5 11h14v10H5zM8 11V7a4 4 0 018 0v4",
};

/** A decorative icon in the color of the text. */
export const icon = (name) =>
  h("svg.icon", { viewBox: "0 0 24 24", "aria-hidden": "true" }, h("path", { d: PATHS[name] }));
