// The state of a page: the server's answers, and the viewer's choices.
//
// One function draws the whole page from this state, after each change. It calls `read` for what it shows. A path is
// polled for as long as the drawing reads it.

/**
 * An answer, or a part of one. Both fields are absent while it loads. If both are present, the value is an earlier one.
 * @typedef {object} Reading
 * @property {any} [value]
 * @property {string} [unknown] Why there is no current value.
 * @property {number} [status] The HTTP status of the failure.
 */

const READ_TIMEOUT_SECONDS = 15;
const RETRIES = 20;
const RETRY_SECONDS = 3;

/** @type {Map<string, Poller>} By path: a drawing reads each path with one query. */
const pollers = new Map();
const choices = new Map();
let drawPage = () => {};

/** Leaves out the fields that have no value. */
export const filled = fields => Object.fromEntries(Object.entries(fields).filter(([, value]) => (value ?? '') !== ''));

export function withQuery(path, query = {}) {
  const pairs = Object.entries(filled(query)).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
  return pairs.length ? `${path}?${pairs.join('&')}` : path;
}

/** @returns {Promise<Reading>} */
export async function request(method, url, body = undefined, timeoutSeconds = 70) {
  const abort = new AbortController();
  const timer = setTimeout(() => abort.abort(), 1000 * timeoutSeconds);
  try {
    const content = body && {body: JSON.stringify(body), headers: {'Content-Type': 'application/json'}};
    const response = await fetch(url, {method, cache: 'no-store', signal: abort.signal, ...content});
    const text = await response.text();
    if (response.ok) return {value: JSON.parse(text)};
    return {unknown: text.startsWith('{') ? JSON.parse(text).error : text.trim(), status: response.status};
  } catch {
    return {unknown: `${location.host} does not answer`};
  } finally {
    clearTimeout(timer);
  }
}

/** Whether a request has failed although it was not refused. */
export const isOutage = answer => !answer.value && (answer.status ?? 500) >= 500;

/** Keeps one reading current, with one request at a time. */
class Poller {
  /** @type {Reading} */
  reading = {};
  url = '';
  /** The address that the reading comes from. */
  answeredURL = '';
  seconds = 0;
  isUsed = true;
  #due = 0;
  #failures = 0;
  #isBusy = false;

  expire() {
    this.#due = 0;
    this.poll();
  }

  async poll() {
    if (this.#isBusy || performance.now() < this.#due) return;
    this.#isBusy = true;
    this.#due = Infinity;
    const {url} = this;
    const answer = await request('GET', url, undefined, READ_TIMEOUT_SECONDS);
    if (!isOutage(answer)) this.answeredURL = url;
    const lacksPart = Object.values(answer.value ?? {}).some(part => part?.unknown && !part.value);
    this.#failures = isOutage(answer) || lacksPart ? this.#failures + 1 : 0;
    const pause = this.#failures && this.#failures <= RETRIES ? Math.min(this.seconds, RETRY_SECONDS) : this.seconds;
    this.reading = isOutage(answer) ? {...answer, value: this.reading.value} : answer;
    // The reading may have expired during the request.
    this.#due = Math.min(this.#due, performance.now() + 1000 * pause);
    this.#isBusy = false;
    redraw();
    if (this.isUsed) this.poll();
  }
}

/**
 * The last answer from a path. When only the query changes, such as a filter, that answer stays until the next arrives.
 * @param {string} path
 * @param {object} query
 * @param {number} seconds The pause between requests.
 * @returns {Reading}
 */
export function read(path, query = {}, seconds = 5) {
  if (!pollers.has(path)) pollers.set(path, new Poller());
  const poller = Object.assign(pollers.get(path), {seconds, isUsed: true});
  const url = withQuery(path, query);
  if (poller.url !== url) {
    poller.url = url;
    poller.expire();
  }
  return poller.reading;
}

/** Whether `read` has given the answer to its last query for this path. */
export const isCurrent = path => pollers.get(path)?.answeredURL === pollers.get(path)?.url;

/** Reads everything again now. */
export function refresh() {
  for (const poller of pollers.values()) poller.expire();
}

/** Forgets the choices, and the answers of all other paths. */
export function reset(keptPaths = []) {
  for (const path of pollers.keys()) if (!keptPaths.includes(path)) pollers.delete(path);
  choices.clear();
  redraw();
}

export const chosen = (name, standard) => choices.get(name) ?? standard;

export function choose(name, value) {
  choices.set(name, value);
  redraw();
}

export function redraw() {
  for (const poller of pollers.values()) poller.isUsed = false;
  drawPage();
  for (const [path, poller] of pollers) if (!poller.isUsed) pollers.delete(path);
}

/** @param {() => void} draw */
export function start(draw) {
  drawPage = draw;
  // A hidden tab polls only what changes quickly, so that its title still shows the cluster's health.
  setInterval(() => {
    for (const poller of pollers.values()) if (!document.hidden || poller.seconds <= 2) poller.poll();
  }, 250);
  redraw();
}
