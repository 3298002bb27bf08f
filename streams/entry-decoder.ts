/**
 * Describes the records that state machines and streams write to a log, for `loglog tail` and the console.
 * Any client that may append can write a malformed record, so nothing here trusts its input or throws.
 */
import { kindOf } from '../common/data-kind.js';
import { printable } from '../common/printable.js';
import { formatSize } from '../common/wording.js';
import type { Sent } from '../machine/command.js';
import { CommandCodec } from '../machine/command.js';
import { machineNameIn } from '../proto/machine-entries.js';
import { appendsIn } from './state/append-batch.js';
import { itemsWithData } from './state/atomic-appends.js';
import { asArray } from './state/json-messages.js';
import type { AtomicCommand, CreateCommand } from './state/stream-command.js';
import { decodeCommand, machineName } from './state/stream-command.js';
import { isJson } from './state/stream-record.js';

type Details = Readonly<Record<string, string | number | boolean>>;

/** What a record does. All strings are untrusted. */
export interface DecodedOperation {
  readonly machine: string;
  /** Such as `command` or `snapshot-begin`, and for streams `append` or `delete`. */
  readonly op: string;
  /** The stream that it concerns. */
  readonly path?: string | undefined;
  readonly details: Details;
  /** What the application wrote. Empty for snapshots and packs, which only repeat earlier data. */
  readonly data: Buffer;
}

type Action = Omit<DecodedOperation, 'machine'>;
type StreamCommand = ReturnType<typeof decodeCommand>['command'];

/** The longest string in a summary. The API accepts no longer path. */
const fieldLengthMax = 1024;

const noData: Buffer = Buffer.alloc(0);

export function isRecord(entry: Buffer): boolean {
  return machineNameIn(entry) !== undefined;
}

/** The operations of a record, in order. Undefined for any other entry. */
export function decodeEntry(entry: Buffer): DecodedOperation[] | undefined {
  const machine = machineNameIn(entry);
  return machine === undefined
    ? undefined
    : actionsIn(machine, entry).map((action) => ({ machine, ...action }));
}

function actionsIn(machine: string, entry: Buffer): Action[] {
  const sent = attempt(() => new CommandCodec(machine).decode(entry));
  if (sent === undefined)
    return [{ op: 'unknown', details: { bytes: entry.length }, data: noData }];
  const isOfStreams = machine === machineName && sent.kind === 'command';
  const actions = isOfStreams ? attempt(() => streamActions(sent.data)) : undefined;
  return actions ?? [machineAction(sent)];
}

/** Undefined if the input is malformed, or was written by a later version. */
function attempt<Result>(decode: () => Result): Result | undefined {
  try {
    return decode();
  } catch {
    return undefined;
  }
}

function machineAction({ kind, data }: Sent): Action {
  const action = (op: string, details: Details = {}): Action => ({ op, details, data: noData });
  const text = (): string => data.toString('utf8', 0, fieldLengthMax);
  switch (kind) {
    case 'command':
      return { op: kind, details: {}, data };
    case 'begin':
    case 'end':
      return action(`snapshot-${kind}`);
    case 'piece':
      return action('snapshot-piece', { bytes: data.length });
    case 'skip':
      return action(kind, { offset: Number(text()) });
    case 'upgrade':
      return action(kind, { version: Number(text()) });
    case 'compare':
      return action(kind);
    case 'digest': {
      const [offset, digest = ''] = text().split(' ', 2);
      return action(kind, { offset: Number(offset), digest });
    }
  }
}

/** One action for each operation in the payload of a command. */
function streamActions(payload: Buffer): Action[] | undefined {
  const { command, bytes } = decodeCommand(payload);
  if (typeof command.op !== 'string') return undefined;
  if (command.op !== 'batch' && command.op !== 'atomic') return [streamAction(command, bytes)];
  const actions =
    command.op === 'atomic'
      ? atomicActions(command, bytes)
      : appendsIn(command, bytes).map((each) => streamAction(each.command, each.bytes));
  return actions.length === 0 ? undefined : actions;
}

function atomicActions({ items }: AtomicCommand, payload: Buffer): Action[] {
  return itemsWithData(items, payload).map(
    ({ item: { path, contentType, expect }, bytes }, index) => {
      const condition = expect === null ? { isFirst: true as const } : { ifMatch: expect };
      const action = streamAction(
        { op: 'append', path, contentType, closes: false, ...condition },
        bytes,
      );
      return { ...action, details: { ...action.details, atomic: `${index + 1}/${items.length}` } };
    },
  );
}

