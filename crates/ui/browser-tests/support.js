// Starts `milena` and Chromium for the tests. CONTRIBUTING.md lists the environment variables.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import http from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { after, afterEach } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { chromium } from 'playwright-core';

export const inRepository = (path) => fileURLToPath(new URL(`../../../${path}`, import.meta.url));
export const EARTHQUAKES = inRepository('examples/data/earthquakes.jsonl');
export const MILENA = process.env.MILENA ?? inRepository('target/debug/milena');
/** Only a failing test waits this long. */
const TIMEOUT_MS = Number(process.env.UI_TEST_TIMEOUT_MS ?? 90_000);

export const scratch = mkdtempSync(join(tmpdir(), 'milena-ui-'));
const [children, contexts, pageErrors] = [new Set(), [], []];
let browser, commonPage;

afterEach(async () => {
  await commonPage?.unrouteAll({ behavior: 'ignoreErrors' });
  await Promise.all(contexts.splice(0).map((context) => context.close()));
  assert.deepEqual(pageErrors.splice(0), []);
});
after(async () => {
  await (await browser)?.close();
  children.forEach((child) => child.kill('SIGKILL'));
});
process.on('exit', () => {
  children.forEach((child) => child.kill('SIGKILL'));
  rmSync(scratch, { recursive: true, force: true, maxRetries: 5 });
});

/** Returns a function that runs `create` once. */
export function shared(create) {
  let created;
  return () => (created ??= create());
}

export function launch(program, args, env = {}) {
  const child = spawn(program, args.map(String), { cwd: scratch, env: { PATH: process.env.PATH, TMPDIR: scratch, ...env } });
  children.add(child);
  child.stdin.on('error', () => {});
  const [log, closed] = [text(child.stderr), once(child, 'close')];
  const stop = () => (child.kill('SIGKILL'), closed.then(() => log));
  return { child, log, closed, stop };
}

/** Runs a command to its end, and returns its output. */
export async function milena(args, input = '') {
  const { child, log, closed } = launch(MILENA, args);
  child.stdin.end(input);
  const [output, [code]] = await Promise.all([text(child.stdout), closed]);
  assert.equal(code, 0, `milena ${args.join(' ')}: ${await log}`);
  return output;
}

/** Starts a command that prints its address when it is ready. */
export async function serve(args, env) {
  const server = launch(MILENA, args, env);
  const [line] = await Promise.race([once(server.child.stdout, 'data'), server.log.then(() => [])]);
  return line ? { ...server, address: String(line).trim() } : assert.fail(await server.log);
}

export const startBroker = (name, ...args) => serve(['broker', '--data', name, '--port', 0, ...args]);
export const startUi = (args, env) => serve(['ui', ...(args.includes('--listen') ? [] : ['--listen', '127.0.0.1:0']), ...args], env);

/** Unlike `fetch`, this sends any path and any header unchanged. With `json` it is a POST. */
export async function request(ui, path, { json, headers, ...options } = {}) {
  const sent = http.request({
    host: '127.0.0.1',
    port: new URL(ui.address).port,
    path,
    agent: false,
    method: json ? 'POST' : 'GET',
    headers: { ...(json && { 'content-type': 'application/json' }), ...headers },
    ...options,
  });
  sent.end(json && JSON.stringify(json));
  const [response] = await once(sent, 'response');
  return { status: response.statusCode, headers: response.headers, body: await text(response) };
}

export const parseLines = (lines) => lines.trim().split('\n').map((line) => JSON.parse(line));

/** Returns the last object of a successful response. */
export async function api(ui, path, json) {
  const { status, body } = await request(ui, `/api/${path}`, { json });
  assert.equal(status, 200, body);
  return parseLines(body).at(-1);
}

/** Repeats `check` until it passes. */
export async function eventually(check) {
  for (const deadline = Date.now() + TIMEOUT_MS; ; await setTimeout(25)) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
  }
}

export const expectText = (locator, pattern) => eventually(async () => assert.match((await locator.allTextContents()).join('\n'), pattern));
export const expectCount = (locator, count) => eventually(async () => assert.equal(await locator.count(), count));

