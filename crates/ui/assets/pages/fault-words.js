// Faults in words: their names, their commands, and the sentence about their effect.

import { about } from '../lib/api.js';
import { counted, milena, span, wait } from '../lib/format.js';

/**
 * Each fault of `milena cluster` (ui_14). `inputs` has the label and the first value of each further argument.
 * @type {Record<string, { label: string, state: string, began: string, inputs?: Record<string, [string, string | number]> }>}
 */
export const FAULTS = {
  kill: { label: 'Kill', state: 'killed', began: 'was killed' },
  pause: { label: 'Pause', state: 'paused', began: 'was paused' },
  'black-hole': { label: 'Black-hole', state: 'host gone', began: 'fell silent' },
  'partition-clients': { label: 'Cut clients off', state: 'cut off from clients', began: 'was cut off from its clients' },
  stop: { label: 'Shut down cleanly', state: 'stopped', began: 'shut down' },
  partition: { label: 'Cut a link in one direction', state: 'link cut', began: 'was cut', inputs: { b: ['To broker', 1] } },
  delay: { label: 'Delay the network', state: 'delayed', began: 'got a slow network', inputs: { ms: ['Milliseconds', 200] } },
  throttle: { label: 'Limit the bandwidth', state: 'throttled', began: 'was throttled', inputs: { bytes_per_second: ['Bytes per second', 20_000] } },
  'disk-full': { label: 'Fill the disk', state: 'disk full', began: 'ran out of disk space' },
  'fsync-fails': { label: 'Make fsync fail', state: 'fsync fails', began: 'got a failing disk' },
  'slow-disk': { label: 'Slow the disk down', state: 'slow disk', began: 'got a slow disk', inputs: { ms: ['Milliseconds', 100] } },
  'clock-skew': { label: 'Set the clock wrong', state: 'wrong clock', began: 'got a wrong clock', inputs: { ms: ['Milliseconds', 60_000] } },
  intercept: {
    label: 'Intercept requests',
    state: 'intercepted',
    began: 'began to fail requests',
    inputs: { api: ['API', 'Produce'], action: ['error=NAME, delay=MS, lose-request, lose-response or disconnect', 'error=NOT_ENOUGH_REPLICAS'] },
  },
  'cut-client': { label: 'Cut one client off all brokers', state: 'cut off', began: 'was cut off', inputs: { client_id: ['client.id', 'milena-probe'] } },
  'black-hole-schema-registry': { label: 'Black-hole the schema registry', state: 'host gone', began: 'fell silent' },
  'delay-schema-registry': { label: 'Delay the schema registry', state: 'delayed', began: 'got a slow network', inputs: { ms: ['Milliseconds', 200] } },
};

/** The list of faults also has the scenarios. @param {FaultCommand} fault */
const wordsOf = ({ command }) => FAULTS[command] ?? { state: 'playing', began: 'began' };

/** @param {FaultCommand} fault */
function subject({ command, broker, a, b, one_way, scenario, client_id }) {
  if (command === 'play') return `Scenario ${scenario}`;
  if (command === 'cut-client') return `Client ${client_id}`;
  if (command.endsWith('-schema-registry')) return 'The schema registry';
  if (a) return one_way ? `The link from ${a} to ${b}` : `The link between ${a} and ${b}`;
  return broker ? `Broker ${broker}` : 'Every broker';
}

/** @param {FaultCommand} fault */
export const faultLabel = (fault) => (fault.scenario ? subject(fault) : `${subject(fault)}: ${fault.a ? 'cut' : wordsOf(fault).state}`);

/** @param {FaultCommand} fault */
export function faultCommand(fault, options = about.fault_options ?? []) {
  const { command, broker, a, b, one_way, ms, bytes_per_second, api, action, client_id, times, scenario, topic, for_ms } = fault;
  const option = (name, value) => value != null && [name, value];
  const filters = [option('--broker', broker), option('--client-id', client_id), option('--fraction', fault.fraction), option('--times', times), fault.include_inter_broker && '--include-inter-broker'];
  const words = api ? [api, action, ...filters] : [scenario, client_id, broker, a, b, ms, bytes_per_second, one_way && '--one-way'];
  const further = [option('--topic', topic), option('--seed', fault.seed), option('--hold', fault.hold_ms), option('--for', for_ms && !scenario ? `${for_ms}ms` : null)];
  return milena(['cluster', command, ...words, ...further], options);
}

