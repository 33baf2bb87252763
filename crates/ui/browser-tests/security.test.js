import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import http from 'node:http';
import { test } from 'node:test';
import { api, button, expectCount, expectText, field, open, quakes, request, rowsOf, shared, startBroker, startUi, visit } from './support.js';

const readOnly = shared(async () => startUi(['-b', (await quakes()).bootstrap, '--public-host', 'tools.example', '--base-path', '/kafka/']));

async function expectStatus(status, ui, path, options) {
  const response = await request(ui, path, options);
  assert.equal(response.status, status, `${path} ${JSON.stringify(options)}`);
  assert.doesNotMatch(Object.keys(response.headers).join(), /access-control/);
  return response;
}

test('ui_26_other_addresses_need_the_token', async () => {
  const ui = await startUi(['-b', (await quakes()).bootstrap, '--listen', '0.0.0.0:0']);
  const [, port, token] = ui.address.match(/:(\d+)\/\?token=([0-9a-f]{32})$/);
  for (const path of ['/', '/assets/main.js', '/api/cluster', '/api/live?want=cluster', '/nothing', '/?token=', `/?token=${token.slice(1)}`]) {
    await expectStatus(401, ui, path, { headers: { cookie: `milena_ui_1=${token}; milena_ui_${port}=` } });
  }
  const page = await open(ui, ui.address.replace('localhost', '127.0.0.1'));
  await expectText(page.locator('main'), /quakes/);
  assert.doesNotMatch(page.url(), /token/);
  const [{ name, httpOnly, sameSite }] = await page.context().cookies();
  assert.deepEqual([name, httpOnly, sameSite], [`milena_ui_${port}`, true, 'Strict']);
});

test('ui_26_loopback_can_need_a_token', async () => {
  await expectStatus(401, await startUi(['--data', 'own', '--token']), '/api/about');
  const ui = await startUi(['--data', 'own'], { MILENA_UI_TOKEN: 'chosen' });
  await expectStatus(401, ui, '/api/about');
  await expectStatus(200, ui, '/api/topics', { json: { name: 'writable' }, headers: { authorization: 'Bearer chosen' } });
});

test('ui_26_secured_cluster_needs_a_token', async () => {
  const broker = await startBroker('guarded', '--secured');
  for (const options of [['--data', 'guarded'], ['-F', 'guarded/client.properties']]) {
    const ui = await startUi(options);
    await expectStatus(401, ui, '/api/topics');
    await expectStatus(200, ui, `/api/topics${new URL(ui.address).search}`);
    await ui.stop();
  }
  await assert.rejects(startUi(['--data', 'guarded', '--no-token']), /only for the cluster of -b or -F/);
  await broker.stop();
});

test('ui_27_foreign_host_is_refused', async () => {
  const ui = await readOnly();
  for (const host of ['evil.example', 'localhost.evil.example', '127.0.0.1.evil.example', 'localhost:80@evil.example', 'evil@localhost', '10.0.0.1', '0.0.0.0']) {
    await expectStatus(421, ui, '/kafka/api/about', { headers: { host, 'x-forwarded-host': 'localhost' } });
  }
  await expectStatus(421, ui, 'http://evil.example/kafka/');
  await expectStatus(421, ui, '/kafka/', { setHost: false });
  for (const host of ['LOCALHOST:1', '127.0.0.2', '[::1]', '[::1]:80', 'tools.example']) await expectStatus(200, ui, '/kafka', { headers: { host } });
});

test('ui_28_foreign_post_is_refused', async () => {
  const ui = await quakes();
  const post = (status, headers) => expectStatus(status, ui, '/api/topics', { json: { name: 'posted' }, headers });
  const { origin } = new URL(ui.address);
  for (const foreign of ['http://evil.example', 'null', '', 'http://127.0.0.1:1', `${origin}.evil.example`]) await post(403, { origin: foreign });
  for (const site of ['cross-site', 'same-site']) await post(403, { origin, 'sec-fetch-site': site });
  for (const type of ['text/plain', 'text/plain; application/json', 'application/x-www-form-urlencoded']) await post(415, { 'content-type': type });
  await expectStatus(403, ui, '/api/topics', { method: 'OPTIONS', headers: { origin: 'http://evil.example' } });
  await expectStatus(403, ui, '/api/topics/quakes/records?q=secret', { headers: { 'sec-fetch-site': 'cross-site' } });
  await post(200, { origin, 'sec-fetch-site': 'same-origin' });
});

