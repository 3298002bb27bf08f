/** Signals and takeovers. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { BehaviorCase, Program, Stage } from './stage.js';

/** Longer than any release waits for an idle process before it closes. */
const slowCallMs = 1000;

const opening = 'const { client, keys, locks, streams, close } = await open();';

function started(stage: Stage, code: string): Promise<Program> {
  return stage.start(`${opening}\n${code}`).printed('ready');
}

/** One program that receives the signal when it is ready. */
function signalled(code: string, signal: NodeJS.Signals = 'SIGTERM'): BehaviorCase['run'] {
  return async (stage) => {
    const program = await started(stage, `${code}\nconsole.log('ready');`);
    program.signal(signal);
    return [await program.outcome()];
  };
}

/** A worker without a server or a timer, whose call is in progress at the signal. */
function worker(call: string): string {
  return `
    process.on('SIGTERM', () => console.log('stopping'));
    await keys.get('position');
    console.log('ready');
    await cued('call');
    const calling = ${call};
    console.log('calling');
    await calling.then(() => keys.set('position', 1)).then(() => result('saved'), failed);
    await close();`;
}

async function signalDuringCall(stage: Stage, program: Program): Promise<void> {
  stage.cue('call');
  (await program.printed('calling')).signal('SIGTERM');
  await program.printed('stopping');
  await sleep(slowCallMs);
}

function takeover(signal: NodeJS.Signals): BehaviorCase['run'] {
  return async (stage) => {
    const owner = await started(stage, `console.log('ready');`);
    const writer = await started(
      stage,
      `await streams.create('s', { contentType: 'application/json' });
      let count = 0;
      const write = () => Promise.all([keys.increment('n'), streams.append('s', [(count += 1)])]);
      await locks.request('lock', { leaseMs: 60_000 }, async ({ signal }) => {
        console.log('ready');
        while (!existsSync('replaced')) await write();
        await write();
        result(signal.aborted ? 'lock lost' : 'lock kept');
      });
      const stored = [];
      for await (const { messages } of streams.read('s')) stored.push(...messages);
      const isExact = stored.length === count && stored.every((each, at) => each === at + 1);
      result(isExact && (await keys.get('n')).value === count ? 'each write once' : 'wrong writes');
      await close();`,
    );
    owner.signal(signal);
    const ended = await owner.outcome();
    stage.cue('replaced');
    return [ended, await writer.outcome()];
  };
}

export const processCases: readonly BehaviorCase[] = [
  {
    name: 'SIGINT without a handler',
    expected: ['exit SIGINT'],
    run: signalled(`await keys.set('a', 1);`, 'SIGINT'),
  },
  {
    name: 'a shutdown hook writes, sets the exit status and does not close',
    expected: ['saved, exit 7'],
    run: signalled(`
      process.on('SIGTERM', async () => {
        await sleep(300);
        await keys.set('a', 1).then(() => result('saved'), failed);
        process.exitCode = 7;
      });`),
  },
  {
    name: 'a live reader at SIGTERM',
    expected: ['CLOSED, exit 0'],
    run: signalled(`
      process.on('SIGTERM', () => {});
      await streams.create('s');
      (async () => { for await (const _ of streams.read('s', { follow: true })); })().catch(failed);`),
  },
  {
    name: 'a lock request waits for another process at SIGTERM',
    expected: ['saved, exit 0'],
    wrongUntil: '0.10.0',
    async run(stage) {
      await started(stage, `await locks.request('a', () => (console.log('ready'), cued('free')));`);
      const program = await started(stage, worker(`locks.request('a', () => {})`));
      await signalDuringCall(stage, program);
      stage.cue('free');
      return [await program.outcome()];
    },
  },
  {
    name: 'an append waits for a paused owner at SIGTERM',
    expected: ['saved, exit 0'],
    wrongUntil: '0.10.0',
    async run(stage) {
      const owner = await started(stage, `await streams.create('s'); console.log('ready');`);
      const program = await started(stage, worker(`streams.append('s', 'entry')`));
      owner.signal('SIGSTOP');
      await signalDuringCall(stage, program);
      owner.signal('SIGCONT');
      return [await program.outcome()];
    },
  },
  {
    name: 'two processes of one directory receive SIGTERM 150 ms apart',
    expected: ['closed, exit 0', 'closed, exit 0'],
    wrongUntil: '0.10.0',
    async run(stage) {
      const code = `
        process.on('SIGTERM', () => close().then(() => result('closed'), failed));
        await keys.set('a', 1);
        console.log('ready');`;
      const programs = [await started(stage, code), await started(stage, code)];
      for (const program of programs) {
        program.signal('SIGTERM');
        await sleep(150);
      }
      return Promise.all(programs.map((program) => program.outcome()));
    },
  },
  {
    name: 'an HTTP response follows the log at SIGTERM',
    expected: ['exit 0'],
    wrongUntil: '0.10.0',
    run: signalled(`
      import { once } from 'node:events';
      import { createServer, get } from 'node:http';
      const server = createServer(async (_, response) => {
        response.flushHeaders();
        try {
          for await (const { data } of client.read({ follow: true })) response.write(data);
        } catch (error) {
          failed(error);
        }
        response.end();
      }).listen(0, '127.0.0.1');
      process.on('SIGTERM', () => server.close());
      await once(server, 'listening');
      const request = get({ host: '127.0.0.1', port: server.address().port, agent: false });
      (await once(request, 'response'))[0].resume();`),
  },
  {
    name: 'an unreferenced timer reads a key at SIGTERM',
    expected: ['exit 0'],
    wrongUntil: '0.10.0',
    run: signalled(`
      process.on('SIGTERM', () => {});
      await keys.set('a', 1);
      setInterval(() => keys.get('a').catch(() => {}), 50).unref();`),
  },
  ...(['SIGTERM', 'SIGKILL'] as const).map((signal) => ({
    name: `a takeover after ${signal}`,
    expected: [`exit ${signal}`, 'lock kept, each write once, exit 0'],
    run: takeover(signal),
  })),
];
