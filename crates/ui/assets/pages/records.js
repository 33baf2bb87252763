// The list of a topic's records.

import { html, useLayoutEffect, useMemo, useRef, useState } from '../vendor/preact.js';
import { about, api, getLines, saveFile, useAction } from '../lib/api.js';
import { ago, clock, clockSeconds, counted, int, milena, readerOptions, size, wait, zoneName } from '../lib/format.js';
import { useClusterVersion } from '../lib/live.js';
import { adjust, go, route, view } from '../lib/router.js';
import { isVisible } from '../lib/store.js';
import { inlinePart } from '../lib/values.js';
import { Card, Command, CopyButton, Empty, ErrorText, LoadState, Skeleton, Table } from '../parts/common.js';
import { Dialog, DialogForm, Field, useFields } from '../parts/forms.js';
import { ProducePanel } from './produce.js';
import { RecordPanel, completeRecord } from './record.js';
import { Histogram, SeekBar } from './seek.js';

const FOLLOWED_ROWS = 200;
const STOP_REASONS = {
  end: 'there are no more',
  limit: 'the page is full',
  time: 'stopped after 10 s to spare the brokers',
  registry: 'stopped at a record whose schema is needed',
  silent: 'stopped after 10 s without a response',
  bytes: 'stopped at the limit of bytes to spare the brokers',
};

/** @typedef {{ rows: KafkaRecord[], isRunning: boolean, progress?: Progress, error?: Error }} Reading */

/** The rows after the last reported place come again after a pause. @param {KafkaRecord[]} old @param {KafkaRecord[]} rows */
function withNewest(old, rows) {
  const idOf = ({ partition, offset }) => `${partition}:${offset}`;
  const ids = new Set(rows.map(idOf));
  return [...rows.toReversed(), ...old.filter((row) => !ids.has(idOf(row)))].slice(0, FOLLOWED_ROWS);
}

/** Reads the lines of `url`. Closing the request stops the server's fetches. */
function useReading(url, isFollowing) {
  const [reading, setReading] = useState(/** @type {Reading} */ ({ rows: [], isRunning: true }));
  const [restarts, setRestarts] = useState(0);
  const controller = useRef(new AbortController());
  // After a pause, following continues at the last place that the server has reported.
  const resumed = useMemo(() => ({ next: '', read: 0 }), [url]);
  const isPaused = !isVisible.use() && isFollowing;
  useLayoutEffect(() => setReading({ rows: [], isRunning: true }), [url, isFollowing || restarts]);
  useLayoutEffect(() => {
    if (isPaused) return;
    const { signal } = (controller.current = new AbortController());
    const update = (change) => signal.aborted || setReading((old) => ({ ...old, ...change(old) }));
    const read = async () => {
      update(() => ({ isRunning: true, error: undefined }));
      const { next, read: readBefore } = resumed;
      for await (const lines of getLines(next ? `${url}&resume=${next}` : url, signal)) {
        const rows = lines.filter((line) => 'offset' in line);
        const progress = lines.map((line) => line.progress ?? line.end).findLast(Boolean);
        if (isFollowing && progress) progress.read += readBefore;
        if (isFollowing && progress?.next) Object.assign(resumed, progress);
        const join = (old) => (isFollowing ? withNewest(old, rows) : [...old, ...rows]);
        update((old) => ({ rows: rows.length ? join(old.rows) : old.rows, progress: progress ?? old.progress }));
        if (lines.at(-1)?.error) throw new Error(lines.at(-1).error);
      }
    };
    read().catch((error) => error).then((error) => update(() => ({ isRunning: false, error })));
    return () => controller.current.abort();
  }, [url, restarts, isPaused]);
  const stop = () => {
    controller.current.abort();
    setReading((old) => ({ ...old, isRunning: false }));
  };
  return { ...reading, stop, restarts, restart: () => setRestarts(restarts + 1) };
}

