// Consumer groups, share groups and their lag.

import { html, useEffect, useState } from '../vendor/preact.js';
import { api, now, post, useApi, useSettled } from '../lib/api.js';
import { ago, clockSeconds, counted, int, milena, parseTime, span, zoneName } from '../lib/format.js';
import { useLive } from '../lib/live.js';
import { path, route } from '../lib/router.js';
import { Chart, Spark, linePath, linear, timeAxis, valueAxis } from '../parts/charts.js';
import { Card, Command, Empty, ErrorText, FilterInput, Head, LoadState, Pager, Table } from '../parts/common.js';
import { DialogButton, DialogForm, Field, RepeatedHour, useFields } from '../parts/forms.js';

const COMPACT = new Intl.NumberFormat('en', { notation: 'compact', maximumFractionDigits: 1 });
const TARGETS = { earliest: 'The oldest record', latest: 'The end', time: 'A time', offset: 'An offset', shift: 'Forward or back by a number' };
const PREVIEW_ROWS = 200;

/** @param {Group} group */
function lagColour(group) {
  if (group.stuck_since) return 'bad';
  return group.growing_since ? 'warn' : '';
}

/** @returns {Loaded<GroupList>} */
export const useGroups = (selection) => useApi(api(['groups'], { ...selection, after: route.use().query.after }), { version: useLive('groups') });

export function GroupsPage({ name }) {
  const { filter } = route.use().query;
  const groups = useGroups({ filter });
  // The first group stays open when the order changes. A dialog for it may be open.
  const [first, setFirst] = useState(/** @type {string | undefined} */ (undefined));
  useEffect(() => {
    if (!groups.data?.rows.some((group) => group.name === first)) setFirst(groups.data?.rows[0]?.name);
  }, [groups.data]);
  const selected = name ?? first;
  return html`
    <${Head} title="Groups" text=${groups.data && summary(groups.data)}><${FilterInput} label="Filter by name or topic" /><//>
    <div class="pair wide-first">
      <${GroupTable} groups=${groups} selected=${selected}>
        <${Empty} title=${filter ? 'No group matches' : 'No groups yet'}>
          ${!filter && html`<p>A group shows up here when a consumer joins it:</p><p><code>${milena(['consume', '-g', 'readers', '-t', 'greetings'])}</code></p>`}
        <//>
      <//>
      ${selected && html`<${GroupCard} key=${selected} name=${selected} tag=${name ? 'aside' : 'section'} />`}
    </div>`;
}

/** @param {GroupList} list */
function summary({ rows, total, omitted, after }) {
  const worst = rows.find((group) => group.growing_since) ?? rows.toSorted((a, b) => (b.lag ?? -1) - (a.lag ?? -1))[0];
  const [beyond, stuck, unknown, overtaken] = ['beyond_end', 'stuck_since', 'unknown', 'deleted_unread'].map((figure) => rows.find((group) => group[figure]));
  const count = `${counted(total, 'group')}.${omitted ? ` ${int(omitted)} more are not watched.` : ''}`;
  if (beyond) return html`<b class="bad">${beyond.name} has committed beyond the end</b> of ${counted(beyond.beyond_end, 'partition')}, and can miss records. ${count}`;
  if (stuck?.stuck_since) return html`<b class="bad">${stuck.name} is stuck:</b> a partition with lag has had no commit since ${clockSeconds(stuck.stuck_since)} ${zoneName()}. ${count}`;
  if (overtaken) return html`<b class="warn">${overtaken.name} has missed ${counted(overtaken.deleted_unread, 'record')}:</b> they were deleted unread. ${count}`;
  if (!worst?.lag && unknown) return `${count} ${unknown.name} has no commit or no end offset in ${counted(unknown.unknown, 'partition')}.`;
  if (after || worst?.lag == null || rows.some((group) => group.old_since)) return count;
  if (!worst.lag) return `${count} No group lags.`;
  const lag = `${worst.unknown ? 'at least ' : ''}${counted(worst.lag, 'record')}${worst.behind_ms === null ? '' : `, ${span(worst.behind_ms)}`}`;
  if (!worst.growing_since) return `${count} ${worst.name} has the largest lag: ${lag}.`;
  return html`<b class="warn">${worst.name} falls behind:</b> ${lag}, and growing since ${clockSeconds(worst.growing_since)} ${zoneName()}. ${count}`;
}

/** What the number of a lag does not say. @param {Group | GroupPartition} of */
function lagTags(of) {
  if (of.topic_unassigned) return html`<span class="tag" title="The members read other topics now, so this lag counts in no sum.">unassigned</span> `;
  const age = 'old' in of ? of.old && 'old' : of.old_since && `old: ${ago(of.old_since)}`;
  return html`
    ${!!of.beyond_end && html`<span class="tag bad" title="The committed offset is larger than the end offset, so the group can miss records.">beyond the end</span> `}
    ${of.stuck_since && html`<span class="tag bad" title="The group has members and lag, but the committed offset does not move.">stuck</span> `}
    ${of.deleted_unread > 0 && html`<span class="tag warn">${int(of.deleted_unread)} deleted unread</span> `}
    ${age && html`<span class="tag warn" title="The brokers have not returned the latest offsets.">${age}</span> `}`;
}

