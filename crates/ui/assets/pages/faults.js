// Breaks an embedded cluster, and shows what producers feel.

import { html, render, useState } from '../vendor/preact.js';
import { about, api, now, post, saveFile, useAction } from '../lib/api.js';
import { clock, counted, dateTime, int, span, wait, zoneName } from '../lib/format.js';
import { useLive } from '../lib/live.js';
import { adjust, route } from '../lib/router.js';
import { useTicks } from '../lib/store.js';
import { BrokerName, Card, Command, Empty, ErrorText, EventLog, Head, Skeleton, Table } from '../parts/common.js';
import { Dialog, DialogForm, Field, useFields } from '../parts/forms.js';
import { Network, Timeline } from './fault-charts.js';
import { FAULTS, events, faultCommand, script, verdict } from './fault-words.js';
import { Findings, Scenarios } from './scenarios.js';

const BUTTONS = ['kill', 'pause', 'black-hole', 'partition-clients'];
const DURATIONS = [['', 'Faults last until healed'], ['3000', 'Faults last 3 s'], ['10000', 'Faults last 10 s'], ['60000', 'Faults last 1 min']];
const LONG_SILENCE_MS = 5000;

/** @param {FaultCommand} command */
const execute = (command) => post(api(['faults']), { ...command, for_ms: (command.command in FAULTS && Number(route.value.query.for)) || null });

/** Ends all faults of these brokers, and makes them run. @param {EmbeddedBroker[]} brokers @param {number} [only] */
async function heal(brokers, only) {
  await execute({ command: 'heal', broker: only });
  const remedies = brokers.map(({ broker, state }) => ({ broker, command: { down: 'restart', paused: 'resume' }[state] ?? '' }));
  await Promise.all(remedies.filter(({ command }) => command).map(execute));
}

export function FaultsPage() {
  const state = useLive('fault');
  const duration = route.use().query.for ?? '';
  const { run, result, error } = useAction();
  const [chosen, setChosen] = useState(0);
  useTicks(1000);
  if (!state || state.error) return html`<${Head} title="Faults" /><${Card}>${withoutState(state?.error)}<//>`;
  const send = (command) => run(() => execute(command));
  const rows = events(state).map(({ at, text, isFault }) => [clock(at), isFault ? html`<b>${text}</b>` : text]);
  return html`
    <${Head} title="Faults" text="Break a broker, or click a link to cut it. A probe sends 300 records/s and shows what producers feel.">
      <label class="muted" title="Otherwise the probe runs only while this page is visible">
        <input type="checkbox" checked=${state.pinned} onChange=${() => run(() => post(api(['probe']), { pinned: !state.pinned }))} />Pin the probe
      </label>
      <select aria-label="How long a fault lasts" value=${duration} onInput=${(event) => adjust({ for: event.target.value })}>
        ${DURATIONS.map(([value, text]) => html`<option value=${value}>${text}</option>`)}
      </select>
      <button onClick=${() => saveReport(state)}>Save as report</button>
      <button class="primary" data-writes onClick=${() => run(() => heal(state.brokers))}>Heal everything</button>
    <//>
    <${ErrorText} error=${error ?? (state.probe_error && { message: `The probe cannot start: ${state.probe_error}` })} />
    ${result?.note && html`<p class="notice">Note: ${result.note}.</p>`}
    <div class="card breakers" data-writes>
      <div class="pad"><${Network} state=${state} send=${send} /></div>
      <${Table} label="Brokers" columns=${['Broker', 'State', '#Leads', 'Break it']}>
        ${state.brokers.map((broker) => html`
          <${BrokerRow} key=${broker.broker} broker=${broker} faults=${state.faults} send=${send}
            onHeal=${() => run(() => heal([broker], broker.broker))} onMore=${() => setChosen(broker.broker)} />`)}
      <//>
    </div>
    <${Card} data-report>
      <p class="say">${verdict(state, now())}</p>
      <${Timeline} state=${state} />
      <${Command} line=${faultCommand(state.faults.findLast((fault) => !fault.scenario) ?? { command: 'status' })} />
    <//>
    <${Scenarios} faults=${state.faults} />
    <${Findings} faults=${state.faults} />
    <div class="pair" data-report>
      <${Clients} />
      <${Card} title="What happened" note=${html`<span class="muted">${zoneName()}</span>`}><${EventLog} label="What happened" events=${rows} /><//>
    </div>
    ${chosen > 0 && html`
      <${Dialog} title="Break broker ${chosen}" onClose=${() => setChosen(0)}><${MoreFaults} broker=${chosen} onDone=${(answer) => run(async () => answer)} /><//>`}`;
}

/** @param {string} [message] */
function withoutState(message) {
  if (message) return html`<${ErrorText} kind="pad" error=${{ message }} />`;
  if (about.fault_options) return html`<${Skeleton} />`;
  return html`
    <${Empty} title="Only an embedded cluster of --brokers can be broken here">
      <p>This cluster was started without that option, or you may not open its control port. Start one in memory:</p>
      <p><code>milena ui --brokers 3</code></p>
    <//>`;
}

