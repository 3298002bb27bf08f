/** The programs of the README and the guides that call `open`. One that is marked `test: run` usually needs no entry here. */
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:http';
import { basename } from 'node:path';
import { text } from 'node:stream/consumers';
import { io } from 'socket.io-client';
import { filesBelow, readText } from '../../project/repository.js';
import { snippetsIn } from '../../project/snippets.js';

/** Runs to its end. */
export interface Script {
  readonly kind: 'script';
  readonly output: string;
  /** The output if a signal handler finishes while only a watch is waiting, which then ends. */
  readonly outputIfWatchEnds?: string;
}

/** Listens on `PORT`. */
export interface Server {
  readonly kind: 'server';
  /** Makes a request that needs LogLog. */
  ask(port: number): Promise<string>;
  readonly answer: RegExp;
  /** Arguments of `node`, if a host loads the recipe. */
  readonly args?: (port: number) => string[];
  /** How the host's own signal handler ends the process. */
  readonly status?: number | string;
  /** The program opens a port for the clients of its node. */
  readonly listens?: true;
}

/** Handles jobs until it is stopped. */
export interface Worker {
  readonly kind: 'worker';
  /** The word that it prints before each item of the stream `orders`. Without one, it adds a single job itself. */
  readonly verb?: string;
  /** How the program's own signal handler ends the process. */
  readonly status?: number;
  readonly isClient?: true;
}

interface Excluded {
  readonly kind: 'excluded';
  readonly reason: string;
}

export interface Recipe {
  /** The page, and the file name in the block's first line or else the heading. */
  readonly name: string;
  readonly file: string;
  /** The block, and those of its section that have a file name. */
  readonly files: Readonly<Record<string, string>>;
  /** Undefined until the recipe is classified. */
  readonly use: Script | Server | Worker | Excluded | undefined;
}

/** Each request has its own connection, so that `server.close` does not wait for an idle one. */
function http(method: string, path: string, json?: string): Server['ask'] {
  return async (port) => {
    const signal = AbortSignal.timeout(40_000);
    const headers = json === undefined ? {} : { 'Content-Type': 'application/json' };
    const options = { host: '127.0.0.1', port, method, path, headers, signal, agent: false };
    const sent = request(options).end(json);
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    return `${response.statusCode} ${await text(response)}`;
  };
}

/** The adapter stores the session of a client that disconnects. */
function connectAndLeave(port: number): Promise<string> {
  const options = { transports: ['websocket'], reconnection: false, forceNew: true };
  const socket = io(`http://127.0.0.1:${port}`, options);
  return new Promise((resolve, reject) => {
    socket.on('connect_error', reject).on('connect', () => {
      socket.io.engine.close();
      resolve('connected');
    });
  });
}

const page = (answer: RegExp): Server => ({ kind: 'server', ask: http('GET', '/'), answer });
/** The rule allows only reads. To report that a stream is missing, the server has to reach the leader. */
const streams: Server = {
  kind: 'server',
  ask: http('GET', '/v1/stream/public/a'),
  answer: /^404 .*stream/,
};
const excluded = (reason: string): Excluded => ({ kind: 'excluded', reason });
const fragment = excluded('a fragment without its imports');
const temporary = excluded('a temporary instance handles no signals and shares no directory');

