/** The entries of a log that contain a text. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { ResultOf } from '../backend/console-messages.js';
import { FormatChoice, formatOf } from './data-viewer.js';
import { timestamp } from './display-units.js';
import { EntryPane } from './entry-pane.js';
import type { Address } from './page-address.js';
import { linkWith } from './page-address.js';
import { Highlighted, Matches, SearchInput, SearchStatus, withProgress } from './search-results.js';
import { useResults } from './server-link.js';
import { Action } from './widgets.js';

export function linkToEntrySearch(text: string, from?: number): string {
  return linkWith({ find: text, from: from || '', before: '', time: '', entry: '', at: '' });
}

export function EntrySearch({ parameters }: Pick<Address, 'parameters'>): VNode {
  const { name = '', find = '', entry } = parameters;
  const from = Number(parameters['from'] ?? 0);
  const [isStopped, setStopped] = useState(false);
  const input = isStopped ? undefined : { log: name, text: find, from };
  const loading = useResults<'search', ResultOf<'search'>>('search', input, withProgress);
  const origin = from > 0 && `from offset ${from}`;
  const selected = loading.value?.matches.find(({ offset }) => String(offset) === entry);
  return (
    <section class="card fill">
      <div class="toolbar">
        <Action href={linkToEntrySearch('')} shortcut="f">
          Follow
        </Action>
        <SearchInput text={find} linkFor={linkToEntrySearch} />
        <SearchStatus
          loading={loading}
          isStopped={isStopped}
          onStop={() => setStopped(true)}
          linkFrom={(next) => linkToEntrySearch(find, next)}
          origin={origin}
        />
        <FormatChoice format={formatOf(parameters['format'])} />
      </div>
      <div class="panes">
        <Matches
          loading={loading}
          origin={origin}
          restart={linkToEntrySearch(find)}
          selected={selected}
        >
          <thead>
            <tr>
              <th class="number">Offset</th>
              <th class="time">Time (UTC)</th>
              <th class="data">Match</th>
            </tr>
          </thead>
          <tbody class="mono">
            {loading.value?.matches.map(({ offset, timeMs, at, excerpt }) => (
              <tr key={offset} aria-current={offset === selected?.offset}>
                <td class="number">
                  <a class="row-link" href={linkWith({ entry: offset, at: at || '' })}>
                    {offset}
                  </a>
                </td>
                <td class="muted time">{timestamp(timeMs)}</td>
                <td class="preview">
                  <Highlighted excerpt={excerpt} />
                </td>
              </tr>
            ))}
          </tbody>
        </Matches>
        {entry !== undefined && <EntryPane key={entry} parameters={parameters} />}
      </div>
    </section>
  );
}
