/** The text search of a log or stream. */
import type { ComponentChildren, VNode } from 'preact';
import { createContext } from 'preact';
import { useContext, useLayoutEffect, useState } from 'preact/hooks';
import { formatSize } from '../../common/wording.js';
import type { Excerpt, SearchProgress } from '../backend/console-messages.js';
import { searchTextLengthMax } from '../backend/console-messages.js';
import { linkWith } from './page-address.js';
import type { Loading } from './server-link.js';
import { Action, Badge, Empty, Pending, Scroller } from './widgets.js';

/** Adds a result of the server to the earlier ones. */
export function withProgress<Match, Place>(
  progress: SearchProgress<Match, Place>,
  previous: SearchProgress<Match, Place> | undefined,
): SearchProgress<Match, Place> {
  if (previous === undefined || progress.isFirst) return progress;
  return {
    ...progress,
    matches: [...previous.matches, ...progress.matches],
    scannedBytes: previous.scannedBytes + progress.scannedBytes,
  };
}

const RepeatSearch = createContext<() => void>(() => undefined);

/** Starts the search inside it again when its text is submitted again, which does not change the address. */
export function Repeatable({ children }: { children: ComponentChildren }): VNode {
  const [run, setRun] = useState(0);
  return (
    <RepeatSearch.Provider key={run} value={() => setRun(run + 1)}>
      {children}
    </RepeatSearch.Provider>
  );
}

/** `linkFor` returns the address of a search, or for empty text that of the view without one. */
export function SearchInput(props: { text?: string; linkFor: (text: string) => string }): VNode {
  const { text: searched = '', linkFor } = props;
  const repeat = useContext(RepeatSearch);
  const submit = (wanted: string): void => {
    const link = linkFor(wanted);
    if (link === linkWith({})) repeat();
    else location.assign(link);
  };
  const [text, setText] = useState(searched);
  useLayoutEffect(() => setText(searched), [searched]);
  return (
    <input
      type="search"
      aria-label="Search for text"
      aria-keyshortcuts="s"
      placeholder="Search for text"
      maxLength={searchTextLengthMax}
      value={text}
      onInput={({ currentTarget }) => setText(currentTarget.value)}
      onKeyDown={({ key, currentTarget }) => {
        if (key === 'Enter') submit(currentTarget.value);
      }}
    />
  );
}

interface StatusProps<Place> {
  readonly loading: Loading<SearchProgress<unknown, Place>>;
  readonly isStopped: boolean;
  readonly onStop: () => void;
  /** The address of the same search from another place, or without one from the start. */
  readonly linkFrom: (place?: Place) => string;
  /** Set unless the search began at the oldest data. */
  readonly origin: string | false;
}

export function SearchStatus<Place>(props: StatusProps<Place>): VNode {
  const { loading, isStopped, onStop, linkFrom, origin } = props;
  const { matches = [], scannedBytes = 0, state = 'running', next } = loading.value ?? {};
  const isRunning = state === 'running' && !isStopped && loading.failure === undefined;
  const outcomes = {
    running: isStopped ? 'stopped' : 'searching',
    complete: 'searched to the end',
    full: 'list is full',
    limit: 'scan limit reached',
  };
  return (
    <>
      {isRunning && (
        <button class="button" onClick={onStop}>
          Stop
        </button>
      )}
      {!isRunning && state !== 'complete' && next !== undefined && (
        <Action href={linkFrom(next)} shortcut="n">
          Continue
        </Action>
      )}
      {origin && <Action href={linkFrom()}>From the start</Action>}
      <span class="outcome muted" aria-live="polite">
        {loading.failure === undefined && (
          <>
            <Badge tone={state === 'complete' ? 'good' : isRunning ? 'accent' : 'warning'}>
              {outcomes[state]}
            </Badge>{' '}
            {matches.length === 1 ? '1 match' : `${matches.length} matches`} in{' '}
            {formatSize(scannedBytes)} {origin}
          </>
        )}
      </span>
    </>
  );
}

export function Matches(props: {
  loading: Loading<SearchProgress<unknown, unknown>>;
  children: ComponentChildren;
}): VNode {
  const { value, failure } = props.loading;
  return (
    <Scroller>
      {failure !== undefined && <Pending of={props.loading} />}
      <table class="entries" aria-label="Matches">
        {props.children}
      </table>
      {value?.matches.length === 0 && value.state !== 'running' && (
        <Empty title={value.state === 'complete' ? 'No matches' : 'No matches so far'} />
      )}
    </Scroller>
  );
}

/** In a narrow column, the start of the excerpt is clipped, so that the match stays in view. */
export function Highlighted({ excerpt: { before, match, after } }: { excerpt: Excerpt }): VNode {
  return (
    <div class="excerpt">
      <span>
        <bdi dir="ltr">{before}</bdi>
      </span>
      <span>
        <mark>{match}</mark>
        {after}
      </span>
    </div>
  );
}