/** @param {{ topic: Topic, schemas: Loaded<SubjectList>, onChange(): void }} props */
export function RecordsTab({ topic, schemas, onChange }) {
  const { from = 'newest', partition, committed, q, case: matchesCase, cols, at, produce } = route.use().query;
  const isFollowing = from === 'follow';
  const reading = useReading(api(['topics', topic.name, 'records'], { from, partition, committed, q, case: matchesCase, cols }), isFollowing);
  const { rows, progress } = reading;
  const download = useAction();
  const subjects = useMemo(() => schemas.data?.rows ?? [], [schemas.data]);
  const retry = () => {
    schemas.reload();
    reading.restart();
  };
  useLayoutEffect(() => void ((reading.error || progress?.unavailable) && reading.restart()), [useClusterVersion()]);
  // "Newest" changes with time, so a link names the offsets.
  const link = new URL(view({ from: progress?.start ?? from }), document.baseURI).href;
  const onProduced = () => {
    onChange();
    if (from === 'newest') reading.restart();
  };
  return html`
    <${Card}>
      <${SeekBar} topic=${topic} onRepeat=${reading.restart} />
      <${Histogram} topic=${topic} rows=${rows} version=${reading.restarts}>${isFollowing ? followStatus(reading) : scanStatus(reading)}<//>
      ${q && !isFollowing && !['end', 'limit'].includes(progress?.reason ?? '') && html`<progress aria-label="Searched" max=${progress?.total || 1} value=${progress?.read ?? 0} />`}
    <//>
    <div class="pair with-aside">
      <${Card} aria-busy=${reading.isRunning && !isFollowing}>
        ${reading.error && html`<${LoadState} of=${{ error: reading.error, reload: reading.restart }} />`}
        ${schemaNotice(reading, isFollowing, retry)}
        <${ErrorText} kind="pad" error=${download.error} />
        ${rows.length === 0 ? !reading.error && noRows(reading) : html`
          <${RecordTable} rows=${rows} subjects=${subjects} />
          <div class="row pad ruled">
            <span class="muted grow">${counted(rows.length, 'record')} ${!reading.isRunning && moreLink(progress)}</span>
            <${CopyButton} label="Link" text=${link} />
            <button title="As JSON lines, for milena produce --json" disabled=${download.isBusy} onClick=${() => download.run(() => saveRows(rows))}>Download</button>
          </div>`}
        <${Command} line=${consumeCommand(topic.name, rows)} />
      <//>
      ${produce
        ? html`<${ProducePanel} key=${produce} topic=${topic} at=${produce === 'again' && at} onProduced=${onProduced} />`
        : at && html`<${RecordPanel} key=${at} topic=${topic.name} at=${at} link=${link} subjects=${subjects} />`}
    </div>`;
}

const isBackward = () => /^(newest|before)/.test(route.value.query.from ?? 'newest');

/** @param {Progress} [progress] */
function moreLink(progress) {
  const texts = route.value.query.q ? ['Search further', 'Search further back'] : ['Newer records', 'Older records'];
  const more = () => {
    go(view({ from: progress?.next, at: null }));
    // This button disappears while the next page loads. The status stays, and gets the next such button (ui_22).
    /** @type {HTMLElement | null} */ (document.querySelector('[data-status]'))?.focus();
    scrollTo(0, 0);
  };
  return progress?.next && html`<button class="link" onClick=${more}>${texts[Number(isBackward())]}</button>`;
}

/** @param {string} text @param {number} count @param {number[]} named */
function partitionsTag(text, count = 0, named = []) {
  const more = count > named.length ? ` and ${int(count - named.length)} more` : '';
  return count > 0 && html` <span class="tag bad">${text} partition ${named.join(', ')}${more}</span>`;
}

