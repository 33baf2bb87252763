// Shows the bytes of a record. JSON is split into tokens and never converted, so digits, order and duplicate keys stay (ui_01).

import { html } from '../vendor/preact.js';

const TOKEN = /"(?:[^"\\]|\\.)*"?|[{}[\],:]|[^\s"{}[\],:]+/gs;
const CONTROL_CHARACTERS = /[\0-\x08\x0e-\x1a]/;
/** Each colour is an element. Later tokens are plain text, so that a large value stays light (ui_04). */
const MAX_COLOURED_TOKENS = 4000;
const MAX_INDENT = 20;
const HEX_LINE_BYTES = 8;

/** @param {string} text @param {string} [encoding] */
export const bytesOf = (text, encoding) => (encoding ? Uint8Array.from(atob(text), (c) => c.charCodeAt(0)) : new TextEncoder().encode(text));

/** Keeps a byte order mark. @param {Uint8Array} bytes */
export const textOf = (bytes) => new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes);

/** @param {string} text @param {string} [encoding] @returns {'JSON' | 'Text' | 'Hex'} */
export function kindOf(text, encoding, isCut = false) {
  if (encoding || CONTROL_CHARACTERS.test(text)) return 'Hex';
  if (isCut) return /^\s*(\{\s*"|\[\s*([{["]|-?[\d.]+\s*,))/.test(text) ? 'JSON' : 'Text';
  try {
    JSON.parse(text);
    return 'JSON';
  } catch {
    return 'Text';
  }
}

/** Returns the id of the schema registry's format, or 0. @param {Uint8Array} bytes */
const schemaId = (bytes) => (bytes.length > 5 && bytes[0] === 0 ? new DataView(bytes.buffer).getUint32(1) : 0);

