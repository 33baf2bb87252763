// The cluster, and one of its brokers.

import { html } from '../vendor/preact.js';
import { POLL_MS, about, api, get, now, useAction, useApi } from '../lib/api.js';
import { clockSeconds, counted, int, milena, rate, size, span, zoneName } from '../lib/format.js';
import { useClusterVersion, useLive } from '../lib/live.js';
import { path, route } from '../lib/router.js';
import { Spark } from '../parts/charts.js';
import { BrokerName, Card, Command, ErrorText, EventLog, Head, LeaderMap, LoadState, Table, TopicLink, colourOf } from '../parts/common.js';
import { PartitionTable } from '../parts/partitions.js';
import { Settings } from '../parts/settings.js';
import { NoTopics } from './topics.js';

const LOW_FREE_SHARE = 0.1;

export function ClusterPage() {
  const [cluster, usage, diagnosis] = [useLive('cluster'), useLive('usage'), useLive('doctor')];
  const findings = html`<${Findings} diagnosis=${diagnosis} />`;
  if (!cluster?.health) return findings;
  const faults = diagnosis?.findings.filter(({ severity }) => severity === 'fault').length;
  // The metadata can look sound while clients fail.
  const isOverruled = faults && cluster.health.level !== 'bad';
  const { level, alert, reasons } = cluster.health;
  const effect = isOverruled ? html`<span class="bad">The doctor has found ${counted(faults, 'fault')}.</span>` : cluster.health.effect;
  const title = cluster.outage ? 'The cluster at its last answer' : html`<span class=${level === 'ok' ? '' : level}>${alert}</span> ${effect}`;
  const columns = ['Broker', 'Address', 'State', '#Leads', '#Replicas in sync', '#On disk', '#Free', ...(usage?.rates ? ['In, last 5 min', '#Records now'] : [])];
  return html`
    <${Head} title=${title} text=${reasons.join(' ')} />
    ${findings}
    <${Card} title="Brokers" note=${html`<p class="muted">${about.description} · as of ${clockSeconds(cluster.updated_at ?? 0)} ${zoneName()}</p>`}>
      <${Table} label="Brokers" columns=${columns}>${cluster.brokers.map((broker) => brokerRow(broker, cluster, usage))}<//>
    <//>
    <div class="pair wide-first">
      <${Card} title="Partitions" note=${cluster.topics.length > 0 && legend(cluster.brokers)}>
        ${cluster.topics.length ? topicMaps(cluster) : html`<${NoTopics} />`}
        <${Command} line=${milena(['metadata', '--watch'])} />
      <//>
      <${Card} title="Recent changes" note=${html`<span class="muted">as noticed by this page, ${zoneName()}</span>`}>
        <${EventLog} label="Recent changes" events=${cluster.changes.map(([at, text]) => [clockSeconds(at), text])} />
      <//>
    </div>`;
}

/** The findings of `milena doctor`. @param {{ diagnosis?: Diagnosis }} props */
function Findings({ diagnosis }) {
  const { running = true, checked_at, error, findings = [], skipped = [] } = diagnosis ?? {};
  const again = useAction();
  const outcome = checked_at && !error && `${findings.length ? counted(findings.length, 'finding') : 'No findings'} at ${clockSeconds(checked_at)} ${zoneName()}`;
  const note = html`
    <span class="muted">${[outcome, running && 'checking now'].filter(Boolean).join(' · ')}</span>
    <button class="link" aria-disabled=${running} onClick=${() => running || again.run(() => get(api(['doctor'], { refresh: true })))}>Check again</button>`;
  return html`
    <${Card} title="Doctor" aria-label="Doctor" note=${note}>
      <${ErrorText} kind="pad" error=${error ? { message: error } : again.error} />
      ${findings.map(({ severity, code, summary, effect, remedy }) => html`
        <div class="finding pad">
          <span class="tag ${severity === 'fault' ? 'bad' : ''}" title=${code}>${severity}</span>
          <div><p><b>${summary}</b></p><p class="muted">${effect}</p><p class="advice">${remedy}</p></div>
        </div>`)}
      ${skipped.map(({ check, reason }) => html`<div class="finding pad"><span class="tag">skipped</span><p class="muted">${check}: ${reason}</p></div>`)}
      <${Command} line=${milena(['doctor'])} />
    <//>`;
}

/** @param {Broker} broker */
function stateOf({ away_since, faults }) {
  if (away_since) return html`<span class="tag bad">${faults.join(', ') || 'away'}</span> <span class="muted">${span(now() - away_since)}</span>`;
  return faults.length ? html`<span class="tag warn">${faults.join(', ')}</span>` : html`<span class="ok">serves</span>`;
}

