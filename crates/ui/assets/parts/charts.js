// Charts, as SVG. They are drawn at their real width, so their text keeps its size.

import { html, useLayoutEffect, useRef, useState } from '../vendor/preact.js';

/** @typedef {(value: number) => number} Scale */

/** @param {Point} domain @param {Point} range @returns {Scale} */
export function linear([from, to], [start, end]) {
  return (value) => start + Math.min(1, Math.max(0, (value - from) / (to - from || 1))) * (end - start);
}

/** Waits from 0.1 ms to 100 s, logarithmic. @param {Point} range @returns {Scale} */
export const waitScale = (range) => (ms) => linear([-1, 5], range)(Math.log10(Math.max(ms, 0.1)));

/** @type {[number, string][]} */
export const WAIT_TICKS = [[0.1, '0.1 ms'], [1, '1 ms'], [10, '10 ms'], [100, '100 ms'], [1e3, '1 s'], [1e4, '10 s'], [6e4, '1 min']];

/** The line has a gap where two points are more than `maxStep` apart. @param {Point[]} points @param {Scale} x @param {Scale} y */
export function linePath(points, x, y, maxStep = Infinity) {
  const verb = (index) => (index > 0 && points[index][0] - points[index - 1][0] <= maxStep ? 'L' : 'M');
  return points.map(([at, value], index) => `${verb(index)}${x(at).toFixed(1)} ${y(value).toFixed(1)}`).join('');
}

/** @param {{ label: string, height: number | Scale, draw(width: number): unknown }} props */
export function Chart({ label, height, draw }) {
  const box = useRef(/** @type {any} */ (null));
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([entry]) => requestAnimationFrame(() => setWidth(Math.round(entry.contentRect.width))));
    observer.observe(box.current);
    setWidth(box.current.clientWidth);
    return () => observer.disconnect();
  }, []);
  const size = `${width} ${typeof height === 'number' ? height : height(width)}`;
  return html`<div class="chart" ref=${box}>${width > 0 && html`<svg viewBox="0 0 ${size}" role="img" aria-label=${label}>${draw(width)}</svg>`}</div>`;
}

/** @param {[number, string][]} ticks @param {Scale} y @param {Point} range */
export const valueAxis = (ticks, y, [left, right]) =>
  ticks.map(([value, text]) => html`
    <line class="grid" x1=${left} x2=${right} y1=${y(value)} y2=${y(value)} />
    <text x=${left - 8} y=${y(value) + 4} text-anchor="end">${text}</text>`);

/** Labels at equal distances. `text` gets the share of the axis, from 0 to 1. @param {Point} range @param {(share: number) => string} text */
export const timeAxis = (range, y, steps, text) =>
  Array.from({ length: steps + 1 }, (_, step) => html`<text x=${linear([0, steps], range)(step)} y=${y} text-anchor="middle">${text(step / steps)}</text>`);

/** Names the lines at their ends, without overlap. @param {{ y: number, colour: string, text: string }[]} labels */
export function endLabels(labels, x, bottom) {
  let free = bottom + 15;
  return labels.toSorted((a, b) => b.y - a.y).map(({ y, colour, text }) => {
    free = Math.min(y + 4, free - 15);
    return html`<rect class="solid ${colour}" x=${x + 8} y=${free - 8} width="8" height="8" rx="2" /><text class="label" x=${x + 21} y=${free}>${text}</text>`;
  });
}

/** A trend beside its figure. @param {{ values?: number[], colour?: string }} props */
export function Spark({ values = [], colour = '' }) {
  const [x, y] = [linear([0, values.length - 1], [0, 88]), linear([0, Math.max(1, ...values)], [18, 2])];
  return html`<svg width="88" height="20" aria-hidden="true"><path class="line ${colour}" d=${linePath([...values.entries()], x, y)} /></svg>`;
}
