/** Clients that are mistaken, in a hurry, or lie. What they are told is true all the same. */
import type { StagedBody, UploadStream } from '../../../../proto/service.js';
import { LogLogError } from '../../../../proto/errors.js';
import { encodeEntries } from '../../../../proto/entries.js';
import { dataBatch, stagedBody } from '../../../support/raw-streams.js';
import { forge } from '../../../server/node/forgery.js';
import type { Actor } from './actor.js';
import { makeEntry } from './made-entries.js';
import { openStage, RawStream, settleRaw } from './raw-stream.js';

const sequencesMax = 12;
const copiesMax = 12;
const floodBodies = 30;
const floodBodyBytes = 640 * 1024;

/** Streams of one session: to the node that led when it began, and to all others that are reachable. */
interface Session {
  readonly leading: RawStream;
  readonly others: readonly UploadStream<StagedBody>[];
  readonly epoch: number;
  /** Another stream to whoever leads now. */
  readonly reopen: () => RawStream;
}

/** All nodes that a cluster may have. */
const everywhere = ['n1', 'n2', 'n3', 'n4', 'n5', 'n6', 'n7'];

/** Different bytes of equal CRC under one id, to the leader and to the others. */
export async function lie(actor: Actor): Promise<void> {
  await inSessions(actor, async ({ others, leading, epoch }, sequence) => {
    const entry = actor.entry();
    const wanted = makeEntry(actor.recorder.name(`${actor.name}forged`), entry.length);
    if (wanted.length !== entry.length || entry.length < 8) return false;
    const forged = forge(encodeEntries([entry]), wanted);
    for (const other of others) other.send(stagedBody(epoch, sequence, forged));
    const append = actor.beginAlone(entry);
    const answer = await leading.order(dataBatch(sequence, entry, { stagedAt: everywhere }));
    settleRaw(append, entry, answer);
    return !(answer instanceof LogLogError);
  });
}

/** The same batch on many streams, each opened without waiting for what the last one says. */
export async function storm(actor: Actor): Promise<void> {
  await inSessions(actor, async ({ reopen }, sequence) => {
    const entry = actor.entry();
    const append = actor.beginAlone(entry);
    const copies = 1 + actor.dice.below(copiesMax);
    const answers = await Promise.all(
      Array.from({ length: copies }, async () => {
        await actor.world.cluster.sleep(actor.dice.scaled(0.1, 20));
        const stream = reopen();
        await stream.opened();
        const answer = await stream.order(dataBatch(sequence, entry));
        stream.close();
        return answer;
      }),
    );
    const answer = answers.find((one) => !(one instanceof LogLogError));
    const unknown = new LogLogError('DEADLINE', 'nobody leads', { outcome: 'unknown' });
    settleRaw(append, entry, answer ?? unknown);
    return answer !== undefined;
  });
}

/** Two writers that share a session, each with entries of its own: one wins. */
export async function share(actor: Actor): Promise<void> {
  await inSessions(actor, async ({ leading, reopen }, sequence) => {
    const twin = reopen();
    if (actor.dice.chance(0.5)) await twin.opened();
    const answers = await Promise.all(
      [leading, twin].map(async (stream) => {
        await stream.opened();
        const entry = actor.entry();
        const append = actor.beginAlone(entry);
        const answer = await stream.order(dataBatch(sequence, entry));
        settleRaw(append, entry, answer);
        return answer;
      }),
    );
    twin.close();
    return answers.some((answer) => !(answer instanceof LogLogError));
  });
}

/** Bodies that nobody is ever asked to order, from a client that dies in mid-upload. */
export async function abandon(actor: Actor): Promise<void> {
  await inSessions(actor, async ({ others, epoch }, sequence) => {
    const entry = actor.entry();
    const append = actor.beginAlone(entry);
    for (const other of others) {
      if (actor.dice.chance(0.7)) other.send(stagedBody(epoch, sequence, entry));
    }
    await actor.world.cluster.sleep(actor.dice.scaled(0.1, 100));
    append.end({ type: 'failed', code: 'NEVER_ASKED' });
    return actor.dice.chance(0.5);
  });
}

/** More large bodies than a node has room for. */
export async function flood(actor: Actor): Promise<void> {
  const { body } = stagedBody(0, 1, Buffer.alloc(floodBodyBytes, 'flood'));
  await inSessions(actor, async ({ others, epoch }) => {
    for (let sequence = 1; sequence <= floodBodies; sequence += 1) {
      for (const other of others) other.send({ epoch, sequence, body });
    }
    await actor.world.cluster.sleep(actor.dice.scaled(10, 5000));
    return false;
  });
}

/** `step` is called for each sequence, from 1 on, until it returns false. */
async function inSessions(
  actor: Actor,
  step: (session: Session, sequence: number) => Promise<boolean>,
): Promise<void> {
  while (!actor.isOver) {
    await actor.pause();
    const session = await openSession(actor);
    if (session === undefined) continue;
    const count = 1 + actor.dice.below(sequencesMax);
    for (let sequence = 1; sequence <= count && !actor.isOver; sequence += 1) {
      if (!(await step(session, sequence))) break;
      await actor.pause();
    }
    for (const stream of [session.leading, ...session.others]) stream.close();
  }
}

async function openSession(actor: Actor): Promise<Session | undefined> {
  const { world, dice, plan } = actor;
  const leader = world.target('leader');
  const reachable = world.nodes.filter((_, index) => !plan.unreachable.includes(index));
  if (!reachable.includes(leader)) return undefined;
  const session = 1 + dice.below(2 ** 30);
  const leading = new RawStream(actor, leader.address, session);
  const epoch = await leading.opened();
  if (epoch === undefined) {
    leading.close();
    return undefined;
  }
  const others = reachable.filter((node) => node !== leader);
  return {
    leading,
    others: others.map(({ address }) => openStage(actor, address, session)),
    epoch,
    reopen: () => new RawStream(actor, world.target('leader').address, session, epoch),
  };
}
