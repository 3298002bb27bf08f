/** The entry point of the page: authentication, navigation and the theme. */
import type { VNode } from 'preact';
import { render } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { FindingGroup, Welcome } from '../backend/console-messages.js';
import { ClusterPage } from './cluster-page.js';
import { EntriesPage } from './entries-page.js';
import { FeedInspector } from './feed-page.js';
import { GroupInspector, GroupsPage } from './groups-page.js';
import { JobInspector } from './job-page.js';
import { KeyInspector, KeysPage } from './keys-page.js';
import { LocksPage } from './locks-page.js';
import { LogsPage } from './logs-page.js';
import type { Address } from './page-address.js';
import { linkTo, useAddress } from './page-address.js';
import { QueueInspector, QueuesPage } from './queues-page.js';
import type { RateHistory } from './rate-history.js';
import { withOverview } from './rate-history.js';
import type { LinkState, Loading } from './server-link.js';
import { link, useResults } from './server-link.js';
import { onShortcut, ShortcutHelp } from './shortcuts.js';
import { StreamInspector } from './stream-inspector.js';
import { StreamsPage } from './streams-page.js';
import { Badge, Empty, Pending } from './widgets.js';

const themeKey = 'loglog.theme';
const sections = {
  cluster: 'Cluster',
  logs: 'Logs',
  streams: 'Streams',
  groups: 'Groups',
  queues: 'Queues',
  keys: 'Keys',
  locks: 'Locks',
};

const parentViews = new Map([
  ['job', 'queue'],
  ['feed', 'stream'],
]);

function App({ state }: { state: LinkState }): VNode {
  const { phase, welcome, reason } = state;
  if (phase === 'unauthenticated') return <SignIn reason={link.token && reason} />;
  if (welcome !== undefined) return <Shell state={state} welcome={welcome} />;
  if (phase === 'connecting') return <div class="empty">Connecting…</div>;
  return (
    <Empty title="Cannot connect, retrying…">
      {reason ??
        'A reverse proxy must forward WebSockets, and its origin must be listed in --console-origins.'}
    </Empty>
  );
}

function SignIn({ reason }: { reason: string | undefined }): VNode {
  const [token, setToken] = useState('');
  const submit = (event: Event): void => {
    event.preventDefault();
    link.authenticate(token.trim());
  };
  return (
    <form class="card sign-in" onSubmit={submit}>
      <h1>
        <img src="icon.svg" alt="" /> Sign in to LogLog
      </h1>
      <p class="muted">
        Enter an access token, or install a client certificate in this browser and reload.
      </p>
      {reason && (
        <p class="notice critical" role="alert">
          {reason}
        </p>
      )}
      <input
        type="password"
        aria-label="Token"
        placeholder="Token"
        autocomplete="off"
        autofocus
        required
        onInput={({ currentTarget }) => setToken(currentTarget.value)}
      />
      <button class="button primary">Sign in</button>
    </form>
  );
}

