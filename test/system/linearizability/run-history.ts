/** One history: a fresh cluster under faults, and a replicated state machine that several clients use meanwhile. */
import { join } from 'node:path';
import { LocalCluster, startTimeoutMs, untilLeader } from '../../../cli/serve/local-cluster.js';
import type { RandomSource } from '../../../common/clock.js';
import { connect } from '../../../index.js';
import { seededRandom } from '../../../testing/seeded-random.js';
import { freeBasePort } from '../../support/ports.js';
import { loglogProgram } from '../../support/program.js';
import { disturb } from './disturbances.js';
import { OperationRecorder } from './operation-recorder.js';
import { Participant } from './participant.js';
import { registers } from './registers.js';

/** The least that `serve` takes: old entries are removed soon, and machines need the copies of the state. */
const logFlags = ['--segment-bytes', String(2 ** 16), '--retain-bytes', String(2 ** 16)];

/** A state that is copied often, or one that takes long to copy. */
const sizes = [
  { paddingBytes: 2000, ballastKeys: 0, snapshotBytes: 2 ** 15 },
  { paddingBytes: 20_000, ballastKeys: 80, snapshotBytes: 2 * 2 ** 20 },
] as const;

export interface HistoryOptions {
  readonly directory: string;
  readonly seconds: number;
  readonly seed: number;
  readonly staleReads: boolean;
}

export interface History {
  /** In the form that the checker reads. */
  readonly file: string;
  readonly operations: number;
  /** Without a known outcome. */
  readonly open: number;
  /** The log begins here at the end: it has been trimmed. Only for registers. */
  readonly firstOffset?: number;
  readonly faults: readonly string[];
  /** What should not have happened, whatever the checker says. */
  readonly problems: readonly string[];
}

export async function runHistory(options: HistoryOptions): Promise<History> {
  const { directory, seconds, seed } = options;
  const random = seededRandom(seed);
  const cluster = new LocalCluster({
    directory,
    basePort: await freeBasePort(3),
    count: 3,
    name: 'linearizability',
    logLevel: 'error',
    flags: logFlags,
  });
  try {
    await cluster.start(loglogProgram);
    const client = await connect(cluster.addresses);
    await untilLeader(client, startTimeoutMs);
    const recorder = new OperationRecorder();
    const participants = joinCluster(cluster, options, recorder, random);
    const ending = new AbortController();
    const running = participants.map((each) => each.run(ending.signal));
    const faults = await disturb(cluster, client, seconds, random);
    ending.abort();
    await Promise.all(running);
    const { nodes } = await client.status();
    await client.close();
    const file = join(directory, 'history.jsonl');
    await recorder.save(file);
    return {
      file,
      operations: recorder.count,
      open: recorder.open,
      firstOffset: Math.max(...nodes.map((node) => (node.reachable ? node.firstOffset : 0))),
      faults,
      problems: participants.flatMap(({ problems }) => problems),
    };
  } finally {
    cluster.kill();
    await cluster.stop();
  }
}

/** Two know all nodes, and two only one. Of both kinds, one keeps its state on disk. */
function joinCluster(
  cluster: LocalCluster,
  { directory, staleReads }: HistoryOptions,
  recorder: OperationRecorder,
  random: RandomSource,
): Participant[] {
  const { paddingBytes, ballastKeys, snapshotBytes } = sizes[random.fraction() < 0.7 ? 0 : 1];
  const machine = { name: 'registers', apply: registers(ballastKeys), snapshotBytes };
  const common = { paddingBytes, staleReads, recorder, random };
  return [0, 1, 2, 3].map((index) => {
    const only = index < 2 ? undefined : cluster.nodes[index - 2];
    return new Participant({
      ...common,
      addresses: only === undefined ? cluster.addresses : [only.address],
      node: only?.id,
      machine:
        index % 2 === 0 ? machine : { ...machine, directory: join(directory, `state-${index}`) },
    });
  });
}
