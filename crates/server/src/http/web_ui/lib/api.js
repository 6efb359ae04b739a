// Calls of the node's HTTP API.

/** The node itself gives up after 30 s. */
const TIMEOUT_MS = 35_000;
const GET_TIMEOUT_MS = 10_000;
const PARALLEL_CALLS = 4;

// Clients choose these 64-bit numbers freely. JavaScript would round a long one, so the page keeps it as a string.
const LONG_NUMBER = /"(timestamp_ms|fencing_token)":(-?\d{16,})/g;

/** The cluster that the page shows. A node of another cluster refuses its requests. */
let clusterId;

function refuseRounded(name, value) {
  if (typeof value !== "number" || Number.isSafeInteger(value)) return value;
  throw new Error(`${name} is ${value}, but the web UI supports at most ${Number.MAX_SAFE_INTEGER}`);
}

function errorOf(response, text) {
  const isJson = response.headers.get("content-type") === "application/json";
  const { message = `HTTP status ${response.status}`, reason } = (isJson && JSON.parse(text).error) || {};
  const otherCluster = "this address now belongs to a different cluster: reload the page";
  const error = new Error(reason === "OTHER_CLUSTER" ? otherCluster : message);
  return Object.assign(error, { status: response.status, reason });
}

/** Returns the JSON of the response. An error has the node's message, and a `status` if the node has responded. */
export async function call(path, { method = "GET", query = {}, body, signal } = {}) {
  const url = new URL(path, location.origin);
  url.search = new URLSearchParams(Object.entries(query).filter(([, value]) => value !== undefined));
  const timeout = AbortSignal.timeout(method === "GET" ? GET_TIMEOUT_MS : TIMEOUT_MS);
  const request = {
    method,
    headers: clusterId ? { "seedlog-cluster": clusterId } : {},
    body: body && JSON.stringify(body, refuseRounded),
    signal: signal ? AbortSignal.any([signal, timeout]) : timeout,
    cache: "no-store",
  };

  let response, text;
  try {
    response = await fetch(url, request);
    text = await response.text();
  } catch {
    signal?.throwIfAborted();
    throw Object.assign(new Error("this node is not responding"), { isUnanswered: true });
  }
  signal?.throwIfAborted();
  if (!response.ok) throw errorOf(response, text);
  return JSON.parse(text.replace(LONG_NUMBER, '"$1":"$2"'));
}

/** A browser resolves `.` and `..` in a path even if they are percent-encoded, and would call another endpoint. */
function segment(name) {
  if (name === "." || name === "..") throw new Error(`a browser cannot request the name "${name}"`);
  return encodeURIComponent(name);
}

/** Calls an endpoint of a topic. With its `id`, the call never reaches a newer topic of the same name. */
export function callTopic({ name, id }, path, options = {}) {
  return call(`/v1/topics/${segment(name)}${path}`, { ...options, query: { topic_id: id, ...options.query } });
}

/** Calls an endpoint of a consumer group. */
export function callGroup(name, path, options) {
  return call(`/v1/groups/${segment(name)}${path}`, options);
}

/** Reads all pages of a list, such as `topics`. The field `cursor` of the last item selects the next page. */
export async function list(kind, { signal, query, cursor = "name" }) {
  let page = await call(`/v1/${kind}`, { signal, query });
  let items = page[kind];
  while (page.has_more) {
    page = await call(`/v1/${kind}`, { signal, query: { ...query, after: items.at(-1)[cursor] } });
    items = items.concat(page[kind]);
  }
  return { ...page, [kind]: items };
}

/** Lists the nodes with their `health`, and ties the page to their cluster. */
export async function getServers() {
  const [response, health] = await Promise.all([call("/v1/servers"), call("/v1/health")]);
  clusterId ||= response.servers[0]?.cluster_id;
  return { ...response, health };
}

/** Maps `items` with an asynchronous function, a few at a time. After an error, no call is still running. */
export async function mapInParallel(items, action) {
  const results = [];
  for (let start = 0; start < items.length; start += PARALLEL_CALLS) {
    const calls = items.slice(start, start + PARALLEL_CALLS).map(action);
    await Promise.allSettled(calls);
    results.push(...(await Promise.all(calls)));
  }
  return results;
}
