/** Runs a workload against any Durable Streams server, and verifies the streams afterwards. */
import { randomUUID } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import type { Load } from '../contender.js';
import { appendFor, tailLoad } from '../driving.js';
import type { TailWorkload, Workload } from '../workloads.js';
import { fanOutLoad } from './fan-out.js';
import { HttpAppender, labelOf } from './http-appender.js';
import { create, subscribe, verify } from './stream-requests.js';

/** `roots` has one URL per node, below which its streams are. Connections use them in turn. */
export async function openAppenders(
  roots: readonly string[],
  count: number,
  entryBytes: number,
): Promise<HttpAppender[]> {
  const prefix = randomUUID().slice(0, 8);
  const urls = Array.from(
    { length: count },
    (_, index) => new URL(`${roots[index % roots.length]}/${prefix}-${index}`),
  );
  await Promise.all(urls.map(create));
  return urls.map((url) => new HttpAppender(url, entryBytes));
}

export async function streamsLoad(roots: readonly string[], workload: Workload): Promise<Load> {
  const count = workload.kind === 'append' ? workload.inFlight : 1;
  const appenders = await openAppenders(roots, count, workload.entryBytes);
  const [first] = appenders;
  const appends = appenders.map((appender) => () => appender.append());
  const load: Load =
    workload.kind === 'tail' && first !== undefined
      ? await sseLoad(roots, first, workload)
      : { turn: (seconds) => appendFor(appends, workload.entryBytes, seconds) };
  return {
    turn: (seconds) => load.turn(seconds),
    async finish() {
      await load.finish?.();
      for (const appender of appenders) appender.close();
      await Promise.all(appenders.map(verify));
    },
  };
}

async function sseLoad(
  roots: readonly string[],
  appender: HttpAppender,
  workload: TailWorkload,
): Promise<Load> {
  // This append follows any redirect, so that the reader can choose a different node.
  await appender.append();
  if (workload.readers !== undefined) return fanOutLoad(roots, appender, workload.readers);
  const other = roots.find((root) => new URL(root).host !== appender.url.host);
  const url = new URL(appender.url.pathname, other ?? appender.url);
  let response: IncomingMessage | undefined;
  let expected = appender.acknowledged;
  const tail = async (onEntry: (bytes: number) => void): Promise<void> => {
    response = await subscribe(url, (data) => {
      const entry = data.slice(-workload.entryBytes);
      if (!entry.startsWith(labelOf(expected))) return;
      expected += 1;
      onEntry(entry.length);
    });
  };
  const load = await tailLoad({ append: () => appender.append(), tail }, workload);
  return { ...load, finish: async () => void response?.destroy() };
}
