/** One log: its placement, cursors and entries. */
import type { ComponentChildren, VNode } from 'preact';
import { formatSize, shardText } from '../../common/wording.js';
import type { EntryRange, EntryRow, LogRow, MissedOffset } from '../backend/console-messages.js';
import { reservedLog, rowsMax } from '../backend/console-messages.js';
import type { Choice, Format } from './data-formats.js';
import { asHex, asText, formatFor, fromBase64, streamName, visible } from './data-formats.js';
import { FormatChoice, formatOf } from './data-viewer.js';
import { absent, timestamp } from './display-units.js';
import { EntryPane } from './entry-pane.js';
import { EntrySearch, linkToEntrySearch } from './entry-search.js';
import { archiveText, LogSize, LogState, logTitle, Placement } from './logs-page.js';
import type { Address, Parameters } from './page-address.js';
import { linkTo, linkWith, numberOf } from './page-address.js';
import { LogCursors, Reclaiming, retentionSummary } from './reclaiming.js';
import { Repeatable, SearchInput } from './search-results.js';
import { useQuery, useResults } from './server-link.js';
import { commandLine } from './target-commands.js';
import { isoTimeOf } from './time-input.js';
import { Action, Empty, Fact, Pending, Scroller, TailState } from './widgets.js';

/** Keeps the latest entries. They are always consecutive. */
function withRange(range: EntryRange, previous: EntryRange | undefined): EntryRange {
  if (previous === undefined || range.continues !== true) return range;
  const all = [...previous.entries, ...range.entries];
  if (all.length <= rowsMax) return { ...previous, to: range.to, entries: all };
  const entries = all.slice(-rowsMax);
  return { ...range, entries, from: entries[0]?.offset ?? range.from, isFirst: false };
}

function linkToPosition(position: Parameters): string {
  return linkWith({ from: '', before: '', time: '', entry: '', at: '', ...position });
}

export function EntriesPage(
  props: Pick<Address, 'parameters'> & { logs: readonly LogRow[] },
): VNode {
  const { parameters } = props;
  const { name = '', find, from } = parameters;
  const log = props.logs.find((each) => each.name === name);
  const cursors = useQuery('cursors', { log: name });
  return (
    <>
      <h1>
        <a href={linkTo('logs')}>Logs</a> / {visible(logTitle(name))}{' '}
        {log && <LogState log={log} />}
      </h1>
      {log && <LogFacts log={log} />}
      {log && <Reclaiming log={log} />}
      {find === undefined ? (
        <Entries
          parameters={parameters}
          hasLeader={log?.state !== 'no leader'}
          takesEntries={log !== undefined && log.space === undefined && !name.endsWith(reservedLog)}
        />
      ) : (
        <Repeatable key={`${from} ${find}`}>
          <EntrySearch parameters={parameters} />
        </Repeatable>
      )}
      <LogCursors log={name} rows={cursors.value ?? []} />
    </>
  );
}

function Entries({
  parameters,
  hasLeader,
  takesEntries,
}: Pick<Address, 'parameters'> & { hasLeader: boolean; takesEntries: boolean }): VNode {
  const { name = '', before, time, entry } = parameters;
  // A link that names only an entry opens the list there.
  const from = parameters['from'] ?? ((before ?? time) === undefined ? entry : undefined);
  const format = formatOf(parameters['format']);
  const isLive = (from ?? before ?? time) === undefined;
  const timeMs = time === undefined ? undefined : Date.parse(isoTimeOf(time) ?? '');
  const isValid = !Number.isNaN(timeMs);
  const input = { log: name, from: numberOf(from), before: numberOf(before), timeMs };
  const loading = useResults('entries', isValid ? input : undefined, withRange);
  const range = isValid ? loading.value : undefined;
  const searchFrom = (from ?? time) === undefined ? undefined : range?.from;
  return (
    <section class="card fill">
      <Toolbar range={range} isLive={isLive} format={format} searchFrom={searchFrom}>
        {isLive && <TailState of={loading} hasLeader={hasLeader} />}
      </Toolbar>
      {range?.missed && <PositionNotice missed={range.missed} hasNext={range.entries.length > 0} />}
      <div class="panes">
        <Scroller follows={isLive} page={range?.to} toEnd={before !== undefined} selected={entry}>
          {!isValid && <Empty title="Invalid time">{timeAdvice()}</Empty>}
          {isValid && range === undefined && <Pending of={loading} />}
          {range && (
            <EntryTable
              range={range}
              isLive={isLive}
              format={format}
              selected={numberOf(entry)}
              from={from}
            />
          )}
          {range?.entries.length === 0 && (
            <Empty title={isLive ? 'Waiting for entries' : 'No entries in this range'}>
              {isLive && takesEntries && (
                <code>{commandLine('append', ['hello'], name ? ['--log', name] : [])}</code>
              )}
            </Empty>
          )}
        </Scroller>
        {entry !== undefined && <EntryPane key={entry} parameters={parameters} />}
      </div>
    </section>
  );
}

