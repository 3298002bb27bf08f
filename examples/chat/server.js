// A chat whose replies survive a page reload, and the loss of the server that writes them.
//
// Three processes share one port, as they would share a load balancer. Each has an embedded node. A reply is a stream:
// any server can send it to the page. A consumer group writes the replies, so another server continues after a crash.

import cluster from 'node:cluster';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { open } from '@loglog/loglog';

const { PORT = '8080', BASE_PORT = '7700', NODE_ID = '' } = process.env;
const ids = ['n1', 'n2', 'n3'];

/**
 * Stands in for a language model, which would receive the partial reply as the start of its answer.
 * @param {string} prompt
 * @param {string} partial
 */
async function* model(prompt, partial) {
  const reply = `You wrote: ${prompt} Now reload this page, or kill the server that is writing. Each word is replicated before you see it, so the reply continues exactly where it stopped.`;
  for (const text of reply.slice(partial.length).match(/\s*\S+/g) ?? []) {
    await sleep(250);
    yield { text, server: NODE_ID, pid: process.pid };
  }
}

/**
 * Starts a reply, or continues it after a failed attempt.
 * @param {import('@loglog/loglog').Streams} streams
 * @param {{ path: string, prompt: string }} request
 * @param {AbortSignal} signal
 */
async function writeReply(streams, { path, prompt }, signal) {
  const stream = await streams.inspect(path);
  if (stream?.closed !== false) return; // complete or expired
  let partial = '';
  let expect = stream.nextOffset;
  for await (const chunk of streams.read(path)) {
    for (const { text } of /** @type {{ text: string }[]} */ (chunk.messages)) partial += text;
    expect = chunk.nextOffset;
  }
  // If the previous worker was only paused and writes again, `expect` stops one of the two.
  await streams.pipe(path, model(prompt, partial), { expect, signal });
}

/**
 * Each prompt has its own stream, so that replies are written in parallel. The history of a chat has one append per prompt.
 * @param {import('@loglog/loglog').Streams} streams
 * @param {string} chat
 * @param {string} prompt
 */
async function ask(streams, chat, prompt) {
  const id = crypto.randomUUID();
  const path = `replies/${id}`;
  for (const name of [path, `prompts/${id}`, `history/${chat}`])
    await streams.create(name, { contentType: 'application/json', ttlSeconds: 3600 });
  await streams.append(`prompts/${id}`, { path, prompt });
  await streams.append(`history/${chat}`, { path, prompt });
  return path;
}

async function serve() {
  /** @type {(id: string, step: number) => string} */
  const address = (id, step) => `127.0.0.1:${Number(BASE_PORT) + 10 * ids.indexOf(id) + step}`;
  const { streams } = await open({
    id: NODE_ID,
    clusterName: 'chat',
    directory: `chat-data/${NODE_ID}`,
    listen: address(NODE_ID, 0),
    peers: Object.fromEntries(ids.map((id) => [id, address(id, 1)])),
    // Pages may read a reply or a history whose path they know. Direct calls need no authorization.
    authorize: ({ action, path }) => action === 'read' && /^(replies|history)\//.test(path),
  });
  await streams.consume(
    'replies',
    { prefix: 'prompts/', leaseMs: 2000 },
    async ({ messages, signal }) => {
      for (const request of /** @type {{ path: string, prompt: string }[]} */ (messages))
        await writeReply(streams, request, signal);
    },
  );
  const handle = streams.handler();
  const page = await readFile(new URL('index.html', import.meta.url));
  createServer((request, response) => {
    const [path = '', query] = (request.url ?? '').split('?');
    if (path.startsWith('/v1/stream/')) return handle(request, response);
    if (request.method !== 'POST')
      return void response.writeHead(200, { 'content-type': 'text/html' }).end(page);
    const { chat = '', prompt = '' } = Object.fromEntries(new URLSearchParams(query));
    if (!/^[\da-f-]{36}$/.test(chat)) return void response.writeHead(400).end();
    ask(streams, chat, prompt).then(
      (reply) => response.end(reply),
      () => response.writeHead(503).end(),
    );
  }).listen(Number(PORT), '127.0.0.1');
}

if (cluster.isPrimary) {
  let listening = 0;
  cluster.on('listening', (_worker, { port }) => {
    if (++listening === ids.length) console.log(`open http://127.0.0.1:${port}`);
  });
  for (const id of ids)
    cluster.fork({ NODE_ID: id }).on('exit', () => console.log(`${id} has stopped`));
} else {
  await serve();
}
