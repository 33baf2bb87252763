// The page of `milena ui`. These modules run in the browser as they are: there is no build step.

import { html, render, useLayoutEffect } from './vendor/preact.js';
import { about } from './lib/api.js';
import { handleKey } from './lib/keys.js';
import { useLive, useLiveStream } from './lib/live.js';
import { dropRepeatedClick, dropRepeatedEnter } from './lib/repeats.js';
import { adjust, followLink, route } from './lib/router.js';
import { theme, zone } from './lib/store.js';
import { BrokerPage, ClusterPage } from './pages/cluster.js';
import { FaultsPage } from './pages/faults.js';
import { GroupsPage } from './pages/groups.js';
import { IncidentPage } from './pages/incident.js';
import { TopicPage } from './pages/topic.js';
import { TopicsPage } from './pages/topics.js';
import { Card, Skeleton } from './parts/common.js';
import { OutageNotice, TopBar } from './parts/frame.js';

/** Returns the component of a path, and the live channel that it needs besides `cluster`. @param {string[]} segments */
function pageOf([page, name, tab]) {
  if (page === 'topics') return { Page: name ? TopicPage : TopicsPage, channel: tab === 'groups' && 'groups' };
  if (page === 'groups') return { Page: GroupsPage, channel: name ? `groups,group:${name}` : 'groups' };
  if (page === 'faults') return { Page: FaultsPage, channel: 'faults', needsNoBroker: true };
  if (page === 'incident') return { Page: IncidentPage, channel: 'incident', needsNoBroker: true };
  return name ? { Page: BrokerPage, channel: 'usage' } : { Page: ClusterPage, channel: 'usage,doctor', needsNoMetadata: true };
}

function App() {
  const { segments } = route.use();
  const [page = '', name, tab] = segments;
  const { Page, channel, needsNoBroker, needsNoMetadata } = pageOf(segments);
  const isConnected = useLiveStream(channel ? `cluster,${channel}` : 'cluster');
  const cluster = useLive('cluster');
  zone.use();
  theme.use();
  useLayoutEffect(() => {
    document.documentElement.dataset.theme = theme.value;
    document.title = [...segments.toReversed(), 'milena'].join(' · ');
  });
  return html`
    <${TopBar} page=${page === 'brokers' ? '' : page} isConnected=${isConnected} />
    <main>
      ${(!needsNoBroker || !isConnected) && html`<${OutageNotice} isConnected=${isConnected} />`}
      ${needsNoBroker || cluster?.updated_at || (cluster && needsNoMetadata)
        ? html`<${Page} key=${page === 'groups' ? page : name} name=${name} tab=${tab} />`
        : !cluster && html`<${Card}><${Skeleton} /><//>`}
      ${!about.writable && ['topics', 'groups'].includes(page) && html`
        <p class="notice">Read-only. Start with <code>--allow-writes</code> to produce, change settings and move offsets.</p>`}
    </main>`;
}

// The cookie has the token now. A copied address must not have it.
if (route.value.query.token) adjust({ token: null });
document.addEventListener('click', dropRepeatedClick, { capture: true });
document.addEventListener('keydown', dropRepeatedEnter, { capture: true });
document.addEventListener('click', followLink);
document.addEventListener('keydown', handleKey);
render(html`<${App} />`, /** @type {HTMLElement} */ (document.getElementById('app')));
