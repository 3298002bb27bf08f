#!/usr/bin/env node
// A node for Maelstrom, the workbench of Jepsen: registers that have to be linearizable (workload lin-kv).
// Maelstrom starts three of these programs. They speak JSON with it, one message a line, and LogLog with each other.

import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { LogLogError, Machine, open } from '@loglog/loglog';

const firstPort = Number(process.env.FIRST_PORT ?? 7700);

/** The error codes of Maelstrom that this program uses. */
const codes = { timeout: 0, unavailable: 11, noSuchKey: 20, conflict: 22 };

/** @typedef {{ type: string, msg_id: number, node_id: string, node_ids: string[], key: unknown }} Request */

/** @type {Machine<number | undefined>} Returns an error, or nothing. */
let registers;

/** @param {Request} request */
async function start({ node_id: id, node_ids: ids }) {
  const { client } = await open({
    id,
    clusterName: 'maelstrom',
    directory: await mkdtemp(join(tmpdir(), 'maelstrom-')),
    peers: Object.fromEntries(ids.map((each, i) => [each, `127.0.0.1:${firstPort + i}`])),
  });
  registers = await Machine.open(client, {
    name: 'registers',
    apply({ command, store }) {
      const { type, key, value, from, to } = JSON.parse(command.toString());
      const name = JSON.stringify(key);
      if (type === 'cas') {
        if (!store.has(name)) return codes.noSuchKey;
        if (store.get(name) !== from) return codes.conflict;
      }
      store.set(name, type === 'cas' ? to : value);
      return undefined;
    },
  });
}

/** @param {Request} request */
async function answer(request) {
  const done = { type: `${request.type}_ok` };
  if (request.type === 'init') {
    await start(request);
    return done;
  }
  if (request.type === 'read') {
    await registers.barrier(); // includes the earlier writes of all nodes
    const value = registers.store.get(JSON.stringify(request.key));
    return value === undefined ? { type: 'error', code: codes.noSuchKey } : { ...done, value };
  }
  const code = await registers.submit(JSON.stringify(request));
  return code === undefined ? done : { type: 'error', code };
}

/** @param {unknown} error */
function failure(error) {
  const isKnown = error instanceof LogLogError && error.outcome === 'none';
  return { type: 'error', code: isKnown ? codes.unavailable : codes.timeout, text: String(error) };
}

/** @param {string} line */
async function serve(line) {
  const { src, dest, body } = JSON.parse(line);
  const reply = await answer(body).catch(failure);
  const message = { src: dest, dest: src, body: { ...reply, in_reply_to: body.msg_id } };
  process.stdout.write(`${JSON.stringify(message)}\n`);
}

createInterface({ input: process.stdin }).on('line', (line) => void serve(line));
process.stdin.on('end', () => process.exit());
