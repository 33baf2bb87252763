// The drawings of the Faults page.

import { html } from '../vendor/preact.js';
import { now } from '../lib/api.js';
import { wait } from '../lib/format.js';
import { CHART_MS, useLive } from '../lib/live.js';
import { Chart, WAIT_TICKS, endLabels, linePath, linear, timeAxis, valueAxis, waitScale } from '../parts/charts.js';
import { colourOf } from '../parts/common.js';
import { faultLabel } from './fault-words.js';

const BANDS_TOP = 42;
const BAND_PIXELS = 13;
const WAITS_PIXELS = 180;
/** More brokers have too many links to draw. */
const MAX_DRAWN_BROKERS = 5;

/** Leaders and waits, on one time axis (ui_17). @param {{ state: FaultState }} props */
export function Timeline({ state }) {
  const end = now();
  const waits = (useLive('waits') ?? []).filter(({ at }) => at >= end - CHART_MS);
  const top = BANDS_TOP + Math.max(6, state.bands.length) * BAND_PIXELS + 36;
  const bottom = top + WAITS_PIXELS;
  const draw = (width) => {
    const isNarrow = width < 700;
    /** @type {Point} */
    const range = [isNarrow ? 52 : 72, width - 80];
    const [x, y] = [linear([end - CHART_MS, end], range), waitScale([bottom, top])];
    const lines = state.brokers.map(({ broker }) => {
      const measured = waits.filter(({ brokers }) => brokers[broker]?.longest_ms);
      /** @type {Point[]} */
      const points = measured.map(({ at, brokers }) => [at, brokers[broker].longest_ms]);
      const latest = Math.max(0, ...points.slice(-8).map(([, ms]) => ms));
      return { points, colour: colourOf(broker), y: y(latest), text: `${broker}: ${wait(latest || null)}` };
    });
    return html`
      <pattern id="no-leader" width="5" height="5" patternUnits="userSpaceOnUse" patternTransform="rotate(45)"><rect class="solid bad" width="2" height="5" /></pattern>
      ${faultSpans(state.faults.filter((fault) => (fault.ended_at ?? end) > end - CHART_MS), x, width, bottom)}
      <text class="label strong" x=${range[0]} y="14">Who leads</text>
      ${state.bands.map((segments, partition) => band(segments, partition, x))}
      <text class="label strong" x=${range[0]} y=${top - 8}>Longest wait for an acknowledgement${!isNarrow && ', partitions grouped by preferred leader'}</text>
      ${valueAxis(WAIT_TICKS, y, range)}
      ${timeAxis(range, bottom + 18, isNarrow ? 2 : 6, (share) => (share < 1 ? `−${Math.round(60 * (1 - share))} s` : 'now'))}
      ${lines.map(({ points, colour }) => html`<path class="line ${colour}" d=${linePath(points, x, y, 3000)} />`)}
      ${failures(waits, x, bottom)}
      ${endLabels(lines.slice(0, 12), range[1], bottom)}`;
  };
  const label = 'Leaders of the probe’s partitions and its waits over the last minute. The sentence above and the events below say the same.';
  return html`<${Chart} label=${label} height=${bottom + 24} draw=${draw} />`;
}

/** Marks the intervals in which records failed. A refusal is quick, so its wait looks healthy. @param {Waits[]} waits */
function failures(waits, x, bottom) {
  const times = waits.filter(({ brokers }) => Object.values(brokers).some(({ failed }) => failed)).map(({ at }) => at);
  return times.length > 0 && html`
    <path class="line bad" d=${times.map((at) => `M${x(at).toFixed(1)} ${bottom}v-8`).join('')} />
    <text class="bad strong" x=${x(times[0])} y=${bottom - 12}>records failed</text>`;
}

