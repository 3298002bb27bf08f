/** Several appends in one command, which shares the cost of an entry, a transaction and a parse among them. */
import { assert } from '../../proto/errors.js';
import type { AppendCommand, BatchCommand } from './stream-command.js';
import { encodeCommand } from './stream-command.js';

export interface BatchedAppend {
  readonly command: AppendCommand;
  readonly bytes: Buffer;
}

export function encodeBatch(appends: readonly BatchedAppend[]): Buffer {
  return encodeCommand(batchOf(appends), ...appends.map(({ bytes }) => bytes));
}

function batchOf(appends: readonly BatchedAppend[]): BatchCommand {
  const settings: BatchCommand['settings'][number][] = [];
  let previous: AppendCommand | undefined;
  const items = appends.map(({ command, bytes }) => {
    if (previous === undefined || !hasSameSettings(previous, command)) {
      const { op: _op, path: _path, slot: _slot, ...own } = command;
      settings.push(own);
    }
    previous = command;
    const { path, slot } = command;
    return slot === undefined
      ? ([path, bytes.length, settings.length - 1] as const)
      : ([path, bytes.length, settings.length - 1, slot] as const);
  });
  return { op: 'batch', settings, items };
}

export function appendsIn({ settings, items }: BatchCommand, payload: Buffer): BatchedAppend[] {
  // Copying an object that has all its fields is several times as fast as adding fields to one.
  const templates = settings.map((own): AppendCommand => ({
    op: 'append',
    path: '',
    slot: undefined,
    ...own,
  }));
  let end = 0;
  return items.map(([path, length, index, slot]) => {
    const template = templates[index];
    end += length;
    assert(
      template !== undefined && length >= 0 && end <= payload.length,
      'a batch has the appends that it lists',
    );
    return {
      command: { ...template, path, slot },
      bytes: payload.subarray(end - length, end),
    };
  });
}

function hasSameSettings(one: AppendCommand, other: AppendCommand): boolean {
  return (
    one.contentType === other.contentType &&
    one.ticket === other.ticket &&
    isUnconditional(one) &&
    isUnconditional(other)
  );
}

function isUnconditional(command: AppendCommand): boolean {
  const { closes, producer, sequence, ifMatch, isFirst, trimBefore, resolved, leaseMs } = command;
  return (
    !closes &&
    (producer ?? sequence ?? ifMatch ?? isFirst ?? trimBefore ?? resolved ?? leaseMs) === undefined
  );
}
