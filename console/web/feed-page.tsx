/** Feeds: their list, and the newest events and the consumers of one. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { feedRows } from '../../client/checks/consumer-rows.js';
import { formatSize } from '../../common/wording.js';
import type { FeedSummary } from '../../proto/feed-summary.js';
import type { FeedEventRow, FeedEvents } from '../backend/console-messages.js';
import { ConsumerTable, feedTitle } from './cursor-table.js';
import type { Choice } from './data-formats.js';
import { formatFor, streamName } from './data-formats.js';
import { FormatChoice, formatOf, SliceViewer } from './data-viewer.js';
import { timestamp, timeToSeconds } from './display-units.js';
import { previewOf } from './entries-page.js';
import type { Address } from './page-address.js';
import { linkTo, linkWith } from './page-address.js';
import { useQuery, useResults } from './server-link.js';
import { Action, Badge, Empty, Pending, Scroller, Table, TailState } from './widgets.js';

type PageProps = Pick<Address, 'parameters'>;

function FeedState({ feed: { isIndexing } }: { feed: FeedSummary }): VNode {
  return isIndexing ? <Badge tone="accent">indexing</Badge> : <Badge tone="good">ready</Badge>;
}

/** Nothing, unless the cluster has a feed. */
export function FeedList(): VNode | null {
  const { value: feeds = [] } = useQuery('feeds', {});
  if (feeds.length === 0) return null;
  return (
    <section class="card">
      <Table label="Feeds">
        <thead>
          <tr>
            <th>Feed</th>
            <th>State</th>
            <th class="number">Consumers</th>
            <th class="number">Index</th>
            <th>Created (UTC)</th>
          </tr>
        </thead>
        <tbody>
          {feeds.map((feed) => (
            <tr key={feed.prefix}>
              <th scope="row" class="name">
                <a class="row-link" href={linkTo('feed', { prefix: feed.prefix })}>
                  Feed {feedTitle(feed.prefix)}
                </a>
              </th>
              <td>
                <FeedState feed={feed} />
              </td>
              <td class="number">{feed.consumers.length}</td>
              <td class="number">{formatSize(feed.indexBytes)}</td>
              <td>{timeToSeconds(feed.timeMs)}</td>
            </tr>
          ))}
        </tbody>
      </Table>
    </section>
  );
}

export function FeedInspector({ parameters }: PageProps): VNode {
  const { prefix = '' } = parameters;
  const loading = useQuery('feed', { prefix });
  const feed = loading.value;
  return (
    <>
      <h1>
        <a href={linkTo('streams')}>Streams</a> / Feed {feedTitle(prefix)}{' '}
        {feed && <FeedState feed={feed} />}
      </h1>
      {feed === undefined ? <Pending of={loading} /> : <Events parameters={parameters} />}
      {feed !== undefined && feed.consumers.length > 0 && (
        <section class="card cursors">
          <ConsumerTable rows={feedRows(feed)} />
        </section>
      )}
    </>
  );
}

function Events({ parameters }: PageProps): VNode {
  const { prefix = '', entry } = parameters;
  const [isPaused, setPaused] = useState(false);
  const input = isPaused ? undefined : { prefix };
  const loading = useResults<'feedEvents', FeedEvents>('feedEvents', input, (result) => result);
  const { events } = loading.value ?? {};
  const format = formatOf(parameters['format']);
  return (
    <section class="card fill">
      <div class="toolbar">
        <button class="button" aria-keyshortcuts="f" onClick={() => setPaused(!isPaused)}>
          {isPaused ? 'Follow' : 'Pause'}
        </button>
        <span class="grow">{!isPaused && <TailState of={loading} />}</span>
        <FormatChoice format={format} />
      </div>
      <div class="panes">
        <Scroller follows selected={entry}>
          {events === undefined ? (
            <Pending of={loading} />
          ) : (
            <EventTable events={events} format={format} selected={entry} />
          )}
          {events?.length === 0 && <Empty title="Waiting for events" />}
        </Scroller>
        {entry !== undefined && <EventPane key={entry} parameters={parameters} />}
      </div>
    </section>
  );
}

function EventTable(props: {
  events: readonly FeedEventRow[];
  format: Choice;
  selected: string | undefined;
}): VNode {
  const { events, format, selected } = props;
  return (
    <table class="entries" aria-label="Events">
      <thead>
        <tr>
          <th>Stream</th>
          <th class="time">Time (UTC)</th>
          <th class="number">Size</th>
          <th class="data">Data</th>
        </tr>
      </thead>
      <tbody class="mono">
        {events.map(({ position, path, timeMs, bytes, kind, preview }) => (
          <tr key={position} aria-current={position === selected}>
            <td class="path">
              <a class="row-link" href={linkWith({ entry: position, at: '' })}>
                {streamName(path)}
              </a>
            </td>
            <td class="muted time">{timestamp(timeMs)}</td>
            <td class="number muted">{formatSize(bytes)}</td>
            <td class="preview">{previewOf(preview, bytes, formatFor(format, kind))}</td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function EventPane({ parameters }: PageProps): VNode {
  const { prefix = '', entry: position = '', at = '0', format } = parameters;
  const loading = useQuery('feedEvent', { prefix, position, at: Number(at) });
  const event = loading.value;
  return (
    <aside aria-label="Event">
      <div class="toolbar">
        <h2 class="path">
          {event ? (
            <a href={linkTo('stream', { path: event.path })}>{streamName(event.path)}</a>
          ) : (
            'Event'
          )}
        </h2>
        <span class="muted grow">
          {event && `${formatSize(event.bytes)} · ${timestamp(event.timeMs)}`}
        </span>
        <Action href={linkWith({ entry: '', at: '' })} shortcut="Escape">
          Close
        </Action>
      </div>
      {event === undefined ? (
        <Pending of={loading} />
      ) : (
        <SliceViewer slice={event} format={formatFor(formatOf(format), event.kind)} />
      )}
    </aside>
  );
}