/** @param {ReturnType<typeof useReading>} reading */
function scanStatus({ progress, isRunning, error, stop }) {
  const button = isRunning ? html`<button class="link" onClick=${stop}>Stop</button>` : moreLink(progress);
  if (!progress) return isRunning ? html`Asking the brokers ${button}` : '';
  const isSearch = !!route.value.query.q;
  // Blocks are read ahead. The records after a full page are searched again for the next one.
  const count = isSearch && progress.reason === 'limit' ? Math.min(progress.read, progress.total - progress.remaining) : progress.read;
  const reached = progress.reached !== null && `, ${isBackward() ? 'back' : 'up'} to ${clockSeconds(progress.reached)}`;
  const reason = STOP_REASONS[progress.reason ?? ''] ?? (error ? 'failed' : 'stopped by you');
  const facts = [isSearch && `${int(progress.found)} found`, wait(progress.elapsed_ms), !isRunning && reason].filter(Boolean).join(' · ');
  return html`
    ${isSearch ? 'Searched' : 'Read'} <b>${int(count)}</b> of ${counted(progress.total, 'record')}${reached} · ${facts}
    ${partitionsTag('no leader answers for', progress.unavailable, progress.first_unavailable)}
    ${partitionsTag('the leader sends no records of', progress.silent, progress.first_silent)} ${button}`;
}

/** @param {ReturnType<typeof useReading>} reading */
function followStatus({ progress, isRunning, stop, restart }) {
  if (!isRunning) return html`Paused <button class="link" onClick=${restart}>Follow again</button>`;
  if (!progress) return 'Asking the brokers';
  return html`
    Following while this tab is visible: <b>${int(progress.read)}</b> read, the last ${FOLLOWED_ROWS} rows are kept
    ${progress.sampled && html` <span class="tag warn">sampled: the topic is too fast to show all</span>`} <button class="link" onClick=${stop}>Pause</button>`;
}

/** Says which records were not read with their schema, and why. @param {Reading} reading @param {boolean} isFollowing @param {() => void} retry */
function schemaNotice({ progress }, isFollowing, retry) {
  const { registry_error, undecoded, reason } = progress ?? {};
  const isSearch = !!route.value.query.q;
  if (registry_error) {
    const effect = reason === 'registry' ? 'The search has stopped, and has skipped no record.' : isSearch && isFollowing ? 'The search waits for it.' : 'Records are shown as raw bytes.';
    return html`
      <div class="row pad trouble" role="alert">
        <p class="grow"><b>The schema registry is not available.</b> ${effect} <span class="muted">${registry_error}</span></p>
        ${!isFollowing && html`<button onClick=${retry}>Try again</button>`}
      </div>`;
  }
  const searched = isSearch && ` Only ${undecoded === 1 ? 'its' : 'their'} raw bytes were searched.`;
  if (!undecoded || (about.schema_registry && !isSearch)) return null;
  if (about.schema_registry) return html`<p class="pad trouble">${counted(undecoded, 'record')} could not be decoded.${searched}</p>`;
  return html`<p class="pad trouble">${counted(undecoded, 'record')} may have a schema.${searched} Start with <code>--schema-registry URL</code> to decode such records.</p>`;
}

/** @param {Reading} reading */
function noRows({ progress, isRunning }) {
  const { from = 'newest', q, case: matchesCase, partition, committed } = route.value.query;
  if (from === 'follow') return html`<${Empty} title="Waiting for new records" />`;
  if (isRunning) return html`<${Skeleton} />`;
  if (progress?.reason !== 'end' || progress.unavailable) return html`<${Empty} title="Nothing found so far">${moreLink(progress)}<//>`;
  if (q && progress.undecoded) return html`<${Empty} title="Nothing found, but not all records were decoded" />`;
  if (q && progress.read) return html`<${Empty} title="No record matches"><p>All terms must match.${matchesCase && ' Upper and lower case differ.'}</p><//>`;
  if (committed) return html`<${Empty} title="No committed records here" />`;
  return html`<${Empty} title=${from.includes(':') ? 'No records from here on' : `This ${partition ? 'partition' : 'topic'} is empty`} />`;
}

