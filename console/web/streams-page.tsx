/** The list of streams, by prefix. */
import type { VNode } from 'preact';
import { formatSize } from '../../common/wording.js';
import type { ListedRow, StreamRow } from '../backend/console-messages.js';
import { streamName } from './data-formats.js';
import { absent, timeToSeconds } from './display-units.js';
import { FeedList } from './feed-page.js';
import { PrefixInput } from './list-controls.js';
import type { Address } from './page-address.js';
import { linkTo, linkWith } from './page-address.js';
import { useQuery } from './server-link.js';
import { Action, Badge, Empty, Pending, Table } from './widgets.js';

export function StreamState({ stream: { closed } }: { stream: StreamRow }): VNode {
  return closed ? <Badge tone="neutral">closed</Badge> : <Badge tone="good">open</Badge>;
}

/** `permitted` lists the prefixes of a client that is restricted to them. */
export function StreamsPage(
  props: Pick<Address, 'parameters'> & { permitted: readonly string[] },
): VNode {
  const { prefix = streamName(props.permitted[0] ?? ''), after } = props.parameters;
  const loading = useQuery('streams', { prefix, after });
  const page = loading.value;
  return (
    <>
      <h1>Streams</h1>
      {props.permitted.length === 0 && <FeedList />}
      <section class="card">
        <div class="toolbar">
          <PrefixInput view="streams" prefix={prefix} />
          {props.permitted.map((each) => (
            <Action key={each} href={linkTo('streams', { prefix: streamName(each) })}>
              {streamName(each) || 'All streams'}
            </Action>
          ))}
          <span class="grow" />
          <div class="group">
            <Action href={after && linkWith({ after: '' })}>First page</Action>
            <Action
              href={page?.hasMore && linkWith({ after: page.streams.at(-1)?.path })}
              shortcut="n"
            >
              Next page
            </Action>
          </div>
        </div>
        {page === undefined ? (
          <Pending of={loading} />
        ) : (
          <div class="wide">
            <StreamTable streams={page.streams} />
          </div>
        )}
        {page?.streams.length === 0 && (
          <Empty title="No streams">
            {prefix === ''
              ? 'Streams appear here when they are created.'
              : 'No path starts with this prefix.'}
          </Empty>
        )}
      </section>
    </>
  );
}

function StreamTable({ streams }: { streams: readonly ListedRow[] }): VNode {
  const hasShards = streams.some(({ shard }) => shard !== undefined);
  return (
    <Table label="Streams">
      <thead>
        <tr>
          <th>Path</th>
          <th>State</th>
          <th>Content type</th>
          <th class="number">Size</th>
          <th>Last write (UTC)</th>
          {hasShards && <th>Shard</th>}
        </tr>
      </thead>
      <tbody>
        {streams.map((stream) => (
          <tr key={stream.path}>
            <th scope="row" class="name">
              <a class="row-link" href={linkTo('stream', { path: stream.path })}>
                {streamName(stream.path)}
              </a>
            </th>
            <td>
              <StreamState stream={stream} />
            </td>
            <td class="name short">{stream.contentType}</td>
            <td class="number">{stream.usage ? formatSize(stream.usage.bytes) : absent}</td>
            <td>{lastWriteText(stream)}</td>
            {hasShards && <td class="mono muted">{stream.shard ?? absent}</td>}
          </tr>
        ))}
      </tbody>
    </Table>
  );
}

/** A stream records one time, which the reads that renew a TTL advance as well. */
function lastWriteText({ usage }: ListedRow): string {
  if (usage === undefined) return absent;
  const time = timeToSeconds(usage.usedMs);
  return usage.hasTtl ? `${time} (or read)` : time;
}
