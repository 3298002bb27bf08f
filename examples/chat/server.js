// A chat whose replies survive a page reload, and the loss of the server that writes them.
//
// Three processes share one port, as they would share a load balancer. Each has an embedded node. A reply is a stream:
// any server can send it to the page, and any server can continue it.

import cluster from 'node:cluster';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { Node, Streams } from '@loglog/loglog';

const { PORT = '8080', BASE_PORT = '7700', NODE_ID = '' } = process.env;
const ids = ['n1', 'n2', 'n3'];

/** Another server continues a reply that has not grown for this long. */
const stalledMs = 2000;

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
 * Starts or continues a reply. If two servers do so at once, `expect` stops one of them.
 * @param {Streams} streams
 * @param {string} path
 */
async function writeReply(streams, path) {
  /** @type {{ prompt?: string, text?: string }[]} */
  const messages = [];
  let expect;
  for await (const chunk of streams.read(path)) {
    messages.push(.../** @type {typeof messages} */ (chunk.messages));
    expect = chunk.nextOffset;
  }
  const prompt = messages[0]?.prompt;
  if (prompt === undefined) return;
  const partial = messages.map(({ text = '' }) => text).join('');
  await streams.pipe(path, model(prompt, partial), { expect });
}

/** @param {Streams} streams */
async function continueStalledReplies(streams) {
  for (let before = new Map(); ; await sleep(stalledMs)) {
    const open = new Map();
    try {
      for await (const { path, closed, nextOffset } of streams.list({ prefix: 'replies/' })) {
        if (closed) continue;
        open.set(path, nextOffset);
        if (before.get(path) === nextOffset) writeReply(streams, path).catch(report);
      }
    } catch (error) {
      report(error);
    }
    before = open;
  }
}

/**
 * @param {Streams} streams
 * @param {string} prompt
 */
async function ask(streams, prompt) {
  const path = `replies/${crypto.randomUUID()}`;
  await streams.create(path, { contentType: 'application/json', ttlSeconds: 3600 });
  await streams.append(path, { prompt });
  writeReply(streams, path).catch(report);
  return path;
}

/** @param {unknown} error */
function report(error) {
  if (Object(error).code !== 'CONDITION_FAILED') console.error(`${NODE_ID}: ${String(error)}`);
}

async function serve() {
  /** @type {(id: string, step: number) => string} */
  const address = (id, step) => `127.0.0.1:${Number(BASE_PORT) + 10 * ids.indexOf(id) + step}`;
  const node = await Node.start({
    id: NODE_ID,
    clusterName: 'chat',
    directory: `chat-data/${NODE_ID}`,
    listen: address(NODE_ID, 0),
    peers: Object.fromEntries(ids.map((id) => [id, address(id, 1)])),
  });
  // Pages may read a reply whose path they know. Direct calls need no authorization.
  const streams = await Streams.open(node, { authorize: ({ action }) => action === 'read' });
  const handle = streams.handler();
  const page = await readFile(new URL('index.html', import.meta.url));
  createServer((request, response) => {
    const [path = '', query] = (request.url ?? '').split('?');
    if (path.startsWith('/v1/stream/')) return handle(request, response);
    if (request.method !== 'POST')
      return void response.writeHead(200, { 'content-type': 'text/html' }).end(page);
    ask(streams, new URLSearchParams(query).get('prompt') ?? '').then(
      (reply) => response.end(reply),
      () => response.writeHead(503).end(),
    );
  }).listen(Number(PORT), '127.0.0.1');
  await continueStalledReplies(streams);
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
