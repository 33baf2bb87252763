// The list of topics. Only the rows near the screen are loaded and drawn (ui_12).

import { html, useLayoutEffect, useMemo, useState } from '../vendor/preact.js';
import { POLL_MS, api, post, useApi, useSettled } from '../lib/api.js';
import { counted, int, milena, rate, size, span } from '../lib/format.js';
import { useClusterVersion } from '../lib/live.js';
import { adjust, go, path, route } from '../lib/router.js';
import { Spark } from '../parts/charts.js';
import { Card, Command, Empty, FilterInput, Head, LeaderMap, LoadState, Segments, Table, TopicLink } from '../parts/common.js';
import { DialogButton, DialogForm, Field, parsePairs, useFields } from '../parts/forms.js';

const ROW_PIXELS = 31;
const LOADED_ROWS = 50;
const STEP_ROWS = 8;

let lastScroll = { selection: '', top: 0 };

export function TopicsPage() {
  const { filter, problems, internal, sort } = route.use().query;
  const selection = JSON.stringify([filter, problems, internal, sort]);
  const [scrolled, setScrolled] = useState({ selection, after: 0 });
  const parameters = { filter, problems, internal, sort, limit: LOADED_ROWS, after: scrolled.selection === selection ? scrolled.after : 0 };
  const version = useClusterVersion();
  // The brokers are asked only for rows that stay on the screen. Until then the server answers from its memory.
  const measured = useApi(useSettled(api(['topics'], parameters)), { everyMs: POLL_MS, version });
  /** @type {Loaded<TopicList>} */
  const loaded = useApi(api(['topics'], { ...parameters, cached: true }), { version: `${version} ${measured.loadedAt}` });
  const list = loaded.data;
  // Back returns to the same rows. The browser restores only the position of the window.
  useLayoutEffect(() => {
    if (lastScroll.selection === selection) document.querySelector('.topic-list')?.scrollTo(0, lastScroll.top);
  }, [!list]);
  const onScroll = (event) => {
    lastScroll = { selection, top: event.target.scrollTop };
    const after = Math.max(0, Math.floor(event.target.scrollTop / ROW_PIXELS / STEP_ROWS) - 1) * STEP_ROWS;
    if (after !== parameters.after) setScrolled({ selection, after });
  };
  const sortable = (text, order, kind = 'num') => html`
    <th class=${kind}><button class="bare" aria-pressed=${sort === order} onClick=${() => adjust({ sort: sort !== order && order })}>${text}${sort === order && ' ↓'}</button></th>`;
  const columns = [sortable('Topic', 'name', ''), sortable('Partitions', 'partitions'), 'Leaders', '#Records', sortable('Size', 'size')];
  return html`
    <${Head} title="Topics" text=${list && summary(list, internal)}>
      <${FilterInput} label="Filter by name" />
      <${Segments} options=${{ '': 'All', true: `With problems ${int(list?.problems)}` }} value=${problems ?? ''} onChange=${(value) => adjust({ problems: value })} />
      <${CreateTopic} />
    <//>
    <${Card}>
      <${LoadState} of=${loaded} />
      ${list?.total === 0 && (filter || problems ? html`<${Empty} title=${filter ? 'No topic matches' : 'No topic has a problem'} />` : html`<${NoTopics} />`)}
      ${list && list.total > 0 && html`
        <${Table} key=${selection} label="Topics" kind="topic-list" columns=${[...columns, 'In, last hour', '#Rate', 'Retention', '#Largest lag']} onScroll=${onScroll}>
          ${spacer('above', list.after)}
          ${list.rows.map((topic) => html`<${TopicRow} key=${topic.name} topic=${topic} />`)}
          ${spacer('below', list.total - list.after - list.rows.length)}
        <//>`}
      <${Command} line=${milena(['topics', 'list'])} />
    <//>`;
}

/** @param {TopicList} list */
const summary = ({ total, partitions, hidden }, internal) => html`
  ${counted(total, 'topic')}, ${counted(partitions, 'partition')}.
  ${(hidden > 0 || internal) && html`
    <button class="link" onClick=${() => adjust({ internal: !internal })}>${internal ? 'Hide internal topics' : `Show ${counted(hidden, 'internal topic')}`}</button>`}`;

const spacer = (key, rows) => rows > 0 && html`<tr key=${key} class="spacer" aria-hidden="true"><td colspan="9" height=${rows * ROW_PIXELS} /></tr>`;

/** Offsets give only an upper limit for the records of a compacted topic. @param {Topic} topic */
export const atMost = (topic) => (topic.records && topic.settings?.['cleanup.policy']?.includes('compact') ? '≤ ' : '');

/** @param {Topic} topic */
function retention({ settings = {} }) {
  const [policy = '–', ms, bytes] = [settings['cleanup.policy'], Number(settings['retention.ms']), Number(settings['retention.bytes'])];
  if (!policy.includes('delete')) return policy;
  const limits = [ms >= 0 && ms < 1e15 && span(ms), bytes >= 0 && size(bytes)].filter(Boolean).join(' or ');
  return limits ? `${policy}, ${limits}` : policy.replace('delete', 'for ever');
}

/** While the list scrolls, most rows stay the same and are not drawn again. */
const TopicRow = ({ topic }) => useMemo(() => topicRow(topic), [JSON.stringify(topic)]);

/** @param {Topic} topic */
const topicRow = (topic) => html`
  <tr>
    <td class="name"><${TopicLink} name=${topic.name} /></td>
    <td class="num">${int(topic.partitions)}</td>
    <td class="spaced"><${LeaderMap} topic=${topic} squares=${12} /></td>
    <td class="num">${atMost(topic)}${int(topic.records)}</td>
    <td class="num">${size(topic.size)}</td>
    <td>${topic.rates?.some(Boolean) && html`<${Spark} values=${topic.rates} />`}</td>
    <td class="num">${rate(topic.rate)}</td>
    <td class="muted">${retention(topic)}</td>
    <td class="num">${int(topic.largest_lag)}</td>
  </tr>`;

export const NoTopics = () => html`
  <${Empty} title="No topics yet">
    <p>Produce a few records, and they show up here:</p>
    <p><code>echo hello | ${milena(['produce', '-t', 'greetings'])}</code></p>
    <${CreateTopic} />
  <//>`;

const CreateTopic = () => html`<${DialogButton} label="Create topic" kind="primary"><${TopicForm} /><//>`;

function TopicForm() {
  const [{ name, partitions, replicas, settings }, field] = useFields({ name: '', partitions: '', replicas: '', settings: '' });
  const pairs = parsePairs(settings).map(([key, value]) => [key, value ?? '']);
  const create = async () => {
    await post(api(['topics']), { name, partitions: Number(partitions) || null, replicas: Number(replicas) || null, settings: Object.fromEntries(pairs) });
    go(path(['topics', name]));
  };
  const options = [!!partitions && ['-p', partitions], !!replicas && ['-r', replicas], ...pairs.map((pair) => ['-c', pair.join('=')])];
  return html`
    <${DialogForm} action="Create" onSubmit=${create} command=${milena(['topics', 'create', '-t', name, ...options])}>
      <${Field} label="Name" required ...${field('name')} />
      <${Field} label="Partitions" type="number" min="1" placeholder="The broker's default" ...${field('partitions')} />
      <${Field} label="Replicas" type="number" min="1" placeholder="The broker's default" ...${field('replicas')} />
      <${Field} label="Settings" hint="name = value, one a line" class="mono" rows="3" ...${field('settings')} />
    <//>`;
}
