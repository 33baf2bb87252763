// Cases in which the page could lose, change or hide data.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  MILENA, api, button, eventually, expectCount, expectText, field, launch, milena, open, parseLines, quakes, request, rowsOf, setHidden, startUi, statusOf,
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
