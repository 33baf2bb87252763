// Cases in which the page could lose, change or hide data.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import {
  MILENA, api, button, eventually, expectCount, expectText, field, launch, milena, open, parseLines, quakes, rowsOf, setHidden, startUi, statusOf,
} from './support.js';

test('ui_11_editing_keeps_the_other_bytes', async () => {
  const ui = await quakes();
  const headers = (retry) => Object.entries({ trace: 'Ex: boom\n\tat a.B', retry, part: '\0\0\0\n', 'a=\nb': 'base64:x ' }).map(([key, value]) => ({ key, value }));
  await ui.createTopic('letters', [{ payload: 'a\r\nb', headers: headers('1') }], '-p', 1);
  const page = await open(ui, 'topics/letters?at=0:0&produce=again');
  await field(page, 'Headers').fill((await field(page, 'Headers').inputValue()).replace('retry = 1', 'retry = 2'));
  await field(page, 'Value').fill('a\nbc');
  await field(page, 'Tombstone').check();
  await field(page, 'Tombstone').uncheck();
  await button(page.locator('aside'), 'Produce').click();
  await expectText(page.locator('aside'), /Acknowledged/);
  const copy = await api(ui, 'topics/letters/records/0/1');
  assert.deepEqual([copy.payload, copy.headers], ['a\r\nbc', headers('2')]);
});

test('next_page_has_the_partition_of_a_broker_that_was_down', async () => {
  const ui = await startUi(['--brokers', 2, '--port', 0]);
  const { command_options } = await api(ui, 'about');
  await milena(['topics', 'create', 'halves', '-p', 2, '-r', 1, '-c', 'retention.ms=-1', ...command_options]);
  const lines = [0, 1].flatMap((partition) => [1000, 2000].map((ts) => JSON.stringify({ partition, ts, payload: '' })));
  await milena(['produce', '-t', 'halves', '-J', ...command_options], lines.join('\n'));
  const read = (from, unavailable) => eventually(async () => {
    await api(ui, 'cluster?refresh=true');
    assert.equal((await api(ui, 'topics/halves?cached=true')).leaderless, unavailable);
    const { end } = await api(ui, `topics/halves/records?from=${from}`);
    assert.equal(end.unavailable, unavailable);
    return end;
  });
  await api(ui, 'faults', { command: 'kill', broker: 2 });
  const first = await Promise.all(['newest', 'oldest', 'time:1500'].map((from) => read(from, 1)));
  assert.ok(first.every(({ next }) => next));
  await api(ui, 'faults', { command: 'restart', broker: 2 });
  const second = await Promise.all(first.map(({ next }) => read(next, 0)));
  assert.deepEqual([...first, ...second].map(({ found }) => found), [2, 2, 1, 2, 2, 1]);
  await ui.stop();
});

test('follow_loses_nothing_of_a_pause_or_a_small_burst', async () => {
  const ui = await quakes();
  await ui.createTopic('resumed', [], '-p', 1);
  const page = await open(ui, 'topics/resumed?from=follow');
  const [produce, values] = [(lines) => ui.run(['produce', '-t', 'resumed'], lines), page.locator('td.cut')];
  await expectText(statusOf(page), /Following/);
  await setHidden(page, true);
  await produce('hidden');
  await setHidden(page, false);
  await expectText(values, /^hidden$/);
  await button(page, 'Pause').click();
  await produce('paused');
  await button(page, 'Follow again').click();
  await expectText(values, /^paused\nhidden$/);
  await produce(`${'burst\n'.repeat(249)}last`);
  await expectText(values, /^last\n/);
  await expectText(statusOf(page), /252 read/);
});

