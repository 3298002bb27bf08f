/** The text search of a log or stream. */
import type { ComponentChildren, VNode } from 'preact';
import { createContext } from 'preact';
import { useContext, useLayoutEffect, useRef, useState } from 'preact/hooks';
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

/** A search replaces the view with its field. The new field takes over the text and the focus. */
let submitted: { readonly field: HTMLInputElement; readonly link: string } | undefined;

/** `linkFor` returns the address of a search, or for empty text that of the view without one. */
export function SearchInput(props: { text?: string; linkFor: (text: string) => string }): VNode {
  const { text: searched = '', linkFor } = props;
  const repeat = useContext(RepeatSearch);
  const own = useRef<HTMLInputElement>(null);
  const submit = (field: HTMLInputElement): void => {
    const link = linkFor(field.value);
    submitted = { field, link };
    if (link === linkWith({})) repeat();
    else location.assign(link);
  };
  useLayoutEffect(() => {
    const previous = submitted?.link === linkWith({}) ? submitted.field : undefined;
    submitted = undefined;
    if (own.current === null) return;
    own.current.value = previous?.value ?? searched;
    if (previous !== undefined) own.current.focus();
  }, []);
  return (
    <input
      type="search"
      aria-label="Search for text"
      aria-keyshortcuts="s"
      placeholder="Search for text"
      maxLength={searchTextLengthMax}
      ref={own}
      onKeyDown={({ key, currentTarget }) => {
        if (key === 'Enter') submit(currentTarget);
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
  const completeTone = matches.length > 0 ? 'good' : 'neutral';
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
            <Badge tone={state === 'complete' ? completeTone : isRunning ? 'accent' : 'warning'}>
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

interface MatchesProps extends Pick<StatusProps<unknown>, 'loading' | 'origin'> {
  /** The address of the same search from the start. */
  readonly restart: string;
  /** Identifies the match that is open, once it is listed. */
  readonly selected: unknown;
  readonly children: ComponentChildren;
}

export function Matches(props: MatchesProps): VNode {
  const { origin, restart, selected } = props;
  const { value, failure } = props.loading;
  return (
    <Scroller selected={selected}>
      {failure !== undefined && <Pending of={props.loading} />}
      <table class="entries" aria-label="Matches">
        {props.children}
      </table>
      {value?.matches.length === 0 && value.state !== 'running' && (
        <Empty title={`No matches ${value.state === 'complete' ? origin || '' : 'so far'}`.trim()}>
          {origin && (
            <>
              Earlier data is not part of this search. <a href={restart}>Search from the start</a>
            </>
          )}
        </Empty>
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
