// Sessions of AI agents. Everything that an agent says and does is appended to the stream of its session.
//
// A reader of the session sees all of it, and then each step as it happens. An agent that crashed reads its own session,
// and resumes after the last step that was saved.

import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { open } from '@loglog/loglog';

// Only the holder of this token may use the session.
const authorization = `Bearer ${crypto.randomUUID()}`;
const { streams, close } = await open({
  directory: 'agent-data',
  authorize: ({ path, headers }) =>
    path === 'sessions/42' && headers['authorization'] === authorization,
});
const server = createServer(streams.handler());
await new Promise((resolve) => server.listen(0, '127.0.0.1', () => resolve(undefined)));
const { port } = /** @type {import('node:net').AddressInfo} */ (server.address());
const session = `http://127.0.0.1:${port}/v1/stream/sessions/42`;

const headers = { authorization, 'content-type': 'application/json' };
await request(session, { method: 'PUT' });

/** @typedef {{ role: string, text: string }} Step */

const demo = [
  { role: 'user', text: 'book a table for two' },
  { role: 'tool', text: 'found one at 19:00' },
  { role: 'assistant', text: 'your table is booked' },
];

/**
 * Stands in for a language model and its tools. The optional argument is a JSON file with other steps.
 * @type {Step[]}
 */
const plan = process.argv[2] ? JSON.parse(await readFile(process.argv[2], 'utf8')) : demo;

/**
 * @param {string} url
 * @param {RequestInit} [options]
 */
async function request(url, options) {
  const response = await fetch(url, { headers, ...options });
  if (!response.ok) throw new Error(`${response.status} ${await response.text()}`);
  return response;
}

/** A long session takes several responses. The last one has `Stream-Up-To-Date`. */
async function savedSteps() {
  /** @type {Step[]} */
  let steps = [];
  for (let offset = '-1'; ;) {
    const response = await request(`${session}?offset=${offset}`);
    steps = steps.concat(/** @type {Step[]} */ (await response.json()));
    if (response.headers.has('stream-up-to-date')) return steps;
    offset = response.headers.get('stream-next-offset') ?? offset;
  }
}

/**
 * Does what is left of the plan. It may be killed at any time.
 * @param {number} crashAfter
 */
async function runAgent(crashAfter) {
  const steps = await savedSteps();
  console.log(`agent: begins after ${steps.length} steps`);
  for (const [index, step] of plan.entries()) {
    if (index < steps.length) continue;
    if (index === crashAfter) return console.log('agent: crashes');
    // When this returns, the step is on disk.
    await request(session, { method: 'POST', body: JSON.stringify(step) });
  }
}

/** Like a browser that watches the session: it asks for what comes after the last thing it has. */
async function watch() {
  /** @type {Step[]} */
  const seen = [];
  for (let offset = '-1'; seen.length < plan.length;) {
    const response = await request(`${session}?offset=${offset}&live=long-poll`);
    offset = response.headers.get('stream-next-offset') ?? offset;
    if (response.status === 200) seen.push(.../** @type {Step[]} */ (await response.json()));
  }
  return seen;
}

const watching = watch();
await runAgent(2);
await runAgent(Infinity);
for (const { role, text } of await watching) console.log(`${role}: ${text}`);

server.close();
server.closeAllConnections();
await close();
