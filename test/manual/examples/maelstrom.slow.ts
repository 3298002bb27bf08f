/** The node for Maelstrom, driven as Maelstrom does, and its answers checked by Porcupine. */
import type { ChildProcessWithoutNullStreams } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import t from 'tap';
import { seededRandom } from '../../../testing/seeded-random.js';
import { freeBasePort } from '../../support/ports.js';
import { firstSeed } from '../../support/seeds.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { OperationRecorder } from '../../system/linearizability/operation-recorder.js';
import { buildChecker, checkHistory } from '../../system/linearizability/porcupine.js';
import { runExample } from './run-example.js';

const ids = ['n1', 'n2', 'n3'];
const clientsPerNode = 3;
const requestsPerClient = 50;
const [noSuchKey, conflict] = [20, 22];

interface Reply {
  readonly type: string;
  readonly in_reply_to: number;
  readonly code?: number;
  readonly value?: number;
}

/** Sends requests to one node. */
class Driver {
  readonly #id: string;
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #waiting = new Map<number, (reply: Reply) => void>();
  #lastId = 0;

  constructor(id: string, child: ChildProcessWithoutNullStreams) {
    this.#id = id;
    this.#child = child;
    createInterface({ input: child.stdout }).on('line', (line) => {
      const { body } = JSON.parse(line) as { body: Reply };
      this.#waiting.get(body.in_reply_to)?.(body);
    });
  }

  ask(body: object): Promise<Reply> {
    this.#lastId += 1;
    const id = this.#lastId;
    const message = { src: 'c1', dest: this.#id, body: { ...body, msg_id: id } };
    this.#child.stdin.write(`${JSON.stringify(message)}\n`);
    return new Promise((resolve) => this.#waiting.set(id, resolve));
  }
}

/** Returns what the register had: 0 if there is none, which nobody writes. */
async function read(driver: Driver, key: number): Promise<number> {
  const reply = await driver.ask({ type: 'read', key });
  if (reply.type === 'read_ok') return reply.value ?? 0;
  if (reply.code === noSuchKey) return 0;
  throw new Error(JSON.stringify(reply));
}

async function write(driver: Driver, key: number, value: number): Promise<number> {
  const reply = await driver.ask({ type: 'write', key, value });
  if (reply.type === 'write_ok') return 0;
  throw new Error(JSON.stringify(reply));
}

t.test('maelstrom: registers are linearizable', async (t) => {
  const directory = await temporaryDirectory(t);
  const env = { FIRST_PORT: String(await freeBasePort(1)), TMPDIR: directory };
  const drivers = await Promise.all(
    ids.map(async (id) => new Driver(id, await runExample(t, 'maelstrom/node.js', { env }))),
  );
  const init = (driver: Driver, i: number) =>
    driver.ask({ type: 'init', node_id: ids[i], node_ids: ids });
  for (const reply of await Promise.all(drivers.map(init))) t.match(reply, { type: 'init_ok' });

  const [driver] = drivers;
  const swap = { type: 'cas', key: 'x', from: 1, to: 2 };
  t.match(await driver?.ask(swap), { type: 'error', code: noSuchKey });
  t.match(await driver?.ask({ type: 'write', key: 'x', value: 1 }), { type: 'write_ok' });
  t.match(await driver?.ask(swap), { type: 'cas_ok' });
  t.match(await driver?.ask(swap), { type: 'error', code: conflict });
  t.match(await driver?.ask({ type: 'read', key: 'x' }), { type: 'read_ok', value: 2 });

  const random = seededRandom(firstSeed);
  const recorder = new OperationRecorder();
  const work = async (driver: Driver) => {
    const client = recorder.newClient();
    for (let i = 0; i < requestsPerClient; i += 1) {
      const key = Math.floor(random.fraction() * 3);
      const register = String(key);
      if (random.fraction() < 0.5) {
        await recorder.record(client, { kind: 'read', register }, () => read(driver, key));
      } else {
        const value = recorder.newValue();
        const call = { kind: 'write', register, value } as const;
        await recorder.record(client, call, () => write(driver, key, value));
      }
    }
  };
  await Promise.all(
    drivers.flatMap((each) => Array.from({ length: clientsPerNode }, () => work(each))),
  );
  const checker = buildChecker(directory);
  if ('missing' in checker) return t.comment(checker.missing);
  const file = join(directory, 'history.jsonl');
  await recorder.save(file);
  t.equal(await checkHistory(checker.program, file), 'ok');
});
