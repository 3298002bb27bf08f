/** Three embedded replicas run the consumer of the guide through a deployment, faults, a poison entry and a restore. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { connect } from '../../index.js';
import { Shell } from '../cli/shell.js';
import { freePorts, HostProcess, until, untilCommandSucceeds } from '../support/host-process.js';
import { atQuickSize } from '../support/sizes.js';
import { createProject, eventOf, sentIn } from './mailer-project.js';

t.setTimeout(600_000);

const ids = ['n1', 'n2', 'n3'];

/** `send` takes at least 10 ms. */
const entriesPerSecondMax = 100;

const project = await createProject(t);
const ports = (await freePorts(2 * ids.length)).map((port) => `127.0.0.1:${port}`);
const addresses = ports.slice(0, ids.length);
const shell = new Shell(addresses);
const replicas = new Map<string, HostProcess>();
const exited = new Set<HostProcess>();

function start(id: string): void {
  const replica = new HostProcess(t, project, [process.execPath, 'mailer.mjs'], {
    REPLICA: id,
    LOGLOG_ID: id,
    LOGLOG_CLUSTER_NAME: 'bank',
    LOGLOG_DATA: id,
    LOGLOG_PEERS: ids.map((each, i) => `${each}=${ports[ids.length + i]}`).join(','),
    LOGLOG_LISTEN: addresses[ids.indexOf(id)] ?? '',
  });
  replicas.set(id, replica);
  void replica.exited.then(() => exited.add(replica));
}

ids.forEach(start);
const client = await connect(addresses, { timeoutMs: 90_000 });
t.teardown(() => client.close());

let count = 0;
const sent = (): number[] => sentIn(project).map(({ number }) => number);
const repetitions = (): number => sent().length - new Set(sent()).size;
const active = (): string => sentIn(project).at(-1)?.replica ?? '';
const lastIsSent = () => until(`event ${count - 1}`, () => sent().includes(count - 1));
const caughtUp = () => until('no lag', async () => (await client.cursors())[0]?.lagBytes === 0);

/** Resolves when the consumer is among the new events. */
async function append(added: number): Promise<void> {
  const first = count;
  count += added;
  const events = Array.from({ length: added }, (_, i) => eventOf(first + i));
  await client.append(events, { timeoutMs: 90_000 });
  await until(`event ${first}`, () => sent().includes(first), 90_000, 10);
}

async function untilWhole(): Promise<void> {
  await until('three voters', async () => {
    const { leader, nodes } = await client.status();
    const ready = nodes.filter((node) => node.reachable && node.votes && node.admitted);
    return leader !== null && ready.length === ids.length;
  });
}

/** Runs one step of the story, after which no event is missing and no process has exited. */
async function step(
  name: string,
  skip: string | false,
  run: (t: Test) => Promise<void>,
): Promise<void> {
  await t.test(name, { skip }, async (t) => {
    await run(t);
    t.same([...new Set(sent())], [...Array(count).keys()], 'each event is sent, first in order');
    const ended = [...replicas.values()].filter((replica) => exited.has(replica));
    t.same(
      ended.map(({ output }) => output),
      [],
      'no process has exited',
    );
  });
}

await untilWhole();

await step('a rolling deployment and a leader change repeat nothing', false, async (t) => {
  for (const id of ids) {
    await append(60);
    t.equal(await replicas.get(id)?.stop(), 'SIGTERM');
    start(id);
    await untilWhole();
  }
  await append(60);
  const holder = active();
  await until('a leader change', () => client.transfer());
  await append(1);
  t.same([repetitions(), active()], [0, holder]);
  const lines = sentIn(project);
  const pauses = lines.flatMap(({ replica, atMs, number }, i) => {
    const before = lines[i - 1];
    return before && before.replica !== replica && number % 60 !== 0 ? [atMs - before.atMs] : [];
  });
  t.comment(`handovers in ms: ${pauses.join(', ')}`);
});

await step('kill -9 repeats at most a second of work', false, async (t) => {
  await append(200);
  await until('over a second of work', () => sent().includes(count - 60), 90_000, 10);
  const id = active();
  await replicas.get(id)?.kill();
  start(id);
  await lastIsSent();
  t.ok(repetitions() <= entriesPerSecondMax, `${repetitions()} repetitions`);
  await untilWhole();
});

await step('a holder that thaws does not move the cursor back', atQuickSize, async (t) => {
  await append(100);
  const frozen = replicas.get(active());
  frozen?.signal('SIGSTOP');
  await lastIsSent();
  await caughtUp();
  const [before, position] = [repetitions(), await client.cursor('mailer').position()];
  frozen?.signal('SIGCONT');
  await until('its warning', () => frozen?.output.includes('was taken over'));
  t.equal(await client.cursor('mailer').position(), position);
  t.ok(repetitions() <= before + 1, 'it completes at most the entry that it had begun');
  await untilWhole();
});

await step(
  'a poison entry stops nothing but the consumer, until it is skipped',
  false,
  async (t) => {
    const { offset } = await client.append('not JSON');
    await client.append(eventOf(count));
    count += 1;
    const advice = await untilCommandSucceeds('the error in the status', async () => {
      const { stdout } = await shell.run(['status']);
      return /consumer 'mailer' has failed .*SyntaxError.* run 'loglog (.*)'/.exec(
        String(stdout),
      )?.[1];
    });
    t.match(replicas.get(active())?.output, /consumer handler failed[^]*SyntaxError/);
    t.match(await shell.json('cursors', 'show', 'mailer'), {
      holder: { process: `process ${replicas.get(active())?.pid} on` },
      next: { offset },
      failure: { offset, error: 'SyntaxError' },
    });
    t.equal((await shell.run(['tail', '--cursor', 'mailer', '--exec', 'cat'])).status, 6);
    await shell.output(advice.split(' '));
    await lastIsSent();
  },
);

await step(
  'after a restore, old entries keep their ids, and new ones get others',
  atQuickSize,
  async (t) => {
    await append(300);
    const backup = join(project, 'backup');
    await shell.output(['backup', backup]);
    await append(100);
    await lastIsSent();
    await Promise.all([...replicas.values()].map((replica) => replica.stop()));
    for (const id of ids) await rm(join(project, id), { recursive: true });
    const names = ['--id', 'n1', '--cluster-name', 'bank'];
    await new Shell().output(['restore', backup, '--data', join(project, 'n1'), ...names]);
    ids.forEach(start);
    await untilWhole();
    await append(200);
    await lastIsSent();
    const lines = sentIn(project);
    t.equal(new Set(lines.map(({ id }) => id)).size, count);
    t.equal(new Set(lines.map(({ id, number }) => `${id} ${number}`)).size, count);
    t.comment(`${repetitions()} repetitions in all`);
  },
);
