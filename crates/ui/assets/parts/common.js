// The small parts of all pages.

import { html, useEffect, useState } from '../vendor/preact.js';
import { about } from '../lib/api.js';
import { ago, counted, int } from '../lib/format.js';
import { adjust, path, route, view } from '../lib/router.js';

/** The class with a broker's colour. @param {number} id */
export const colourOf = (id) => `b${((id + 4) % 5) + 1}`;

export const BrokerName = ({ id }) => html`<span><span class="dot ${colourOf(id)}" /> ${id}</span>`;

export const Head = ({ title, text, children }) => html`<div class="head"><div><h1>${title}</h1><p>${text}</p></div>${children}</div>`;

export const Card = ({ title, note, children, ...rest }) => html`
  <section class="card" ...${rest}>${title && html`<header><h2>${title}</h2>${note}</header>`}${children}</section>`;

export const Empty = ({ title, children }) => html`<div class="empty"><h2>${title}</h2>${children}</div>`;

/** A column whose name starts with `#` has numbers. A column that is no string is its own `th`. */
export function Table({ label, columns, kind = '', children, ...rest }) {
  const head = (name) => (typeof name === 'string' ? html`<th class=${name[0] === '#' ? 'num' : ''}>${name.replace(/^#/, '')}</th>` : name);
  return html`
    <div class="scroll ${kind}" tabindex="0" role="group" aria-label=${label} ...${rest}>
      <table>${columns && html`<thead><tr>${columns.map(head)}</tr></thead>`}<tbody>${children}</tbody></table>
    </div>`;
}

/** @param {{ label: string, events: [string, unknown][] }} props */
export const EventLog = ({ label, events }) => html`
  <${Table} label=${label} kind="log">
    ${events.map(([time, text]) => html`<tr><td class="mono muted">${time}</td><td class="fill wraps">${text}</td></tr>`)}
    ${events.length === 0 && html`<tr><td class="muted">Nothing yet.</td></tr>`}
  <//>`;

/** A name at the start, such as `orders-0:`, keeps its case. @param {{ error?: { message: string }, kind?: string }} props */
export const ErrorText = ({ error, kind = '' }) =>
  error ? html`<p class="bad ${kind}" role="alert">${error.message.replace(/^(?!milena)[a-z](?=[a-z]* )/, (first) => first.toUpperCase())}</p>` : null;

export const Skeleton = () => html`<div class="skeleton" role="status" aria-label="Loading"><i /><i /><i /><i /></div>`;

/** Shows that data is loading, or why it is missing or old. @param {{ of: Loaded<unknown> }} props */
export function LoadState({ of: { data, error, loadedAt, reload } }) {
  if (!error) return data ? null : html`<${Skeleton} />`;
  return html`
    <div class="row pad">
      <${ErrorText} error=${error} />
      ${loadedAt && html`<span class="tag warn">Data from ${ago(loadedAt)}</span>`}
      <button onClick=${reload}>Try again</button>
    </div>`;
}

/** `text` can be a function that returns the text later. */
export function CopyButton({ text, label = 'Copy' }) {
  const [outcome, setOutcome] = useState('');
  useEffect(() => {
    const timer = setTimeout(() => setOutcome(''), 1500);
    return () => clearTimeout(timer);
  }, [outcome]);
  const copy = async () => {
    const copied = typeof text === 'function' ? await text() : text;
    // Browsers give no clipboard to a page from another machine without HTTPS.
    if (!navigator.clipboard) return void prompt('Copy this text:', copied);
    await navigator.clipboard.writeText(copied);
    setOutcome('Copied');
  };
  return html`<button type="button" class="bare" onClick=${() => copy().catch(() => setOutcome('Failed'))}>${outcome || label}</button>`;
}

/** The same question from a shell. */
export const Command = ({ line }) => html`
  <div class="command"><span class="mono" aria-hidden="true">$</span><code>${line.slice(0, 400)}</code><${CopyButton} text=${line} /></div>`;

/** A button that changes the cluster. If it cannot, it says why (ui_30). */
export const WriteButton = ({ children, ...rest }) => html`
  <button type="button" data-writes ...${rest} ...${about.writable ? {} : { disabled: true, title: 'The cluster is read-only. Start with --allow-writes.' }}>
    ${children}
  </button>`;

/** @param {{ options: Record<string, string>, value: string, onChange(value: string): void }} props */
export const Segments = ({ options, value, onChange }) => html`
  <span class="segments">
    ${Object.entries(options).map(([key, text]) => html`<button type="button" aria-pressed=${key === value} onClick=${() => onChange(key)}>${text}</button>`)}
  </span>`;

/** The field for the parameter `filter` of a list. */
export const FilterInput = ({ label }) => html`
  <input type="search" data-search placeholder=${label} aria-label=${label} value=${route.use().query.filter ?? ''}
    onInput=${(event) => adjust({ filter: event.target.value, after: null })} />`;

/** @param {{ list?: List<unknown>, parameter?: string }} props */
export function Pager({ list, parameter = 'after' }) {
  if (!list || (!list.after && !list.next)) return null;
  return html`
    <div class="row pad ruled">
      <span class="muted grow">${list.rows.length ? `${int(list.after + 1)} to ${int(list.after + list.rows.length)}` : 'None'} of ${int(list.total)}</span>
      ${list.after > 0 && html`<a class="button" href=${view({ [parameter]: Math.max(0, Math.min(list.after, list.total) - 50) || null })}>Previous</a>`}
      ${list.next && html`<a class="button" href=${view({ [parameter]: list.next })}>Next</a>`}
    </div>`;
}

export const TopicLink = ({ name }) => html`<a data-row href=${path(['topics', name])} title=${name}><b>${name}</b></a>`;

/** @param {{ topic: Topic }} props */
export function ProblemTag({ topic }) {
  if (topic.leaderless) return html`<span class="tag bad">${int(topic.leaderless)} without leader</span>`;
  return topic.under_replicated ? html`<span class="tag warn">${int(topic.under_replicated)} under-replicated</span>` : null;
}

/** A square for each of the first partitions. @param {{ topic: Topic, squares: number }} props */
export function LeaderMap({ topic, squares }) {
  const map = topic.map.slice(0, squares);
  const label = `${counted(topic.partitions, 'partition')}, led by ${map.map(([leader]) => leader ?? 'none').join(', ')}`;
  return html`
    <span class="map" role="img" aria-label=${label} title=${label}>
      ${map.map(([leader, severity]) => html`<i class="${colourOf(leader ?? 1)} severity-${severity}" />`)}
    </span>
    ${topic.partitions > map.length && html`<span class="muted small">+${int(topic.partitions - map.length)}</span>`}
    <${ProblemTag} topic=${topic} />`;
}
