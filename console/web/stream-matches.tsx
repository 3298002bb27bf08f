/** The places in a stream that contain a text. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { ResultOf } from '../backend/console-messages.js';
import { FormatChoice, formatOf } from './data-viewer.js';
import { linkWith } from './page-address.js';
import { Highlighted, Matches, SearchInput, SearchStatus, withProgress } from './search-results.js';
import { useResults } from './server-link.js';
import type { StreamProps } from './stream-data.js';
import { decoded, linkToRange, linkToStreamSearch, RangeData } from './stream-data.js';
import { Action, Scroller } from './widgets.js';

export function StreamMatches({ stream, parameters }: StreamProps): VNode {
  const { find = '', start, skip = '0', from, at } = parameters;
  const [isStopped, setStopped] = useState(false);
  const [first] = useState(start ?? stream.firstOffset);
  const input = { path: stream.path, text: find, from: first, at: Number(skip) };
  const loading = useResults<'streamSearch', ResultOf<'streamSearch'>>(
    'streamSearch',
    isStopped ? undefined : input,
    withProgress,
  );
  const origin = start !== undefined && 'after the previous results';
  const selected = loading.value?.matches.find(
    (each) => each.from === from && String(each.at) === at,
  );
  return (
    <section class="card fill">
      <div class="toolbar">
        <Action href={linkToStreamSearch('')} shortcut="f">
          Follow
        </Action>
        <SearchInput text={find} linkFor={linkToStreamSearch} />
        <SearchStatus
          loading={loading}
          isStopped={isStopped}
          onStop={() => setStopped(true)}
          linkFrom={(next) => linkToStreamSearch(find, next)}
          origin={origin}
        />
        <FormatChoice format={formatOf(parameters['format'])} />
      </div>
      <div class="panes">
        <Matches
          loading={loading}
          origin={origin}
          restart={linkToStreamSearch(find)}
          selected={selected}
        >
          <tbody class="mono">
            {loading.value?.matches.map((match, index) => (
              <tr key={index} aria-current={match === selected}>
                <td class="number">
                  <a class="row-link" href={linkWith({ from: match.from, at: match.at })}>
                    {index + 1}
                  </a>
                </td>
                <td class="preview">
                  <Highlighted excerpt={match.excerpt} />
                </td>
              </tr>
            ))}
          </tbody>
        </Matches>
        {from !== undefined && <MatchPane stream={stream} parameters={parameters} />}
      </div>
    </section>
  );
}

function MatchPane({ stream, parameters }: StreamProps): VNode {
  const { from = '', at = '0', format } = parameters;
  const place = { from, at: Number(at) };
  const loading = useResults('streamData', { path: stream.path, ...place }, decoded);
  return (
    <aside aria-label="Match">
      <div class="toolbar">
        <h2 class="grow">Stream data</h2>
        <Action href={linkToRange('from', place)}>In the stream</Action>
        <Action href={linkWith({ from: '', at: '' })} shortcut="Escape">
          Close
        </Action>
      </div>
      <Scroller page={loading.value}>
        <RangeData loading={loading} format={formatOf(format)} />
      </Scroller>
    </aside>
  );
}
