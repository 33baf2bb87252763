// Values that several components share.

import { useEffect, useLayoutEffect, useState } from '../vendor/preact.js';

/** @template T */
export class Store {
  #listeners = new Set();

  /** @param {T} value */
  constructor(value) {
    this.value = value;
  }

  /** @param {T} value */
  set(value) {
    this.value = value;
    this.#listeners.forEach((listener) => listener(value));
  }

  /** A hook: returns the value, and draws the component again when it changes. */
  use() {
    const [, listener] = useState(this.value);
    useLayoutEffect(() => {
      this.#listeners.add(listener);
      return () => this.#listeners.delete(listener);
    }, []);
    return this.value;
  }
}

/** A browser that blocks cookies also denies the storage. Choices then last until the next reload. */
function storage() {
  try {
    return localStorage;
  } catch {
    return null;
  }
}

/** A choice that the browser remembers for all tabs. @extends {Store<string>} */
class Preference extends Store {
  constructor(name, initial) {
    super(storage()?.getItem(name) ?? initial);
    this.name = name;
    addEventListener('storage', () => this.set(storage()?.getItem(name) ?? initial));
  }

  choose(value) {
    storage()?.setItem(this.name, value);
    this.set(value);
  }
}

export const theme = new Preference('milena-theme', 'system');
export const zone = new Preference('milena-zone', 'utc');

export const isVisible = new Store(!document.hidden);
document.addEventListener('visibilitychange', () => isVisible.set(!document.hidden));

/** Draws the component again in this interval, while the tab is visible. Returns the number of intervals so far. */
export function useTicks(intervalMs) {
  const [ticks, setTicks] = useState(0);
  useEffect(() => {
    if (!intervalMs) return;
    const timer = setInterval(() => isVisible.value && setTicks((count) => count + 1), intervalMs);
    return () => clearInterval(timer);
  }, [intervalMs]);
  return ticks;
}