/** Returns the JSON after a schema id, or null. @param {Uint8Array} bytes */
export function framedJson(bytes, isCut = false) {
  const text = schemaId(bytes) ? textOf(bytes.subarray(5)) : '';
  return /^\s*[{["]/.test(text) && (isCut || !text.includes('\ufffd')) && kindOf(text, undefined, isCut) === 'JSON' ? text : null;
}

/** Names what the bytes may be: a number of Kafka's serializers, a schema id, or both. @param {Uint8Array} bytes */
export function readings(bytes) {
  const view = [4, 8].includes(bytes.length) && [0, 255].includes(bytes[0]) && new DataView(bytes.buffer);
  const number = view && (bytes.length === 4 ? `int32 ${view.getInt32(0)}` : `int64 ${view.getBigInt64(0)}`);
  return [number, schemaId(bytes) && `schema ${schemaId(bytes)}`].filter(Boolean).join(', or ');
}

/** Escapes characters that are invisible or reorder the text. @param {string} text */
export const escapeInvisible = (text) =>
  text.replace(/[\p{Bidi_Control}\x1b-\x1f\x7f\u200b\ufeff]/gu, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`);

/** Also marks spaces at the edges. @param {string} text */
const visible = (text) => escapeInvisible(text.replace(/^ | $/g, '␣'));

/** @param {Uint8Array} bytes */
export const hex = (bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(' ');

/** @param {Uint8Array} bytes */
export function hexDump(bytes) {
  const lines = [];
  for (let at = 0; at < bytes.length; at += HEX_LINE_BYTES) {
    const line = bytes.subarray(at, at + HEX_LINE_BYTES);
    const text = String.fromCharCode(...line).replace(/[^ -~]/g, '.');
    lines.push(`${at.toString(16).padStart(5, '0')}  ${hex(line).padEnd(HEX_LINE_BYTES * 3)} ${text}`);
  }
  return lines.join('\n');
}

/** @param {string} text @returns {string[]} */
export const jsonTokens = (text) => text.match(TOKEN) ?? [];

/** Returns the white space before each token of indented JSON. @param {string[]} tokens */
function indentation(tokens) {
  let depth = 0;
  return tokens.map((token, index) => {
    const before = tokens[index - 1];
    const [hasOpened, closes] = [before === '{' || before === '[', token === '}' || token === ']'];
    depth = Math.max(0, depth + Number(hasOpened) - Number(closes));
    if (hasOpened !== closes || before === ',') return `\n${'  '.repeat(Math.min(depth, MAX_INDENT))}`;
    return before === ':' ? ' ' : '';
  });
}

/** @param {string} text */
export function indentedJson(text) {
  const tokens = jsonTokens(text);
  return indentation(tokens).map((space, index) => space + tokens[index]).join('');
}

/** Returns JSON in colours. The text may end anywhere. @param {string} text */
export function colouredJson(text, isIndented = false) {
  const tokens = jsonTokens(text);
  const spaces = isIndented ? indentation(tokens) : [];
  const nodes = [];
  let plain = '';
  tokens.forEach((token, index) => {
    plain += spaces[index] ?? '';
    if (index > MAX_COLOURED_TOKENS || '{}[],:'.includes(token)) {
      plain += token;
      return;
    }
    const kind = tokens[index + 1] === ':' ? 'key' : token[0] === '"' ? 'string' : 'literal';
    nodes.push(plain, html`<span class="json-${kind}">${token}</span>`);
    plain = '';
  });
  return [...nodes, plain];
}

/** Returns a key, a value or a header on one line. @param {string | null} text @param {string} [encoding] */
export function inline(text, encoding, { isCut = false, length = 240 } = {}) {
  if (!text) return html`<i class="muted">${text === null ? 'null' : 'empty'}</i>`;
  const kind = kindOf(text, encoding, isCut);
  if (kind === 'Text') return visible(text).slice(0, length);
  if (kind === 'JSON') return colouredJson(visible(text).slice(0, length));
  const bytes = bytesOf(text, encoding);
  const json = framedJson(bytes, isCut);
  return html`<span class="tag">${readings(bytes) || 'hex'}</span> ${json ? colouredJson(visible(json).slice(0, length)) : hex(bytes.subarray(0, length / 3))}`;
}

export const FORMATS = { AVRO: 'Avro', PROTOBUF: 'Protobuf', JSON: 'JSON Schema' };

/** Returns the name of the subject with the schemas of a part. @param {string} topic @param {Part} part */
export const subjectOf = (topic, part) => `${topic}-${part === 'key' ? 'key' : 'value'}`;

/** Returns the JSON of a key or a value with a schema, or why it has none. @param {KafkaRecord} record @param {Part} part @param {Subject[]} subjects @returns {Decoded | undefined} */
export function decodedOf(record, part, subjects) {
  const [decoded, subject] = [record[`${part}_schema`], subjectOf(record.topic, part)];
  if (decoded || record[part] === null || !subjects.some((known) => known.subject === subject)) return decoded;
  const what = `${part === 'key' ? 'key' : 'value'} of ${record.topic}-${record.partition} at ${record.offset}`;
  return { error: `the ${what} has no known schema id, although the registry has the subject ${subject}` };
}

/** Like `inline`, for a key or a value that may have a schema. @param {KafkaRecord} record @param {Part} part @param {Subject[]} subjects */
export function inlinePart(record, part, subjects, { length = 240 } = {}) {
  const { json, message, error, retry } = decodedOf(record, part, subjects) ?? {};
  if (json !== undefined) {
    // The tag names the Protobuf message, so the row need not repeat it.
    const fields = colouredJson(escapeInvisible(message ? json.replace(/^\{"@type":"[^"]*",?/, '{') : json).slice(0, length));
    return message ? html`<span class="tag" title=${message}>${message.split('.').pop()}</span> ${fields}` : fields;
  }
  const raw = inline(record[part], record[`${part}_encoding`], { isCut: part === 'payload' && record.cut, length });
  return error ? html`<span class="tag ${retry ? 'warn' : 'bad'}" title=${error}>${retry ? 'registry down' : 'not decoded'}</span> ${raw}` : raw;
}
