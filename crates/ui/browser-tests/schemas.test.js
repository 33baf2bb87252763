// Records with a schema: Avro, Protobuf and JSON Schema.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import http from 'node:http';
import { test } from 'node:test';
import {
  MILENA, button, download, expectCount, expectText, field, launch, open, parseLines, quakes, request, rowsOf, schemaful, startUi, statusOf, visit,
} from './support.js';

const values = (page) => page.locator('td.cut');
const lastBytes = async (ui, topic) => {
  const [{ key, key_encoding, payload, payload_encoding }] = parseLines((await request(ui, `/api/topics/${topic}/records?limit=1`)).body).filter((line) => 'offset' in line);
  return [[key, key_encoding], [payload, payload_encoding]].map(([text, encoding]) => text && Buffer.from(text, encoding));
};

test('ui_37_each_format_is_shown_and_searched_by_field', async () => {
  const ui = await schemaful();
  const page = await open(ui, '');
  for (const [topic, format] of [['avro', 'Avro'], ['protobuf', 'Protobuf, shop.Order'], ['json', 'JSON Schema']]) {
    await visit(page, `topics/${topic}?q=count>2 city:köln key.id=7&cols=key.id,count&at=0:0`);
    await expectText(page.locator('aside h2'), new RegExp(topic));
    await expectText(page.locator('aside .reading'), new RegExp(`^${format}, schema \\d+$`));
    await expectText(rowsOf(page, 'Records'), new RegExp(`^.*\\{"id":7\\}73${topic === 'protobuf' ? 'Order ' : ''}\\{"city":"Köln","count":3\\}.*$`));
    assert.equal(await page.locator('pre').textContent(), '{\n  "city": "Köln",\n  "count": 3\n}');
    await button(field(page, 'Value actions'), 'Hex').click();
    await expectText(page.locator('pre'), /^00000 {2}00 00 00 00/);
  }
  const [saved] = parseLines(await download(button(page, 'Download')));
  assert.deepEqual([Buffer.from(saved.payload, saved.payload_encoding), saved.payload_schema], [ui.records.json[0][1], undefined]);
});

test('ui_37_each_format_is_produced_and_followed', async () => {
  const ui = await schemaful();
  const page = await open(ui, '');
  for (const [format, [[key, value]]] of Object.entries(ui.records)) {
    const topic = await ui.copyOf(format, 'written');
    await visit(page, `topics/${topic}?from=follow&q=count=3&produce=new`);
    await expectText(page.locator('aside h2'), new RegExp(topic));
    await expectText(statusOf(page), /Following/);
    await page.waitForFunction(() => document.querySelector('textarea')?.value.includes('city'));
    await field(page, 'Key').fill('{"id":7}');
    const produce = (json) => field(page, 'Value').fill(json).then(() => button(page.locator('aside'), 'Produce').click());
    await produce('{"city":"Köln","count":"many"}');
    await expectText(page.locator('aside [role=alert]'), /^The value cannot be written with schema \d+: .*count/);
    await produce('{"city":"Köln","count":3}');
    await expectText(values(page), format === 'protobuf' ? /^Order \{"city":"Köln","count":3\}$/ : /^\{"city":"Köln","count":3\}$/);
    assert.deepEqual(await lastBytes(ui, topic), [key, value]);
    const command = await page.locator('aside .command code').textContent();
    const { closed, log } = launch('/bin/bash', ['-c', command.replace('milena', '"$0"'), MILENA]);
    assert.equal((await closed)[0], 0, await log);
    await expectCount(values(page), 2);
    assert.deepEqual(await lastBytes(ui, topic), [key, value]);
  }
});

test('ui_11_produce_again_keeps_the_schema_and_the_message', async () => {
  const ui = await schemaful();
  const topic = await ui.copyOf('protobuf', 'again');
  // The second message of the file, with a field that the schema lacks.
  const refund = ui.framed('protobuf-value', [2, 2, 0x10, 5, 0x78, 1]);
  await ui.write(topic, [[null, refund]]);
  const page = await open(ui, `topics/${topic}?at=0:0&produce=again`);
  const produce = (offset) => button(page.locator('aside'), 'Produce').click().then(() => expectText(page.locator('aside'), new RegExp(`Acknowledged: \\S+ at ${offset}`)));
  await produce(1);
  assert.deepEqual((await lastBytes(ui, topic))[1], refund);
  await field(page, 'Value').fill((await field(page, 'Value').inputValue()).replace('5', '6'));
  await produce(2);
  assert.deepEqual((await lastBytes(ui, topic))[1], ui.framed('protobuf-value', [2, 2, 0x10, 6, 0x78, 1]));
});

