/** Several appends in one command, which shares the cost of an entry, a transaction and a parse among them. */
import { assert } from '../../proto/errors.js';
import type { AppendCommand, BatchCommand } from './stream-command.js';
import { encodeCommand } from './stream-command.js';

export interface BatchedAppend {
  readonly command: AppendCommand;
  readonly bytes: Buffer;
}

export function encodeBatch(appends: readonly BatchedAppend[]): Buffer {
  const settings: BatchCommand['settings'][number][] = [];
  let previous: AppendCommand | undefined;
  const items = appends.map(({ command, bytes }) => {
    if (previous === undefined || !hasSameSettings(previous, command)) {
      const { op: _op, path: _path, ...own } = command;
      settings.push(own);
    }
    previous = command;
    return [command.path, bytes.length, settings.length - 1] as const;
  });
  return encodeCommand({ op: 'batch', settings, items }, ...appends.map(({ bytes }) => bytes));
}

export function appendsIn({ settings, items }: BatchCommand, payload: Buffer): BatchedAppend[] {
  let end = 0;
  return items.map(([path, length, index]) => {
    const own = settings[index];
    end += length;
    assert(
      own !== undefined && length >= 0 && end <= payload.length,
      'a batch has the appends that it lists',
    );
    return { command: { op: 'append', path, ...own }, bytes: payload.subarray(end - length, end) };
  });
}

function hasSameSettings(one: AppendCommand, other: AppendCommand): boolean {
  return one.contentType === other.contentType && isUnconditional(one) && isUnconditional(other);
}

function isUnconditional(command: AppendCommand): boolean {
  const { closes, producer, sequence, ifMatch, trimBefore, resolved, leaseMs } = command;
  return (
    !closes && (producer ?? sequence ?? ifMatch ?? trimBefore ?? resolved ?? leaseMs) === undefined
  );
}
