/** The end of a run: the cluster heals and goes on, and then everything is looked at. */
import { LogLogError } from '../../../proto/errors.js';
import { verifyDirectory } from '../../../server/offline/verify-directory.js';
import { peerVersions } from '../../../server/raft/types.js';
import { checkHistory } from '../checker/checker.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { directory } from '../../../testing/simulated-cluster.js';
import { forgettingFaults, silentFaults } from './faults/forgetting.js';
import { calm } from './faults/network-faults.js';
import { corruptionFaults } from './faults/corruption-faults.js';
import { readAll } from './read-all.js';
import { Truth } from './truth.js';
import { checkTokens } from './tokens.js';
import { batchesIn, dataBatches, makeEntry } from './workload/made-entries.js';
import type { Recorder } from './workload/recorder.js';
import type { Workload } from './workload/workload.js';
import type { World } from './world.js';

/** What a healed cluster may take, besides these many election timeouts. */
const progressMs = 40_000;
const progressElections = 20;

/** Reading a small log again takes no longer. */
const scrubMsMax = 30_000;

/** An append that was given up may still be in flight. */
const quietMs = 5000;

/** Longer than retention pauses after a failure. */
const evictionRetryMs = 15_000;
const drainRoundsMax = 10;

/** Reports what is wrong to the monitor. */
export async function endRun(world: World, workload: Workload, recorder: Recorder): Promise<void> {
  const { cluster, nodes, electorate, losses } = world;
  world.isEnding = true;
  if (!world.isDemanding) return endInDoubt(world, workload, recorder);
  const isSound = electorate.isSettled && losses.isEverythingWhole;
  const mayLackSome = !world.plan.healAllAtOnce && isSound;
  if (mayLackSome) await recover(world, drawQuorum(world), workload, recorder);
  healAmong(world, nodes);
  await until(world, 'a change of the members', () => electorate.isSettled);
  const { members, voters } = electorate;
  // Whoever has left is switched off.
  await recover(world, members, workload, recorder);
  const { monitor } = world;
  await until(world, 'all members', () => members.every((node) => monitor.isCaughtUp(node)));
  await until(world, 'the current version', () => monitor.membership.version >= peerVersions.min);
  if (voters.length > 1) await outliveLeader(world, recorder);
  await findAllRot(world);
  await within(world, 'every client to be answered', workload.finish());
  await cluster.clock.pass(quietMs);
  if (world.bucket !== undefined) await drainArchive(world);
  const log = await checkNodes(world);
  await cluster.clock.run(workload.close());
  await checkDisks(world, log);
  await world.bucket?.checkAgainst(log);
  const batches = batchesIn(log);
  const history = { operations: recorder.operations, final: dataBatches(batches) };
  for (const { kind, message } of checkHistory(history)) {
    world.monitor.report(`${kind}: ${message}`);
  }
  for (const problem of checkTokens(batches, recorder.tokens)) world.monitor.report(problem);
}

/** Whatever was done to the nodes: what any of them still tells agrees with what clients know. */
async function endInDoubt(world: World, workload: Workload, recorder: Recorder): Promise<void> {
  const { cluster, nodes, monitor } = world;
  healAmong(world, nodes);
  const { clock } = cluster;
  await clock.pass(boundMs(world));
  const finished = workload.finish();
  await Promise.race([clock.pass(quietMs), finished]);
  await clock.run(workload.close());
  await clock.run(finished);
  const truth = new Truth((problem) => monitor.report(problem));
  truth.learn(recorder.operations);
  for (const node of nodes) {
    if (node.reachable === undefined) continue;
    const readable = await clock.run(readAll(node, world.archive).catch(() => Buffer.alloc(0)));
    truth.compare(node.id, dataBatches(batchesIn(readable)));
  }
}

/** The backlog is uploaded and evicted, after which the log no longer grows. */
async function drainArchive(world: World): Promise<void> {
  const { cluster, bucket, monitor } = world;
  for (let round = 0; round < drainRoundsMax; round += 1) {
    await until(world, 'the archive to catch up', () => bucket?.isDrained === true);
    const { committedEnd } = monitor;
    await cluster.clock.pass(evictionRetryMs);
    if (monitor.committedEnd === committedEnd) return;
  }
  monitor.report('the archive keeps appending to an idle log');
}

/** Of the voters, at random, as few as can go on. */
function drawQuorum({ electorate: { voters }, dice }: World): SimulatedNode[] {
  return dice.sample(voters, Math.floor(voters.length / 2) + 1);
}

