// Plays a scenario on an embedded cluster, and shows the report of the cluster (ui_32).

import { html, useEffect } from '../vendor/preact.js';
import { about, api, post, useAction, useApi } from '../lib/api.js';
import { milena } from '../lib/format.js';
import { Card, Command, ErrorText } from '../parts/common.js';
import { useFields } from '../parts/forms.js';
import { faultCommand } from './fault-words.js';

const PROBE_TOPIC = 'milena-probe';
const VERDICTS = { passed: ['ok', 'passed'], slow: ['warn', 'passed, but slow'], 'not-tested': ['', 'not tested'], incomplete: ['warn', 'incomplete'], failed: ['bad', 'failed'] };

/** @param {object} command */
const execute = (command) => post(api(['faults']), command);

/** @param {{ faults: Fault[] }} props */
export function Scenarios({ faults }) {
  const [list, play] = [useAction(), useAction()];
  const [{ scenario, topic }, field] = useFields({ scenario: 'dead-host', topic: PROBE_TOPIC });
  const topics = useApi(api(['topics'], { cached: true, limit: 200 }), { everyMs: 10_000 }).data?.rows ?? [];
  useEffect(() => list.run(() => execute({ command: 'scenarios' })), []);
  const scenarios = list.result?.scenarios ?? [];
  const command = { command: 'play', scenario, topic: topic || null };
  const playing = faults.find((fault) => fault.command === 'play' && !fault.ended_at);
  const start = () => !playing && play.run(() => execute(command));
  return html`
    <${Card} title="Scenarios" note=${html`<span class="muted">each waits for a client, breaks what it needs, and heals</span>`}>
      <div class="row pad">
        <select aria-label="Scenario" ...${field('scenario')}>${scenarios.map(({ name }) => html`<option value=${name}>${name}</option>`)}</select>
        <select aria-label="Topic of the scenario" ...${field('topic')}>
          <option value="">on all topics</option>
          ${[...new Set([PROBE_TOPIC, ...topics.map(({ name }) => name)])].map((name) => html`<option value=${name}>on ${name}</option>`)}
        </select>
        <button data-writes aria-disabled=${Boolean(playing)} onClick=${start}>Play</button>
        <span class="muted" role="status">${playing ? `Playing ${playing.scenario}…` : scenarios.find(({ name }) => name === scenario)?.description}</span>
      </div>
      <${ErrorText} kind="pad ruled" error=${list.error ?? play.error} />
      <${Command} line=${faultCommand(command)} />
    <//>`;
}

/** Appears after the first scenario, and loads again after each further one. @param {{ faults: Fault[] }} props */
export function Findings({ faults }) {
  const { run, result, error, isBusy } = useAction();
  const lastPlayed = faults.findLast((fault) => fault.command === 'play' && fault.ended_at)?.fault;
  const load = () => run(() => execute({ command: 'report' }));
  useEffect(() => void (lastPlayed && load()), [lastPlayed]);
  if (!result && !error && !isBusy) return null;
  /** @type {ClusterReport | undefined} */
  const report = result?.report;
  const [kind, verdict] = report ? VERDICTS[report.verdict] : ['', 'loading'];
  const line = (kind, word, ...texts) => html`<div class="finding pad"><span class="tag ${kind}">${word}</span><div>${texts}</div></div>`;
  const note = html`
    <span class="muted">${report && `after ${[...new Set(report.scenarios.map(({ scenario }) => scenario))].join(', ')}`}</span>
    ${!error && html`<span class="tag ${kind}">${verdict}</span>`}
    <button class="bare" onClick=${load}>Update</button>`;
  return html`
    <${Card} title="Findings" note=${note} aria-label="Findings" data-report>
      <${ErrorText} kind="pad" error=${error} />
      ${report?.findings.map(({ kind, fails, summary, cause, advice }) =>
        line(fails ? 'bad' : kind === 'not-tested' ? '' : 'warn', kind.replace('-', ' '), html`<p><b>${summary}</b></p>`, cause && html`<p>${cause}</p>`, advice && html`<p class="advice">${advice}</p>`))}
      ${report?.gaps.map((gap) => line('warn', 'incomplete', html`<p>${gap}</p>`))}
      ${report?.verdict === 'passed' && report.findings.length === 0 && html`<p class="pad">No client has lost, skipped or doubled a record, and none has stalled.</p>`}
      <${Command} line=${milena(['cluster', 'report', '--html', 'report.html'], about.fault_options ?? [])} />
    <//>`;
}
