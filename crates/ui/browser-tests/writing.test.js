// Writes with a double click, and from a page or a server whose knowledge has become stale.

import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { api, button, crowded, eventually, expectCount, expectText, field, milena, open, parseLines, request, rowsOf, schemaful, scratch, startBroker, startUi, visit } from './support.js';

const produceButton = (page) => button(page.locator('aside'), 'Produce');

/** Returns a list that collects the bodies of the page's POST requests. */
function watchWrites(page) {
  const writes = [];
  page.on('request', (sent) => sent.method() === 'POST' && writes.push(sent.postDataJSON()));
  return writes;
}

/** The second half of a double click. The test chooses its moment, which is after the first half has had its effect. */
async function clickAgain(locator) {
  await locator.hover();
  await locator.page().mouse.down({ clickCount: 2 });
  await locator.page().mouse.up({ clickCount: 2 });
}

test('ui_44_double_click_and_held_key_produce_once', async () => {
  const ui = await crowded();
  await ui.createTopic('once', [], '-p', 1);
  const page = await open(ui, 'topics/once?produce=new', {});
  const writes = watchWrites(page);
  const acknowledged = () => expectText(page.locator('aside'), /Acknowledged/);

  await field(page, 'Value').fill('clicked');
  await produceButton(page).click();
  await acknowledged();
  await clickAgain(produceButton(page));
  await acknowledged();

  await field(page, 'Value').fill('held');
  await produceButton(page).focus();
  for (let repeats = 0; repeats < 3; repeats++) {
    await page.keyboard.down('Enter');
    await acknowledged();
  }
  await page.keyboard.up('Enter');
  assert.deepEqual(writes.map(({ payload }) => payload), ['clicked', 'held']);
});

test('ui_44_opening_a_dialog_does_not_submit_it', async () => {
  const ui = await crowded();
  await ui.createTopic('unasked', [], '-p', 1);
  const page = await open(ui, 'topics/unasked/partitions', {});
  const writes = watchWrites(page);

  await button(page, 'Add partitions…').focus();
  await page.keyboard.down('Enter');
  await expectCount(page.locator('dialog input:focus'), 1);
  await page.keyboard.down('Enter');
  await page.keyboard.up('Enter');
  await clickAgain(button(page, 'Add'));

  await field(page, 'Partitions in all').fill('3');
  await button(page, 'Add').click();
  await expectCount(page.locator('dialog'), 0);
  assert.deepEqual(writes, [{ total: 3 }]);
});

test('ui_44_double_click_does_not_undo_a_fault', async () => {
  const ui = await startUi(['--brokers', 2, '--port', 0]);
  const page = await open(ui, 'faults', {});
  const writes = watchWrites(page);
  const broker = page.getByRole('group', { name: 'Broker 2', exact: true });

  await button(broker, 'Kill').click();
  await clickAgain(button(broker, 'Restart broker 2'));
  await field(page, 'Pin the probe').click();
  await eventually(() => assert.ok(writes.some(({ pinned }) => pinned)));
  assert.deepEqual(writes.filter((write) => write.broker).map(({ command }) => command), ['kill']);
  await ui.stop();
});

test('ui_45_key_goes_to_its_partition_after_the_topic_has_changed', async () => {
  const ui = await crowded();
  const keys = ['a', 'b', 'c', 'd'];
  const expectSamePartitionsAsCommand = async () => {
    await ui.run(['produce', '-t', 'resized', '-J'], keys.map((key) => `${JSON.stringify({ key, payload: '' })}\n`).join(''));
    const written = parseLines(await ui.run(['consume', '-t', 'resized', '-o', 'beginning', '-e', '-J']));
    for (const key of keys) {
      const { partition } = written.find((record) => record.key === key);
      assert.equal((await api(ui, 'topics/resized/records', { key, payload: '' })).partition, partition, key);
    }
  };

  await api(ui, 'topics', { name: 'resized', partitions: 1 });
  await api(ui, 'topics/resized/records', { payload: '' });
  await api(ui, 'topics/resized/partitions', { total: 2 });
  await expectSamePartitionsAsCommand();

  await api(ui, 'topics/resized/delete', { confirm: 'resized' });
  await api(ui, 'topics', { name: 'resized', partitions: 7 });
  await expectSamePartitionsAsCommand();
});

test('ui_45_record_does_not_bring_a_deleted_topic_back', async () => {
  const ui = await crowded();
  await api(ui, 'topics', { name: 'gone', partitions: 2 });
  await ui.run(['topics', 'delete', '-t', 'gone']);
  await eventually(async () => assert.doesNotMatch(await ui.run(['topics', 'list']), /^gone /m));
  assert.equal((await request(ui, '/api/topics/gone/records', { json: { payload: '' } })).status, 404);
});

