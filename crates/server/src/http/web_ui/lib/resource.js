// Data that the page loads again and again.

import { redraw } from "./dom.js";

/** A slow request costs the node more, so the pause after it is this many times its duration. */
const PAUSE_FACTOR = 5;
const SLOW_PAUSE_MS_MAX = 20_000;
/** The node logs each refusal, so the page asks less often whether it has got the permission. */
const REFUSED_PAUSE_MS = 15_000;

/** Calls `load` until `signal` aborts. If both `data` and `error` are set, the data is stale since `loadedAt`. */
export class Resource {
  data;
  error;
  loadedAt;
  #round = 0;
  #timer;

  /** `mayWait` says that a slow response waits for other nodes, and costs this one nothing. */
  constructor(signal, load, pauseMs = 2000, { mayWait = false } = {}) {
    Object.assign(this, { signal, load, pauseMs, mayWait });
    this.refresh();
  }

  /** Loads the data now. The result of an earlier call that is still running is dropped. */
  async refresh() {
    clearTimeout(this.#timer);
    if (this.signal.aborted) return;
    const round = ++this.#round;
    const startedAt = Date.now();
    let outcome;
    try {
      outcome = { data: await this.load(), error: undefined, loadedAt: Date.now() };
    } catch (error) {
      const isGone = [401, 403, 404].includes(error.status);
      outcome = { data: isGone ? undefined : this.data, error };
    }
    if (this.signal.aborted || round !== this.#round) return;

    Object.assign(this, outcome);
    redraw();
    // The browser asks for a password after each failed login.
    if (this.error?.status === 401) return;
    const failedPauseMs = this.error?.status === 403 ? REFUSED_PAUSE_MS : 0;
    const slowPauseMs = this.mayWait ? 0 : Math.min(PAUSE_FACTOR * (Date.now() - startedAt), SLOW_PAUSE_MS_MAX);
    const pauseMs = Math.max(this.pauseMs, this.error ? failedPauseMs : slowPauseMs);
    this.#timer = setTimeout(() => this.#refreshWhenVisible(), pauseMs);
  }

  #refreshWhenVisible() {
    if (document.hidden) document.addEventListener("visibilitychange", () => this.refresh(), { once: true });
    else this.refresh();
  }
}