/** The space on a broker's fullest disk. @param {LogDir[]} dirs */
function freeSpace(dirs = []) {
  const share = (dir) => dir.usable_bytes / dir.total_bytes;
  const [fullest] = dirs.filter((dir) => dir.total_bytes).sort((a, b) => share(a) - share(b));
  if (!fullest || share(fullest) >= LOW_FREE_SHARE) return size(fullest?.usable_bytes);
  return html`<span class="tag warn">${Math.floor(100 - 100 * share(fullest))} % full</span> ${size(fullest.usable_bytes)}`;
}

/** @param {Broker} broker @param {Cluster} cluster @param {Usage} [usage] */
function brokerRow(broker, cluster, usage) {
  const { id } = broker;
  const rates = usage?.rates?.map(([, byLeader]) => byLeader[id] ?? 0);
  return html`
    <tr key=${id}>
      <td class="spaced">
        <a data-row href=${path(['brokers', id])} aria-label="Broker ${id}"><${BrokerName} id=${id} /></a>
        ${/* With KRaft, the metadata names a random broker as the controller. */ about.fault_options && broker.controller && html`<span class="tag">controller</span>`}
      </td>
      <td class="mono">${broker.address ?? '–'} ${broker.rack && html`<span class="tag">${broker.rack}</span>`}</td>
      <td>${cluster.outage ? html`<span class="tag bad">no answer</span>` : stateOf(broker)}</td>
      <td class="num">${int(broker.leads)}</td>
      <td class="num ${broker.in_sync < broker.replicas ? 'warn' : ''}">${int(broker.in_sync)} of ${int(broker.replicas)}</td>
      <td class="num">${size(usage?.log_dirs[id]?.reduce((sum, dir) => sum + dir.size, 0))}</td>
      <td class="num">${freeSpace(usage?.log_dirs[id])}</td>
      ${rates && html`<td><${Spark} values=${rates} colour=${colourOf(id)} /></td><td class="num">${rate(rates.at(-1))}</td>`}
    </tr>`;
}

/** @param {Broker[]} brokers */
const legend = (brokers) => html`
  <span class="row muted">
    led by ${brokers.filter((broker) => broker.leads).slice(0, 5).map(({ id }) => html`<${BrokerName} id=${id} />`)}
    <span><span class="map"><i class="b1 severity-1" /></span> replica missing</span>
    <span><span class="map"><i class="severity-2" /></span> no leader</span>
  </span>`;

/** @param {Cluster} cluster */
const topicMaps = ({ topics, more_topics }) => html`
  <${Table} label="Partitions">
    ${topics.map((topic) => html`
      <tr key=${topic.name}>
        <td class="name"><${TopicLink} name=${topic.name} /></td>
        <td class="num muted">${int(topic.partitions)}</td>
        <td class="fill spaced"><${LeaderMap} topic=${topic} squares=${24} /></td>
      </tr>`)}
    ${more_topics > 0 && html`<tr><td colspan="3" class="muted"><a data-row href="topics">and ${counted(more_topics, 'more topic')}</a></td></tr>`}
  <//>`;

export function BrokerPage({ name: id }) {
  /** @type {Loaded<Broker & { partitions: List<Partition>, log_dirs: LogDir[] | null }>} */
  const loaded = useApi(api(['brokers', id], { after: route.use().query.after }), { everyMs: POLL_MS, version: useClusterVersion() });
  const broker = loaded.data;
  if (!broker) return html`<${Head} title="Broker ${id}" /><${Card}><${LoadState} of=${loaded} /><//>`;
  const title = broker.away_since ? `Broker ${id} is away.` : `Broker ${id} leads ${counted(broker.leads, 'partition')}.`;
  return html`
    <${Head} title=${title} text=${html`
      <span class="dot ${colourOf(broker.id)}" /> <code>${broker.address}</code> · ${stateOf(broker)} · ${int(broker.in_sync)} of ${counted(broker.replicas, 'replica')} in sync`} />
    ${broker.log_dirs && html`
      <${Card} title="Log directories">
        <${Table} label="Log directories" columns=${['Path', 'State', '#Replicas', '#Size', '#Free', '#Disk']}>
          ${broker.log_dirs.map((dir) => html`
            <tr>
              <td class="mono">${dir.path}</td>
              <td class=${dir.error ? 'bad' : 'ok'}>${dir.error ? `offline: ${dir.error}` : 'online'}</td>
              ${[int(dir.replicas), ...[dir.size, dir.usable_bytes, dir.total_bytes].map(size)].map((text) => html`<td class="num">${text}</td>`)}
            </tr>`)}
        <//>
      <//>`}
    <${Card} title="Partitions">
      <${LoadState} of=${loaded} />
      ${broker.replicas ? html`<${PartitionTable} list=${broker.partitions} />` : html`<p class="pad muted">This broker has no replicas.</p>`}
      <${Command} line=${milena(['metadata'])} />
    <//>
    ${!broker.away_since && html`<${Settings} url=${api(['brokers', id, 'settings'])} resource=${['--broker', id]} />`}`;
}
