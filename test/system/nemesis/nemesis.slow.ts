import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { until } from '../../support/host-process.js';
import { seededRandom } from '../../../testing/seeded-random.js';
import { sized } from '../../support/sizes.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { NemesisCluster } from './nemesis-cluster.js';
import { damageFile } from './faults/damage.js';
import { runInTest } from './run-in-test.js';
import { Story } from './run-log.js';
import { Volumes } from './volumes.js';

const command = fileURLToPath(new URL('./main.js', import.meta.url));

/** Command lines of processes that name the directory: those of its nodes. Linux only. */
function nodesIn(directory: string): string[] {
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .flatMap((id) => {
      try {
        return readFileSync(`/proc/${id}/cmdline`, 'latin1').replaceAll('\0', ' ');
      } catch {
        return []; // it has ended meanwhile
      }
    })
    .filter((line) => line.includes(' serve ') && line.includes(directory));
}

t.test(
  'named logs keep their entries while they are created, moved and deleted under faults',
  async (t) => {
    const result = await runInTest(t, {
      seconds: 10,
      faults: ['kill', 'cut', 'logs'],
      writtenPerSecond: 0,
    });
    t.same(result.problems, []);
    t.ok(Number(result.faults.logs) >= 4, 'two moves, a deletion and a creation');
  },
);

t.test('a node that ends by itself is a problem, and is started again', async (t) => {
  const directory = await temporaryDirectory(t);
  const story = new Story(join(directory, 'story.log'), () => undefined);
  const volumes = await Volumes.make(join(directory, 'nodes'), ['n1'], { areMounted: false });
  const cluster = await NemesisCluster.plan(1, [], volumes, directory, story);
  t.teardown(() => cluster.close());
  await cluster.create();
  // On a busy host, a status can time out.
  const processId = async () => (await cluster.statuses()).get('n1')?.processId;
  const before = await until('the status of n1', processId);
  process.kill(before, 'SIGKILL');
  await until('another process', async () => {
    const now = await processId();
    return now !== undefined && now !== before;
  });
  t.equal(story.verdicts.length, 1);
  t.match(story.verdicts[0], /n1 ended by itself while running: SIGKILL/);
});

for (const signal of sized<NodeJS.Signals[]>(['SIGKILL'], ['SIGTERM', 'SIGKILL'])) {
  const skip = process.platform !== 'linux' && 'processes are looked up in /proc';
  t.test(`no node outlives a run that ends by ${signal}`, { skip }, async (t) => {
    const directory = await temporaryDirectory(t);
    const flags = ['--seconds', '60', '--faults', 'pause', '--keep', directory];
    const run = spawn(process.execPath, [command, ...flags], { stdio: 'ignore' });
    const ended = once(run, 'exit');
    await until('a stopped node', async () => {
      const story = await readFile(join(directory, 'story.log'), 'latin1').catch(() => '');
      return story.includes('pause: ') && !story.includes('healed');
    });
    t.equal(nodesIn(directory).length, 3);
    run.kill(signal);
    await ended;
    await until('the last node to end', () => nodesIn(directory).length === 0);
  });
}

t.test('damage changes one file, and says which', async (t) => {
  const directory = await temporaryDirectory(t);
  const whole = Buffer.alloc(5000);
  for (let seed = 0; seed < 50; seed += 1) {
    for (const name of ['identity', 'hard-state']) await writeFile(join(directory, name), whole);
    const damage = await damageFile(
      directory,
      seed % 2 === 0 ? 'cut' : 'flipped',
      seededRandom(seed),
    );
    const changed: string[] = [];
    for (const name of ['identity', 'hard-state']) {
      if (!(await readFile(join(directory, name))).equals(whole)) changed.push(name);
    }
    t.equal(changed.length, 1);
    t.ok(damage?.what.startsWith(changed[0] ?? '?'), damage?.what ?? 'nothing');
  }
});
