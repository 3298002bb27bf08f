/** The data of a stream: its live tail, or one range at a time. */
import type { ComponentChildren, VNode } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { kindOf } from '../../common/data-kind.js';
import type {
  StreamDetails,
  StreamPlace,
  StreamRange,
  StreamUpdate,
} from '../backend/console-messages.js';
import type { Choice } from './data-formats.js';
import { formatFor, fromBase64 } from './data-formats.js';
import { Data, FormatChoice, formatOf } from './data-viewer.js';
import type { Address } from './page-address.js';
import { linkWith } from './page-address.js';
import { SearchInput } from './search-results.js';
import type { Loading } from './server-link.js';
import { useResults } from './server-link.js';
import { Action, Empty, Pending, Scroller, TailState } from './widgets.js';

export type StreamProps = Pick<Address, 'parameters'> & { readonly stream: StreamDetails };

interface ShownRange extends Omit<StreamRange, 'data'> {
  readonly data: Uint8Array;
}

export function decoded(range: StreamRange): ShownRange {
  return { ...range, data: fromBase64(range.data) };
}

function withUpdate(update: StreamUpdate, previous: ShownRange | undefined): ShownRange {
  if ('start' in update) return decoded(update);
  if (previous === undefined) throw new Error('a tail begins with a range');
  const added = fromBase64(update.data);
  const data = new Uint8Array(previous.data.length + added.length);
  data.set(previous.data);
  data.set(added, previous.data.length);
  return { ...previous, data, end: update.end };
}

/** `start` and `skip` say where the search begins. `from` and `at` are the selected match. */
export function linkToStreamSearch(text: string, start?: StreamPlace): string {
  return linkWith({
    find: text,
    start: start?.from,
    skip: start?.at,
    from: '',
    before: '',
    at: '',
  });
}

/** A link to the range that starts or ends at a place. */
export function linkToRange(side: 'from' | 'before', { from, at }: StreamPlace): string {
  const cleared = { find: '', start: '', skip: '', from: '', before: '' };
  return linkWith({ ...cleared, [side]: from, at: at || '' });
}

export function Following({ stream, parameters }: StreamProps): VNode {
  const [isPaused, setPaused] = useState(false);
  const loading = useResults(
    'streamTail',
    isPaused ? undefined : { path: stream.path },
    withUpdate,
  );
  const format = formatOf(parameters['format']);
  return (
    <section class="card fill">
      <div class="toolbar">
        <button class="button" aria-keyshortcuts="f" onClick={() => setPaused(!isPaused)}>
          {isPaused ? 'Follow' : 'Pause'}
        </button>
        <Pager range={loading.value} tail={isPaused ? stream.nextOffset : undefined} />
        <SearchInput linkFor={linkToStreamSearch} />
        <span class="grow">{!isPaused && !stream.closed && <TailState of={loading} />}</span>
        <FormatChoice format={format} />
      </div>
      <Scroller follows>
        <RangeData loading={loading} format={format}>
          <Empty title={stream.closed ? 'The stream is closed' : 'Waiting for data'} />
        </RangeData>
      </Scroller>
    </section>
  );
}

export function Browsing({ stream, parameters }: StreamProps): VNode {
  const { from, before, at = '0' } = parameters;
  const [emptyAt, setEmptyAt] = useState<string>();
  const isBefore = from === undefined;
  const input = { path: stream.path, from: from ?? before ?? '', at: Number(at), isBefore };
  // An offset starts with the ID of its stream, which changes when the stream is created again.
  const revision = [stream.nextOffset.split('_')[0], emptyAt].join();
  const loading = useResults<'streamData', ShownRange>('streamData', input, decoded, revision);
  const range = loading.value;
  // An empty range is read again when the stream grows.
  if (range?.data.length === 0 && emptyAt !== stream.nextOffset) setEmptyAt(stream.nextOffset);
  const format = formatOf(parameters['format']);
  return (
    <section class="card fill">
      <div class="toolbar">
        <Action href={linkToStreamSearch('')} shortcut="f">
          Follow
        </Action>
        <Pager range={range} tail={stream.nextOffset} />
        <SearchInput linkFor={linkToStreamSearch} />
        <span class="grow" />
        <FormatChoice format={format} />
      </div>
      <Scroller page={JSON.stringify(range?.start)} toEnd={isBefore}>
        <RangeData loading={loading} format={format} />
      </Scroller>
    </section>
  );
}

/** `tail` is the next offset of the stream, unless the range follows it. Offsets sort as text. */
function Pager({
  range,
  tail,
}: {
  range: ShownRange | undefined;
  tail: string | undefined;
}): VNode {
  const hasNewer = range !== undefined && tail !== undefined && range.end.from < tail;
  return (
    <div class="group">
      <Action href={linkToRange('from', { from: '-1', at: 0 })}>Oldest</Action>
      <Action href={range?.isFirst === false && linkToRange('before', range.start)} shortcut="p">
        Older
      </Action>
      <Action href={hasNewer && linkToRange('from', range.end)} shortcut="n">
        Newer
      </Action>
    </div>
  );
}

/** The children replace an empty range. The format is detected from the data, because the default content type says nothing. */
export function RangeData(props: {
  loading: Loading<ShownRange>;
  format: Choice;
  children?: ComponentChildren;
}): VNode {
  const { loading, format, children = <Empty title="No data in this range" /> } = props;
  const range = loading.value;
  const kind = useMemo(() => {
    if (range === undefined) return 'text';
    return kindOf(range.data) === 'json' ? 'json' : kindOf(range.data, !range.isFirst);
  }, [range]);
  if (range === undefined) return <Pending of={loading} />;
  if (range.data.length === 0) return <>{children}</>;
  return <Data data={range.data} at={0} format={formatFor(format, kind)} />;
}