test('assigned_partitions_without_a_commit_are_shown', async () => {
  const { run, createTopic, bootstrap } = await quakes();
  await createTopic('stuck', [0, 1, 2].map((partition) => ({ partition, payload: 'a' })), '-p', 3);
  await run(['groups', 'reset', 'stuck', '--create', '-t', 'stuck:0', '--to-latest']);
  const member = launch(MILENA, ['consume', '-b', bootstrap, '-g', 'stuck', '-t', 'stuck', '-X', 'enable.auto.commit=false']);
  await once(member.child.stdout, 'data');
  // A new server polls the groups at once.
  const ui = await startUi(['-b', bootstrap]);
  const page = await open(ui, 'groups/stuck?filter=stuck');
  await expectText(page.locator('.head'), /stuck has no commit in 2 partitions/);
  await expectText(rowsOf(page, 'Offsets'), /^stuck-0110.*\nstuck-1–1–.*\nstuck-2–1–/);
  await Promise.all([member.stop(), ui.stop()]);
});

test('page_moves_the_same_partitions_as_its_command', async () => {
  const ui = await quakes();
  await ui.run(['groups', 'reset', 'partial', '--create', '-t', 'quakes:0', '--to-latest']);
  for (const [move, options] of [
    [{ to: 'earliest', topic: 'quakes' }, '-t quakes --to-earliest'],
    [{ to: 'latest' }, '--all-topics --to-latest'],
    [{ to: { shift: -1 } }, '--all-topics --shift-by -1'],
  ]) {
    const planned = parseLines(await ui.run(`groups reset partial --dry-run --json ${options}`.split(' ')));
    assert.deepEqual((await api(ui, 'groups/partial/offsets?dry_run=true', move)).rows, planned.map(({ group, ...row }) => row));
  }
});

test('committed_only_hides_an_aborted_transaction', async () => {
  const ui = await quakes();
  await ui.createTopic('aborted', [{ payload: 'kept' }], '-p', 1);
  const producer = launch(MILENA, ['produce', '-b', ui.bootstrap, '-t', 'aborted', '--transactional-id', 'aborted']);
  producer.child.stdin.write('dropped\n');
  await ui.run(['consume', '-t', 'aborted', '-c', 2]);
  producer.child.stdout.resume();
  producer.child.kill('SIGINT');
  await producer.closed;
  const page = await open(ui, 'topics/aborted');
  await expectText(page.locator('td.cut'), /^dropped\nkept$/);
  await field(page, 'Committed only').check();
  await expectText(page.locator('td.cut'), /^kept$/);
  await expectText(statusOf(page), /there are no more/);
});

test('ui_22_go_to_has_the_exact_name_first', async () => {
  const ui = await quakes();
  for (const name of ['dlq.orders', 'orders']) await api(ui, 'topics', { name });
  await eventually(async () => assert.equal((await api(ui, 'topics?filter=orders&limit=1&cached=true')).rows[0].name, 'orders'));
  const page = await open(ui, '');
  await field(page, 'Go to a topic or group').fill('orders');
  await expectText(rowsOf(page, 'Matches'), /^orderstopic\ndlq/);
  for (const key of ['ArrowDown', 'ArrowDown', 'Enter']) await page.keyboard.press(key);
  await expectText(page.locator('h1'), /dlq.orders/);
});

test('ui_09_keys_and_headers_are_shown_as_they_are', async () => {
  const ui = await quakes();
  const records = [{ key: 'a ', headers: [{ key: 'trace', value: 'boom\n\tat a' }] }, { key: '\u202eabc' }, { key: 'AAABm1a8qAA=', key_encoding: 'base64' }];
  await ui.createTopic('keys', records.map((record) => ({ ...record, payload: '' })), '-p', 1);
  const page = await open(ui, 'topics/keys?from=oldest&at=0:0');
  await expectText(page.locator('td.name'), /^a␣\n\\u202eabc\nint64, or schema/);
  assert.match(await page.locator('.facts').innerText(), /boom\n\tat a/);
});

test('killed_broker_has_no_roles', async () => {
  const ui = await startUi(['--brokers', 1, '--port', 0]);
  const page = await open(ui, 'faults');
  await expectText(rowsOf(page, 'Brokers'), /controller/);
  await api(ui, 'faults', { command: 'kill', broker: 1 });
  await expectText(rowsOf(page, 'Brokers'), /:\d+killed.*–Restart/);
  await ui.stop();
});