test('ui_45_form_has_a_schema_that_is_newer_than_the_page', async () => {
  const ui = await schemaful();
  await api(ui, 'topics', { name: 'late', partitions: 1 });
  const page = await open(ui, 'topics/late/schemas');
  await expectText(page.locator('main'), /This topic has no schema/);
  await visit(page, 'topics/late?produce=new');
  await expectCount(field(page, 'Value'), 1);
  await button(page, 'Close').click();

  await request({ address: ui.registry }, '/subjects/late-value/versions', { json: { schema: '"int"' } });
  await button(page, 'Produce').click();
  await eventually(async () => assert.equal(await field(page, 'Value').inputValue(), '0', 'the example of the schema'));
  await field(page, 'Value').fill('1');
  await produceButton(page).click();
  await expectText(page.locator('aside'), /Acknowledged/);
  assert.equal((await api(ui, 'topics/late/records/0/0')).payload_schema?.json, '1');
});

test('ui_45_preview_of_a_move_follows_the_topic', async () => {
  const ui = await crowded();
  await ui.createTopic('piling', [{ payload: 'a' }], '-p', 1);
  await ui.run(['groups', 'reset', 'piling', '--create', '-t', 'piling', '--to-earliest']);
  // A move makes the server poll the groups, so the test need not wait for the interval.
  const poll = () => api(ui, 'groups/piling/offsets', { to: 'earliest', confirm: 'piling' });
  await poll();
  const page = await open(ui, 'groups/piling');
  await button(page, 'Move offsets…').click();
  await field(page, 'Move to').selectOption('latest');
  await expectText(rowsOf(page, 'Preview').locator('.muted'), /^1 skipped/);

  await ui.run(['produce', '-t', 'piling'], 'b\nc\n');
  await poll();
  await expectText(rowsOf(page, 'Preview').locator('.muted'), /^3 skipped/);
});

test('ui_46_page_of_one_cluster_does_not_write_to_another', async () => {
  const [first, second] = await Promise.all([crowded(), startBroker('second')]);
  await Promise.all([first.bootstrap, second.address].map((address) => milena(['topics', 'create', 'namesake', '-b', address])));
  const before = await startUi(['-b', first.bootstrap, '--allow-writes']);
  const page = await open(before, 'topics/namesake/settings', {});
  await button(page, 'Delete topic…').click();
  await page.getByLabel('Type the name').fill('namesake');

  await before.stop();
  const after = await startUi(['-b', second.address, '--allow-writes', '--listen', new URL(before.address).host]);
  await button(page, 'Delete').click();
  await expectText(page.locator('dialog [role=alert]'), /may serve another cluster/);
  assert.match(await milena(['topics', 'list', '-b', second.address]), /namesake/);
  await Promise.all([after.stop(), second.stop()]);
});

test('mistyped_partition_is_refused', async () => {
  const ui = await crowded();
  await ui.createTopic('wide', [], '-p', 65);
  const page = await open(ui, 'topics/wide?produce=new');
  await field(page.locator('aside'), 'Partition').fill('6o');
  await produceButton(page).click();
  await expectText(page.locator('aside [role=alert]'), /partition.*6o/);
});

test('ui_46_clusters_with_the_same_options_differ_by_their_id', async () => {
  let broker, ui;
  const stop = () => Promise.all([ui.stop(), broker.stop()]);
  const start = async (topics) => {
    broker = await startBroker('project');
    for (const topic of topics) await milena(['topics', 'create', topic, '-b', broker.address]);
    ui = await startUi(['--data', 'project', '--allow-writes', ...(ui ? ['--listen', new URL(ui.address).host] : [])]);
    await eventually(async () => assert.ok((await api(ui, 'cluster')).id));
  };
  const prepareDeletion = async (topic) => {
    const page = await open(ui, `topics/${topic}/settings`, {});
    await button(page, 'Delete topic…').click();
    await page.getByLabel('Type the name').fill(topic);
    return page;
  };
  const listTopics = () => milena(['topics', 'list', '-b', broker.address]);

  await start(['obsolete', 'namesake']);
  const [obsolete, namesake] = [await prepareDeletion('obsolete'), await prepareDeletion('namesake')];

  // A cluster keeps its id when it restarts, so its pages still work.
  await stop();
  await start([]);
  await button(obsolete, 'Delete').click();
  await eventually(async () => assert.doesNotMatch(await listTopics(), /obsolete/));

  await stop();
  rmSync(join(scratch, 'project'), { recursive: true });
  await start(['namesake']);
  await button(namesake, 'Delete').click();
  await expectText(namesake.locator('dialog [role=alert]'), /may serve another cluster/);
  assert.match(await listTopics(), /namesake/);
  await stop();
});
