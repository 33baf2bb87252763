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

/** Names the schema id, if the bytes look like the schema registry's format. So do most numbers of 8 bytes. @param {Uint8Array} bytes */
export function schemaTag(bytes) {
  const id = bytes.length > 5 && bytes[0] === 0 && new DataView(bytes.buffer).getUint32(1);
  return id ? `${bytes.length === 8 ? 'int64, or ' : ''}schema ${id}` : null;
}

/** Marks spaces at the edges, and escapes characters that are invisible or reorder the text. @param {string} text */
const visible = (text) =>
  text.replace(/^ | $/g, '␣').replace(/[\p{Bidi_Control}\u200b\ufeff]/gu, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`);

/** @param {Uint8Array} bytes */
const hex = (bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(' ');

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

/** Returns JSON in colours. The text may end anywhere. @param {string} text */
export function colouredJson(text, isIndented = false) {
  const tokens = text.match(TOKEN) ?? [];
  const nodes = [];
  let [plain, depth] = ['', 0];
  tokens.forEach((token, index) => {
    const before = tokens[index - 1];
    const [hasOpened, closes] = [before === '{' || before === '[', token === '}' || token === ']'];
    depth = Math.max(0, depth + Number(hasOpened) - Number(closes));
    if (isIndented && (hasOpened !== closes || before === ',')) plain += `\n${'  '.repeat(Math.min(depth, MAX_INDENT))}`;
    if (isIndented && before === ':') plain += ' ';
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
  return html`<span class="tag">${schemaTag(bytes) ?? 'hex'}</span> ${hex(bytes.subarray(0, length / 3))}`;
}
