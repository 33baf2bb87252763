// Requests to the server.

import { useEffect, useLayoutEffect, useRef, useState } from '../vendor/preact.js';
import { path } from './router.js';
import { useTicks } from './store.js';

export const POLL_MS = 10_000;

/** @type {typeof path} */
export const api = (segments, parameters) => path(['api', ...segments], parameters);

/** @param {string} url @param {RequestInit} options */
async function request(url, options) {
  const response = await fetch(url, options).catch(() => {
    throw new Error('milena ui does not answer. Is the command still running?');
  });
  if (response.ok) return response;
  const body = await response.json().catch(() => ({}));
  throw Object.assign(new Error(body.error ?? `HTTP status ${response.status}`), { status: response.status });
}

/** @param {string} url @param {AbortSignal} [signal] */
export const get = async (url, signal) => (await request(url, { signal })).json();

/** @param {string} url @param {object} body */
export async function post(url, body) {
  // A tab outlives its command, and the next `milena ui` takes the same port. If that one serves another cluster, a dialog that was opened
  // for a topic of the first cluster would delete the topic with the same name in the second (ui_46).
  const current = await get(api(['about']));
  const hasOtherId = loadedClusterId !== null && current.cluster_id !== loadedClusterId;
  if (hasOtherId || clusterOf(current) !== loadedCluster) {
    throw new Error('milena ui may serve another cluster than when this page was loaded, so nothing was changed. Reload the page.');
  }

  const headers = { 'content-type': 'application/json' };
  return (await request(url, { method: 'POST', headers, body: JSON.stringify(body) })).json();
}

/** Yields the objects of a streamed response, as many at a time as have arrived. */
export async function* getLines(url, signal) {
  const reader = (await request(url, { signal })).body?.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = '', part; (part = await reader?.read()) && !part.done; ) {
    const lines = (rest + part.value).split('\n');
    rest = lines.pop() ?? '';
    yield lines.map((line) => JSON.parse(line));
  }
}

/** @type {About} */
export const about = await get(api(['about']));
/** @param {About} about */
const clusterOf = ({ description, command_options }) => JSON.stringify([description, command_options]);
const loadedCluster = clusterOf(about);
/** Two projects can have the same description and options, for example if both use the default data directory. */
let loadedClusterId = about.cluster_id;
/** A page that was loaded before the cluster answered belongs to the first cluster that it shows. @param {string | null} id */
export const rememberClusterId = (id) => void (loadedClusterId ??= id);
const clockOffset = Math.abs(about.now - Date.now()) > 2000 ? about.now - Date.now() : 0;
/** The server's time. The browser may run on another machine. */
export const now = () => Date.now() + clockOffset;

/**
 * Loads `url`, and again in the interval `everyMs` or when `version` changes. Old data stays until there is new data.
 * @param {string | null} url
 * @param {{ everyMs?: number, version?: unknown }} [options]
 * @returns {Loaded<any>}
 */
export function useApi(url, { everyMs, version } = {}) {
  const [state, setState] = useState({});
  const [reloads, setReloads] = useState(0);
  const isLoading = useRef(false);
  const reload = () => setReloads((count) => count + 1);
  const ticks = useTicks(everyMs);
  // A slow request must not be cancelled by the next interval.
  useLayoutEffect(() => void (ticks && !isLoading.current && reload()), [ticks]);
  useLayoutEffect(() => {
    if (!url) return;
    const controller = new AbortController();
    const finish = (change) => {
      if (controller.signal.aborted) return;
      isLoading.current = false;
      setState((old) => ({ ...old, error: undefined, ...change }));
    };
    isLoading.current = true;
    get(url, controller.signal).then((data) => finish({ data, loadedAt: now() }), (error) => finish({ error }));
    return () => controller.abort();
  }, [url, reloads, version]);
  return { ...state, reload };
}

/** Returns `value` after it has stayed the same for a moment. @template T @param {T} value */
export function useSettled(value) {
  const [settled, setSettled] = useState(value);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(value), 250);
    return () => clearTimeout(timer);
  }, [value]);
  return settled;
}

/** Runs what a button starts, and keeps its result or its error. */
export function useAction() {
  const [state, setState] = useState(/** @type {{ isBusy?: boolean, result?: any, error?: Error }} */ ({}));
  /** @param {() => Promise<unknown>} work */
  const run = (work) => {
    setState({ isBusy: true });
    work().then((result) => setState({ result }), (error) => setState({ error }));
  };
  return { ...state, run };
}

/** @param {string} name @param {string} type @param {string[]} parts */
export function saveFile(name, type, parts) {
  const href = URL.createObjectURL(new Blob(parts, { type }));
  Object.assign(document.createElement('a'), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
