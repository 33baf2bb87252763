import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  api, button, download, eventually, expectCount, expectText, field, milena, open, parseLines, quakes, request, rowsOf, shared, startBroker,
  startUi, statusOf, timed, visit,
} from './support.js';

const EXACT = '{"z":9223372036854775807,"a":1.10,"a":2}';
const ODD_RECORDS = [
  { key: 'exact', payload: EXACT, headers: [{ key: 'trace-id', value: '7f3a' }, { key: 'none', value: null }] },
  { key: '', payload: 'plain\r\ntext' },
  { key: '/w==', key_encoding: 'base64', payload: 'AAAAACr/AQ==', payload_encoding: 'base64', headers: [{ key: 'b', value: '/g==', value_encoding: 'base64' }] },
  { payload: null },
  { payload: JSON.stringify({ text: 'é'.repeat(2000), late: 'after the cut' }) },
];
const odd = shared(async () => {
  const ui = await quakes();
  await ui.createTopic('odd', ODD_RECORDS, '-p', 1);
  return ui;
});
const contentOf = async (ui, topic) =>
  parseLines(await ui.run(['consume', '-t', topic, '-e', '-J'])).map(({ topic, offset, ts, ...content }) => content);

test('ui_01_all_digits_and_keys_are_shown', async () => {
  const page = await open(await odd(), 'topics/odd?q=z=9223372036854775807 header.trace-id:7f3');
  await expectText(statusOf(page), /1 found.*no more/);
  assert.equal(await page.locator('td.cut').textContent(), EXACT);
  await rowsOf(page, 'Records').click();
  assert.equal(await page.locator('pre').textContent(), '{\n  "z": 9223372036854775807,\n  "a": 1.10,\n  "a": 2\n}');
  await button(page, 'Produce again').click();
  assert.equal(await field(page, 'Value').inputValue(), EXACT);
  await visit(page, 'topics/quakes/settings');
  await expectText(rowsOf(page, 'Settings').first(), /retention.ms9223372036854775807/);
});

test('ui_02_empty_topic_ends_at_its_end_offset', async (t) => {
  const ui = await quakes();
  await api(ui, 'topics', { name: 'empty', partitions: 3 });
  const page = await open(ui, '');
  await timed(t, 500, () => visit(page, 'topics/empty').then(() => expectText(page.locator('.empty'), /This topic is empty/)));
  await expectText(statusOf(page), /Read 0 of 0 records.*there are no more/);
});

test('ui_03_compacted_topic_shows_its_oldest_record', async (t) => {
  const { address } = await startBroker('compacted', '-X', 'log.cleaner.backoff.ms=50');
  const run = (args, input) => milena([...args, '-t', 'latest', '-b', address], input);
  await run(['topics', 'create', ...['cleanup.policy=compact', 'segment.ms=1', 'min.cleanable.dirty.ratio=0'].flatMap((setting) => ['-c', setting])]);
  await run(['produce', '-K', ':'], `${'a:replaced\n'.repeat(5000)}a:kept\n`);
  await eventually(async () => {
    await run(['produce', '-K', ':'], 'b:rolls the segment\n');
    assert.equal(await run(['consume', '-c', 1]), 'kept\n');
  });
  const page = await open(await startUi(['-b', address]), '');
  await timed(t, 1000, () => visit(page, 'topics/latest?from=oldest').then(() => expectText(rowsOf(page, 'Records').first(), /5000akept/)));
});

test('ui_04_large_value_shows_its_start', async (t) => {
  const ui = await quakes();
  const payload = `[${'{"sku":"A-1","n":2},'.repeat(1_000_000)}0]`;
  await ui.createTopic('large', [], '-p', 1, '-c', 'max.message.bytes=30000000');
  await ui.run(['produce', '-t', 'large', '-X', 'max.request.size=30000000'], payload);
  await api(ui, 'topics/large');
  const page = await open(ui, '');
  await timed(t, 1000, () => visit(page, 'topics/large?at=0:0').then(() => expectText(page.locator('aside .row'), /First 64 KiB of 20 MB/)));
  const shown = async () => (await page.locator('pre').textContent()).replace(/\s/g, '');
  assert.equal(await shown(), payload.slice(0, 65_536));
  await button(page, 'Show more').click();
  await eventually(async () => assert.equal((await shown()).length, 262_144));
  assert.ok(payload === (await download(page.getByRole('link', { name: 'Download' }))));
  await page.requestGC();
  const { usedSize, embedderHeapUsedSize = 0 } = await (await page.context().newCDPSession(page)).send('Runtime.getHeapUsage');
  t.diagnostic(`the page uses ${Math.round((usedSize + embedderHeapUsedSize) / 1e6)} MB`);
  assert.ok(usedSize + embedderHeapUsedSize < 200e6);
});