test('ui_29_markup_in_records_and_names_stays_text', async () => {
  const ui = await quakes();
  const markup = `<img src=x onerror=alert(1)><script>alert('$(id)')</script>`;
  await ui.createTopic('markup', [{ key: markup, payload: markup, headers: [{ key: markup, value: markup }] }, { payload: JSON.stringify({ a: markup }) }], '-p', 1);
  await ui.createGroup(markup);
  const page = await open(ui, 'topics/markup?at=0:0&cols=a');
  await expectCount(rowsOf(page, 'Records'), 2);
  assert.equal(await page.locator('pre').textContent(), markup);
  await expectCount(page.locator('body img, body script'), 0);
  await visit(page, `groups/${encodeURIComponent(markup)}`);
  await expectCount(rowsOf(page, 'Offsets'), 6);
  await expectCount(page.locator('body img, body script'), 0);
  const command = await page.locator('aside .command code').textContent();
  assert.ok(String(execFileSync('sh', ['-c', `echo ${command}`])).includes(markup), command);
  const { headers } = await request(ui, '/api/topics/markup/records/0/0/value');
  assert.deepEqual([headers['content-type'], headers['content-disposition'], headers['x-content-type-options']], ['application/octet-stream', 'attachment', 'nosniff']);
  assert.equal(
    (await request(ui, '/')).headers['content-security-policy'],
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; base-uri 'self'; form-action 'none'; frame-ancestors 'none'",
  );
});

test('command_for_a_shell_has_no_control_characters', async () => {
  const name = "it's\x15id\n\x7f\u009b\\";
  const page = await open(await quakes(), `topics/quakes?partition=${encodeURIComponent(name)}`);
  const command = await page.locator('.command code', { hasText: 'consume' }).textContent();
  assert.doesNotMatch(command, /\p{Cc}/u);
  assert.ok(String(execFileSync('bash', ['-c', `printf %s ${command}`])).includes(name), command);
});

test('ui_30_remote_cluster_is_read_only', async () => {
  const ui = await readOnly();
  const ofTopic = ['records', 'settings', 'partitions', 'delete', 'empty'].map((name) => `topics/quakes/${name}`);
  for (const path of [...ofTopic, 'topics', 'groups/billing/offsets', 'faults', 'probe', 'incident/../topics', 'topics?/api/incident']) {
    await expectStatus(403, ui, `/kafka/api/${path}`, { json: {} });
  }
  await expectStatus(400, ui, '/kafka/api/incident', { json: { speed: 0 } });
  await expectStatus(404, await quakes(), '/api/faults', { json: { command: 'kill', broker: 1 } });
  const page = await open(ui, 'topics/quakes');
  assert.ok(await button(page, 'Produce').isDisabled());
  assert.match(await button(page, 'Produce').getAttribute('title'), /--allow-writes/);
  await expectText(page.locator('.top nav a'), /^Cluster\nTopics\nGroups\nIncident$/);
  await open(ui, 'faults');
  await expectText(page.locator('.empty'), /Only an embedded cluster/);
});

test('ui_31_deleting_and_moving_need_the_name', async () => {
  const ui = await quakes();
  await Promise.all([ui.createTopic('doomed', []), ui.createGroup('moved')]);
  await expectStatus(400, ui, '/api/topics/doomed/delete', { json: { confirm: 'doom' } });
  await expectStatus(400, ui, '/api/groups/moved/offsets', { json: { to: 'latest' } });
  const page = await open(ui, 'groups/moved');
  const confirm = async (action, name) => {
    assert.ok(await button(page, action).isDisabled());
    await page.getByLabel('Type the name').fill(name);
    await button(page, action).click();
    await expectCount(page.locator('dialog'), 0);
  };
  await button(page, 'Move offsets…').click();
  await field(page, 'Move to').selectOption('latest');
  await expectText(rowsOf(page, 'Preview'), /\d+ skipped/);
  assert.ok((await api(ui, 'groups/moved/offsets?dry_run=true', { to: { shift: -1 } })).rows.every((row) => row.old === 0 && row.new === 0));
  await confirm('Move', 'moved');
  await expectText(rowsOf(page, 'Groups'), /movedEmpty000 s/);
  await visit(page, 'topics/doomed/settings');
  await button(page, 'Delete topic…').click();
  await confirm('Delete', 'doomed');
  await expectStatus(404, ui, '/api/topics/doomed');
});