export const uses: Readonly<Record<string, Recipe['use']>> = {
  'background-work.md: app/api/chat/route.js': excluded('needs Next.js'),
  'background-work.md: app/api/chat/[id]/stream/route.js': excluded('needs Next.js'),
  'three-hosts.md: app.mjs': excluded(
    'has a fixed port; manual/runbooks/containers.slow.ts runs it',
  ),
  'running.md: Events and failures': fragment,
  'frameworks.md: app/v1/stream/[[...path]]/route.js': excluded('needs Next.js'),
  'frameworks.md: instrumentation.js': excluded('needs Next.js'),
  'frameworks.md: src/streams.js': {
    ...streams,
    args: (port) => ['../node_modules/vite/bin/vite.js', '--host=127.0.0.1', `--port=${port}`],
    status: 143,
  },
  'frameworks.md: src/main.ts': { ...streams, status: 'SIGTERM' },
  'frameworks.md: server.mjs': streams,
  'frameworks.md: streams.test.mjs': temporary,
  'frameworks.md: streams.test.js': temporary,
  'running.md: web.mjs': page(/^200 stored\n$/),
  'running.md: worker.mjs': { kind: 'worker', verb: 'shipping' },
  'running.md: seed.mjs': { kind: 'script', output: '' },
  'sandbox.md: processor.mjs': excluded('runs as a part of reports.mjs'),
  'sandbox.md: reports.mjs': { kind: 'worker' },
  'recipes.md: relay.mjs': excluded(
    'needs PostgreSQL; third-party/libraries/outbox.slow.ts runs it',
  ),
  'replace-redis.md: report.mjs': excluded('runs as a part of main.mjs'),
  'replace-redis.md: main.mjs': { kind: 'script', output: '1\n' },
  'keys.md: Watch': {
    kind: 'script',
    output: 'flag/sale true\nflag/sale undefined\n',
    outputIfWatchEnds: 'flag/sale true\n',
  },
  'replace-redis.md: Socket.IO': { kind: 'server', ask: connectAndLeave, answer: /^connected$/ },
  'replace-redis.md: sessions.mjs': page(/^200 visit 1\n$/),
  'replace-redis.md: rate-limit.mjs': page(/^200 hello\n$/),
  'replace-redis.md: throttler.mts': page(/^200 hello\n$/),
  'replace-redis.md: cache.mjs': { kind: 'script', output: '1.08\n' },
  'keys.md: standby.mjs': excluded('needs a second process; embed/consumers.slow.ts runs it'),
  'log.md: deposit.mjs': { kind: 'script', output: '' },
  'log.md: balances.mjs': excluded(
    'needs the events of deposit.mjs; manual/tutorial.slow.ts runs both',
  ),
  'log.md: receipts.mjs': excluded(
    'needs the events of deposit.mjs; manual/tutorial.slow.ts runs both',
  ),
  'log.md: history.mjs': excluded(
    'needs the events of deposit.mjs; manual/tutorial.slow.ts runs both',
  ),
  'log.md: mailer.mjs': excluded('needs a module of the user; embed/consumers.slow.ts runs it'),
  'README.md: shop.mjs': excluded(
    'needs PostgreSQL; third-party/libraries/event-log.slow.ts runs it',
  ),
  'log.md: projection.mjs': excluded(
    'needs PostgreSQL; third-party/libraries/event-log.slow.ts runs it',
  ),
  'log.md: sqlite-projection.mjs': excluded(
    'needs better-sqlite3; third-party/libraries/better-sqlite3.slow.ts runs it',
  ),
  'tutorial.md: notes.mjs': { kind: 'script', output: 'hello\n' },
  'tutorial.md: app.mjs': page(/^200 please log in\n$/),
  'tutorial.md: worker.mjs': excluded(
    'needs the jobs of app.mjs; manual/tutorial.slow.ts runs both',
  ),
  'three-hosts.md: shop.mjs': {
    kind: 'server',
    ask: http('POST', '/v1/stream/orders', '1'),
    answer: /^204 $/,
    listens: true,
  },

  'running.md: billing.mjs': { kind: 'worker', verb: 'billed', status: 0, isClient: true },
};

/** `Machine.open` and `Streams.open` are other functions. */
const callsOpen = /(?<!\w\.|\w)open\(/;

export function recipesIn(pageName: string, markdown: string): Recipe[] {
  const snippets = snippetsIn(markdown);
  return markdown.split(/^#+ /m).flatMap((section) => {
    const blocks = [...section.matchAll(/^```[jt]s\n((?:\/\/ (\S+\.\w+)\n)?[^]*?)^```$/gm)];
    const named = blocks.flatMap(([, code = '', file]) => (file ? [[file, code] as const] : []));
    return blocks
      .filter(([, code = '']) => callsOpen.test(code))
      .map(([, code = '', fileName]): Recipe => {
        const name = `${pageName}: ${fileName ?? section.split('\n', 1).join('')}`;
        const file = fileName ?? 'recipe.mjs';
        const snippet = snippets.find((each) => each.code === code);
        const use = uses[name] ?? (snippet && { kind: 'script', output: snippet.output ?? '' });
        return { name, file, files: { ...Object.fromEntries(named), [file]: code }, use };
      });
  });
}

const pages = ['README.md', ...filesBelow('docs/guide', '.md'), 'test/manual/recipes/sandbox.md'];

export const recipes = pages.flatMap((path) => recipesIn(basename(path), readText(path)));

/** The libraries of recipes that the repository has installed. */
export const ownPackages = ['bullmq', 'socket.io', 'socket.io-adapter'];

export function needsOtherPackages({ files, use }: Recipe): boolean {
  const imports = Object.values(files)
    .join('')
    .match(/(?<= from ')(?!node:|\.|@loglog\/)[^']+/g);
  const hasHost = use?.kind === 'server' && use.args !== undefined;
  return hasHost || (imports ?? []).some((name) => !ownPackages.includes(name));
}