test('ui_05_search_says_how_far_it_got', async () => {
  const ui = await quakes();
  const page = await open(ui, 'topics/quakes?cols=id');
  await page.getByRole('searchbox').fill('mag>=4.5');
  await button(page, 'Search').click();
  await expectText(statusOf(page), /Searched [\d,]+ of 1,707 records, back to 2018-.* 50 found .* the page is full/);
  const ids = () => rowsOf(page, 'Records').locator('td:nth-child(5)').allTextContents();
  const newest = await ids();
  await button(statusOf(page), 'Search further back').click();
  await expectText(statusOf(page), /there are no more/);
  const strong = ui.lines.map((line) => JSON.parse(line)).filter(({ mag }) => mag >= 4.5).sort((a, b) => b.time - a.time);
  assert.deepEqual([...newest, ...(await ids())], strong.map(({ id }) => id));
});

test('ui_33_search_ignores_case_and_refuses_or', async () => {
  const page = await open(await quakes(), 'topics/quakes?q=HV70025402');
  await expectText(statusOf(page), / 1 found/);
  await field(page, 'Match case').check();
  await expectText(page.locator('.empty'), /No record matches.*case differ/);
  await visit(page, 'topics/quakes?q=us OR ak');
  await expectText(page.getByRole('alert'), /does not understand OR: all terms must match/);
  await expectCount(page.locator('.empty'), 0);
});

test('ui_22_next_page_keeps_the_focus', async () => {
  const page = await open(await quakes(), 'topics/quakes');
  await button(page, 'Older records').nth(1).press('Enter');
  await expectCount(page.locator('[data-status]:focus'), 1);
  await expectText(statusOf(page), /of 1,657 records.*Older records/);
  for (const key of ['Tab', 'Enter']) await page.keyboard.press(key);
  await expectText(statusOf(page), /of 1,607 records/);
});

test('ui_08_repeated_hour_has_its_offset', async () => {
  const ui = await quakes();
  const times = [0, 1, 2].map((hour) => Date.UTC(2025, 9, 26, hour, 30));
  await ui.createTopic('autumn', times.map((ts) => ({ ts, payload: '' })), '-p', 1, '-c', 'retention.ms=-1');
  const page = await open(ui, `topics/autumn?from=time:${times[1]}`, { timezoneId: 'Europe/Berlin' });
  await button(page, 'UTC').click();
  const shown = rowsOf(page, 'Records').locator('a');
  await expectText(shown, /^2025-10-26 02:30:00.000 \+01:00\n2025-10-26 03:30:00.000$/);
  assert.equal(await field(page, 'Repeated hour').inputValue(), '1');
  await field(page, 'Repeated hour').selectOption('Before the clock change, +02:00');
  await button(page, 'Search').click();
  await expectText(shown, /^2025-10-26 02:30:00.000 \+02:00\n/);
});

test('ui_05_stop_closes_the_request', async () => {
  const page = await open(await quakes(), '');
  await page.route(/\/records\?/, () => {});
  await visit(page, 'topics/quakes?q=never');
  const [closed] = await Promise.all([page.waitForEvent('requestfailed', (request) => request.url().includes('never')), button(page, 'Stop').click()]);
  assert.match(closed.failure().errorText, /ABORTED/);
});