function Shell({ state, welcome }: { state: LinkState; welcome: Welcome }): VNode {
  const address = useAddress();
  const seesCluster = welcome.streamPrefixes === undefined;
  const view = seesCluster || address.view === 'stream' ? address.view : 'streams';
  const history = useResults('overview', seesCluster ? {} : undefined, withOverview);
  const isConnected = state.phase === 'connected';
  const findings = history.failure ? undefined : history.value?.overview.findings;
  useEffect(() => {
    document.title = welcome.clusterName ? `${welcome.clusterName} · LogLog` : 'LogLog';
  }, [welcome]);
  return (
    <>
      <header>
        <span class="brand">
          <img src="icon.svg" alt="" /> LogLog <span class="muted">{welcome.clusterName}</span>
        </span>
        <nav class="grow" aria-label="Views">
          {Object.entries(sections).map(
            ([name, title], index) =>
              (seesCluster || name === 'streams') && (
                <a
                  key={name}
                  href={linkTo(name)}
                  aria-current={name.startsWith(parentViews.get(view) ?? view)}
                  aria-keyshortcuts={String(index + 1)}
                >
                  {title}
                </a>
              ),
          )}
        </nav>
        <span role="status">{isConnected && findings && <Health findings={findings} />}</span>
        {welcome.client && <span class="muted">{welcome.client}</span>}
        {link.token && (
          <button class="button" onClick={() => link.authenticate(undefined)}>
            Sign out
          </button>
        )}
        <button class="button" aria-keyshortcuts="t" onClick={switchTheme}>
          Theme
        </button>
        <ShortcutHelp />
      </header>
      {!isConnected && (
        <div class="notice critical banner" role="alert">
          <strong>Disconnected</strong>
          <span>{state.reason ?? 'The data below is out of date. Reconnecting…'}</span>
        </div>
      )}
      {isConnected && link.isOutdated && (
        <div class="notice critical banner" role="alert">
          <strong>The cluster does not answer</strong>
          <span>This page shows the last known state. Retrying…</span>
        </div>
      )}
      <main class={isConnected && !link.isOutdated ? '' : 'stale'}>
        <View view={view} parameters={address.parameters} history={history} welcome={welcome} />
      </main>
    </>
  );
}

/** It counts problems exactly when `loglog status` exits with status 3. */
function Health({ findings }: { findings: readonly FindingGroup[] }): VNode {
  const worst = findings[0]?.severity;
  const total = findings.reduce(
    (sum, { severity, count }) => sum + (severity === worst ? count : 0),
    0,
  );
  return (
    <a href={linkTo('cluster')}>
      {worst === undefined ? (
        <Badge tone="good">Cluster healthy</Badge>
      ) : (
        <Badge tone={worst === 'problem' ? 'critical' : 'warning'}>
          {total} {total === 1 ? worst : `${worst}s`}
        </Badge>
      )}
    </a>
  );
}

function View(props: Address & { history: Loading<RateHistory>; welcome: Welcome }): VNode {
  const { view, parameters, history, welcome } = props;
  const { name = '', queue = '', id = '' } = parameters;
  const logs = history.value?.overview.logs;
  switch (view) {
    case 'cluster':
      return history.value ? <ClusterPage history={history.value} /> : <Pending of={history} />;
    case 'logs':
      return history.value ? (
        <LogsPage overview={history.value.overview} />
      ) : (
        <Pending of={history} />
      );
    case 'log':
      return <EntriesPage key={name} parameters={parameters} logs={logs ?? []} />;
    case 'streams':
      return <StreamsPage parameters={parameters} permitted={welcome.streamPrefixes ?? []} />;
    case 'stream':
      return <StreamInspector key={parameters['path']} parameters={parameters} />;
    case 'feed':
      return <FeedInspector key={parameters['prefix']} parameters={parameters} />;
    case 'groups':
      return <GroupsPage />;
    case 'group':
      return <GroupInspector key={name} name={name} />;
    case 'queues':
      return <QueuesPage parameters={parameters} />;
    case 'queue':
      return <QueueInspector key={name} parameters={parameters} />;
    case 'job':
      return <JobInspector key={JSON.stringify([queue, id])} queue={queue} id={id} />;
    case 'keys':
      return <KeysPage parameters={parameters} />;
    case 'key':
      return <KeyInspector key={name} name={name} />;
    case 'locks':
      return <LocksPage parameters={parameters} />;
    default:
      return <Empty title="Page not found" />;
  }
}

function switchTheme(): void {
  const { style } = document.documentElement;
  const preferred = matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light';
  style.colorScheme = (style.colorScheme || preferred) === 'dark' ? 'light' : 'dark';
  localStorage.setItem(themeKey, style.colorScheme === preferred ? '' : style.colorScheme);
}

document.documentElement.style.colorScheme = localStorage.getItem(themeKey) ?? '';
addEventListener('keydown', onShortcut);
document.body.replaceChildren();
link.onChange = (state) => render(<App state={state} />, document.body);
link.onChange(link.state);
link.connect();
