// The form that produces one record. Fields that the user does not touch keep their bytes.

import { html, useEffect, useLayoutEffect, useState } from '../vendor/preact.js';
import { about, api, get, post, useAction, useApi } from '../lib/api.js';
import { milena, quote, readerOptions, size, wait } from '../lib/format.js';
import { view } from '../lib/router.js';
import { FORMATS, bytesOf, indentedJson, jsonTokens, kindOf, subjectOf } from '../lib/values.js';
import { Command, ErrorText, LoadState, WriteButton } from '../parts/common.js';
import { Field, parsePairs } from '../parts/forms.js';
import { Panel } from './record.js';
import { PartitionInput } from './seek.js';

/** The default of max.request.size. */
const MAX_BYTES = 1024 * 1024;
const BASE64 = 'base64:';
/** @type {Part[]} */
const PARTS = ['key', 'payload'];

/** The forms that were changed and not sent, by topic and source. Closing the panel loses nothing until the page is loaded again. */
const unsent = new Map();

/** @param {{ topic: Topic, at?: string, onProduced(): void }} props */
export function ProducePanel({ topic, at, onProduced }) {
  // The panel loads the subjects itself, because a schema may have been registered since the page of the topic was opened.
  /** @type {Loaded<SubjectList>} */
  const schemas = useApi(about.schema_registry && api(['topics', topic.name, 'schemas']));
  /** @type {Loaded<KafkaRecord>} */
  const source = useApi(at ? api(['topics', topic.name, 'records', ...at.split(':').map(Number)], { length: MAX_BYTES }) : null);
  const subjects = schemas.data?.rows ?? [];
  // The form waits for the subjects, so that it does not write plain text into a topic with a schema.
  const lacksSubjects = about.schema_registry && !schemas.data && !schemas.error;
  return html`
    <${Panel} label="Produce" title="Produce to ${topic.name}" closed=${{ produce: null }}>
      ${(at || lacksSubjects) && html`<${LoadState} of=${lacksSubjects ? schemas : source} />`}
      ${!schemas.data && schemas.error && html`
        <p class="pad trouble" role="alert"><b>The schemas of this topic are unknown,</b> so new text is written as it is. <span class="muted">${schemas.error.message}</span></p>`}
      ${source.data?.cut
        ? html`<p class="pad">This record is too large for the form. Download the list, and give the file to <code>milena produce --json</code>.</p>`
        : !lacksSubjects && (!at || source.data) && html`
          <${ProduceForm} id="${topic.name} ${at || ''}" topic=${topic} subjects=${subjects} source=${source.data} onProduced=${onProduced} />`}
    <//>`;
}

/** The key has one line. @param {string} json @param {Part} part */
const laidOut = (json, part) => (part === 'key' ? json : indentedJson(json));

/** A new record gets the latest schemas of its topic. A copy gets its JSON, if it was decoded. @param {string} topic @param {Subject[]} subjects @param {KafkaRecord} [source] */
function firstDraft(topic, subjects, source) {
  /** @type {Draft} */
  const draft = { key: null, payload: '', headers: source?.headers ?? [], partition: source?.partition };
  for (const part of PARTS) {
    const { id, format, message, json } = /** @type {Decoded} */ ((source ? source[`${part}_schema`] : subjects.find(({ subject }) => subject === subjectOf(topic, part))) ?? {});
    if (id) draft[`${part}_schema`] = { id, format, message };
    if (source && id && json) draft[part] = laidOut(json, part);
    else if (source) Object.assign(draft, { [part]: source[part], [`${part}_encoding`]: source[`${part}_encoding`] });
  }
  return draft;
}

/** Returns the body of the request. @param {Draft} draft @param {Draft} first @param {KafkaRecord} [source] @returns {Draft} */
function requestOf(draft, first, source) {
  const request = { ...draft };
  for (const part of PARTS) {
    const [schema, name] = [draft[`${part}_schema`], `${part}_schema`];
    request[name] = schema && draft[part] !== null ? { id: schema.id, message: schema.message || undefined } : undefined;
    if (source && draft[part] === first[part] && JSON.stringify(schema) === JSON.stringify(first[name])) {
      Object.assign(request, { [part]: source[part], [`${part}_encoding`]: source[`${part}_encoding`], [name]: undefined });
    }
  }
  return request;
}