test('ui_07_copied_url_shows_the_same_view', async () => {
  const ui = await quakes();
  const page = await open(ui, 'topics/quakes?q=CA&case=true');
  await button(statusOf(page), 'Search further back').click();
  await button(page, 'Columns').click();
  await field(page, 'JSON fields and headers').fill('mag, place');
  await button(page, 'Show').click();
  await expectText(page.locator('th'), /place/);
  await rowsOf(page, 'Records').nth(2).click();
  const seen = async (page) => {
    await expectCount(rowsOf(page, 'Records'), 50);
    return [await rowsOf(page, 'Records').allTextContents(), await page.locator('pre').textContent(), await page.getByRole('searchbox').inputValue()];
  };
  assert.deepEqual(await seen(await open(ui, page.url(), {})), await seen(page));
});

test('ui_08_one_zone_for_all_times', async () => {
  const page = await open(await quakes(), 'topics/quakes?from=oldest', { timezoneId: 'Asia/Tokyo' });
  await expectText(field(page, 'Records'), /^Time, UTC.*Size2018-01-31 01:49:59.650/);
  await button(page, 'UTC').click();
  await page.reload();
  await expectText(field(page, 'Records'), /^Time, Asia\/Tokyo.*Size2018-01-31 10:49:59.650/);
  await rowsOf(page, 'Records').first().click();
  await expectText(page.locator('aside'), /10:49:59.650 Asia\/Tokyo \d+ years ago/);
  await button(page, 'At a time').click();
  await field(page, 'Time, Asia/Tokyo').fill('2018-02-03T09:00');
  await button(page, 'Search').click();
  assert.ok(page.url().includes(`from=time:${Date.UTC(2018, 1, 3)}`));
  await expectText(rowsOf(page, 'Records').first(), /^2018-02-03 09:/);
});

test('ui_09_each_value_gets_its_format', async () => {
  const page = await open(await odd(), 'topics/odd?cols=late');
  await expectText(rowsOf(page, 'Records'), /after the cut[^]*schema 42 00 00 00 00 2a ff 01/);
  for (const [offset, kind] of [/JSON/, /Text/, /Hex/].entries()) {
    await visit(page, `topics/odd?at=0:${offset}`);
    await expectText(page.locator('aside [aria-pressed=true]'), kind);
  }
});

test('ui_10_download_can_be_produced', async () => {
  const ui = await odd();
  const page = await open(ui, 'topics/odd?cols=z');
  await expectCount(rowsOf(page, 'Records'), ODD_RECORDS.length);
  await ui.createTopic('odd-copy', parseLines(await download(button(page, 'Download'))), '-p', 1);
  assert.deepEqual(await contentOf(ui, 'odd-copy'), await contentOf(ui, 'odd'));
});

test('ui_11_produce_again_sends_only_by_its_button', async () => {
  const ui = await quakes();
  await ui.createTopic('again', ODD_RECORDS.slice(0, 3).map((record) => ({ ...record, partition: 1 })), '-p', 3);
  const before = await contentOf(ui, 'again');
  const page = await open(ui, '');
  for (const [offset, headers] of ['trace-id = 7f3a\nnone', '', 'b = base64:/g=='].entries()) {
    await visit(page, `topics/again?at=1:${offset}`);
    await button(page, 'Produce again').click();
    assert.equal(await field(page, 'Headers').inputValue(), headers);
    await field(page, 'Key').press('Enter');
    await button(page.locator('aside'), 'Produce').click();
    await expectText(page.locator('aside'), new RegExp(`Acknowledged: again-1 at ${offset + 3}`));
  }
  assert.deepEqual(await contentOf(ui, 'again'), [...before, ...before]);
});

// scale.js has a cluster of this size. Here only the page is tested.
test('ui_12_long_list_draws_only_visible_rows', async () => {
  const ui = await quakes();
  const list = await api(ui, 'topics?filter=quakes');
  const page = await open(ui, '');
  await page.route(/api\/topics\?/, (route) => {
    const after = Number(new URL(route.request().url()).searchParams.get('after'));
    const rows = Array.from({ length: 50 }, (_, index) => ({ ...list.rows[0], name: `topic-${after + index}` }));
    return route.fulfill({ json: { ...list, total: 10_000, after, rows } });
  });
  await visit(page, 'topics');
  await page.locator('.topic-list').evaluate((list) => list.scrollTo(0, list.scrollHeight / 2));
  const { y } = await page.getByText('topic-5005').boundingBox();
  assert.ok(y > 150 && y < 500, `the row is at ${y}`);
  await expectCount(rowsOf(page, 'Topics'), 50);
  await visit(page, 'groups');
  await expectText(page.locator('h1'), /Groups/);
  await page.goBack();
  await expectText(rowsOf(page, 'Topics'), /topic-5005/);
});