/** Reports the duration of `work`. The limit is checked only with UI_TEST_TIMES, because it needs a quiet machine. */
export async function timed(t, limitMs, work) {
  const start = performance.now();
  await work();
  const elapsed = Math.round(performance.now() - start);
  t.diagnostic(`${elapsed} ms of ${limitMs} ms`);
  assert.ok(!process.env.UI_TEST_TIMES || elapsed <= limitMs, `${elapsed} ms`);
}

/** An error of a script or a violation of the content policy fails the test. */
async function newPage(options) {
  browser ??= chromium.launch({ executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium', args: ['--disable-gpu'] });
  const context = await (await browser).newContext({ viewport: { width: 1400, height: 900 }, ...options });
  context.setDefaultTimeout(TIMEOUT_MS);
  context.on('weberror', (error) => pageErrors.push(error.error().stack));
  context.on('console', (message) => /Content.Security.Policy/.test(message.text()) && pageErrors.push(message.text()));
  if (options) contexts.push(context);
  return context.newPage();
}

/** Loads a page. With `options`, also empty ones, it gets a browser profile of its own, which takes longer. */
export async function open(ui, path, options) {
  const page = options ? await newPage(options) : (commonPage ??= await newPage());
  await page.goto(new URL(path, ui.address).href);
  await expectCount(page.locator('main'), 1);
  return page;
}

/** Shows another view without loading the page again. */
export const visit = (page, path) => page.evaluate(async (path) => (await import(`${document.baseURI}assets/lib/router.js`)).go(`./${path}`), path);

/** Tabs of a browser without a screen are always visible. */
export const setHidden = (page, value) =>
  page.evaluate((value) => Object.defineProperty(document, 'hidden', { value, configurable: true }).dispatchEvent(new Event('visibilitychange')), value);

export const button = (within, name) => within.getByRole('button', { name, exact: true });
export const field = (within, name) => within.getByLabel(name, { exact: true });
export const rowsOf = (page, label) => page.locator(`[role=group][aria-label="${label}"] tbody tr:not(.spacer)`);
export const statusOf = (page) => page.locator('[data-status]');

export async function download(locator) {
  const [file] = await Promise.all([locator.page().waitForEvent('download'), locator.click()]);
  return readFileSync(await file.path(), 'utf8');
}

/** A cluster with the earthquakes and the group `billing`, which has read none of them, and a page that may write. */
export const quakes = shared(async () => startWithQuakes(process.env.UI_TEST_BOOTSTRAP ?? (await startBroker('quakes')).address));

/** A second such cluster, for tests that add many topics. The overview lists only twenty, and other tests look for `quakes` there. */
export const crowded = shared(async () => startWithQuakes((await startBroker('crowded')).address));

async function startWithQuakes(bootstrap) {
  const run = (args, input) => milena([...args, '-b', bootstrap], input);
  const createTopic = async (name, records, ...options) => {
    await run(['topics', 'create', '-t', name, ...options]);
    await run(['produce', '-t', name, '-J', '-X', 'max.request.size=30000000'], records.map((record) => `${JSON.stringify(record)}\n`).join(''));
  };
  const lines = readFileSync(EARTHQUAKES, 'utf8').trim().split('\n');
  const records = lines.map((payload) => ({ payload, key: JSON.parse(payload).net, ts: JSON.parse(payload).time }));
  await createTopic('quakes', records, '-p', 6, '-c', 'retention.ms=9223372036854775807');
  const createGroup = (name) => run(['groups', 'reset', name, '--create', '-t', 'quakes', '--to-earliest']);
  await createGroup('billing');
  return { ...(await startUi(['-b', bootstrap, '--allow-writes'])), bootstrap, run, createTopic, createGroup, lines };
}

/** Two brokers of which the second is dead. The topic `strict` needs both, and `mute` has only the first. */
export const halved = shared(async () => {
  const ui = await startUi(['--brokers', 2, '--port', 0]);
  await api(ui, 'topics', { name: 'strict', partitions: 1, replicas: 2, settings: { 'min.insync.replicas': '2' } });
  await api(ui, 'faults', { command: 'kill', broker: 2 });
  await eventually(async () => assert.deepEqual((await api(ui, 'cluster?refresh=true')).topics.find(({ name }) => name === 'strict').map, [[1, 1]]));
  await api(ui, 'topics', { name: 'mute', partitions: 1, replicas: 1 });
  return ui;
});

/** Three brokers in memory. */
export const breakable = shared(async () => {
  const ui = await startUi(['--brokers', 3, '--port', 0]);
  const about = await api(ui, 'about');
  return { ...ui, bootstrap: about.command_options[1], control: (...args) => milena(['cluster', ...args, ...about.fault_options]) };
});

const ORDER = { type: 'record', name: 'Order', fields: [{ name: 'city', type: 'string' }, { name: 'count', type: 'int' }] };
const objectOf = (properties) => JSON.stringify({ type: 'object', properties, required: Object.keys(properties) });
/** The type of each format, with the schemas of keys and values. */
const SCHEMAS = {
  avro: ['AVRO', JSON.stringify({ type: 'record', name: 'OrderKey', fields: [{ name: 'id', type: 'int' }] }), JSON.stringify(ORDER)],
  protobuf: [
    'PROTOBUF',
    'syntax = "proto3"; package shop; message OrderKey { int32 id = 1; }',
    'syntax = "proto3"; package shop; message Order { string city = 1; int32 count = 2; } message Refund { int32 count = 2; }',
  ],
  json: ['JSON', objectOf({ id: { type: 'integer' } }), objectOf({ city: { type: 'string' }, count: { type: 'integer' } })],
};

/** A cluster with a schema registry, and a topic for each format. Its records are encoded by hand. The schema of `evolved` has three versions. */
export const schemaful = shared(async () => {
  const broker = await startBroker('schemaful', '--schema-registry', 0);
  const [bootstrap, registry] = broker.address.split('\n');
  const ids = {};
  const register = async (subject, schemaType, schema) => {
    const { status, body } = await request({ address: registry }, `/subjects/${subject}/versions`, { json: { schemaType, schema } });
    assert.equal(status, 200, body);
    ids[subject] = JSON.parse(body).id;
  };
  const createTopic = (topic) => milena(['topics', 'create', topic, '-p', 1, '-b', bootstrap]);
  /** Creates a topic with the schemas of a format. */
  const copyOf = async (format, suffix) => {
    const [topic, [type, key, value]] = [suffix ? `${format}-${suffix}` : format, SCHEMAS[format]];
    await Promise.all([createTopic(topic), register(`${topic}-key`, type, key).then(() => register(`${topic}-value`, type, value))]);
    return topic;
  };
  // The page finds the registry of a data directory by itself.
  const ui = await startUi(['--data', 'schemaful']);
  const write = async (topic, records) => {
    for (const bytes of records) {
      const [key, payload] = bytes.map((part) => part && part.toString('base64'));
      await api(ui, `topics/${topic}/records`, { key, payload, key_encoding: 'base64', payload_encoding: 'base64' });
    }
  };
  const framed = (subject, ...parts) => Buffer.concat([[0, 0, 0, 0, ids[subject]], ...parts].map((part) => Buffer.from(part)));
  await Promise.all([...Object.keys(SCHEMAS).map((format) => copyOf(format)), createTopic('evolved')]);
  const records = {
    avro: [3, 2].map((count) => [framed('avro-key', [14]), framed('avro-value', [10], 'Köln', [2 * count])]),
    protobuf: [3, 2].map((count) => [framed('protobuf-key', [0, 8, 7]), framed('protobuf-value', [0, 10, 5], 'Köln', [16, count])]),
    json: [3, 2].map((count) => [framed('json-key', '{"id":7}'), framed('json-value', JSON.stringify({ city: 'Köln', count }))]),
  };
  for (const [topic, ofTopic] of Object.entries(records)) await write(topic, ofTopic);
  const [[city, count], note] = [ORDER.fields, { name: 'note', type: 'string', default: '' }];
  for (const fields of [[city, count], [city, count, note], [city, { ...count, type: 'long' }, note]]) {
    await register('evolved-value', 'AVRO', JSON.stringify({ ...ORDER, fields }));
  }
  return { ...ui, bootstrap, registry, records, framed, copyOf, write };
});