/** The children are shown if there is no group. @param {{ groups: Loaded<GroupList>, selected?: string, children: unknown }} props */
export function GroupTable({ groups, selected, children }) {
  const list = groups.data;
  const { filter, after } = route.value.query;
  /** @param {Group} group */
  const row = (group) => html`
    <tr key=${group.name}>
      <td class="wraps"><a data-row href=${path(['groups', group.name], { filter, after })} aria-current=${group.name === selected || null}><b>${group.name}</b></a>${group.type === 'share' && html`<span class="muted"> share group</span>`}</td>
      <td class=${['Stable', 'Empty'].includes(group.state) ? 'muted' : 'warn'}>${group.state}</td>
      <td class="num">${int(group.members)}</td>
      <td class="num ${lagColour(group)}">${lagTags(group)}${int(group.lag)}${group.lag !== null && group.unknown + group.beyond_end > 0 && '+'}</td>
      <td class="num" title="The age of the first unread record, in the partition with the largest lag">${span(group.behind_ms)}</td>
      <td><${Spark} values=${group.lags} colour=${lagColour(group)} /></td>
    </tr>`;
  return html`
    <${Card}>
      <${LoadState} of=${groups} />
      ${list?.incomplete && html`<p class="pad warn">Groups may be missing or old: ${list.incomplete}</p>`}
      ${list?.total ? html`<${Table} label="Groups" kind="lags" columns=${['Group', 'State', '#Members', '#Lag', '#Behind', 'Last hour']}>${list.rows.map(row)}<//>` : list && !list.incomplete && !list.omitted_matches.length && children}
      ${list?.omitted_matches.map((name) => html`<p class="pad ruled muted">Not watched: <a data-row href=${path(['groups', name], { filter })}>${name}</a></p>`)}
      ${!!list?.streams_groups && html`<p class="pad ruled muted">Not shown: ${counted(list.streams_groups, 'streams group')}. <code>milena groups list</code> has the names.</p>`}
      <${Pager} list=${list} />
      <${Command} line=${milena(['groups', 'list'])} />
    <//>`;
}