/** Returns the command that sends the same record. @param {string} topic @param {Draft} request @param {Subject[]} subjects */
function produceCommand(topic, request, subjects) {
  const { key_schema, payload_schema, ...line } = request;
  const [words, encoded] = [['produce', '-t', topic, '-J'], PARTS.filter((part) => request[`${part}_schema`])];
  let [members, remark] = ['', ''];
  for (const part of encoded) {
    const [{ id, message }, name] = [request[`${part}_schema`] ?? {}, part === 'key' ? 'key' : 'value'];
    const { subject } = subjects.find((latest) => latest.id === id) ?? {};
    if (!subject) remark = '  # with the latest schema';
    else if (subject !== subjectOf(topic, part)) words.push(`--${name}-subject`, subject);
    if (message) words.push(`--${name}-message`, message);
    members += `"${part}":${jsonTokens(request[part] ?? '').join('')},`;
    delete line[part];
  }
  if (about.schema_registry && encoded.length < 2) words.push({ key: '--raw=value', payload: '--raw=key' }[encoded[0]] ?? '--raw');
  return `${milena(words, encoded.length ? readerOptions() : undefined)} <<< ${quote(`{${members}${JSON.stringify(line).slice(1)}`)}${remark}`;
}

/**
 * Chooses how a key or a value is written: as it is, or with a schema. An empty value gets an example of its schema.
 * @param {{ topic: string, part: Part, draft: Draft, first: Draft, subjects: Subject[], change(changes: object): void }} props
 */
function WriterChoice({ topic, part, draft, first, subjects, change }) {
  const [name, label] = [`${part}_schema`, part === 'key' ? 'key' : 'value'];
  const [schema, own] = /** @type {(Decoded | undefined)[]} */ ([draft[name], first[name]]);
  const other = subjectOf(topic, part === 'key' ? 'payload' : 'key');
  const choices = subjects.filter(({ subject }) => subject !== other).map(({ subject, version, id, format }) => ({ id, format, text: `${FORMATS[format]}: ${subject}, version ${version}` }));
  if (own?.id && !choices.some(({ id }) => id === own.id)) choices.unshift({ id: own.id, format: own.format ?? '', text: `${FORMATS[own.format]}: schema ${own.id}, as in the record` });
  const { run, error, result } = useAction();
  const fill = (isForced) => run(async () => ({ ...(await get(api(['schemas', 'example'], { id: schema?.id, message: schema?.message }))), isForced }));
  useEffect(() => void (schema && draft[part] === '' && fill(false)), [schema?.id]);
  // The user may have typed while the example was loading. An ordinary effect would run a frame later, and overwrite what was typed in that frame.
  useLayoutEffect(() => void (result && (result.isForced || draft[part] === '') && change({ [part]: laidOut(result.json, part) })), [result]);
  const choose = (event) => {
    const { id, format } = choices.find(({ id }) => id === Number(event.target.value)) ?? {};
    change({ [name]: id && { id, format, message: id === own?.id ? own.message : undefined }, [`${part}_encoding`]: id ? undefined : first[`${part}_encoding`] });
  };
  if (choices.length === 0) return null;
  return html`
    <div class="row writer">
      <select aria-label="Schema of the ${label}" value=${schema?.id ?? ''} onChange=${choose}>
        <option value="">Without a schema</option>
        ${choices.map(({ id, text }) => html`<option value=${id}>${text}</option>`)}
      </select>
      ${schema && html`<button class="link" aria-label="Example of the ${label}" onClick=${() => fill(true)}>Example</button>`}
    </div>
    ${schema?.format === 'PROTOBUF' && html`
      <div class="row writer">
        <input class="mono" aria-label="Message of the ${label}" placeholder="The first message of the schema" value=${schema.message ?? ''}
          onInput=${(event) => change({ [name]: { ...schema, message: event.target.value } })} />
      </div>`}
    <${ErrorText} error=${error} />`;
}

/** A value that a line cannot hold is written in base64. @param {Header} header */
function headerLine({ key, value, value_encoding }) {
  const name = /^$|^\s|\s$|[\p{Cc}=]/u.test(key) ? JSON.stringify(key) : key;
  if (value === null) return name;
  const isPlain = !value_encoding && !value.startsWith(BASE64) && !/^\s|\s$|\p{Cc}/u.test(value);
  return `${name} = ${isPlain ? value : BASE64 + btoa(Array.from(bytesOf(value, value_encoding), (byte) => String.fromCharCode(byte)).join(''))}`;
}

/** A line that the user has not changed stands for its original header. @param {string} text @param {Header[]} originals @returns {Header[]} */
function parseHeaders(text, originals) {
  const unchanged = new Map(originals.map((header) => [headerLine(header), header]));
  const header = ([key, value]) => (value?.startsWith(BASE64) ? { key, value: value.slice(BASE64.length), value_encoding: 'base64' } : { key, value });
  return text.split('\n').flatMap((line) => unchanged.get(line) ?? parsePairs(line).map(header));
}

/** Keeps text that is no number, so that the server refuses it. JSON would turn NaN into null, which means "by key". @param {string} text */
function parsePartition(text) {
  const trimmed = text.trim();
  return /^\d+$/.test(trimmed) ? Number(trimmed) : trimmed || undefined;
}

/** @param {Draft} draft */
function describeValue({ payload, payload_encoding }) {
  if (payload === null) return 'null';
  return payload_encoding ?? `${kindOf(payload) === 'JSON' ? 'JSON' : 'Text'}, ${size(bytesOf(payload).length)}`;
}

/** @param {{ id: string, topic: Topic, subjects: Subject[], source?: KafkaRecord, onProduced(): void }} props */
function ProduceForm({ id, topic, subjects, source, onProduced }) {
  const first = firstDraft(topic.name, subjects, source);
  const { payload, headers } = first;
  const fresh = { draft: first, headerText: headers.map(headerLine).join('\n'), lastValue: payload ?? '' };
  const [form, setForm] = useState(/** @type {typeof fresh} */ (unsent.get(id) ?? fresh));
  const { draft, headerText, lastValue } = form;
  const { run, isBusy, result, error } = useAction();
  const change = (changes, others = {}) => {
    unsent.set(id, { ...form, lastValue: changes.payload ?? lastValue, ...others, draft: { ...draft, ...changes } });
    setForm(unsent.get(id));
  };
  // A text area turns each line end into LF.
  const lineEnd = payload?.match(/\r\n?|\n/)?.[0] ?? '\n';
  const changeValue = (event) => {
    const text = event.target.value.replaceAll('\n', lineEnd);
    change({ payload: text });
  };
  const changeHeaders = (event) => change({ headers: parseHeaders(event.target.value, headers) }, { headerText: event.target.value });
  const request = requestOf(draft, first, source);
  const writer = (part) => html`<${WriterChoice} topic=${topic.name} part=${part} draft=${draft} first=${first} subjects=${subjects} change=${change} />`;
  const produce = async () => {
    const placed = await post(api(['topics', topic.name, 'records']), request).finally(onProduced);
    if (unsent.get(id) === form) unsent.delete(id);
    return placed;
  };
  const send = () => isBusy || run(produce);
  // This is no <form>: Enter in a field must not send a record (ui_11).
  return html`
    <div class="form">
      <${Field} label="Key" hint=${draft.key === null ? 'null' : draft.key_encoding} class="mono" value=${draft.key ?? ''}
        onInput=${(event) => change({ key: event.target.value || null })} />
      ${writer('key')}
      <${Field} label="Value" hint=${describeValue(draft)} class="mono" rows=${draft.payload_schema ? 11 : 7} value=${draft.payload?.replace(/\r\n?/g, '\n') ?? ''} onInput=${changeValue} />
      ${writer('payload')}
      <${Field} label="Headers" hint="name = value, one a line" class="mono" rows="2" value=${headerText} onInput=${changeHeaders} />
      <div class="row">
        <${PartitionInput} topic=${topic} none="Partition by key" value=${String(draft.partition ?? '')}
          onChange=${(value) => change({ partition: parsePartition(value) })} />
        <label class="grow">
          <input type="checkbox" checked=${draft.payload === null} onChange=${(event) => change({ payload: event.target.checked ? null : lastValue })} />Tombstone
        </label>
        <${WriteButton} class="primary" aria-disabled=${!!isBusy || !about.writable} onClick=${send}>Produce<//>
      </div>
      ${isBusy && html`<p class="muted" role="status">Waiting for the brokers to acknowledge the record.</p>`}
      <${ErrorText} error=${error} />
      ${result && html`
        <p class="ok" role="status">
          Acknowledged: ${topic.name}-${result.partition} at ${result.offset}, after ${wait(result.wait_ms)}.${' '}
          <a href=${view({ produce: null, at: `${result.partition}:${result.offset}` })}>Show it</a>
        </p>`}
    </div>
    <${Command} line=${produceCommand(topic.name, request, subjects)} />`;
}
