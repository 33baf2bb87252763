// The live events. A tab has one stream, and a hidden tab none: a browser allows six connections to a host (ui_21).

import { useLayoutEffect, useRef, useState } from '../vendor/preact.js';
import { about, api, get, rememberClusterId } from './api.js';
import { Store, isVisible } from './store.js';

export const CHART_MS = 60_000;
/** The event `cluster` comes at least every 30 s. A dead link or a frozen server closes no connection. */
const SILENCE_TIMEOUT_MS = 60_000;
const NAMES = ['cluster', 'usage', 'doctor', 'groups', 'fault', 'waits', 'clients', 'incident'];

/** @type {Record<string, Store<any>>} */
const latest = Object.fromEntries(NAMES.map((name) => [name, new Store(undefined)]));

/** @template {keyof LiveEvents} Name @param {Name} name @returns {LiveEvents[Name] | undefined} */
export const useLive = (name) => latest[name].use();

/** Returns a value that changes with the brokers, the topics and their leaders. */
export function useClusterVersion() {
  const cluster = useLive('cluster');
  return `${cluster?.changes[0]} ${cluster?.health?.reasons} ${!cluster?.outage}`;
}

/** @param {MessageEvent<string>} event */
function receive({ type, data }) {
  const [store, event] = [latest[type], JSON.parse(data)];
  if (type === 'cluster') rememberClusterId(event.id);
  store.set(type === 'waits' ? [...store.value.filter((old) => old.at > event.at - CHART_MS), event] : event);
}

/** Whether the server refuses the cookie. Each start of the command makes a new token. */
export const lacksToken = new Store(false);

/** Keeps the stream open. Returns false while the server does not answer. @param {string} want */
export function useLiveStream(want) {
  const [isConnected, setConnected] = useState(true);
  const [attempt, setAttempt] = useState(0);
  const hasBroken = useRef(false);
  const isWanted = isVisible.use();
  useLayoutEffect(() => {
    if (!isWanted) return;
    const source = new EventSource(api(['live'], { want }));
    let timer, silenceTimer;
    const restartSilenceTimer = () => {
      clearTimeout(silenceTimer);
      silenceTimer = setTimeout(() => {
        hasBroken.current = true;
        setConnected(false);
        setAttempt(attempt + 1);
      }, SILENCE_TIMEOUT_MS);
    };
    restartSilenceTimer();
    source.addEventListener('cluster', restartSilenceTimer);
    NAMES.forEach((name) => source.addEventListener(name, receive));
    source.addEventListener('reset', () => {
      latest.waits.set([]);
      // A restarted command has no play, so it sends no event that replaces the old one.
      latest.incident.set(undefined);
    });
    source.onopen = async () => {
      // The command may have been restarted with other options.
      if (hasBroken.current) Object.assign(about, await get(api(['about'])).catch(() => ({})));
      hasBroken.current = source.readyState !== EventSource.OPEN && hasBroken.current;
      setConnected(!hasBroken.current);
    };
    source.onerror = () => {
      hasBroken.current = true;
      setConnected(false);
      // The browser connects again after a break, but not after an error status.
      if (source.readyState !== EventSource.CLOSED) return lacksToken.set(false);
      timer = setTimeout(() => setAttempt(attempt + 1), 3000);
      get(api(['about'])).catch((error) => error).then(({ status }) => lacksToken.set(status === 401));
    };
    return () => {
      [timer, silenceTimer].forEach(clearTimeout);
      source.close();
    };
  }, [want, isWanted, attempt]);
  return isConnected;
}
