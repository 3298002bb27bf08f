/** One stream: its metadata, consumers and data. */
import type { VNode } from 'preact';
import { formatSize } from '../../common/wording.js';
import type { StreamDetails } from '../backend/console-messages.js';
import { Cursors } from './cursor-table.js';
import { streamName, visible } from './data-formats.js';
import { duration, timestamp } from './display-units.js';
import type { Address } from './page-address.js';
import { linkTo } from './page-address.js';
import { Repeatable } from './search-results.js';
import { useQuery } from './server-link.js';
import { Browsing, Following } from './stream-data.js';
import { StreamMatches } from './stream-matches.js';
import { StreamState } from './streams-page.js';
import { Fact, Pending } from './widgets.js';

export function StreamInspector({ parameters }: Pick<Address, 'parameters'>): VNode {
  const { path = '', from, before, find, start, skip } = parameters;
  const loading = useQuery('stream', { path });
  const stream = loading.value;
  return (
    <>
      <h1>
        <a href={linkTo('streams')}>Streams</a> / {streamName(path)}{' '}
        {stream && <StreamState stream={stream} />}
      </h1>
      {stream === undefined ? (
        <Pending of={loading} />
      ) : (
        <>
          {stream.error !== undefined && <WriterFailure error={stream.error} />}
          <dl class="card facts">
            <Fact name="Content type">{stream.contentType}</Fact>
            <Fact name="Size">{formatSize(stream.bytes)}</Fact>
            <Fact name="Next offset">
              <span class="mono">{stream.nextOffset}</span>
            </Fact>
            <Fact name="Expires">{expiryText(stream)}</Fact>
            {stream.maxBytes !== undefined && (
              <Fact name="Size limit">{formatSize(stream.maxBytes)}</Fact>
            )}
            {stream.maxAgeSeconds !== undefined && (
              <Fact name="Age limit">{duration(stream.maxAgeSeconds * 1000)}</Fact>
            )}
            {stream.shard !== undefined && (
              <Fact name="Shard">
                <a href={linkTo('log', { name: stream.shard })}>{stream.shard}</a>
              </Fact>
            )}
            {stream.source !== undefined && (
              <Fact name="Forked from">
                <a href={linkTo('stream', { path: stream.source })}>{streamName(stream.source)}</a>
              </Fact>
            )}
          </dl>
          {find !== undefined ? (
            <Repeatable key={`${start} ${skip} ${find}`}>
              <StreamMatches stream={stream} parameters={parameters} />
            </Repeatable>
          ) : (from ?? before) === undefined ? (
            <Following stream={stream} parameters={parameters} />
          ) : (
            <Browsing stream={stream} parameters={parameters} />
          )}
          <Cursors title="Consumer" rows={stream.consumers} />
        </>
      )}
    </>
  );
}

function WriterFailure({ error }: { error: string }): VNode {
  const cause =
    error === 'lease-expired'
      ? 'Its writer stopped renewing the lease.'
      : 'Its writer failed or was aborted.';
  return (
    <div class="notice warning" role="alert">
      <strong>Closed with the error {visible(error)}</strong>
      <span>{cause} The data may be incomplete.</span>
    </div>
  );
}

function expiryText({ ttlSeconds, expiresMs }: StreamDetails): string {
  if (ttlSeconds !== undefined) return `After ${duration(ttlSeconds * 1000)} without use`;
  return expiresMs === undefined ? 'Never' : `${timestamp(expiresMs)} UTC`;
}
