// The play of `milena incident`, live.

import { html } from '../vendor/preact.js';
import { api, post, useAction } from '../lib/api.js';
import { milena } from '../lib/format.js';
import { useLive } from '../lib/live.js';
import { adjust, route } from '../lib/router.js';
import { Chart, WAIT_TICKS, endLabels, linePath, linear, timeAxis, valueAxis, waitScale } from '../parts/charts.js';
import { Card, Command, ErrorText, EventLog, Head, Table } from '../parts/common.js';

const PRODUCERS = [{ text: 'Kafka 0.8’s', colour: 'b2' }, { text: 'Milena’s', colour: 'b1' }];
const COLUMNS = ['Producer', '#Records', '#Failed', '#Median wait before', '#Longest before', '#With a replica on the dead host', '#Without one', '#After the leaders moved'];
const FAST_OPTIONS = ['--duration', '5s', '--request-timeout', '1s', '--interval', '400ms'];

export function IncidentPage() {
  const { running, error: message, progress: play } = useLive('incident') ?? {};
  const speed = route.use().query.speed === '10' ? 10 : 1;
  const { run, error } = useAction();
  const start = () => running || run(() => post(api(['incident']), { speed }));
  // Lines of the command start with their time.
  const events = play?.events.map((line) => line.match(/^([\d.]+ s)?\s*(.*)/s)?.slice(1));
  return html`
    <${Head} title="Incident" text="The host of one broker dies. Two producers send the same records at the same rate: Milena’s, and Kafka 0.8’s, rebuilt in Rust.">
      <select aria-label="Speed" value=${speed} onInput=${(event) => adjust({ speed: event.target.value })}>
        <option value="1">As in the field</option>
        <option value="10">Ten times as fast</option>
      </select>
      ${play?.verdict && !running && html`<a class="button" href=${api(['incident.svg'])} download="incident.svg">Save as SVG</a>`}
      <button class="primary" data-writes aria-disabled=${!!running} onClick=${start}>${running ? 'Playing…' : `Play${play ? ' again' : ''}, ${50 / speed} s`}</button>
    <//>
    <${ErrorText} error=${error ?? (message && { message })} />
    <${Card}>
      <p class="say" aria-live="polite">${sentence(play, running)}</p>
      <${Chart} label="The longest wait of both producers over time. The sentence and the table say the same." height=${300}
        draw=${(width) => plot(play, play?.duration_ms ?? 50_000 / speed, width)} />
      <${Command} line=${milena(['incident', speed === 10 && FAST_OPTIONS], [])} />
    <//>
    ${play?.verdict && html`
      <${Card}>
        <${Table} label="Waits" columns=${COLUMNS}>
          ${play.rows.map(([, ...cells], index) => html`
            <tr><td><span class="dot ${PRODUCERS[index].colour}" /> ${PRODUCERS[index].text}</td>${cells.map((cell) => html`<td class="num">${cell}</td>`)}</tr>`)}
        <//>
      <//>`}
    ${events && html`<${Card} title="What happened"><${EventLog} label="What happened" events=${events.reverse()} /><//>`}`;
}

/** @param {Play | null | undefined} play */
function sentence(play, isRunning) {
  if (!play) return isRunning ? 'Three brokers are starting.' : 'The play starts three brokers of its own. It does not touch your cluster.';
  if (play.verdict) return play.verdict;
  if (play.moved_at) return 'The leaders have moved, and the cluster is well again. Are the producers?';
  return play.fault_at ? 'The host is dead. The cluster waits for its session to end.' : 'All is well. Both producers send.';
}

/** @param {Play | null | undefined} play @param {number} duration @param {number} width */
function plot(play, duration, width) {
  /** @type {Point} */
  const range = [52, width - 88];
  const [x, y] = [linear([0, duration], range), waitScale([270, 36])];
  const lines = [play?.old_waits ?? [], play?.new_waits ?? []].map((points, index) => ({ ...PRODUCERS[index], points, y: y(points.at(-1)?.[1] ?? 1) }));
  const mark = (at, kind, top, text) => at && html`<path class="line ${kind}" d="M${x(at)} ${top}V270" /><text class="strong ${kind}" x=${x(at) + 6} y=${top + 9}>${text}</text>`;
  return html`
    ${valueAxis(WAIT_TICKS, y, range)}
    ${timeAxis(range, 290, 5, (share) => `${Math.round((share * duration) / 1000)} s`)}
    ${mark(play?.fault_at, 'bad', 6, 'the host dies')}
    ${mark(play?.moved_at, 'ok dashed', 24, 'leaders have moved')}
    ${lines.map(({ points, colour }) => html`<path class="line ${colour}" d=${linePath(points, x, y)} />`)}
    ${endLabels(lines, range[1], 270)}`;
}