/** @param {{ broker: EmbeddedBroker, faults: Fault[], send(command: FaultCommand): void, onHeal(): void, onMore(): void }} props */
function BrokerRow({ broker: { broker: id, address, state, controller, leader_count, failed_disk, faults: described }, faults, send, onHeal, onMore }) {
  const own = faults.filter((fault) => !fault.ended_at && [fault.broker, fault.a, fault.b].includes(id));
  const remedy = { down: 'Restart', paused: 'Resume' }[state] ?? 'Heal';
  // The faults of a scenario show only in the state of the broker.
  const isPlaying = faults.some((fault) => fault.scenario && !fault.ended_at);
  const played = isPlaying ? [...(state === 'running' ? [] : [state]), ...described] : [];
  const states = [...new Set(own.length ? own.map((fault) => FAULTS[fault.command].state) : played)];
  // If all brokers are down, no controller takes their roles away.
  const isController = controller && state !== 'down';
  // The button that heals takes the key of the one that was pressed, so it keeps the focus (ui_22).
  return html`
    <tr>
      <td class="spaced"><${BrokerName} id=${id} /><span class="mono muted">${address}</span>${isController && html`<span class="tag">controller</span>`}</td>
      <td class="spaced">
        ${states.map((text) => html`<span class="tag bad">${text}</span>`)}
        ${own.length ? html`<span class="muted">${span(now() - own[0].began_at)}</span>` : failed_disk ? html`<span class="tag bad">disk offline</span>` : !states.length && html`<span class="ok">serves</span>`}
      </td>
      <td class="num wide-only">${int(state === 'down' ? null : leader_count)}</td>
      <td>
        <span class="segments" role="group" aria-label="Broker ${id}">
          ${own.length
            ? [html`<button key=${own[0].command} onClick=${onHeal}>${remedy} broker ${id}</button>`]
            : BUTTONS.map((command) => html`<button key=${command} onClick=${() => send({ command, broker: id })}>${FAULTS[command].label}</button>`)}
          <button onClick=${onMore}>More…</button>
        </span>
      </td>
    </tr>`;
}

function MoreFaults({ broker, onDone }) {
  const [values, field] = useFields(/** @type {Record<string, string>} */ ({ command: 'delay' }));
  const { command } = values;
  const inputs = Object.entries(FAULTS[command].inputs ?? {}).map(([name, [label, first]]) => {
    const key = `${command} ${name}`;
    return { name, label, key, type: typeof first === 'number' ? 'number' : 'text', value: values[key] ?? first };
  });
  const fault = {
    command,
    ...({ partition: { a: broker, one_way: true }, 'cut-client': {}, 'black-hole-schema-registry': {}, 'delay-schema-registry': {} }[command] ?? { broker }),
    ...Object.fromEntries(inputs.map(({ name, type, value }) => [name, type === 'number' ? Number(value) : value])),
  };
  const options = Object.fromEntries(Object.entries(FAULTS).map(([name, { label }]) => [name, label]));
  return html`
    <${DialogForm} action="Break it" onSubmit=${() => execute(fault).then(onDone)} command=${faultCommand(fault)}>
      <${Field} label="Fault" options=${options} ...${field('command')} />
      ${inputs.map(({ key, label, type, value }) => html`<${Field} key=${key} label=${label} type=${type} required ...${field(key)} value=${value} />`)}
    <//>`;
}

function Clients() {
  const clients = (useLive('clients')?.rows ?? []).toSorted((a, b) => Number(a.silence_ms === null) - Number(b.silence_ms === null));
  const silence = (ms) => html`<td class="num ${ms > LONG_SILENCE_MS ? 'bad' : ''}">${wait(ms)}</td>`;
  const silences = [
    html`<th class="num" title="Since the last fault: the longest time in which one of its partitions got no record from it">Longest silence</th>`,
    html`<th class="num" title="Since the last fault: the longest time in which no partition got a record from it">On all partitions</th>`,
  ];
  return html`
    <${Card} title="Clients on this cluster" note=${html`<span class="muted">as the brokers see them</span>`}>
      <${Table} label="Clients" kind="log" columns=${['client.id', 'Library', '#Records/s', ...silences]}>
        ${clients.map((client) => html`
          <tr>
            <td class="mono cut" title=${client.client_id}>${client.client_id}</td>
            <td class="muted name">${client.library || 'unknown'}</td>
            <td class="num">${int(client.silence_ms === null ? null : client.rate)}</td>
            ${silence(client.silence_ms)}${silence(client.total_silence_ms)}
          </tr>`)}
      <//>
    <//>`;
}

/** Saves copies of the page's own elements (ui_19). @param {FaultState} state */
function saveReport(state) {
  const { brokers, faults } = state;
  const main = Object.assign(document.createElement('main'), { className: 'report' });
  const text = `${dateTime(now()).replace(/\.\d+/, '')} ${zoneName()} · ${counted(brokers.length, 'embedded broker')} · the probe sends 300 records/s with acks=all`;
  const commands = `# While \`milena broker --brokers ${brokers.length}\` and \`milena ui\` run in this directory:\n${script(faults)}`;
  render(html`<${Head} title="Fault report" text=${text} /><${Card} title="Repeat it"><pre>${commands}</pre><//>`, main);
  main.firstChild?.after(...[...document.querySelectorAll('[data-report]')].map((part) => part.cloneNode(true)));
  // The page forgets a fault after a minute. A report is about the last one.
  main.querySelector('.say')?.replaceChildren(verdict(state, now(), Infinity));
  main.querySelectorAll('.command, button').forEach((command) => command.remove());
  const style = [...document.styleSheets[0].cssRules].map((rule) => rule.cssText).join('\n');
  const head = '<!doctype html><html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>Fault report</title>';
  saveFile('milena-fault-report.html', 'text/html', [head, `<style>${style}</style>`, main.outerHTML]);
}
