// Cases in which the page could lose, change or hide data.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import net from 'node:net';
import { json } from 'node:stream/consumers';
import { test } from 'node:test';
import {
  MILENA, api, button, eventually, expectCount, expectText, field, halved, launch, milena, open, parseLines, quakes, request, rowsOf, setHidden, startBroker,
  startUi, statusOf, visit,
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
  await expectText(page.locator('.head'), /stuck has no commit or no end offset in 2 partitions/);
  await expectText(rowsOf(page, 'Offsets'), /^stuck-0110.*\nstuck-1–1–.*\nstuck-2–1–/);
  await Promise.all([member.stop(), ui.stop()]);
});

test('stopped_group_has_its_partitions_without_a_commit', async () => {
  const ui = await quakes();
  await ui.createTopic('halted', [0, 1].map((partition) => ({ partition, payload: 'a' })), '-p', 3);
  await ui.run(['groups', 'reset', 'halted', '--create', '-t', 'halted:0', '--to-earliest']);
  await api(ui, 'topics/halted');
  const page = await open(ui, 'groups/halted?filter=halted');
  await expectText(rowsOf(page, 'Offsets'), /^halted-0011–\nhalted-1–1––$/);
  await expectText(page.locator('.head'), /largest lag: at least 1 record/);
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
  await expectText(page.locator('td.name'), /^a␣\n\\u202eabc\nint64 1766686763008, or schema 105302/);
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

test('ui_09_framed_json_is_json_and_copy_gives_what_is_shown', async () => {
  const ui = await quakes();
  const framed = Buffer.from('\0\0\0\0\xc8{"id":5}', 'latin1').toString('base64');
  await ui.createTopic('framed', [{ key: 'k1', payload: framed, payload_encoding: 'base64' }, { payload: '\ufeffa\u202eb' }], '-p', 1);
  const page = await open(ui, 'topics/framed?at=0:0', { permissions: ['clipboard-read', 'clipboard-write'] });
  await expectText(page.locator('td.cut'), /schema 200 \{"id":5\}/);
  await expectText(page.locator('pre'), /^\{\n {2}"id": 5\n\}$/);
  const expectCopy = async (part, text) => {
    await button(field(page, `${part} actions`), 'Copy').click();
    await eventually(async () => assert.equal(await page.evaluate(() => navigator.clipboard.readText()), text));
  };
  await expectCopy('Value', '{"id":5}');
  await expectCopy('Key', 'k1');
  for (const part of ['Value', 'Key']) await button(field(page, `${part} actions`), 'Hex').click();
  await expectCopy('Value', '00 00 00 00 c8 7b 22 69 64 22 3a 35 7d');
  await expectCopy('Key', '6b 31');
  await visit(page, 'topics/framed?at=0:1');
  await expectText(page.locator('pre'), /^\\ufeffa\\u202eb$/);
});

test('header_above_the_limit_shows_its_start', async () => {
  const ui = await quakes();
  await ui.createTopic('traces', [{ payload: '', headers: [{ key: 'trace', value: 'at a.B' }, { key: 'later', value: '' }] }], '-p', 1);
  const { headers, cut } = await api(ui, 'topics/traces/records/0/0?length=5');
  assert.deepEqual([headers.map(({ key, value }) => [key, value]), cut], [[['trace', 'at a.']], true]);
});

test('follow_reads_a_partition_that_is_added', async () => {
  const ui = await quakes();
  await ui.createTopic('growing', [], '-p', 1);
  const page = await open(ui, 'topics/growing?from=follow');
  await expectText(statusOf(page), /Following/);
  await api(ui, 'topics/growing/partitions', { total: 2 });
  await ui.run(['produce', '-t', 'growing', '-p', 1], 'added');
  await expectText(page.locator('td.cut'), /^added$/);
});

test('ui_22_go_to_waits_for_the_matches_of_its_text', async () => {
  const page = await open(await quakes(), '');
  const input = field(page, 'Go to a topic or group');
  await input.fill('billing');
  await expectText(rowsOf(page, 'Matches'), /billing/);
  let release;
  const entered = new Promise((resolve) => (release = resolve));
  await page.route(/filter=quakes/, (route) => entered.then(() => route.continue()));
  await input.fill('quakes');
  await input.press('Enter').then(release);
  await expectText(page.locator('h1'), /^quakes$/);
});

test('produce_works_after_the_right_is_granted', async () => {
  const broker = await startBroker('rights', '--secured');
  const run = (args, input) => milena([...args, '-F', 'rights/admin.properties'], input);
  const allow = (...options) => run(['acls', 'add', '--allow-principal', 'User:reader', '-t', 'orders', ...options]);
  await run(['topics', 'create', 'orders']);
  await run(['users', 'add', 'reader'], 'secret');
  await allow('--operation', 'describe');
  const login = 'sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="reader" password="secret";';
  const ui = await startUi(['-F', 'rights/admin.properties', '-X', login, '--allow-writes'], { MILENA_UI_TOKEN: 'chosen' });
  const produce = async () => (await request(ui, '/api/topics/orders/records?token=chosen', { json: { payload: '' } })).status;
  assert.equal(await produce(), 403);
  await allow('--producer');
  await eventually(async () => assert.equal(await produce(), 200));
  await Promise.all([ui.stop(), broker.stop()]);
});

test('full_disk_of_the_only_broker_is_shown', async () => {
  const embedded = await startUi(['--brokers', 1, '--port', 0]);
  const { command_options } = await api(embedded, 'about');
  await api(embedded, 'topics', { name: 'filled' });
  await api(embedded, 'faults', { command: 'disk-full', broker: 1 });
  const producer = launch(MILENA, ['produce', '-t', 'filled', ...command_options]);
  producer.child.stdin.end('too much');
  // This server has no control port, so it knows only what the broker answers.
  const ui = await startUi(command_options);
  const page = await open(ui, '');
  await expectText(page.locator('h1'), /^A disk of broker 1 is full or has failed. 1 partition cannot be read or written.$/);
  await expectText(rowsOf(page, 'Brokers'), /disk offline/);
  await Promise.all([producer.stop(), ui.stop(), embedded.stop()]);
});

test('failed_records_are_counted_and_the_probe_goes_on', async () => {
  const ui = await startUi(['--brokers', 1, '--port', 0]);
  const page = await open(ui, 'faults');
  await expectText(page.locator('.say'), /All brokers serve/);
  await api(ui, 'faults', { command: 'intercept', api: 'Produce', action: 'error=CLUSTER_AUTHORIZATION_FAILED' });
  await expectText(page.locator('.say'), /\d records failed/);
  await expectText(page.locator('.chart'), /records failed/);
  const written = async () => (await api(ui, 'topics/milena-probe/partitions')).rows[0].end;
  const before = await written();
  await api(ui, 'faults', { command: 'heal' });
  await eventually(async () => assert.ok((await written()) > before));
  await ui.stop();
});

test('ui_26_link_from_another_site_leads_to_its_view', async () => {
  const ui = await startUi(['-b', (await quakes()).bootstrap, '--token']);
  const page = await open(ui, ui.address, {});
  const body = `<a href="${new URL('/topics/quakes?at=0:1', ui.address)}">look</a>`;
  await page.route('http://chat.example/', (route) => route.fulfill({ contentType: 'text/html', body }));
  await page.goto('http://chat.example/');
  for (const name of ['look', 'continue']) await page.getByRole('link', { name }).click();
  await expectText(page.locator('aside h2'), /quakes-0 at 1/);
  await ui.stop();
});

test('ui_26_open_page_asks_for_the_token_of_a_restart', async () => {
  const options = ['-b', (await quakes()).bootstrap, '--token'];
  const first = await startUi(options);
  const page = await open(first, `topics${new URL(first.address).search}`, {});
  await expectText(page.locator('main'), /quakes[^]*Read-only/);
  await first.stop();
  const second = await startUi([...options, '--allow-writes', '--listen', new URL(first.address).host]);
  await expectText(page.locator('.outage'), /has a new token/);
  await page.request.get(second.address);
  await expectCount(page.locator('.outage, .notice'), 0);
  await second.stop();
});

test('frozen_server_is_not_live', async () => {
  const ui = await startUi(['-b', (await quakes()).bootstrap]);
  const page = await open(ui, '', {});
  await page.clock.install();
  await page.reload();
  await expectText(page.locator('main'), /quakes/);
  ui.child.kill('SIGSTOP');
  await eventually(async () => {
    await page.clock.fastForward(60_000);
    assert.match(await page.locator('.top').textContent(), /Not live/);
  });
  ui.child.kill('SIGCONT');
  await expectCount(page.locator('.outage'), 0);
  await ui.stop();
});

test('page_works_without_storage', async () => {
  const page = await open(await quakes(), '', {});
  await page.addInitScript(() => Object.defineProperty(window, 'localStorage', { get: () => { throw new Error('denied'); } }));
  await page.reload();
  await button(page, 'Dark or light').click();
  await expectCount(page.locator('html[data-theme=dark]'), 1);
});

test('ui_22_escape_keeps_a_draft', async () => {
  const page = await open(await quakes(), 'topics/quakes?produce=new');
  await field(page, 'Value').fill('half a thought');
  for (const key of ['Escape', 'Escape']) await page.keyboard.press(key);
  await expectCount(page.locator('aside'), 0);
  await button(page, 'Produce').click();
  assert.equal(await field(page, 'Value').inputValue(), 'half a thought');
  await visit(page, 'topics');
  await button(page, 'Create topic').click();
  await field(page, 'Name').fill('half-a-name');
  await page.keyboard.press('Escape');
  assert.equal(await field(page, 'Name').inputValue(), 'half-a-name');
  await expectCount(page.locator('dialog[open] header :focus'), 1);
});

test('group_named_like_a_parent_directory_is_opened', async () => {
  const ui = await quakes();
  await Promise.all(['..', '~..'].map(ui.createGroup));
  // This request waits for a poll that has the new groups.
  await eventually(() => Promise.all(['~..', '~~..'].map((segment) => api(ui, `groups/${segment}`))));
  const page = await open(ui, 'groups?filter=..');
  for (const name of ['..', '~..']) {
    await page.getByRole('link', { name, exact: true }).click();
    await page.reload();
    await expectCount(rowsOf(page, 'Offsets'), 6);
    assert.equal(await page.locator('aside h2').textContent(), name);
  }
  await api(ui, 'groups/~../offsets', { to: 'latest', confirm: '..' });
});

test('produce_below_min_isr_names_the_cause', async () => {
  const ui = await halved();
  const page = await open(ui, 'topics/strict?produce=new');
  await button(page.locator('aside'), 'Produce').click();
  await expectText(page.locator('aside [role=alert]'), /^The record was not written: .*NOT_ENOUGH_REPLICAS/);
});

test('ui_05_fetch_without_a_response_is_named', async () => {
  const ui = await halved();
  await api(ui, 'topics/mute/records', { payload: 'a' });
  await api(ui, 'faults', { command: 'intercept', api: 'Fetch', action: 'lose-request', topic: 'mute' });
  const page = await open(ui, 'topics/mute');
  await expectText(statusOf(page), /stopped after 10 s without a response.*the leader sends no records of partition 0/);
});

test('ui_35_cluster_view_has_the_findings_of_the_doctor', async () => {
  const ui = await halved();
  const { command_options } = await api(ui, 'about');
  const page = await open(ui, '');
  await expectText(page.locator('h1'), /^Broker 2 is away. The doctor has found \d faults?.$/);
  await expectText(field(page, 'Doctor'), /below min.insync.replicas.*strict/);
  await eventually(async () => {
    await api(ui, 'doctor?refresh=true');
    const { findings } = await json(launch(MILENA, ['doctor', '--json', ...command_options]).child.stdout);
    const texts = findings.map(({ severity, summary, effect, remedy }) => severity + summary + effect + remedy);
    assert.deepEqual(await field(page, 'Doctor').locator('.finding:has(b)').allTextContents(), texts);
  });
});

test('ui_35_doctor_explains_a_cluster_that_was_never_reached', async () => {
  const ui = await startUi(['-b', '127.0.0.1:1']);
  await expectText(field(await open(ui, ''), 'Doctor').locator('.finding'), /^fault.*127.0.0.1:1/);
  await ui.stop();
});

/** Commits an offset of partition 0 with OffsetCommit 2. The command would limit it to the log. */
async function commitUnchecked(address, group, topic, offset) {
  const [int16, int32] = [2, 4].map((length) => (number) => Buffer.from(BigInt.asUintN(8 * length, BigInt(number)).toString(16).padStart(2 * length, '0'), 'hex'));
  const string = (text) => [int16(text.length), Buffer.from(text)];
  const [header, member, retention] = [[int16(8), int16(2), int32(1), string('')], [int32(-1), string('')], [int32(-1), int32(-1)]];
  const body = Buffer.concat([header, string(group), member, retention, int32(1), string(topic), int32(1), int32(0), int32(0), int32(offset), string('')].flat(2));
  const socket = net.connect(Number(address.split(':')[1]), '127.0.0.1');
  socket.write(Buffer.concat([int32(body.length), body]));
  const [response] = await once(socket, 'data').finally(() => socket.destroy());
  assert.equal(response.readInt16BE(response.length - 2), 0);
}

test('ui_36_lag_counts_only_what_the_group_can_read', async () => {
  const { address } = await startBroker('lags');
  const run = (args, input) => milena([...args, '-b', address], input);
  for (const topic of ['cut', 'left', 'read']) await run(['produce', '-t', topic], 'a\n'.repeat(100));
  for (const [group, topic] of [['overtaken', 'cut'], ['moved', 'left']]) await run(['groups', 'reset', group, '--create', '-t', topic, '--to-offset', 5]);
  await run(['groups', 'reset', 'moved', '-t', 'read', '--to-offset', 97]);
  await run(['topics', 'empty', 'cut']);
  await run(['produce', '-t', 'cut'], 'a\n'.repeat(10));
  await eventually(() => commitUnchecked(address, 'ahead', 'read', 500));
  const member = launch(MILENA, ['consume', '-b', address, '-g', 'moved', '-t', 'read', '-X', 'enable.auto.commit=false']);
  await once(member.child.stdout, 'data');
  const ui = await startUi(['-b', address]);
  const page = await open(ui, 'groups/moved');
  await expectText(rowsOf(page, 'Groups'), /^aheadEmpty0beyond the end ––\novertakenEmpty095 deleted unread 10.*\nmovedStable13(–|\d+ s)$/);
  await expectText(page.locator('.head'), /ahead has committed beyond the end of 1 partition/);
  await expectText(rowsOf(page, 'Offsets'), /^read-0971003.*\nleft-05100unassigned 95–$/);
  await Promise.all([member.stop(), ui.stop()]);
});

test('ui_36_old_lag_is_marked', async () => {
  const ui = await halved();
  const { command_options } = await api(ui, 'about');
  await api(ui, 'topics', { name: 'stale', partitions: 1, replicas: 1 });
  await api(ui, 'topics/stale/records', { payload: 'a' });
  await milena(['groups', 'reset', 'stale', '--create', '-t', 'stale', '--to-earliest', ...command_options]);
  await eventually(async () => assert.equal((await api(ui, 'groups/stale')).lag, 1));
  await api(ui, 'faults', { command: 'intercept', api: 'ListOffsets', action: 'error=UNKNOWN_SERVER_ERROR', topic: 'stale' });
  const page = await open(ui, 'groups/stale');
  await expectText(rowsOf(page, 'Groups'), /^staleEmpty0old: \d+ s ago 1/);
  await expectText(rowsOf(page, 'Offsets'), /^stale-001old 1/);
  await expectText(page.locator('main'), /missing or old: .*UNKNOWN_SERVER_ERROR/);
});

test('ui_42_header_is_shown_as_a_column', async () => {
  const ui = await quakes();
  const headers = ['timeout', 'no "price"'].map((value) => ({ key: 'error.message', value }));
  await ui.createTopic('reasons', [{ payload: 'a', headers }, { payload: 'b' }, { payload: '{"header":{"error":{"message":"field"}}}' }], '-p', 1);
  const page = await open(ui, 'topics/reasons?from=oldest&cols=header.error.message');
  await expectText(rowsOf(page, 'Records').locator('td:nth-child(5)'), /^no "price"\n\nfield$/);
});

/** Opens the groups with one row for each of these changes to `billing`. */
async function openGroups(changes) {
  const ui = await quakes();
  const billing = await eventually(() => api(ui, 'groups/billing'));
  const list = { ...(await api(ui, 'groups')), total: changes.length, rows: changes.map((change) => ({ ...billing, ...change })) };
  const page = await open(ui, 'topics');
  await page.route(/api\/groups(\?|$)/, (route) => route.fulfill({ json: list }));
  await visit(page, 'groups/billing');
  await expectCount(rowsOf(page, 'Groups'), changes.length);
  return page;
}

test('ui_43_stuck_group_is_red_and_empty_group_has_no_colour', async () => {
  const page = await openGroups([{ name: 'blocked', state: 'Stable', members: 1, stuck_since: 1 }, {}]);
  await expectText(page.locator('.head .bad'), /blocked is stuck/);
  await expectText(rowsOf(page, 'Groups').first().locator('td.bad'), /^stuck 1,707$/);
  await expectCount(rowsOf(page, 'Groups').last().locator('.warn, .bad'), 0);
});

test('groups_with_long_names_and_tags_fit_into_1400_pixels', async () => {
  const name = 'com.example.payments.reconciliation.eu_central_1.production';
  const page = await openGroups([{ name, state: 'CompletingRebalance', lag: 123_456_789, deleted_unread: 1_234_567, stuck_since: 1, lags: [1, 2, 3] }]);
  await expectCount(rowsOf(page, 'Offsets'), 6);
  assert.deepEqual(await page.locator('.lags').evaluateAll((tables) => tables.map((table) => table.scrollWidth - table.clientWidth)), [0, 0]);
});