function streamAction(command: StreamCommand, bytes: Buffer): Action {
  const path = 'path' in command && typeof command.path === 'string' ? command.path : undefined;
  const details = Object.entries(streamDetails(command, bytes)).filter(([, value]) =>
    ['string', 'number', 'boolean'].includes(typeof value),
  );
  const data = streamData(command, bytes);
  return { op: command.op, path, details: Object.fromEntries(details) as Details, data };
}

/** Fields that are absent or have no effect are undefined. */
function streamDetails(command: StreamCommand, bytes: Buffer): object {
  switch (command.op) {
    case 'create':
      return createDetails(command);
    case 'append': {
      const { producer, ifMatch, isFirst, trimBefore, closes, error } = command;
      const { id, epoch, sequence = command.sequence } = producer ?? {};
      return {
        producer: id,
        epoch,
        sequence,
        expect: isFirst ? 'null' : ifMatch,
        trimBefore,
        close: closes || undefined,
        error,
      };
    }
    case 'consumer':
      return { name: command.name, position: command.position ?? 'removed' };
    case 'checkpoint':
      return { position: command.checkpoint.position, version: command.checkpoint.version };
    case 'bind':
      return { prefix: command.prefix, reducer: command.isBound };
    case 'feed':
      return { prefix: command.prefix, exists: command.exists };
    case 'restored':
      return { lineage: command.lineage };
    case 'route':
      return { prefix: command.route.prefix, logs: command.route.logs.length };
    case 'pack':
      return { items: command.items.length, bytes: bytes.length };
    case 'group':
      return {
        action: command.action,
        name: command.name,
        prefix: 'prefix' in command ? command.prefix : undefined,
      };
    case 'work':
      return {
        group: command.name,
        settlements: command.settlements.length,
        claims: command.claims,
      };
    case 'purge':
      return { keys: command.keys.length };
    case 'blank':
      return { chunks: command.chunks.length };
    case 'delete':
      return { expect: command.ifMatch };
    case 'cursor':
      return { prefix: command.prefix, name: command.name, action: command.action };
    case 'atomic':
    case 'backfill':
    case 'batch':
    case 'touch':
    case 'tier':
    case 'revoke':
    default:
      return {};
  }
}

function createDetails(command: CreateCommand): object {
  const { contentType, source, ttlSeconds, expiresMs, maxBytes, maxAgeSeconds, isClosed } = command;
  const expiresAt = expiresMs === undefined ? undefined : new Date(expiresMs).toISOString();
  return {
    contentType,
    source,
    ttlSeconds,
    expiresAt,
    maxBytes,
    maxAgeSeconds,
    close: isClosed || undefined,
  };
}

/** JSON messages are shown as an array, as a reader receives them. */
function streamData(command: StreamCommand, bytes: Buffer): Buffer {
  if (command.op === 'pack' || command.op === 'work' || command.op === 'backfill') return noData;
  const hasMessages = 'contentType' in command && isJson(command.contentType ?? '');
  return hasMessages && bytes.length > 0 ? asArray(bytes) : bytes;
}

/** Everything but the data, as one printable line: `streams: append chats/1 close=true`. */
export function summaryOf({ machine, op, path, details }: DecodedOperation): string {
  const fields = Object.entries(details).map(([name, value]) => `${name}=${word(String(value))}`);
  const subject = path === undefined ? [] : [word(path)];
  return [`${word(machine)}:`, word(op), ...subject, ...fields].join(' ');
}

/** Quotes text that could pass for several fields, or for the end of a summary. */
function word(text: string): string {
  const short = text.length > fieldLengthMax ? `${text.slice(0, fieldLengthMax)}…` : text;
  return printable(/^[^\s"[\]]+$/.test(short) ? short : JSON.stringify(short));
}

/** One printable line: `[streams: append chats/1] hello`. */
export function lineOf(operation: DecodedOperation): string {
  const { data } = operation;
  const summary = `[${summaryOf(operation)}]`;
  if (data.length === 0) return summary;
  const isBinary = kindOf(data) === 'binary';
  return `${summary} ${isBinary ? `(binary, ${formatSize(data.length)})` : printable(data.toString())}`;
}
