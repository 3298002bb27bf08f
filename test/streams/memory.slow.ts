/** The resident memory of `loglog serve --streams` stays within the request of deploy/kubernetes.yaml. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { Agent, request } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { mainFile } from '../../cli/serve/local-cluster.js';
import { Printed } from '../cli/shell.js';
import { runExample } from '../examples/run-example.js';

const residentMibMax = 768;
const streamCount = 24;

const options = { skip: process.platform !== 'linux' };

t.test('24 clients store 14 MiB each, and 48 read them by long poll', options, async (t) => {
  const addresses = ['--listen=127.0.0.1:0', '--streams=127.0.0.1:0'];
  const args = ['serve', '--id=n1', '--cluster-name=test', '--data=data', ...addresses];
  const child = await runExample(t, mainFile, { args });
  const [url] = await new Printed(child).match(/http:\S+\/v1\/stream\//);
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
  t.ok(peakMib < residentMibMax, `${Math.round(peakMib)} MiB at the peak`);
});
