/** `loglog streams tail --feed`. */
import { internal } from '../../../client/internal.js';
import type { CallOptions } from '../../../common/call-scope.js';
import { withinLimits } from '../../../common/call-scope.js';
import { printable } from '../../../common/printable.js';
import { readablePath } from '../../../common/readable-path.js';
import { systemClock } from '../../../common/system.js';
import type { FeedEntry, Streams } from '../../../index.js';
import { LogLogError } from '../../../index.js';
import type { JsonOption } from '../../shared/command-options.js';
import { reportOutages } from '../../shared/outage-notices.js';
import { Output } from '../../shared/output.js';
import { messageLines } from './stream-messages.js';

interface FeedOptions extends JsonOption {
  readonly from?: string;
  readonly last?: number;
  readonly follow?: boolean;
}

export async function tailFeed(
  streams: Streams,
  prefix: string,
  { from, last, follow = last === undefined, json }: FeedOptions,
  ended: AbortSignal,
): Promise<void> {
  const find = (): ReturnType<Streams[typeof internal]['findFeed']> =>
    streams[internal].findFeed(prefix);
  // Adding a feed would slow the appends of a mistyped prefix permanently.
  const feed = await find();
  if (feed === undefined) {
    const message = `'${printable(prefix)}' has no feed; pass exactly the prefix that the application passes to streams.feed`;
    throw new LogLogError('STREAM_NOT_FOUND', message);
  }
  const check = (limits: CallOptions): Promise<unknown> =>
    withinLimits(systemClock, 'checking the feed', limits, find);
  if (follow) void reportOutages('feed', check, ended);
  const output = new Output();
  const start = last === 0 ? { from: 'end' } : { from, last };
  for await (const entry of feed.read({ ...start, follow })) {
    for (const line of json ? [jsonLine(entry)] : textLines(entry)) await output.line(line);
    if (output.closed) break;
  }
  await output.flush();
}

/** Only an append to a JSON stream has messages, and it has at least one. */
function textLines({ path, data, messages }: FeedEntry): string[] {
  const text = (messages.length > 0 ? messageLines(data) : data).toString();
  const lines = text.replace(/\r?\n$/, '').split(/\r?\n/);
  const shownPath = printable(readablePath(path));
  return lines.map((line) => `${shownPath}\t${printable(line)}`);
}

function jsonLine({ path, position, time, nextOffset, data, messages }: FeedEntry): string {
  const fields = { path, position, time, nextOffset };
  if (messages.length === 0) return JSON.stringify({ ...fields, base64: data.toString('base64') });
  // Parsed messages would have rounded numbers.
  const array = data.toString().replace(/[\r\n]/g, '');
  return `${JSON.stringify(fields).slice(0, -1)},"messages":${array}}`;
}