/** @param {{ rows: KafkaRecord[], subjects: Subject[] }} props */
function RecordTable({ rows, subjects }) {
  const { cols = '' } = route.value.query;
  const [isChoosing, setChoosing] = useState(false);
  const fields = cols ? cols.split(',') : [];
  const value = html`<th class="keep">Value <button class="link" onClick=${() => setChoosing(true)}>Columns</button></th>`;
  return html`
    <${Table} label="Records" kind="stacks" columns=${[html`<th class="keep">Time, ${zoneName()}</th>`, '#Partition', '#Offset', 'Key', ...fields, value, '#Size']}>
      ${rows.map((record) => html`<${RecordRow} key="${record.partition}:${record.offset}" record=${record} fields=${fields} subjects=${subjects} />`)}
    <//>
    ${isChoosing && html`<${Dialog} title="Columns" onClose=${() => setChoosing(false)}><${ColumnsForm} cols=${cols} /><//>`}`;
}

/** @param {{ record: KafkaRecord, fields: string[], subjects: Subject[] }} props */
function RecordRow({ record, fields, subjects }) {
  const { at, q = '' } = route.value.query;
  const id = `${record.partition}:${record.offset}`;
  const [key, value] = useMemo(() => [inlinePart(record, 'key', subjects), inlinePart(record, 'payload', subjects)], [record, subjects]);
  const cell = (field, index) => {
    const text = record.cols?.[index]?.replace(/^"|"$/g, '');
    const isSearched = text && q.split(' ').some((term) => term.split(/[:<>=]/)[0] === field);
    return html`<td class="name ${field.startsWith('header.') ? 'wide' : ''}" title=${text}>${isSearched ? html`<mark>${text}</mark>` : text}</td>`;
  };
  return html`
    <tr>
      <td class="mono"><a data-row href=${view({ at: id, produce: null })} title=${ago(record.ts)} aria-current=${at === id || null}>${clock(record.ts)}</a></td>
      <td class="num" data-label="partition">${record.partition}</td>
      <td class="num" data-label="at">${record.offset}</td>
      <td class="mono name">${key}</td>
      ${fields.map(cell)}
      <td class="mono cut">${value}</td>
      <td class="num muted wide-only">${size(record.payload_len)}</td>
    </tr>`;
}

function ColumnsForm({ cols }) {
  const [values, field] = useFields({ cols });
  const apply = () => adjust({ cols: values.cols.split(',').map((name) => name.trim()).filter(Boolean).slice(0, 12).join(',') });
  return html`
    <${DialogForm} action="Show" onSubmit=${apply}>
      <${Field} label="JSON fields and headers" hint="up to 12, with commas" class="mono" placeholder="mag, customer.id, key.id, header.trace-id" ...${field('cols')} />
    <//>`;
}

/** Saves whole records in the order of their logs, so that producing the file keeps that order. @param {KafkaRecord[]} rows */
async function saveRows(rows) {
  const lines = [];
  for (const row of rows.toSorted((a, b) => a.partition - b.partition || a.offset - b.offset)) {
    const { payload_len, cols, key_schema, payload_schema, ...record } = await completeRecord(row);
    lines.push(`${JSON.stringify(record)}\n`);
  }
  saveFile(`${rows[0].topic}.jsonl`, 'application/x-ndjson', lines);
}

/** @param {string} topic @param {KafkaRecord[]} rows */
function consumeCommand(topic, rows) {
  const { from = 'newest', partition, committed, q } = route.value.query;
  const [kind, number] = from.split(':');
  const starts = { follow: 'end', oldest: 'beginning', time: `@${number}`, offset: number };
  const start = starts[kind] ?? (rows.length ? `@${Math.min(...rows.map((row) => row.ts))}` : 'beginning');
  const isolation = !!committed && ['-X', 'isolation.level=read_committed'];
  const line = milena(['consume', '-t', topic, !!partition && ['-p', partition], '-o', start, from !== 'follow' && '-e', '-J', isolation], readerOptions());
  return q ? `${line}  # without the search` : line;
}
