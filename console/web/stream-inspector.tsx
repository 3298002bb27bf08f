/** One stream: its metadata, consumers and data. */
import type { VNode } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { kindOf } from '../../common/data-kind.js';
import { formatSize } from '../../common/wording.js';
import type { StreamDetails, StreamUpdate } from '../backend/console-messages.js';
import { sliceBytesMax } from '../backend/console-messages.js';
import type { Choice } from './data-formats.js';
import { formatFor, fromBase64, visible } from './data-formats.js';
import { Data, FormatChoice, formatOf, StreamSlice } from './data-viewer.js';
import { duration, timestamp } from './display-units.js';
import type { Address } from './page-address.js';
import { linkTo, linkWith } from './page-address.js';
import { Repeatable, SearchInput } from './search-results.js';
import { useQuery, useResults } from './server-link.js';
import { linkToStreamSearch, StreamMatches } from './stream-matches.js';
import { StreamState } from './streams-page.js';
import { Action, Badge, Cursors, Empty, Fact, Pending, Scroller } from './widgets.js';

export function StreamInspector({ parameters }: Pick<Address, 'parameters'>): VNode {
  const { path = '', from, at = '0', find, start, skip } = parameters;
  const format = formatOf(parameters['format']);
  const loading = useQuery('stream', { path });
  const stream = loading.value;
  return (
    <>
      <h1>
        <a href={linkTo('streams')}>Streams</a> / {visible(path)}{' '}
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
                <a href={linkTo('stream', { path: stream.source })}>{stream.source}</a>
              </Fact>
            )}
          </dl>
          {find !== undefined ? (
            <Repeatable key={`${start} ${skip} ${find}`}>
              <StreamMatches stream={stream} parameters={parameters} />
            </Repeatable>
          ) : from === undefined ? (
            <Following stream={stream} format={format} />
          ) : (
            <Browsing stream={stream} format={format} from={from} at={Number(at)} />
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

interface DataProps {
  readonly stream: StreamDetails;
  readonly format: Choice;
}

interface Latest {
  readonly data: Uint8Array;
  readonly isWhole: boolean;
}

function withUpdate({ data, after }: StreamUpdate, previous: Latest | undefined): Latest {
  const added = fromBase64(data);
  if (after !== 'previous' || previous === undefined)
    return { data: added, isWhole: after === 'start' };
  const all = new Uint8Array(previous.data.length + added.length);
  all.set(previous.data);
  all.set(added, previous.data.length);
  return {
    data: all.subarray(-sliceBytesMax),
    isWhole: previous.isWhole && all.length <= sliceBytesMax,
  };
}

function Following({ stream, format }: DataProps): VNode {
  const [isPaused, setPaused] = useState(false);
  const loading = useResults(
    'streamTail',
    isPaused ? undefined : { path: stream.path },
    withUpdate,
  );
  const latest = loading.value;
  const kind = useMemo(() => (latest ? kindOf(latest.data, !latest.isWhole) : 'text'), [latest]);
  return (
    <section class="card fill">
      <div class="toolbar">
        <button class="button" aria-keyshortcuts="f" onClick={() => setPaused(!isPaused)}>
          {isPaused ? 'Follow' : 'Pause'}
        </button>
        <Action href={linkWith({ from: stream.firstOffset })}>Oldest</Action>
        <SearchInput linkFor={linkToStreamSearch} />
        {!isPaused && !stream.closed && <Badge tone="good">following</Badge>}
        <span class="muted grow">
          {latest?.isWhole === false && 'Select Oldest for earlier data.'}
        </span>
        <FormatChoice format={format} />
      </div>
      <Scroller follows>
        {latest === undefined && <Pending of={loading} />}
        {latest?.data.length === 0 && (
          <Empty title={stream.closed ? 'The stream is closed' : 'Waiting for data'} />
        )}
        {latest && latest.data.length > 0 && (
          <Data data={latest.data} at={0} format={formatFor(format, kind)} />
        )}
      </Scroller>
    </section>
  );
}

function Browsing({ stream, format, from, at }: DataProps & { from: string; at: number }): VNode {
  const loading = useQuery('streamData', { path: stream.path, from, at });
  const slice = loading.value;
  const hasMore = slice !== undefined && slice.nextOffset !== stream.nextOffset;
  return (
    <section class="card fill">
      <div class="toolbar">
        <Action href={linkWith({ from: '', at: '' })} shortcut="f">
          Follow
        </Action>
        <div class="group">
          <Action href={linkWith({ from: stream.firstOffset, at: '' })}>Oldest</Action>
          <Action href={hasMore && linkWith({ from: slice.nextOffset, at: '' })} shortcut="n">
            Newer
          </Action>
        </div>
        <SearchInput linkFor={linkToStreamSearch} />
        <span class="grow" />
        <FormatChoice format={format} />
      </div>
      {slice === undefined ? (
        <Pending of={loading} />
      ) : (
        <StreamSlice slice={slice} choice={format} />
      )}
    </section>
  );
}