/** Only these nodes run, nothing disturbs them, and they go on: within bounds. */
async function recover(
  world: World,
  among: readonly SimulatedNode[],
  workload: Workload,
  recorder: Recorder,
): Promise<void> {
  healAmong(world, among);
  const end = await within(world, 'an append', appendOnce(world, recorder));
  const ids = among.map(({ id }) => id);
  await until(world, 'every reader', () => workload.slowestTail(ids) >= end);
}

/** Every file has been read again: those of the log slowly, the others by a start. */
async function findAllRot(world: World): Promise<void> {
  const { electorate, cluster, plan, losses, supervisor, dice } = world;
  const damaging = Object.keys({ ...corruptionFaults, ...forgettingFaults, ...silentFaults });
  if (!damaging.some((name) => (world.counts[name] ?? 0) > 0)) return;
  const endMs = cluster.clock.monotonicMs() + (plan.node.scrubIntervalMs ?? 0) + scrubMsMax;
  while (cluster.clock.monotonicMs() < endMs) await cluster.clock.pass(scrubMsMax);
  for (const node of electorate.members) {
    supervisor.crash(node, dice.below(2 ** 30));
    supervisor.start(node);
    await until(world, `${node.id} to come back`, () => world.monitor.isCaughtUp(node));
  }
  await until(world, 'all to be whole', () => losses.isEverythingWhole);
}

/** The others elect another, and go on. */
async function outliveLeader(world: World, recorder: Recorder): Promise<void> {
  const leader = world.target('leader');
  world.say(`${leader.id} loses power for the last time`);
  world.supervisor.crash(leader, world.dice.below(2 ** 30));
  await within(world, 'an append after an election', appendOnce(world, recorder));
  world.supervisor.start(leader);
}

/** Nothing is wrong any more, but for the nodes that do not run. */
function healAmong(world: World, among: readonly SimulatedNode[]): void {
  const { cluster, supervisor } = world;
  world.say(`all is well with ${among.map(({ id }) => id).join(', ')}`);
  world.healAll();
  cluster.peers.heal();
  cluster.clients.heal();
  calm(world);
  for (const node of world.nodes) {
    if (among.includes(node)) supervisor.start(node);
    else if (node.isRunning) supervisor.crash(node, world.dice.below(2 ** 30));
    else supervisor.hold(node);
  }
}

async function appendOnce({ cluster }: World, recorder: Recorder): Promise<number> {
  const name = recorder.name('end');
  const client = cluster.client(name);
  const entry = makeEntry(name, 100);
  const append = recorder.append(name, [`${name} ${entry.length}`]);
  const { offsets, end } = await client.append(entry, { timeoutMs: 10 * progressMs });
  append.end({ type: 'acknowledged', offsets, end });
  await client.close({ timeoutMs: 0 });
  return end;
}

function boundMs({ plan }: World): number {
  return progressMs + progressElections * (plan.node.electionTimeoutMs ?? 0);
}

async function within<T>(world: World, what: string, promise: Promise<T>): Promise<T> {
  const { cluster } = world;
  const late = cluster.sleep(boundMs(world)).then(() => {
    throw new LogLogError('DEADLINE', `timed out waiting for ${what}`);
  });
  return cluster.clock.run(Promise.race([promise, late]));
}

async function until(world: World, what: string, isSo: () => boolean): Promise<void> {
  const { clock } = world.cluster;
  const endMs = clock.monotonicMs() + boundMs(world);
  while (!isSo()) {
    if (clock.monotonicMs() > endMs)
      throw new LogLogError('DEADLINE', `timed out waiting for ${what}`);
    await clock.pass(50);
  }
}

/** One log on all members; returns its bytes. */
async function checkNodes(world: World): Promise<Buffer> {
  const { cluster, monitor, archive } = world;
  const { members } = world.electorate;
  const statuses = await cluster.settled(members);
  if (new Set(statuses.map(({ chain }) => chain)).size > 1) monitor.report('the chains differ');
  const logs = await cluster.clock.run(Promise.all(members.map((node) => readAll(node, archive))));
  const [log = Buffer.alloc(0), ...others] = logs;
  if (!others.every((other) => other.equals(log))) monitor.report('the bytes differ');
  return log;
}

async function checkDisks(world: World, log: Buffer): Promise<void> {
  const { cluster, nodes, electorate, monitor, dice } = world;
  for (const node of nodes) node.crash(dice.below(2 ** 30));
  for (const { id, disk } of electorate.members) {
    const report = await cluster.clock.run(verifyDirectory(disk, directory));
    for (const { file, reason } of report.problems) monitor.report(`${id}: ${file}: ${reason}`);
    if (report.endOffset !== log.length) {
      monitor.report(`${id} has ${report.endOffset} of ${log.length} on its disk`);
    }
  }
}
