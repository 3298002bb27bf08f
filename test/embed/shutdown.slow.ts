/** After a signal, every call works until the application ends, and LogLog does not keep it from ending. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import t from 'tap';
import type { LogLog, OpenOptions } from '../../index.js';
import { open } from '../../index.js';
import { owned } from '../support/processes.js';
import { sized, threadAtFullSize } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';
import { freePorts, until } from '../support/host-process.js';
import { textOf } from '../streams/simulated-streams.js';

t.jobs = 6;

const urlOf = (path: string): string => new URL(`../../${path}`, import.meta.url).href;

/**
 * `signalled` resolves after a signal, without adding a handler. `released` resolves when LogLog has taken its steps after
 * a handled signal, and no longer keeps the process alive. The full size then pauses, to expose a timer that closes LogLog.
 */
const conditions = `
  import { isExiting } from '${urlOf('common/keep-alive.js')}';
  import { isTerminating } from '${urlOf('common/termination.js')}';
  const until = async (condition) => {
    while (!condition()) await sleep(10);
  };
  const pause = () => sleep(${sized(0, 3000)});
  const signalled = () => until(isTerminating).then(pause);
  const released = () => until(isExiting).then(pause);`;

class Application {
  output = '';
  readonly child;
  readonly #closed: Promise<unknown[]>;
  #isClosed = false;

  /** `body` has `loglog`, its fields, `sleep` and the `conditions`, and must not end before the application is ready. */
  constructor(t: Test, options: OpenOptions, body: string) {
    const source = `
      import { createServer } from 'node:http';
      import { setTimeout as sleep } from 'node:timers/promises';
      import { Machine, open } from '${urlOf('index.js')}';
      ${conditions}
      const loglog = await open(${JSON.stringify(options)});
      const { streams, keys, locks, client } = loglog;
      // On a slow host, the machines can take longer to start than a call waits.
      const isLate = (error) => /DEADLINE|UNAVAILABLE/.test(error.code) || Promise.reject(error);
      while (await streams.create('s', { contentType: 'text/plain' }).then(() => false, isLate));
      ${body}
      console.log('ready');`;
    this.child = owned(t, spawn(process.execPath, ['--input-type=module', '--eval', source]));
    for (const stream of [this.child.stdout, this.child.stderr])
      stream.on('data', (data: Buffer) => (this.output += data.toString()));
    this.#closed = once(this.child, 'close').finally(() => (this.#isClosed = true));
  }

  /** Resolves with the exit status and signal. A missed deadline is thrown, because a slow host can cause it. */
  async exited(): Promise<unknown[]> {
    const exit = await this.#closed;
    if (this.output.includes('DEADLINE')) throw new Error(`a call timed out: ${this.output}`);
    return exit;
  }