function GroupCard({ name, tag }) {
  /** @type {Loaded<GroupDetail>} */
  const loaded = useApi(api(['groups', name], { after: route.use().query.partitions }), { version: useLive('groups') });
  const group = loaded.data;
  const member = ({ client_id, host }) => (host ? `${client_id} · ${host.replace(/^\//, '')}` : '–');
  /** @param {GroupPartition} row */
  const partitionRow = (row) => {
    const { topic, partition, committed, end, members, client_id, host } = row;
    return html`
      <tr key="${topic}-${partition}">
        <td class="wraps"><a data-row href=${path(['topics', topic], { partition, from: `offset:${committed ?? 0}` })}>${topic}-${partition}</a></td>
        ${[committed, end].map((number) => html`<td class="num">${int(number)}</td>`)}
        <td class="num ${row.topic_unassigned ? 'muted' : ''}">${lagTags(row)}${int(row.lag)}</td>
        <td class="mono muted wraps">${members > 1 ? counted(members, 'member') : member({ client_id, host })}</td>
      </tr>`;
  };
  return html`
    <${tag} class="card" aria-label="Group">
      <header><h2>${name}</h2>${group && html`<${DialogButton} label="Move offsets…" title="Move the offsets of ${name}"><${MoveForm} group=${group} /><//>`}</header>
      <${LoadState} of=${loaded} />
      ${group && html`
        ${group.lag !== null && lagChart(name, [...group.history, [now(), group.lag]])}
        <${Table} label="Offsets" kind="lags" columns=${['Partition', group.type === 'share' ? '#Start' : '#Committed', '#End', '#Lag', 'Member']}>
          ${group.partitions.rows.map(partitionRow)}
          ${group.partitions.total === 0 && html`<tr><td colspan="5" class="muted">No committed offsets.</td></tr>`}
        <//>
        <${Pager} list=${group.partitions} parameter="partitions" />
        ${group.members > 0 && html`
          <${Table} label="Members" kind="log ruled" columns=${['Member', 'Id', '#Partitions']}>
            ${group.member_list.map((one) => html`<tr><td class="mono">${member(one)}</td><td class="mono muted cut">${one.id}</td><td class="num">${one.partitions}</td></tr>`)}
          <//>`}`}
      <${Command} line=${milena(['groups', 'describe', `--group=${name}`])} />
    <//>`;
}

/** @param {string} name @param {Point[]} points */
function lagChart(name, points) {
  const [[start, firstLag], [end, lastLag]] = [points[0], points[points.length - 1]];
  const minutes = [4, 20].find((minutes) => end - start <= minutes * 60_000) ?? 60;
  const peak = Math.max(...points.map(([, lag]) => lag));
  const unit = 10 ** Math.floor(Math.log10(Math.max(1, peak / 4)));
  const step = unit * ([1, 2, 3, 5].find((factor) => peak <= 4 * factor * unit) ?? 10);
  const draw = (width) => {
    /** @type {Point} */
    const range = [40, width - 12];
    const [x, y] = [linear([end - minutes * 60_000, end], range), linear([0, 4 * step], [156, 12])];
    const line = linePath(points, x, y);
    return html`
      <path class="area" d="${line}V156H${x(start)}z" />
      ${valueAxis([0, 1, 2, 3, 4].map((index) => [index * step, COMPACT.format(index * step)]), y, range)}
      <path class="line" d=${line} />
      ${timeAxis(range, 174, 4, (share) => (share < 1 ? `−${minutes * (1 - share)} min` : 'now'))}`;
  };
  const label = `The lag of ${name} went from ${int(firstLag)} to ${int(lastLag)} records in ${span(end - start)}. Its peak was ${int(peak)}.`;
  return html`<${Chart} label=${label} height=${180} draw=${draw} />`;
}

function effectOf(move) {
  if (move.old === null) return 'first commit';
  return move.new === move.old ? 'none' : `${int(Math.abs(move.new - move.old))} ${move.new < move.old ? 'read again' : 'skipped'}`;
}

/** @param {{ group: GroupDetail }} props */
function MoveForm({ group: { name, topics, members } }) {
  const [{ to, time, round, number, topic, partition, confirm }, field] = useFields({ to: 'earliest', time: '', round: '0', number: '0', topic: '', partition: '', confirm: '' });
  const value = { time: parseTime(time, round), offset: parseInt(number), shift: parseInt(number) }[to];
  const move = { to: value === undefined ? to : { [to]: value }, topic: topic || null, partition: topic && partition ? Number(partition) : null };
  const wanted = Number.isNaN(value) ? null : JSON.stringify(move);
  const settled = useSettled(wanted);
  const [previews, setPreviews] = useState({});
  // The server computes the offsets again when it moves them, so the preview is renewed after each poll of the groups.
  const lastPoll = useLive('groups');
  useEffect(() => {
    if (!settled) return;
    const request = post(api(['groups', name, 'offsets'], { dry_run: true }), JSON.parse(settled));
    request.catch((error) => ({ error })).then((preview) => setPreviews((old) => ({ ...old, [settled]: preview })));
  }, [settled, lastPoll]);
  const { rows, error } = previews[wanted ?? ''] ?? {};
  const option = { time: ['--to-datetime', new Date(value || 0).toJSON()], offset: ['--to-offset', number], shift: ['--shift-by', number] }[to] ?? `--to-${to}`;
  const command = milena(['groups', 'reset', `--group=${name}`, topic ? ['-t', partition ? `${topic}:${partition}` : topic] : '--all-topics', option]);
  return html`
    <${DialogForm} action="Move" command=${command} isReady=${confirm === name && !!rows} onSubmit=${() => post(api(['groups', name, 'offsets']), { ...move, confirm })}>
      ${members > 0 && html`<p class="warn">The group has ${counted(members, 'member')}. Kafka moves offsets only after all have stopped.</p>`}
      <${Field} label="Topic" options=${Object.fromEntries([['', 'All topics of the group'], ...topics.map((topic) => [topic, topic])])} ...${field('topic')} />
      ${topic && html`<${Field} label="Partition" type="number" min="0" placeholder="All" ...${field('partition')} />`}
      <${Field} label="Move to" options=${TARGETS} ...${field('to')} />
      ${to === 'time' && html`<${Field} label="Time, ${zoneName()}" type="datetime-local" step="1" ...${field('time')} /><${RepeatedHour} time=${time} ...${field('round')} />`}
      ${(to === 'offset' || to === 'shift') && html`<${Field} label=${to === 'offset' ? 'Offset' : 'Records, negative for back'} type="number" ...${field('number')} />`}
      <${ErrorText} error=${error} />
      ${rows && html`
        <${Table} label="Preview" kind="card" columns=${['Partition', '#Current offset', '#New offset', 'Effect']}>
          ${rows.slice(0, PREVIEW_ROWS).map((row) => html`
            <tr>
              <td class="name">${row.topic}-${row.partition}</td>
              <td class="num">${int(row.old)}</td>
              <td class="num">${int(row.new)}</td>
              <td class="muted">${effectOf(row)}</td>
            </tr>`)}
          ${rows.length > PREVIEW_ROWS && html`<tr><td colspan="4" class="muted">and ${counted(rows.length - PREVIEW_ROWS, 'more partition')}</td></tr>`}
        <//>`}
      <${Field} label="Type the name of the group" ...${field('confirm')} />
    <//>`;
}
