/** The resident memory of `loglog serve --streams` stays within the request of deploy/kubernetes.yaml. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { Agent, request } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import t from 'tap';
import { sized } from '../support/sizes.js';
import { serveNode, severalThreads } from './served-node.js';

const residentMibMax = 768;
/** The manual asks for this much more. */
const mibPerFurtherThread = 100;
const streamCount = 24;

const options = { skip: process.platform !== 'linux' };

for (const threads of sized([severalThreads], [1, severalThreads])) {
  const name = `24 clients store 14 MiB each, and 48 read them by long poll, with --streams-threads ${threads}`;
  t.test(name, options, (t) => checkPeak(t, threads));
}

async function checkPeak(t: Test, threads: number) {
  const { child, url } = await serveNode(t, threads);
  const agent = new Agent({ keepAlive: true, timeout: 60_000 });
  t.teardown(() => agent.destroy());
  const call = async (method: string, path: string, body?: Buffer): Promise<IncomingMessage> => {
    const sent = request(`${url}${path}`, { method, agent });
    return (await once(sent.end(body), 'response'))[0] as IncomingMessage;
  };

  const body = randomBytes(14 * 2 ** 20);
  const names = Array.from({ length: streamCount }, (_, i) => `s${i}`);
  const writes = await Promise.all(names.map((name) => call('PUT', name, body)));
  t.same(new Set(writes.map((response) => response.resume().statusCode)), new Set([201]));

  // The requests arrive in one turn of the node's event loop, and no body is read until all responses have begun.
  const readers = [...names, ...names];
  await Promise.all(readers.map(async (name) => once((await call('HEAD', name)).resume(), 'end')));
  child.kill('SIGSTOP');
  const polls = readers.map((name) => call('GET', `${name}?offset=-1&live=long-poll`));
  await sleep(100);
  child.kill('SIGCONT');
  const matches = (await Promise.all(polls)).map(async (response) => {
    let at = 0;
    for await (const chunk of response as AsyncIterable<Buffer>) {
      if (!chunk.equals(body.subarray(at, (at += chunk.length)))) return false;
    }
    return at === body.length;
  });
  t.same(new Set(await Promise.all(matches)), new Set([true]));

  const status = await readFile(`/proc/${child.pid}/status`, 'utf8');
  const peakMib = Number(/VmHWM:\s+(\d+)/.exec(status)?.[1]) / 1024;
  t.ok(
    peakMib < residentMibMax + mibPerFurtherThread * (threads - 1),
    `${Math.round(peakMib)} MiB at the peak`,
  );
}