test('ui_31_emptying_needs_the_name', async () => {
  const ui = await quakes();
  await ui.createTopic('emptied', [0, 0, 1].map((partition) => ({ partition, payload: 'a' })), '-p', 2);
  await expectStatus(400, ui, '/api/topics/emptied/empty', { json: {} });
  const page = await open(ui, 'topics/emptied/partitions');
  const offsets = () => rowsOf(page, 'Partitions').locator('td:nth-child(n+5):not(:last-child)');
  await expectText(offsets(), /^0\n2\n2\n0\n1\n1$/);
  await visit(page, 'topics/emptied/settings');
  await button(page, 'Empty topic…').click();
  assert.ok(await button(page, 'Empty').isDisabled());
  await page.getByLabel('Type the name').fill('emptied');
  await button(page, 'Empty').click();
  await expectText(page.locator('main'), /· 0 records[^]*This topic is empty/);
  await visit(page, 'topics/emptied/partitions');
  await expectText(offsets(), /^2\n2\n0\n1\n1\n0$/);
  await ui.createTopic('table', [], '-c', 'cleanup.policy=compact');
  assert.match((await expectStatus(400, ui, '/api/topics/table/empty', { json: { confirm: 'table' } })).body, /cleanup.policy lacks `delete`/);
});

test('ui_34_page_works_behind_a_proxy_that_strips_its_prefix', async (t) => {
  for (const ui of [await readOnly(), await quakes()]) {
    const proxy = http.createServer((incoming, response) => {
      if (!incoming.url.startsWith('/kafka/')) return response.writeHead(404).end();
      const options = { host: '127.0.0.1', port: new URL(ui.address).port, path: incoming.url.slice('/kafka'.length), headers: incoming.headers, agent: false };
      const passed = http.get(options, (reply) => reply.pipe(response.writeHead(reply.statusCode, reply.headers))).on('error', () => response.destroy());
      response.on('close', () => passed.destroy());
    });
    t.after(() => proxy.close().closeAllConnections());
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    const page = await open({ address: `http://127.0.0.1:${proxy.address().port}` }, '/kafka/topics/quakes/partitions');
    await rowsOf(page, 'Partitions').first().click();
    await expectCount(rowsOf(page, 'Records'), 50);
    assert.match(page.url(), /\d\/kafka\/topics\/quakes\?partition=0$/);
  }
  await expectStatus(403, await readOnly(), '/api/topics/quakes/records', { headers: { 'sec-fetch-site': 'cross-site' } });
});

test('ui_40_secrets_stay_out_of_the_log_and_the_page', async () => {
  await startBroker('secured', '--secured');
  const ui = await startUi(['-F', 'secured/admin.properties', '-X', 'client.id=not-shown', '--allow-writes', '--no-token'], { RUST_LOG: 'trace' });
  await api(ui, 'topics', { name: 'private' });
  await api(ui, 'topics/private/records', { payload: 'confidential' });
  assert.equal((await api(ui, 'topics/private/records?q=confidential')).end.found, 1);
  assert.doesNotMatch(JSON.stringify(await api(ui, 'about')), /not-shown|password/);
  assert.ok((await api(ui, 'brokers/1/settings')).rows.every(({ sensitive, value }) => !sensitive || value === null));
  const log = await ui.stop();
  assert.ok(log.includes('because of --no-token') && !log.includes('confidential'));
});

test('paths_reach_no_other_file', async () => {
  const outside = 'browser-tests/all.js';
  for (const path of [`../${outside}`, `%2e%2e/${outside}`, `..%2f${outside}`, `lib/../../${outside}`, `..\\${outside}`, '/etc/passwd', 'main.js%00', 'lib', '']) {
    await expectStatus(404, await quakes(), `/assets/${path}`);
  }
  for (const path of ['/kafkaesque', '//kafka/api/about', '/kafka/kafka/api/about', '/kafka/api/nothing']) await expectStatus(404, await readOnly(), path);
});

test('more_requests_than_connections_are_all_answered', async () => {
  const ui = await quakes();
  await Promise.all(Array.from({ length: 400 }, () => expectStatus(200, ui, '/api/topics')));
});