  async printed(text: string): Promise<void> {
    await until(`"${text}"`, () => this.output.includes(text) || this.#isClosed, 300_000);
    if (!this.output.includes(text)) throw new Error(`exited before "${text}": ${this.output}`);
  }

  async terminate(): Promise<unknown[]> {
    await this.printed('ready');
    this.child.kill('SIGTERM');
    return this.exited();
  }
}

interface Site {
  readonly options: OpenOptions;
  /** Opens another process's view of the data, once the application is ready. */
  readonly join?: () => Promise<LogLog>;
}

const modes: Record<string, (directory: string, other: typeof open) => Promise<Site>> = {
  alone: async (directory) => ({ options: { directory } }),
  async 'without a thread, with ports'(directory) {
    const [listen, http] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    const options = { directory, thread: false, listen, http } as OpenOptions;
    return { options };
  },
  'as the owner of another process': async (directory, other) => ({
    options: { directory },
    join: () => other({ directory }),
  }),
  async attached(directory, other) {
    await other({ directory });
    return { options: { directory } };
  },
  async 'as a client of a cluster'(directory, other) {
    const { node } = await other({ directory, listen: '127.0.0.1:0' });
    return { options: { cluster: node?.address } };
  },
};

/** Starts the application. `stored` opens the data after it has ended. */
async function start(t: Test, mode: string, body: string) {
  const instances: LogLog[] = [];
  const directory = await temporaryDirectory(t, async () => {
    for (const each of instances) await each.close();
  });
  const other = async (options?: OpenOptions) => {
    instances.push(await open({ ...options, handleSignals: false }));
    return instances.at(-1) as LogLog;
  };
  const site = await modes[mode]?.(directory, other as typeof open);
  const application = new Application(t, site?.options ?? {}, body);
  await application.printed('ready');
  await site?.join?.();
  return {
    application,
    directory,
    stored: async () => instances[0] ?? other({ directory, ...threadAtFullSize }),
  };
}

/** Only its calls keep the process alive after the release. Nothing closes the instance. */
const slowHook = `
  const log = await client.logs.create('own').then(() => client.log('own'));
  const machine = await Machine.open(client, { name: 'own', apply: ({ command }) => String(command) });
  const heard = [];
  (async () => {
    for await (const { data } of streams.read('s', { follow: true })) heard.push(String(data));
  })().catch(({ code }) => console.log('follower', code));
  process.once('SIGTERM', async () => {
    await released();
    await keys.set('k', 1);
    await locks.request('l', () => keys.increment('k'));
    await streams.append('s', 'saved');
    for await (const { data } of streams.read('s')) console.log('read', String(data));
    console.log('applied', await machine.submit('command'));
    await log.append('entry');
    await until(() => heard.length > 0);
    console.log('heard', heard.join(''), (await keys.get('k')).value);
    void keys.set('unawaited', true);
  });`;

/** It serves until its last moment, and prints any failure. */
const withoutHandler = `
  const fail = (error) => console.log('failed', error);
  (async () => {
    for await (const _ of streams.read('s', { follow: true }));
  })().catch(fail);
  setInterval(() => {
    keys.increment('k').then(({ value }) => console.log('counted', value), fail);
    keys.get('other').catch(fail);
    streams.append('s', 'x').catch(fail);
  }, 5);
  await keys.get('k');`;

/** An idle client of a cluster exits by itself, on a busy host before the signal arrives. */
const aliveUntilSignal = `
  const alive = setInterval(() => {}, 1000);
  process.once('SIGTERM', () => clearInterval(alive));`;

// The first tests mostly wait, so they start first.
t.test('calls that are repeated during an outage do not keep the process alive', async (t) => {
  const body = `${aliveUntilSignal}
    process.once('SIGTERM', () => {
      const repeat = () => streams.append('s', 'x').catch(({ code }) => code === 'CLOSED' || repeat());
      repeat();
    });`;
  const { application, stored } = await start(t, 'as a client of a cluster', body);
  await (await stored()).close();
  t.same(await application.terminate(), [0, null]);
});

for (const [when, begin] of Object.entries({
  before:
    "standBy(); process.once('SIGTERM', () => setInterval(() => keys.get('k').catch(() => {}), 3000).unref());",
  after: "process.once('SIGTERM', standBy);",
}))
  t.test(`a standby process exits if it has requested its lock ${when} the signal`, async (t) => {
    const body = `
      const standBy = () => locks.request('l', () => {}).catch(({ code }) => console.log(code));
      process.once('SIGUSR2', () => {
        ${begin}
        console.log('begun');
      });`;
    const { application, stored } = await start(t, 'attached', body);
    const { locks } = await stored();
    await locks.request('l', async () => {
      application.child.kill('SIGUSR2');
      await application.printed('begun');
      t.same(await application.terminate(), [0, null]);
    });
    t.equal(application.output, 'ready\nbegun\nCLOSED\n');
  });

t.test('live readers that feed responses do not keep the server open', async (t) => {
  const [port] = await freePorts(1);
  const readers = {
    "streams.read('s', { follow: true })": 'CLOSED',
    'keys.watch()': 'ended',
    'client.read({ follow: true })': 'ended',
    'log.read({ follow: true })': 'ended',
    'loglog.node.client().read({ follow: true })': 'ended',
    'machine.watch()': 'ended',
  };
  const body = `
    const log = await client.logs.create('own').then(() => client.log('own'));
    const machine = await Machine.open(client, { name: 'own', apply: ({ command }) => String(command) });
    const readers = [${Object.keys(readers)
      .map((reader) => `() => ${reader}`)
      .join()}];
    const server = createServer(async (request, response) => {
      response.setHeader('connection', 'close').flushHeaders();
      try {
        for await (const _ of readers[request.url.slice(1)]());
        response.end(await machine.submit('ended'));
      } catch ({ code }) {
        response.end(code);
      }
    }).listen(${port}, '127.0.0.1');
    await new Promise((resolve) => server.once('listening', resolve));
    process.once('SIGTERM', () => server.close());`;
  const { application } = await start(t, 'alone', body);
  const responses = await Promise.all(
    Object.keys(readers).map((_, index) => fetch(`http://127.0.0.1:${port}/${index}`)),
  );
  const texts = Promise.all(responses.map((response) => response.text()));
  t.same(await Promise.all([application.terminate(), texts]), [[0, null], Object.values(readers)]);
});

t.test('long polls end with the live readers', async (t) => {
  const body = `
    const { end: offset } = await client.logs.create('own').then(() => client.log('own').end());
    process.once('SIGTERM', () => {});
    (async () => {
      for (;;) await client.log('own').readPage({ offset, limit: 1, waitMs: 1000 });
    })().catch(({ code }) => console.log(code));
    setInterval(() => client.end().catch(() => {}), 3000).unref();
    client.log('own').readPage({ offset, limit: 1, waitMs: 120_000 }).catch(({ code }) => console.log(code));`;
  const { application } = await start(t, 'alone', body);
  t.same(
    [await application.terminate(), application.output],
    [[0, null], 'ready\nCLOSED\nCLOSED\n'],
  );
});

/**
 * A worker without a server or timer. SIGUSR2 starts its loop. It prints "still waiting" if its call alone has kept it
 * alive for `waitMs` after the signal.
 */
const workerOf = (call: string, waitMs: number): string => `${aliveUntilSignal}
  let stopping = false;
  process.once('SIGTERM', () => {
    stopping = true;
    setTimeout(() => console.log('still waiting'), ${waitMs}).unref();
  });
  process.once('SIGUSR2', async () => {
    while (!stopping) await Promise.all([${call}, console.log('called')]);
    await keys.set('position', 1);
  });`;

async function signalDuringCall(application: Application): Promise<void> {
  application.child.kill('SIGUSR2');
  await application.printed('called');
  application.child.kill('SIGTERM');
  await application.printed('still waiting');
}

t.test('a request for a lock from before the signal is granted after 10 s', async (t) => {
  const body = workerOf("locks.request('l', { leaseMs: 3_600_000 }, () => {})", 10_000);
  const { application, stored } = await start(t, 'attached', body);
  const { locks, keys } = await stored();
  await locks.request('l', () => signalDuringCall(application));
  t.same(await application.exited(), [0, null], application.output);
  t.equal((await keys.get('position'))?.value, 1);
});

for (const call of [
  "client.append('x')",
  ...sized([], ["streams.append('s', 'x')"]),
  "keys.increment('k')",
])
  t.test(`${call} from before the signal outlasts a restart of the server`, async (t) => {
    let server: LogLog | undefined;
    const directory = await temporaryDirectory(t, async () => server?.close());
    const listen = `127.0.0.1:${(await freePorts(1)).join()}`;
    server = await open({ directory, listen, handleSignals: false });
    const application = new Application(t, { cluster: listen }, workerOf(call, 1000));
    await application.printed('ready');
    await server.close();
    await signalDuringCall(application);
    server = await open({ directory, listen, handleSignals: false });
    t.same(await application.exited(), [0, null], application.output);
    t.equal((await server.keys.get('position'))?.value, 1);
  });

// The delays choose where in the owner's shutdown the second signal arrives. Every order must succeed.
for (const gapMs of sized([150], [50, 150, 300]))
  t.test(`two processes of a directory exit on signals ${gapMs} ms apart`, async (t) => {
    const body = "process.once('SIGTERM', () => sleep(500).then(loglog.close));";
    const { application: owner, directory } = await start(t, 'alone', body);
    const second = new Application(t, { directory }, body);
    await second.printed('ready');
    const exits = [owner.terminate(), sleep(gapMs).then(() => second.terminate())];
    for (const exit of exits) t.same(await exit, [0, null]);
  });

t.test('the calls of an unreferenced timer do not keep the process alive', async (t) => {
  const body = `
    await keys.get('k');
    setInterval(() => keys.get('k').catch(() => {}), 50).unref();
    process.once('SIGTERM', () => {});`;
  const { application } = await start(t, 'alone', body);
  t.same(await application.terminate(), [0, null]);
});

t.test('a hook can close streams one by one, and await their followers', async (t) => {
  const body = `
    const loops = new Map();
    for (const path of ['a', 'b', 'c']) {
      await streams.create(path);
      loops.set(path, (async () => {
        for await (const _ of streams.read(path, { follow: true }));
      })());
    }
    process.once('SIGTERM', async () => {
      for (const [path, loop] of loops) await streams.closeStream(path).then(() => loop);
      console.log('drained');
    });`;
  const { application } = await start(t, 'without a thread, with ports', body);
  t.same([await application.terminate(), application.output], [[0, null], 'ready\ndrained\n']);
});

for (const mode of Object.keys(modes)) {
  t.test(`a slow shutdown hook, ${mode}`, async (t) => {
    const { application, directory, stored } = await start(t, mode, slowHook);
    t.same(await application.terminate(), [0, null]);
    t.equal(
      application.output,
      'ready\nread saved\napplied command\nheard saved 2\nfollower CLOSED\n',
    );
    if (mode === 'alone') t.notOk(existsSync(join(directory, 'lock')), 'the node has stopped');
    const { keys, streams } = await stored();
    t.same(
      [(await keys.get('unawaited'))?.value, await textOf(streams.read('s'))],
      [true, 'saved'],
    );
  });

  t.test(`no call fails without a handler, ${mode}`, async (t) => {
    const { application, stored } = await start(t, mode, withoutHandler);
    await application.printed('counted 20');
    t.same(await application.terminate(), [null, 'SIGTERM']);
    t.notMatch(application.output, /failed/);
    const counts = Array.from(application.output.matchAll(/counted (\d+)/g), ([, n]) => Number(n));
    const counter = (await (await stored()).keys.get<number>('k'))?.value ?? 0;
    t.same(
      counts.filter((count) => count > counter),
      [],
      'no acknowledged increment is lost',
    );
  });
}

t.test('a request that outlasts the signal keeps its write', async (t) => {
  const [port] = await freePorts(1);
  const body = `
    const server = createServer(async (request, response) => {
      console.log('requested');
      await released();
      await keys.set('session', 'changed');
      response.setHeader('connection', 'close').end('ok');
    }).listen(${port}, '127.0.0.1');
    await new Promise((resolve) => server.once('listening', resolve));
    process.once('SIGTERM', () => server.close(() => process.exit()));`;
  const { application, stored } = await start(t, 'alone', body);
  const response = fetch(`http://127.0.0.1:${port}`);
  await application.printed('requested');
  t.same(await application.terminate(), [0, null]);
  t.equal(await (await response).text(), 'ok');
  t.equal((await (await stored()).keys.get('session'))?.value, 'changed');
});

t.test('a follower that nothing catches does not end a job', async (t) => {
  const body = `
    void (async () => {
      for await (const _ of streams.read('s', { follow: true }));
    })();
    await new Promise((started) =>
      locks.request('job', async () => {
        started();
        await signalled();
        // A round trip gives LogLog the time to end the follower by mistake.
        await keys.get('k');
        await streams.append('s', 'finished');
      }),
    );`;
  const { application, stored } = await start(t, 'alone', body);
  t.same(await application.terminate(), [null, 'SIGTERM']);
  t.equal(await textOf((await stored()).streams.read('s')), 'finished');
});

t.test('the last words of a follower and of a beforeExit listener are stored', async (t) => {
  const body = `
    // The pause outlasts the 100 ms that LogLog waits between its steps.
    const save = (key) => sleep(200).then(() => keys.set(key, true));
    process.once('SIGTERM', () => process.once('beforeExit', () => save('listener')));
    (async () => {
      for await (const _ of streams.read('s', { follow: true }));
    })().catch(() => save('follower'));`;
  const { application, stored } = await start(t, 'alone', body);
  t.same(await application.terminate(), [0, null]);
  const { keys } = await stored();
  for (const key of ['listener', 'follower']) t.equal((await keys.get(key))?.value, true, key);
});

t.test('a watch continues during a shutdown hook, and then ends without an error', async (t) => {
  const body = `
    let latest;
    void (async () => {
      for await (const { value } of keys.watch('flag')) latest = value;
      await keys.set('saved', latest);
    })();
    process.once('SIGTERM', async () => {
      await released();
      await keys.set('flag', 'stopping');
      await until(() => latest !== undefined);
    });`;
  const { application, stored } = await start(t, 'alone', body);
  t.same(await application.terminate(), [0, null]);
  t.equal((await (await stored()).keys.get('saved'))?.value, 'stopping');
});

t.test('close waits for the first writes of keys', async (t) => {
  const directory = await temporaryDirectory(t);
  const first = await open({ directory, handleSignals: false });
  const written = first.keys.set('k', 1).then(
    () => 'stored',
    (error: unknown) => String(error),
  );
  const startMs = performance.now();
  await first.close();
  // A busy host may need more than the second that `close` allows.
  t.ok((await written) === 'stored' || performance.now() - startMs >= 1000, await written);
});
