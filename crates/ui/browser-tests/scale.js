// The limits that need a large cluster. Too slow for CI: `MILENA=…/target/release/milena npm run scale`. Linux only.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync, readdirSync } from 'node:fs';
import { connect } from 'node:net';
import { test } from 'node:test';
import { api, eventually, expectCount, expectText, milena, open, request, rowsOf, shared, startBroker, startUi, timed, visit } from './support.js';

const RECORDS = 10_000_000;
const memoryMiB = (ui, name) => Math.round(readFileSync(`/proc/${ui.child.pid}/status`, 'utf8').match(`${name}:\\s*(\\d+)`)[1] / 1024);
const threads = (ui) => readdirSync(`/proc/${ui.child.pid}/task`).map((id) => readFileSync(`/proc/${ui.child.pid}/task/${id}/comm`, 'utf8')).join('');

const longTopic = shared(async () => {
  const { address } = await startBroker('long');
  await milena(['topics', 'create', '-t', 'long', '-p', 12, '-b', address]);
  const million = `{"id":"uw61345682","net":"uw","mag":0.31,"place":"37km NNE of Amboy, Washington","depth_km":3.28}\n`.repeat(1e6);
  for (let count = 0; count < RECORDS; count += 1e6) await milena(['produce', '-t', 'long', '-b', address], million);
  return ['-b', address];
});

test('ui_06_search_with_ten_tabs_stays_within_64_mib', async (t) => {
  const ui = await startUi(await longTopic());
  const before = memoryMiB(ui, 'VmRSS');
  // Each has a browser of its own, so all ten are visible.
  const paths = ['', 'topics', 'groups', 'topics/long', 'topics/long?from=follow', 'topics/long/partitions', 'brokers/1', ...'abc'.split('').map((q) => `topics/long?q=no-${q}`)];
  for (const path of paths) await expectText((await open(ui, path, {})).locator('h1'), /./);
  let read = 0;
  for (let from = 'newest'; from; ) {
    const { end } = await api(ui, `topics/long/records?q=nowhere&from=${from}`);
    [read, from] = [read + end.read, end.next];
  }
  t.diagnostic(`${before} MiB before, ${memoryMiB(ui, 'VmHWM')} MiB at the peak`);
  assert.equal(read, RECORDS);
  assert.ok(memoryMiB(ui, 'VmHWM') - before <= 64);
});

test('ui_05_stop_ends_the_consumer', async (t) => {
  const ui = await startUi(await longTopic());
  const reader = (await fetch(`${ui.address}api/topics/long/records?q=mag>9`)).body.getReader();
  for (let line = 0; line < 2; line++) await reader.read();
  assert.match(threads(ui), /consumer/);
  await timed(t, 100, () => reader.cancel().then(() => eventually(() => assert.doesNotMatch(threads(ui), /consumer/))));
});

test('ten_thousand_requests_at_once_are_answered', async (t) => {
  const ui = await startUi(await longTopic());
  const before = memoryMiB(ui, 'VmRSS');
  const paths = ['/', '/api/cluster', '/api/topics', '/api/groups', '/api/topics/long/records'];
  const counts = {};
  for (const { status } of await Promise.all(Array.from({ length: 10_000 }, (_, index) => request(ui, paths[index % paths.length])))) {
    counts[status] = (counts[status] ?? 0) + 1;
  }
  t.diagnostic(`${JSON.stringify(counts)}, ${before} MiB before, ${memoryMiB(ui, 'VmHWM')} MiB at the peak`);
  assert.equal(counts[200] + (counts[503] ?? 0), 10_000);
  assert.equal((await api(ui, 'topics/long/records')).end.found, 50);
});

test('ui_12_ten_thousand_topics_open_and_scroll', async (t) => {
  const { address } = await startBroker('wide');
  const ui = await startUi(['-b', address]);
  await createTopics(address, 10_000);
  await eventually(async () => assert.equal((await api(ui, 'cluster?refresh=true')).partition_count, 100_000));
  const page = await open(ui, 'incident');
  await timed(t, 1000, () => visit(page, 'topics').then(() => expectCount(rowsOf(page, 'Topics'), 50)));
  await timed(t, 4000, () => page.locator('.topic-list').evaluate(async (list) => {
    for (let frame = 0; frame < 200; frame++) await new Promise(requestAnimationFrame).then(() => list.scrollBy(0, 40));
  }));
  t.diagnostic(`${memoryMiB(ui, 'VmHWM')} MiB at the peak`);
});

/** Sends CreateTopics version 2, for 100 topics at a time. One command for each topic would take minutes. */
async function createTopics(address, count) {
  const socket = connect(address.split(':')[1], '127.0.0.1');
  for (let first = 0; first < count; first += 100) {
    const names = Array.from({ length: 100 }, (_, index) => `\0\x0btopic-${String(first + index).padStart(5, '0')}`);
    // Each has 10 partitions, 1 replica, no assignments and no settings.
    const topics = names.map((name) => `${Buffer.from(name).toString('hex')}0000000a00010000000000000000`);
    const body = `0013000200000001ffff00000064${topics.join('')}0001d4c000`;
    socket.write((body.length / 2).toString(16).padStart(8, '0') + body, 'hex');
    await once(socket, 'data');
  }
  socket.destroy();
}
