import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MILENA, api, breakable, button, download, eventually, expectCount, expectText, field, launch, milena, open, parseLines, request, rowsOf, shared, timed } from './support.js';

const stateOf = (page, broker) => rowsOf(page, 'Brokers').nth(broker - 1).locator('td').nth(1);
const ledBy = (page, broker) => page.locator(`.chart rect.solid.b${broker}:not([rx])`);

/** Black-holes broker 2 by its button, and returns what the page and the report then show. */
const blackHole = shared(async () => {
  const ui = await breakable();
  await eventually(() => api(ui, 'topics', { name: `a-${Date.now()}`, partitions: 1, replicas: 1 }));
  const page = await open(ui, '');
  await page.getByRole('link', { name: 'Faults', exact: true }).click();
  await expectText(page.locator('.say'), /All brokers serve/);
  await expectText(rowsOf(page, 'Clients'), /milena-probe.* m?s/);
  // On a busy machine, sessions can end without a fault. The leaders then return, and the next try finds them.
  await eventually(async () => {
    await ui.control('heal');
    await eventually(async () => assert.ok((await api(ui, 'topics/milena-probe/partitions')).rows.every((row) => row.leader === row.replicas[0] && row.isr.length === 2)));
    await button(field(page, 'Broker 2'), 'Black-hole').click();
    await expectText(stateOf(page, 2), /host gone/);
    assert.match(await page.locator('.say').textContent(), /Its 2 partitions/);
    await page.getByText('for a new leader').waitFor({ timeout: 15_000 });
    assert.match(await field(page, 'What happened').textContent(), /leader moved from 2 to 3/);
  });
  const seen = {
    sentence: await page.locator('.say').textContent(),
    clients: await rowsOf(page, 'Clients').allTextContents(),
    hatched: await page.locator('[fill="url(#no-leader)"]').count(),
    ledByThird: await ledBy(page, 3).count(),
    charts: await page.locator('.chart').count(),
    focused: await page.locator(':focus').textContent(),
    report: await download(button(page, 'Save as report')),
  };
  await eventually(async () => assert.equal((await api(ui, 'cluster?refresh=true')).health.alert, 'Broker 2 is away.'));
  seen.topics = (await api(ui, 'topics?cached=true')).rows;
  await button(page, 'Heal everything').click();
  await expectText(stateOf(page, 2), /serves/);
  return seen;
});
const SENTENCE = /Broker 2 fell silent \d+ s ago\. Its 2 partitions waited [\d.]+ m?s for a new leader\. The other 4 never waited longer than [\d.]+ m?s/;

test('ui_16_sentence_counts_the_partitions_of_the_broker', async (t) => {
  const { sentence } = await blackHole();
  t.diagnostic(sentence);
  assert.match(sentence, SENTENCE);
});

test('ui_17_bands_are_hatched_without_a_leader', async () => {
  const { hatched, ledByThird, charts } = await blackHole();
  assert.ok(hatched >= 2 && ledByThird >= 4, `${hatched} hatched, ${ledByThird} led by 3`);
  assert.equal(charts, 1, 'leaders and waits are one chart');
});

test('ui_18_clients_have_a_library_and_a_silence', async () => {
  assert.match((await blackHole()).clients.join('\n'), /^milena-probemilena \d.* m?s.* m?s\n[^]*milena-uimilena \d/);
});

