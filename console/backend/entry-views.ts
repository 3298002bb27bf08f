/** An entry as the page shows it. Only the records in a log of state machines are decoded. */
import { kindOf } from '../../common/data-kind.js';
import { readablePath } from '../../common/readable-path.js';
import type { Entry } from '../../proto/entries.js';
import { machineNameIn } from '../../proto/machine-entries.js';
import type { DecodedOperation } from '../../streams/entry-decoder.js';
import { decodeEntry, summaryOf } from '../../streams/entry-decoder.js';
import type { EntryDetails, EntryMatch, EntryRow, RecordView } from './console-messages.js';
import { recordsMachine, rowsMax, sliceBytesMax } from './console-messages.js';
import { previewOf, sliceOf } from './data-slices.js';
import type { TextFinder } from './text-finder.js';

export const previewBytesMax = 192;

export interface ShownEntry extends Pick<Entry, 'offset' | 'time' | 'data'> {
  /** Whether its log holds state machines. */
  readonly decodes: boolean;
}

/** The values of keys and the data of jobs may be secrets, so their entries are sent only when they are opened. */
function isConcealed({ data, decodes }: ShownEntry): boolean {
  return decodes && machineNameIn(data) === recordsMachine;
}

function operationsOf({ data, decodes }: ShownEntry): DecodedOperation[] | undefined {
  const operations = decodes ? decodeEntry(data) : undefined;
  return operations?.map((each) => ({ ...each, path: each.path && readablePath(each.path) }));
}

export function rowOf(entry: ShownEntry): EntryRow {
  const { offset, time, data } = entry;
  const shownBytes = isConcealed(entry) ? 0 : previewBytesMax;
  return {
    offset,
    timeMs: time.getTime(),
    bytes: data.length,
    kind: kindOf(data),
    preview: previewOf(data, shownBytes),
    record: recordView(entry, 1, shownBytes),
    ...(shownBytes === 0 && { isConcealed: true }),
  };
}

export function detailsOf(entry: ShownEntry, at: number): EntryDetails {
  const { time, data } = entry;
  return {
    ...sliceOf(data, at),
    timeMs: time.getTime(),
    kind: kindOf(data),
    record: recordView(entry, rowsMax, sliceBytesMax),
  };
}

/** The operations that are shown share `bytesMax` equally. */
function recordView(entry: ShownEntry, countMax: number, bytesMax: number): RecordView | undefined {
  const all = operationsOf(entry);
  if (all === undefined) return undefined;
  const shown = all.slice(0, countMax);
  const operations = shown.map((operation) => ({
    summary: summaryOf(operation),
    kind: kindOf(operation.data),
    bytes: operation.data.length,
    data: previewOf(operation.data, Math.floor(bytesMax / shown.length)),
  }));
  return { operations, count: all.length };
}

/** The first match in an entry. A record is searched as it is shown, without its framing. */
export function matchIn(entry: ShownEntry, finder: TextFinder): EntryMatch | undefined {
  const { offset, time, data } = entry;
  const operations = operationsOf(entry);
  for (const [index, text] of (operations?.map(searchable) ?? [data]).entries()) {
    const [found] = finder.matchesIn(text);
    if (found === undefined) continue;
    const excerpt = isConcealed(entry)
      ? {
          before: `${recordsMachine}: …`,
          match: found.excerpt.match,
          after: '… (hidden until opened)',
        }
      : found.excerpt;
    const match = { offset, timeMs: time.getTime(), at: 0, excerpt };
    if (operations === undefined)
      return data.length > sliceBytesMax ? { ...match, at: found.start } : match;
    const summaryBytes = text.length - (operations[index]?.data.length ?? 0);
    const shownBytes = Math.floor(sliceBytesMax / Math.min(operations.length, rowsMax));
    if (index < rowsMax && found.matchEnd - summaryBytes <= shownBytes) return match;
    // The decoded view ends before the match, so the stored bytes are shown.
    const [stored] = finder.matchesIn(data);
    return { ...match, at: stored?.start ?? 0 };
  }
  return undefined;
}

function searchable(operation: DecodedOperation): Buffer {
  return Buffer.concat([Buffer.from(`${summaryOf(operation)} `), operation.data]);
}
