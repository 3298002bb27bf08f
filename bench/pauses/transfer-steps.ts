/** The steps of the transfers, which run in a caller. Each throws unless it has moved all `bytes`. */
import { equal, ok } from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { LogLog } from '../../index.js';
import type { CallerPlan } from './caller.js';
import { addressesOf } from './caller.js';

export type StepName =
  | 'append'
  | 'appendKeyed'
  | 'appendSmall'
  | 'read'
  | 'cat'
  | 'backup'
  | 'setKey'
  | 'getKey'
  | 'appendMessage'
  | 'readMessage'
  | 'replicate';

type Step = (loglog: LogLog, bytes: number, plan: CallerPlan) => Promise<unknown>;

const smallBytes = 1024;
const pollMs = 100;

/** Longer than any transfer, so that only a fault ends an append. */
const timeoutMs = 600_000;

export const steps: Record<StepName, Step> = {
  append: ({ client }, bytes) => client.append(randomBytes(bytes), { timeoutMs }),
  appendKeyed: ({ client }, bytes) =>
    client.append(randomBytes(bytes), { key: 'large', timeoutMs }),
  appendSmall: ({ client }, bytes) =>
    Promise.all(
      Array.from({ length: bytes / smallBytes }, () =>
        client.append(randomBytes(smallBytes), { timeoutMs }),
      ),
    ),
  async read({ client }, bytes) {
    let readBytes = 0;
    for await (const { data } of client.read()) readBytes += data.length;
    ok(readBytes >= bytes);
  },
  cat: async (_loglog, bytes, plan) => ok((await command(plan, 'cat')).length >= bytes),
  backup: (_loglog, _bytes, plan) => command(plan, 'backup', 'copy'),
  // A binary value would travel in base64, which is a third longer.
  setKey: ({ keys }, bytes) => keys.set('large', randomBytes(bytes / 2).toString('hex')),
  getKey: async ({ keys }, bytes) => equal((await keys.get<string>('large'))?.value.length, bytes),
  async appendMessage({ streams }, bytes) {
    await streams.create('large', { contentType: 'application/octet-stream' });
    await streams.append('large', randomBytes(bytes));
  },
  async readMessage({ streams }, bytes) {
    let readBytes = 0;
    for await (const { data } of streams.read('large')) readBytes += data.length;
    equal(readBytes, bytes);
  },
  /** Waits until every node has the log. */
  async replicate({ client }) {
    const { end } = await client.end();
    for (; ; await sleep(pollMs)) {
      const { nodes } = await client.status();
      if (nodes.every((node) => node.reachable && node.durableOffset >= end)) return;
    }
  },
};

async function command(plan: CallerPlan, ...args: string[]): Promise<Buffer> {
  const line = [
    join(plan.checkout, 'dist/cli/main.js'),
    ...args,
    '--cluster',
    addressesOf(plan).join(),
  ];
  const options = { encoding: 'buffer', maxBuffer: Infinity } as const;
  return (await promisify(execFile)(process.execPath, line, options)).stdout;
}
