/** The places in a stream that contain a text. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { ResultOf, StreamDetails, StreamPlace } from '../backend/console-messages.js';
import { FormatChoice, formatOf, StreamSlice } from './data-viewer.js';
import type { Address } from './page-address.js';
import { linkWith } from './page-address.js';
import { Highlighted, Matches, SearchInput, SearchStatus, withProgress } from './search-results.js';
import { useQuery, useResults } from './server-link.js';
import { Action, Pending } from './widgets.js';

type Props = Pick<Address, 'parameters'> & { readonly stream: StreamDetails };

/** `start` and `skip` say where the search begins. `from` and `at` are the selected match. */
export function linkToStreamSearch(text: string, start?: StreamPlace): string {
  return linkWith({ find: text, start: start?.from, skip: start?.at, from: '', at: '' });
}

export function StreamMatches({ stream, parameters }: Props): VNode {
  const { find = '', start, skip = '0', from, at } = parameters;
  const [isStopped, setStopped] = useState(false);
  const [first] = useState(start ?? stream.firstOffset);
  const input = { path: stream.path, text: find, from: first, at: Number(skip) };
  const loading = useResults<'streamSearch', ResultOf<'streamSearch'>>(
    'streamSearch',
    isStopped ? undefined : input,
    withProgress,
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
          origin={start !== undefined && 'after the previous results'}
        />
        <FormatChoice format={formatOf(parameters['format'])} />
      </div>
      <div class="panes">
        <Matches loading={loading}>
          <tbody class="mono">
            {loading.value?.matches.map((match, index) => (
              <tr key={index} aria-current={match.from === from && String(match.at) === at}>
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

function MatchPane({ stream, parameters }: Props): VNode {
  const { from = '', at = '0', format } = parameters;
  const loading = useQuery('streamData', { path: stream.path, from, at: Number(at) });
  return (
    <aside aria-label="Match">
      <div class="toolbar">
        <h2 class="grow">Stream data</h2>
        <Action href={linkWith({ from: '', at: '' })} shortcut="Escape">
          Close
        </Action>
      </div>
      {loading.value === undefined ? (
        <Pending of={loading} />
      ) : (
        <StreamSlice slice={loading.value} choice={formatOf(format)} />
      )}
    </aside>
  );
}
