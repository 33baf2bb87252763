// The keyboard (ui_22). Pages take part through attributes: data-row, data-search and data-close.

import { Store } from './store.js';

export const KEYS = [
  ['/', 'Search this page, or go to a topic or group'],
  ['g', 'Go to a topic or group'],
  ['j', 'Next row'],
  ['k', 'Previous row'],
  ['Enter', 'Open the row'],
  ['Esc', 'Leave the field, or close'],
  ['?', 'This list'],
];

export const showsKeys = new Store(false);

/** @returns {HTMLElement[]} */
const all = (selector) => [...document.querySelectorAll(selector)];

function focusRow(step) {
  const rows = all('main [data-row]');
  const isInPanel = document.activeElement?.matches('aside :not([data-row])');
  const current = rows.findIndex((row) => (isInPanel ? row.hasAttribute('aria-current') : row === document.activeElement));
  rows[Math.max(0, current + step)]?.focus();
}

const ACTIONS = {
  '/': () => all('[data-search]').at(-1)?.focus(),
  g: () => all('[data-search]')[0]?.focus(),
  j: () => focusRow(1),
  k: () => focusRow(-1),
  Escape: () => all('[data-close]')[0]?.click(),
  '?': () => showsKeys.set(true),
};

export function handleKey(event) {
  if (event.ctrlKey || event.metaKey || event.altKey || all('dialog[open]').length > 0) return;
  const isTyping = event.target.matches('input, textarea, select');
  const action = isTyping ? event.key === 'Escape' && (() => event.target.blur()) : ACTIONS[event.key];
  if (!action) return;
  event.preventDefault();
  action();
}