function PositionNotice({ missed, hasNext }: { missed: MissedOffset; hasNext: boolean }): VNode {
  const { offset, inside, isRemoved } = missed;
  return (
    <p class="position" role="note">
      {inside !== undefined ? (
        <>
          Offset {offset} is inside the entry at{' '}
          <a href={linkToPosition({ from: inside, entry: inside })}>{inside}</a>.
        </>
      ) : isRemoved ? (
        `Offset ${offset} has been removed from the log.`
      ) : (
        `No entry starts at offset ${offset}.`
      )}{' '}
      {hasNext ? 'The list opens at the next entry.' : 'No entry follows it yet.'}
    </p>
  );
}

function LogFacts({ log }: { log: LogRow }): VNode {
  return (
    <dl class="card facts">
      <Fact name="Placement">
        <Placement log={log} />
      </Fact>
      {log.prefix !== undefined && (
        <Fact name="Streams">
          <a href={linkTo('streams', { prefix: streamName(log.prefix) })}>
            {shardText(streamName(log.prefix))}
          </a>
        </Fact>
      )}
      <Fact name="Size">
        <LogSize log={log} />
      </Fact>
      <Fact name="Commit offset">{log.commitOffset ?? absent}</Fact>
      <Fact name="Retention">{retentionSummary(log)}</Fact>
      <Fact name="Archive lag">{archiveText([log])}</Fact>
    </dl>
  );
}

interface RangeProps<Range> {
  readonly range: Range;
  readonly isLive: boolean;
  readonly format: Choice;
}

function Toolbar(
  props: RangeProps<EntryRange | undefined> & {
    searchFrom: number | undefined;
    children: ComponentChildren;
  },
): VNode {
  const { range, isLive, format, searchFrom } = props;
  return (
    <div class="toolbar">
      <Action
        href={isLive ? range && linkToPosition({ before: range.to }) : linkToPosition({})}
        shortcut="f"
      >
        {isLive ? 'Pause' : 'Follow'}
      </Action>
      <div class="group">
        <Action href={linkToPosition({ from: 0 })}>Oldest</Action>
        <Action
          href={range?.isFirst === false && linkToPosition({ before: range.from })}
          shortcut="p"
        >
          Older
        </Action>
        <Action href={range?.isLast === false && linkToPosition({ from: range.to })} shortcut="n">
          Newer
        </Action>
      </div>
      <input
        aria-label="Go to offset or time"
        aria-keyshortcuts="/"
        placeholder="Offset, or time as YYYY-MM-DD HH:MM"
        onInput={({ currentTarget }) => currentTarget.setCustomValidity('')}
        onKeyDown={({ key, currentTarget }) => {
          if (key === 'Enter') seek(currentTarget);
        }}
      />
      <SearchInput linkFor={(text) => linkToEntrySearch(text, searchFrom)} />
      <span class="grow">{props.children}</span>
      <FormatChoice format={format} />
    </div>
  );
}

function timeAdvice(): string {
  return `Enter an offset, or a valid UTC time such as ${timestamp(Date.now()).slice(0, 16)}.`;
}

function seek(input: HTMLInputElement): void {
  const text = input.value.trim();
  if (/^\d+$/.test(text)) return location.assign(linkToPosition({ from: text }));
  const time = isoTimeOf(text);
  if (time !== undefined) return location.assign(linkToPosition({ time }));
  input.setCustomValidity(timeAdvice());
  input.reportValidity();
}

function EntryTable(
  props: RangeProps<EntryRange> & { selected: number | undefined; from: string | undefined },
): VNode {
  const { range, isLive, format, selected, from } = props;
  // Selecting an entry pauses the tail.
  const base = linkWith({ from, entry: '', at: '', ...(isLive && { before: range.to }) });
  return (
    <table class="entries" aria-label="Entries">
      <thead>
        <tr>
          <th class="number">Offset</th>
          <th class="time">Time (UTC)</th>
          <th class="number">Size</th>
          <th class="data">Data</th>
        </tr>
      </thead>
      <tbody class="mono">
        {range.entries.map((entry) => (
          <tr key={entry.offset} aria-current={entry.offset === selected}>
            <td class="number">
              <a class="row-link" href={`${base}&entry=${entry.offset}`}>
                {entry.offset}
              </a>
            </td>
            <td class="muted time">{timestamp(entry.timeMs)}</td>
            <td class="number muted">{formatSize(entry.bytes)}</td>
            <td class="preview">
              <Preview entry={entry} format={format} />
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

/** A record shows its first operation, unless the user has asked for the bytes. */
function Preview({ entry, format }: { entry: EntryRow; format: Choice }): VNode {
  const { record, kind, preview, bytes } = entry;
  if (entry.isConcealed)
    return (
      <>
        <span class="summary">{record?.operations[0]?.summary}</span>{' '}
        <span class="muted">hidden until opened</span>
      </>
    );
  const operation = format === 'auto' || format === 'json' ? record?.operations[0] : undefined;
  if (record === undefined || operation === undefined)
    return <>{previewOf(preview, bytes, formatFor(format, kind))}</>;
  return (
    <>
      <span class="summary">
        {operation.summary}
        {record.count > 1 && ` (and ${record.count - 1} more)`}
      </span>{' '}
      {previewOf(operation.data, operation.bytes, formatFor(format, operation.kind))}
    </>
  );
}

export function previewOf(base64: string, bytes: number, format: Format): string {
  const data = fromBase64(base64);
  return (format === 'hex' ? asHex(data) : asText(data)) + (data.length < bytes ? '…' : '');
}