test('ui_19_report_is_one_file_without_a_script', async () => {
  const { report } = await blackHole();
  for (const part of [SENTENCE, /url\(#no-leader\)/, /leader moved from 2 to 3/, /milena cluster black-hole 2/]) assert.match(report, part);
  assert.doesNotMatch(report, /<script|<button| src=| href=| on\w+=/);
});

test('ui_12_problems_come_first', async () => {
  const ranks = (await blackHole()).topics.map((topic) => (topic.leaderless ? 0 : topic.under_replicated ? 1 : 2));
  assert.ok(ranks[0] < 2);
  assert.deepEqual(ranks, ranks.toSorted());
});

test('ui_22_focus_survives_live_updates', async () => {
  assert.equal((await blackHole()).focused, 'Heal broker 2');
});

test('ui_14_each_fault_of_the_command_is_on_the_page', async (t) => {
  const ui = await breakable();
  const page = await open(ui, 'faults');
  const commands = [...(await milena(['cluster', '--help'])).split('Options:')[0].matchAll(/^ {2}([a-z-]+) /gm)].map(([, name]) => name);
  await button(field(page, 'Broker 3'), 'More…').click();
  const offered = await field(page, 'Fault').locator('option').evaluateAll((options) => options.map((option) => option.value));
  assert.deepEqual([...offered, ...'status restart resume join end heal expire-client play scenarios report start-journal help'.split(' ')].sort(), commands.sort());
  await button(page, 'Break it').click();
  await expectText(stateOf(page, 3), /delayed/);
  await ui.control('clock-skew', 1, 5);
  await timed(t, 250, () => expectText(stateOf(page, 1), /wrong clock/));
  await button(page, 'Cut the link between 1 and 2').locator('circle').click();
  await button(page, 'Join the link between 1 and 2').locator('circle').click();
  await expectText(stateOf(page, 2), /serves/);
  assert.deepEqual(parseLines(await ui.control('status', '--json')).map(({ faults }) => faults.join()), ['clock wrong by 5 ms', '', 'delayed by 200ms']);
  await ui.control('heal');
});

test('silent_leader_hides_only_its_partitions', async () => {
  const ui = await breakable();
  await ui.control('partition-clients', 3);
  await eventually(async () => {
    const { end } = await api(ui, 'topics/milena-probe/records');
    assert.ok(end.found === 50 && end.unavailable > 0, JSON.stringify(end));
  });
  await ui.control('heal');
});

test('ui_15_fault_ends_without_the_page', async () => {
  const ui = await breakable();
  const page = await open(ui, 'faults?for=500');
  const isKill = (response) => response.request().postDataJSON()?.command === 'kill';
  const [response] = await Promise.all([page.waitForResponse(isKill), button(field(page, 'Broker 3'), 'Kill').click()]);
  assert.deepEqual([response.status(), response.request().postDataJSON()], [200, { command: 'kill', broker: 3, for_ms: 500 }]);
  await page.goto('about:blank');
  await ui.control('delay', 1, 1, '--for', '100ms');
  await eventually(async () => assert.doesNotMatch(await ui.control('status'), /down|delayed/));
  await expectText(rowsOf(await open(ui, 'faults'), 'What happened'), /Broker 3: “killed” has ended/);
});

test('ui_32_scenario_is_played_and_its_findings_are_shown', async () => {
  const ui = await breakable();
  const topic = await eventually(async () => {
    const name = `careless-${Date.now()}`;
    return api(ui, 'topics', { name, partitions: 1, replicas: 3 }).then(() => name);
  });
  const producer = launch(MILENA, ['produce', '-b', ui.bootstrap, '-t', topic, '--rate', 50, '-X', 'enable.idempotence=false', '-X', 'client.id=<b>bold']);
  producer.child.stdin.end(Array.from({ length: 20_000 }, (_, number) => `${number}\n`).join(''));
  const page = await open(ui, 'faults');
  await field(page, 'Scenario').selectOption('lost-acknowledgements');
  await field(page, 'Topic of the scenario').selectOption(topic);
  await button(page, 'Play').click();
  await expectText(field(page, 'Findings'), /after lost-acknowledgements[^]*duplicated<b>bold .* twice[^]*idempotence/);
  await producer.stop();
  await expectText(rowsOf(page, 'What happened'), /Scenario lost-acknowledgements has ended/);
  const refused = await request(ui, '/api/faults', { json: { command: 'records', topic } });
  assert.match(`${refused.status} ${refused.body}`, /^400 .*only the commands of `milena cluster`/);
});

test('incident_plays_to_its_table_and_plot', async () => {
  const ui = await breakable();
  const page = await open(ui, 'incident');
  await field(page, 'Speed').selectOption('10');
  await Promise.all([page.waitForResponse(/api\/incident/), button(page, 'Play, 5 s').click()]);
  // Its timeouts are short. On a busy machine, a play can fail before it begins.
  await eventually(async () => {
    if (await page.getByRole('alert').count()) await api(ui, 'incident', { speed: 10 });
    assert.match(await page.locator('.say').textContent(), /The longest wait of Milena's producer/);
  });
  await expectCount(rowsOf(page, 'Waits'), 2);
  assert.match(await download(page.getByText('Save as SVG')), /<svg/);
});