/** A fault gets its label only if there is room before the next one. @param {Fault[]} faults */
function faultSpans(faults, x, width, bottom) {
  let free = Infinity;
  return faults.toReversed().map((fault) => {
    const [start, label] = [x(fault.began_at), faultLabel(fault)];
    const length = label.length * 6.2;
    const left = Math.min(start, width - length);
    const hasRoom = left + length < free;
    if (hasRoom) free = left;
    return html`
      <rect class="fault-span" x=${start} y=${BANDS_TOP - 4} width=${x(fault.ended_at ?? Infinity) - start} height=${bottom - BANDS_TOP + 4} />
      <path class="line bad" d="M${start} ${BANDS_TOP - 6}V${bottom}" />
      ${hasRoom && html`<text class="bad strong" x=${left} y=${BANDS_TOP - 10}>${label}</text>`}`;
  });
}

/** @param {FaultState['bands'][0]} all */
function band(all, partition, x) {
  const y = BANDS_TOP + partition * BAND_PIXELS;
  const segments = all.filter(({ leader }, index) => leader !== all[index - 1]?.leader);
  return html`
    <text x=${x(0) - 8} y=${y + 9} text-anchor="end">probe-${partition}</text>
    <rect class="solid quiet" opacity=".2" x=${x(0)} y=${y} width=${x(all[0].at) - x(0)} height=${BAND_PIXELS - 2} />
    ${segments.map(({ at, leader }, index) => {
      const box = { x: x(at), y, width: x(segments[index + 1]?.at ?? Infinity) - x(at), height: BAND_PIXELS - 2 };
      if (leader === null) return html`<rect fill="url(#no-leader)" ...${box} />`;
      return html`<rect class="solid ${colourOf(leader)}" ...${box} />${box.width > 16 && html`<text class="inverse" x=${box.x + 4} y=${y + 9}>${leader}</text>`}`;
    })}`;
}

/** The brokers in a circle. Each link is a button that cuts or joins it. @param {{ state: FaultState, send(command: FaultCommand): void }} props */
export function Network({ state, send }) {
  const active = state.faults.filter((fault) => !fault.ended_at);
  const nodes = state.brokers.slice(0, MAX_DRAWN_BROKERS).map(({ broker: id, state, black_hole }, index, { length }) => {
    const angle = (2 * Math.PI * (index - 0.5)) / length;
    const isSilent = state !== 'running' || black_hole;
    return { id, isSilent, x: 110 + 87 * Math.sin(angle), y: (length === 3 ? 60 : 70) - 54 * Math.cos(angle) };
  });
  const link = (from, to) => {
    const isCut = active.some(({ a, b }) => [a, b].includes(from.id) && [a, b].includes(to.id));
    const toggle = () => send({ command: isCut ? 'join' : 'partition', a: from.id, b: to.id });
    const onKeyDown = (event) => {
      if (event.key !== 'Enter' && event.key !== ' ') return;
      event.preventDefault();
      toggle();
    };
    // The diagonals of four brokers have the same middle.
    const share = nodes.length === 4 && to.id - from.id === 2 ? 0.36 : 0.5;
    const [x, y] = [from.x + (to.x - from.x) * share, from.y + (to.y - from.y) * share];
    return html`
      <g role="button" tabindex="0" onClick=${toggle} onKeyDown=${onKeyDown}>
        <title>${isCut ? 'Join' : 'Cut'} the link between ${from.id} and ${to.id}</title>
        <line class="line ${isCut || from.isSilent || to.isSilent ? 'bad dashed' : 'quiet'}" x1=${from.x} y1=${from.y} x2=${to.x} y2=${to.y} />
        <circle class=${isCut ? 'solid bad' : 'quiet'} cx=${x} cy=${y} r="9" />
        <path d="M${x - 3} ${y - 3}l6 6m0-6l-6 6" />
      </g>`;
  };
  return html`
    <svg class="network" width="220" height="146" role="group" aria-label="Links between the brokers">
      ${nodes.flatMap((from, index) => nodes.slice(index + 1).map((to) => link(from, to)))}
      ${nodes.map(({ id, isSilent, x, y }) => html`
        <circle class="${colourOf(id)} ${isSilent ? 'dashed' : 'solid'}" cx=${x} cy=${y} r=${nodes.length > 3 ? 15 : 21} />
        <text class=${isSilent ? 'label' : 'inverse'} x=${x} y=${y + 5} text-anchor="middle">${id}</text>`)}
    </svg>`;
}