test('ui_38_versions_of_a_schema_are_compared', async () => {
  const ui = await schemaful();
  const page = await open(ui, 'topics/evolved/schemas');
  const card = field(page, 'evolved-value');
  const expectChanges = async (sentence, lines) => {
    await expectText(card.locator('.changes'), sentence);
    assert.deepEqual((await card.locator('ins, del').allTextContents()).map((line) => line.replace(/ +/, ' ')), lines);
  };
  await expectChanges(/^From version 2 to 3: 1 line added, 1 removed/, ['- {"name": "count", "type": "int"},', '+ {"name": "count", "type": "long"},']);
  await field(card, 'Version').selectOption('2');
  await expectChanges(/^From version 1 to 2: 1 line added, 0 removed/, ['+ {"name": "note", "type": "string", "default": ""}']);
  await field(card, 'Compare with').selectOption('none');
  await expectCount(card.locator('ins, del'), 0);
  await visit(page, 'topics/avro/schemas');
  await expectText(page.locator('main h2'), /^avro-value\navro-key$/);
});

test('ui_39_bad_record_shows_its_error_and_its_bytes', async () => {
  const ui = await schemaful();
  const topic = await ui.copyOf('avro', 'bad');
  const [[, sound]] = ui.records.avro;
  await ui.write(topic, [sound.subarray(0, 7), Buffer.from([0, 0, 0, 3, 231, 1]), Buffer.from('plain'), null].map((value) => [null, value]));
  const page = await open(ui, `topics/${topic}?from=oldest`);
  await expectText(values(page), /^not decoded schema \d+ 00 00 .*\nnot decoded schema 999 00 00 00 03 e7 01\nnot decoded plain\nnull$/);
  for (const [offset, error] of [/city/, /999/, /no known schema id/].entries()) {
    await visit(page, `topics/${topic}?at=0:${offset}`);
    await expectText(page.locator('aside [role=alert]'), error);
    assert.match(await page.locator('aside [role=alert]').textContent(), new RegExp(`${topic}-0`));
    await expectText(page.locator('pre'), /^(00000 {2}00 00|plain)/);
  }
  await visit(page, `topics/${topic}?q=count=3`);
  await expectText(page.locator('.trouble, .empty'), /^2 records could not be decoded.*\nNothing found, but not all records were decoded$/);
});

test('ui_39_search_without_a_registry_says_what_it_cannot_read', async () => {
  const ui = await quakes();
  await ui.createTopic('opaque', [{ payload: '\0\0\0\0\x07\x06' }], '-p', 1);
  await expectText((await open(ui, 'topics/opaque?q=count=3')).locator('.trouble, .empty'), /^1 record may have a schema.*--schema-registry.*\nNothing found, but/);
});

test('ui_39_registry_that_is_down_hides_no_match', async (t) => {
  const cluster = await schemaful();
  const topic = await cluster.copyOf('avro', 'outage');
  let isDown = true;
  const proxy = http.createServer((incoming, response) => {
    if (isDown) return response.writeHead(503).end();
    http.get(cluster.registry + incoming.url, { agent: false }, (reply) => reply.pipe(response.writeHead(reply.statusCode, reply.headers)));
  });
  t.after(() => proxy.close().closeAllConnections());
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const ui = await startUi(['-b', cluster.bootstrap, '--schema-registry', `http://127.0.0.1:${proxy.address().port}`]);
  const follower = await open(ui, `topics/${topic}?from=follow&q=count=3`, {});
  await expectText(statusOf(follower), /Following/);
  await cluster.write(topic, cluster.records.avro);
  await expectText(follower.getByRole('alert'), /registry is not available. The search waits for it/);
  const page = await open(ui, `topics/${topic}`);
  await expectText(values(page), /^registry down schema \d+ 00 00/);
  await visit(page, `topics/${topic}?q=count=3`);
  await expectText(page.locator('.trouble, .empty h2'), /has skipped no record.*503.*\nNothing found so far$/);
  assert.equal((await request(ui, `/api/topics/${topic}/schemas`)).status, 503);
  isDown = false;
  await expectText(values(follower), /^\{"city":"Köln","count":3\}$/);
  await button(page, 'Try again').click();
  await expectText(values(page), /^\{"city":"Köln","count":3\}$/);
  await ui.stop();
});
