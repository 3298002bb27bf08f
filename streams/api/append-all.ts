/** `streams.appendAll`. */
import type { OptionTypes } from '../../common/option-types.js';
import { checkNoOptions, checkOptions, optionTypes, shown } from '../../common/option-types.js';
import { LogLogError } from '../../proto/errors.js';
import type { StreamService } from '../service/stream-service.js';
import type { ItemWithData } from '../state/atomic-appends.js';
import { itemName } from '../state/atomic-appends.js';
import { contentTypeDefault } from '../state/stream-changes.js';
import type { AtomicItem } from '../state/stream-command.js';
import { appendBytesMax, atomicAppendsMax } from '../state/stream-limits.js';
import type { StreamContent, StreamPosition } from './call-arguments.js';
import { appendTypes, checkedPath, createTypes, invalid, isRaw } from './call-arguments.js';
import { callError } from './call-errors.js';
import { appendedBody } from './direct-calls.js';

interface Given {
  readonly path: string;
  readonly data: StreamContent;
  readonly expect?: string | null;
}

const givenTypes: OptionTypes<Given> = {
  path: optionTypes.text,
  data: createTypes.content,
  expect: appendTypes.expect,
};

export async function appendAll(
  service: StreamService,
  given: readonly Given[],
  options: unknown,
): Promise<StreamPosition[]> {
  checkNoOptions('appendAll', options);
  // Before the first await, after which the caller may change the data.
  const appends = checkedAppends(given);
  if (appends.length === 0) return [];
  const { order } = service;
  // A call enters all of its turns at once, so two calls cannot wait for each other.
  const paths = new Set(appends.map(({ item }) => item.path));
  const turns = Array.from(paths, (path) => order.enter(path, 'change'));
  let failure: unknown;
  try {
    for (const { turn } of turns) if (turn.blocked !== undefined) await turn.blocked;
    for (const { turn } of turns) if (turn.failure !== undefined) throw turn.failure;
    const items = await Promise.all(appends.map(({ item }, i) => resolved(service, item, i)));
    const bytes = Buffer.concat(appends.map((append) => append.bytes));
    const path = items[0]?.path ?? '';
    const { offsets = [] } = await service.perform('appendAll', { path, items, bytes });
    return offsets.map((nextOffset) => ({ nextOffset }));
  } catch (cause) {
    failure = callError(cause);
    throw failure;
  } finally {
    for (const entered of turns) order.leave(entered, failure);
  }
}

async function resolved(
  service: StreamService,
  item: AtomicItem,
  index: number,
): Promise<AtomicItem> {
  const path = await service.resolve(item.path);
  try {
    await service.checkWritable(path, item.expect === null);
  } catch (error) {
    throw callError(error, itemName(index, path));
  }
  return { ...item, path };
}

function checkedAppends(given: readonly Given[]): ItemWithData[] {
  if (!Array.isArray(given))
    throw invalid(`appendAll requires an array of { path, data, expect }, got ${shown(given)}`);
  if (given.length > atomicAppendsMax) {
    const message = `appendAll has ${given.length} items, and the limit is ${atomicAppendsMax}; pass the messages of one stream as one array`;
    throw new LogLogError('INVALID_ARGUMENT', message, { limit: atomicAppendsMax });
  }
  let totalBytes = 0;
  return Array.from(given, (each: Given, index) => {
    const append = checkedAppend(each, index);
    totalBytes += append.bytes.length;
    if (totalBytes <= appendBytesMax) return append;
    const message = `the items of appendAll exceed the limit of ${appendBytesMax} bytes for one call; split it`;
    throw new LogLogError('ENTRY_TOO_LARGE', message, { limit: appendBytesMax });
  });
}

function checkedAppend(given: Given, index: number): ItemWithData {
  checkOptions(itemName(index), given, givenTypes, ['path', 'data']);
  const { data, expect } = given;
  try {
    const [path, bytes] = [checkedPath(given.path), appendedBody(data, expect)];
    const rawType = expect === null ? contentTypeDefault : undefined;
    const contentType = isRaw(data) ? rawType : 'application/json';
    return { item: { path, length: bytes.length, contentType, expect }, bytes };
  } catch (error) {
    if (!(error instanceof LogLogError)) throw error;
    throw new LogLogError(error.code, `${itemName(index)}: ${error.message}`, error);
  }
}
