/** The load of memory.slow.ts and bench/streams-memory.ts: far more bytes in flight than a node may hold. */
import assert from 'node:assert/strict';
import type { ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { Agent, request } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';

const streamCount = 24;

/** Stores 14 MiB in each of 24 streams, and reads each twice. Resolves with the number of responses with the right bytes. */
export async function transferLargeBodies(node: ChildProcess, url: string): Promise<number> {
  const agent = new Agent({ keepAlive: true, timeout: 60_000 });
  const call = async (method: string, path: string, body?: Buffer): Promise<IncomingMessage> => {
    const sent = request(`${url}${path}`, { method, agent });
    return (await once(sent.end(body), 'response'))[0] as IncomingMessage;
  };
  try {
    const body = randomBytes(14 * 2 ** 20);
    const names = Array.from({ length: streamCount }, (_, i) => `s${i}`);
    for (const response of await Promise.all(names.map((name) => call('PUT', name, body))))
      assert.equal(response.resume().statusCode, 201);

    // The requests arrive in one turn of the node's event loop, and no body is read until all responses have begun.
    const readers = [...names, ...names];
    await Promise.all(
      readers.map(async (name) => once((await call('HEAD', name)).resume(), 'end')),
    );
    node.kill('SIGSTOP');
    const polls = readers.map((name) => call('GET', `${name}?offset=-1&live=long-poll`));
    await sleep(100);
    node.kill('SIGCONT');
    const matches = (await Promise.all(polls)).map((response) => hasBody(response, body));
    return (await Promise.all(matches)).filter(Boolean).length;
  } finally {
    agent.destroy();
  }
}

async function hasBody(response: IncomingMessage, body: Buffer): Promise<boolean> {
  let at = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    if (!chunk.equals(body.subarray(at, (at += chunk.length)))) return false;
  }
  return at === body.length;
}