test('ui_13_lag_has_records_seconds_and_an_earlier_history', async () => {
  const ui = await quakes();
  // This request reads what the command knows without asking the cluster.
  await eventually(async () => assert.equal((await api(ui, 'topics/quakes?cached=true')).largest_lag, 1707));
  const openedAt = Date.now();
  await expectText(rowsOf(await open(ui, 'groups'), 'Groups'), /billingEmpty01,707\d+ years/);
  const [[at, lag]] = (await api(ui, 'groups/billing')).history;
  assert.ok(at <= openedAt && lag === 1707);
});

test('share_group_has_its_lag_and_can_be_moved', async () => {
  const { address } = await startBroker('queue');
  const run = (args, input) => milena([...args, '-t', 'mails', '-b', address], input);
  await run(['produce'], 'a\nb\nc\n');
  await run(['consume', '--share-group', 'mailers', '-o', 'beginning', '-c', 2]);
  const ui = await startUi(['-b', address, '--allow-writes']);
  const page = await open(ui, 'groups');
  await expectText(rowsOf(page, 'Groups'), /mailers share groupEmpty01/);
  await api(ui, 'groups/mailers/offsets', { to: 'earliest', confirm: 'mailers' });
  await expectText(rowsOf(page, 'Offsets'), /mails-0033/);
});

test('follow_shows_new_records_and_samples_a_fast_topic', async () => {
  const ui = await quakes();
  await ui.createTopic('followed', [{ payload: 'old' }], '-p', 2);
  const page = await open(ui, 'topics/followed?from=follow');
  await expectText(statusOf(page), /Following/);
  await ui.run(['produce', '-t', 'followed'], 'new');
  await expectText(page.locator('td.cut'), /^new$/);
  await ui.run(['produce', '-t', 'followed'], 'fast\n'.repeat(5000));
  await expectText(statusOf(page), /sampled/);
  await expectCount(rowsOf(page, 'Records'), 200);
});

test('topic_is_created_and_changed', async () => {
  const page = await open(await quakes(), 'topics');
  await button(page, 'Create topic').click();
  await field(page, 'Name').fill('created');
  await button(page, 'Create').click();
  await page.getByRole('link', { name: 'Partitions' }).click();
  await button(page, 'Add partitions…').click();
  await field(page, 'Partitions in all').fill('9');
  await button(page, 'Add').click();
  await expectCount(rowsOf(page, 'Partitions'), 9);
  await visit(page, 'topics/created/settings?defaults=true');
  await button(page, 'Change retention.ms').click();
  await field(page, 'Value').fill('7200000');
  await button(page, 'Change').click();
  await expectText(rowsOf(page, 'Settings').first(), /retention.ms7200000 2 hthis topic/);
});

test('histogram_counts_all_records', async () => {
  const { counts } = await api(await quakes(), 'topics/quakes/histogram');
  assert.deepEqual([counts.length, counts.reduce((sum, count) => sum + count)], [48, 1707]);
});

test('errors_are_json_and_name_the_mistake', async () => {
  for (const [path, status, pattern, json] of [
    ['topics/missing/records', 404, /no topic missing/],
    ['topics/quakes/records?q=mag%3E=', 400, /lacks its value/],
    ['topics/quakes/records?partition=x', 400, /partition/],
    ['topics/quakes/records/0/9223372036854775807', 404, /no record at offset/],
    ['topics/quakes/records', 422, /payload/, { key: 'no value' }],
    ['topics', 400, /TOPIC_ALREADY_EXISTS/, { name: 'quakes' }],
  ]) {
    const response = await request(await quakes(), `/api/${path}`, { json });
    assert.deepEqual([response.status, JSON.parse(response.body).retry], [status, false], path);
    assert.match(response.body, pattern);
  }
});