/** Returns shell lines that repeat the faults with their times. @param {Fault[]} faults */
export function script(faults) {
  // The command of a scenario returns at its end.
  const returnedAt = (fault) => (fault.scenario && fault.ended_at) || fault.began_at;
  const lines = faults.flatMap((fault, index) => [
    index > 0 && `sleep ${(Math.max(0, fault.began_at - returnedAt(faults[index - 1])) / 1000).toFixed(1)}`,
    faultCommand({ ...fault, for_ms: fault.ended_at ? Math.max(1, fault.ended_at - fault.began_at) : fault.for_ms }, []),
  ]);
  return lines.filter(Boolean).join('\n');
}

/** @param {Effect[]} effects */
const longest = (effects) => wait(Math.max(...effects.map((effect) => effect.longest_wait_ms)));

/** @param {Effect[]} led @param {Fault} fault */
function aboutLed(led, fault) {
  if (led.length === 0) return fault.broker ? 'It led no partition of the probe.' : '';
  const its = led.length === 1 ? 'Its partition' : `Its ${led.length} partitions`;
  if (led.every((effect) => effect.moved_at)) return `${its} waited ${longest(led)} for a new leader.`;
  return fault.ended_at ? `${its} waited up to ${longest(led)}.` : `${its} waited up to ${longest(led)} so far, and got no new leader.`;
}

/** @param {Effect[]} others */
function aboutOthers(others, areAll) {
  if (others.length === 0) return '';
  const untouched = others.filter((effect) => effect.role === 'none');
  const isDifferent = untouched.length > 0 && longest(untouched) !== longest(others);
  const text = `${areAll ? `The probe’s ${counted(others.length, 'partition')}` : `The other ${others.length}`} never waited longer than ${longest(others)}`;
  return isDifferent ? `${text}; the ${untouched.length} without a replica on it, ${longest(untouched)}.` : `${text}.`;
}

/** Returns the sentence about the latest fault (ui_16), unless that has ended `maxAgeMs` ago. @param {FaultState} state @param {number} now */
export function verdict({ faults, effects, probing }, now, maxAgeMs = 60_000) {
  const fault = faults.findLast((fault) => !fault.ended_at) ?? faults.findLast((fault) => now - Number(fault.ended_at) < maxAgeMs);
  if (!fault) return probing ? 'All brokers serve. Break one and watch who notices.' : 'The probe is starting.';
  const length = fault.ended_at ? `, for ${wait(fault.ended_at - fault.began_at)}` : '';
  const began = `${subject(fault)} ${wordsOf(fault).began} ${span(now - fault.began_at)} ago${length}.`;
  const all = effects[fault.fault];
  if (!all) return `${began} The probe has no figures of it.`;
  const [led, others] = [true, false].map((isLed) => all.filter((effect) => (effect.role === 'leader') === isLed));
  const failed = all.reduce((sum, effect) => sum + effect.failed, 0);
  return [began, aboutLed(led, fault), aboutOthers(others, led.length === 0), failed > 0 && `${counted(failed, 'record')} failed.`].filter(Boolean).join(' ');
}

/** @param {Change} change @param {Fault[]} faults */
function changeText(change, faults) {
  if (change.kind === 'isr') {
    const [left, joined] = [change.old.filter((id) => !change.new.includes(id)), change.new.filter((id) => !change.old.includes(id))];
    return [...left.map((id) => `broker ${id} left the ISR`), ...joined.map((id) => `broker ${id} is in sync again`)].join(', ');
  }
  const cause = faults.findLast((fault) => fault.broker === change.old && fault.began_at <= change.at && change.at <= (fault.ended_at ?? Infinity));
  const text = change.new === null ? 'no leader' : change.old === null ? `broker ${change.new} leads again` : `leader moved from ${change.old} to ${change.new}`;
  return cause ? `${text}, ${wait(change.at - cause.began_at)} after the fault` : text;
}

/** Returns what has happened, newest first. Equal changes at the same time are one event. @param {FaultState} state */
export function events({ faults, changes }) {
  const texts = changes.map((change) => ({ ...change, text: changeText(change, faults) })).filter(({ text }) => text);
  const groups = [...Map.groupBy(texts, ({ at, text }) => `${at} ${text}`).values()];
  return [
    ...groups.map((group) => ({ at: group[0].at, text: `probe-${group.map((change) => change.partition).join(', ')}: ${group[0].text}`, isFault: false })),
    ...faults.map((fault) => ({ at: fault.began_at, text: faultLabel(fault), isFault: true })),
    ...faults.flatMap((fault) => (fault.ended_at ? { at: fault.ended_at, text: `${subject(fault)}${fault.scenario ? '' : `: “${wordsOf(fault).state}”`} has ended`, isFault: false } : [])),
  ].sort((a, b) => b.at - a.at);
}
