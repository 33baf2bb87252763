// What all pages have: the bar at the top, and the notice that no broker answers.

import { html, useState } from '../vendor/preact.js';
import { about, api, get, now, useAction, useApi } from '../lib/api.js';
import { ago, span, zoneName } from '../lib/format.js';
import { KEYS, showsKeys } from '../lib/keys.js';
import { lacksToken, useLive } from '../lib/live.js';
import { go, path } from '../lib/router.js';
import { theme, useTicks, zone } from '../lib/store.js';
import { Table } from './common.js';
import { Dialog } from './forms.js';

const PAGES = { '': 'Cluster', topics: 'Topics', groups: 'Groups', ...(about.fault_options && { faults: 'Faults' }), incident: 'Incident' };

function toggleTheme() {
  const isDark = theme.value === 'system' ? matchMedia('(prefers-color-scheme: dark)').matches : theme.value === 'dark';
  theme.choose(isDark ? 'light' : 'dark');
}

export function TopBar({ page, isConnected }) {
  const isLive = !useLive('cluster')?.outage && isConnected;
  return html`
    <header class="top">
      <a class="logo" href="./">
        <svg width="16" height="16" aria-hidden="true">
          <rect width="4" height="16" rx="1.5" />
          <rect x="6.5" y=".5" width="3" height="15" rx="1.5" fill="none" stroke="currentColor" stroke-dasharray="2 1.6" />
          <rect x="12" width="4" height="16" rx="1.5" />
        </svg>
        milena
      </a>
      <nav aria-label="Pages">
        ${Object.entries(PAGES).map(([name, text]) => html`<a href=${path([name])} aria-current=${name === page ? 'page' : null}>${text}</a>`)}
      </nav>
      <span class="grow" />
      <${GoTo} />
      <span class="row muted"><span class="dot ${isLive ? 'ok' : 'bad'}" />${isLive ? 'Live' : 'Not live'}</span>
      <button class="bare" title="Times in UTC or in your own zone" onClick=${() => zone.choose(zone.value === 'utc' ? 'local' : 'utc')}>${zoneName()}</button>
      <button class="bare" aria-label="Dark or light" onClick=${toggleTheme}>◐</button>
    </header>
    ${showsKeys.use() && html`
      <${Dialog} title="Keys" onClose=${() => showsKeys.set(false)}>
        <${Table} label="Keys">${KEYS.map(([key, text]) => html`<tr><td><kbd>${key}</kbd></td><td class="fill">${text}</td></tr>`)}<//>
      <//>`}`;
}

const KINDS = ['topic', 'group'];

function GoTo() {
  const [filter, setFilter] = useState('');
  const urls = KINDS.map((kind) => api([`${kind}s`], { filter, limit: 6, cached: true }));
  const rank = (lists) => {
    const all = lists.flatMap((list, index) => (list?.rows ?? []).map(({ name }) => ({ name, kind: KINDS[index] })));
    return all.sort((a, b) => Number(b.name === filter) - Number(a.name === filter));
  };
  const found = rank(urls.map((url) => useApi(filter && url).data));
  const matches = found.map(({ name, kind }) => html`
    <tr><td class="cut"><a data-row href=${path([`${kind}s`, name])}>${name}</a></td><td class="muted">${kind}</td></tr>`);
  const moveFocus = (event) => {
    const [step, stops] = [{ ArrowDown: 1, ArrowUp: -1 }[event.key], [...event.currentTarget.querySelectorAll('input, a')]];
    if (!step) return;
    event.preventDefault();
    stops[stops.indexOf(event.target) + step]?.focus();
  };
  // The shown matches may be those of an earlier text.
  const openFirst = async (event) => {
    event.preventDefault();
    const [first] = filter ? rank(await Promise.all(urls.map((url) => get(url).catch(() => null)))) : [];
    if (!first) return;
    setFilter('');
    event.target.querySelector('input').blur();
    go(path([`${first.kind}s`, first.name]));
  };
  const label = 'Go to a topic or group';
  return html`
    <form class="goto" onSubmit=${openFirst} onKeyDown=${moveFocus}>
      <input data-search placeholder=${label} aria-label=${label} value=${filter} onInput=${(event) => setFilter(event.target.value)} />
      <kbd>/</kbd>
      ${filter && html`
        <div class="card" onClick=${() => setFilter('')}>
          <${Table} label="Matches" tabindex="-1">${matches.length ? matches : html`<tr><td class="muted">No match.</td></tr>`}<//>
        </div>`}
    </form>`;
}

export function OutageNotice({ isConnected }) {
  const { outage, updated_at } = useLive('cluster') ?? {};
  const retry = useAction();
  const isRefused = lacksToken.use();
  useTicks(outage || !isConnected ? 1000 : 0);
  const age = updated_at && html`<span class="tag warn">The data below is from ${ago(updated_at)}</span>`;
  if (!isConnected) {
    return html`
      <section class="card stack outage">
        <h2 class="bad" role="alert">milena ui ${isRefused ? 'has a new token' : 'does not answer'}</h2>
        <p class="muted">${isRefused ? 'Open the link that the command has printed.' : 'Is the command still running?'} The page goes on by itself. ${age}</p>
      </section>`;
  }
  if (!outage) return null;
  const remaining = outage.next_try_at - now();
  return html`
    <section class="card stack outage">
      <h2 class="bad" role="alert">No broker answers</h2>
      <p class="muted">Tried ${new Intl.ListFormat('en').format(Object.keys(outage.attempts))} for ${span(now() - outage.since)}:</p>
      <div>${Object.values(outage.attempts).map((why) => html`<p class="mono">${why}</p>`)}</div>
      <p class="muted">${remaining > 500 && !retry.isBusy ? html`Next try in <b>${span(remaining)}</b>.` : 'Trying now.'} The page goes on by itself.</p>
      <div class="row"><button onClick=${() => retry.run(() => get(api(['cluster'], { refresh: true })))}>Try now</button>${age}</div>
    </section>`;
}
