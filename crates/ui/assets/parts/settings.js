// The settings of a topic or a broker, the changed ones first.

import { html, useState } from '../vendor/preact.js';
import { post, useApi } from '../lib/api.js';
import { counted, milena, size, span } from '../lib/format.js';
import { adjust, route } from '../lib/router.js';
import { Card, Command, LoadState, Table, WriteButton } from './common.js';
import { Dialog, DialogForm, Field, useFields } from './forms.js';

const SOURCES = { topic: 'this topic', broker: 'this broker', 'broker-defaults': 'all brokers', static: 'the broker' };

/** @param {Setting} setting */
function inWords({ name, value }) {
  const format = name.endsWith('.ms') ? span : name.endsWith('.bytes') ? size : null;
  if (!format || !(Number(value) >= 1000)) return '';
  return Number(value) > Number.MAX_SAFE_INTEGER ? 'no limit' : format(Number(value));
}

/** Kafka's documentation has HTML tags. @param {Setting} setting */
const explanation = ({ documentation }) => documentation?.replace(/<\/?\w[^>]*>/g, '') ?? '';

/** `resource` are the options of `milena configs`. @param {{ url: string, resource: string[], isEditable?: boolean, note?: unknown }} props */
export function Settings({ url, resource, isEditable, note }) {
  /** @type {Loaded<List<Setting>>} */
  const settings = useApi(url);
  const [edited, setEdited] = useState(/** @type {Setting | null} */ (null));
  const all = settings.data?.rows ?? [];
  const changed = all.filter((setting) => setting.source !== 'default');
  const shown = route.use().query.defaults || changed.length === 0 ? all : changed;
  const save = async (name, value) => {
    await post(url, { name, value });
    settings.reload();
    // Kafka's brokers learn of the change a little later.
    setTimeout(settings.reload, 1500);
  };
  return html`
    <${Card} title="Settings" note=${note}>
      <${LoadState} of=${settings} />
      ${settings.data && html`
        <${Table} label="Settings" kind="stacks" columns=${['Setting', 'Value', 'Set for', 'What it does', isEditable && 'Action']}>
          ${shown.map((setting) => html`
            <tr key=${setting.name}>
              <td class="mono">${setting.name}</td>
              <td class="mono name" title=${setting.value}>
                ${setting.sensitive ? html`<span class="tag">secret</span>` : setting.value} <span class="muted">${inWords(setting)}</span>
              </td>
              <td class=${SOURCES[setting.source] ? '' : 'muted'}>${SOURCES[setting.source] ?? setting.source}</td>
              <td class="muted cut" title=${explanation(setting)}>${explanation(setting)}</td>
              ${isEditable && html`<td><${WriteButton} class="link" data-row aria-label="Change ${setting.name}" onClick=${() => setEdited(setting)}>Change<//></td>`}
            </tr>`)}
          ${shown.length < all.length && html`
            <tr><td colspan="5">
              <button class="link" onClick=${() => adjust({ defaults: true })}>Show ${counted(all.length - shown.length, 'setting')} at their defaults</button>
            </td></tr>`}
        <//>`}
      <${Command} line=${milena(['configs', 'describe', resource])} />
      ${edited && html`<${Dialog} title=${edited.name} onClose=${() => setEdited(null)}><${SettingForm} setting=${edited} save=${save} /><//>`}
    <//>`;
}

/** @param {{ setting: Setting, save(name: string, value: string | null): Promise<void> }} props */
function SettingForm({ setting, save }) {
  const [{ value }, field] = useFields({ value: setting.value ?? '' });
  return html`
    <${DialogForm} action=${value ? 'Change' : 'Use the default'} onSubmit=${() => save(setting.name, value || null)}>
      <p class="muted">${explanation(setting)}</p>
      <${Field} label="Value" hint=${inWords({ ...setting, value }) || 'empty: the default'} class="mono" ...${field('value')} />
    <//>`;
}
