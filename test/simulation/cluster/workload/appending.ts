/** Clients that append through the real client, in every way that it has. */
import type { Appended } from '../../../../client/write/outgoing-batch.js';
import type { Position, Writer } from '../../../../client/write/writer.js';
import type { Outcome } from '../../../../proto/errors.js';
import { LogLogError, withOutcome } from '../../../../proto/errors.js';
import type { Actor } from './actor.js';
import { fingerprintOf } from './made-entries.js';
import type { OpenAppend } from './recorder.js';

const burstMax = 5;

/** Many entries in order; a writer never fails, since what it is given has no deadline. */
export async function write(actor: Actor): Promise<void> {
  const writer = actor.client.writer({ batchBytes: 4000 });
  const answers: Promise<unknown>[] = [];
  while (!actor.isOver) {
    await actor.pause();
    for (let left = 1 + actor.dice.below(burstMax); left > 0; left -= 1) {
      const entry = actor.entry();
      const append = actor.begin([entry]);
      const told = writer
        .write(entry)
        .then(({ durable }) => durable)
        .then(({ offset, end }) => ({ offsets: [offset], end }));
      answers.push(actor.settle(append, told, []));
    }
  }
  await Promise.all(answers);
}

/** Single appends, and small batches, with deadlines. */
export async function append(actor: Actor): Promise<void> {
  const { client, dice } = actor;
  while (!actor.isOver) {
    await actor.pause();
    const count = dice.chance(0.8) ? 1 : 1 + dice.below(4);
    const entries = Array.from({ length: count }, () => actor.entry());
    const timeoutMs = Math.ceil(dice.scaled(5, 20_000));
    const opened = actor.begin(entries);
    await actor.settle(opened, client.append(entries, { timeoutMs }), ['DEADLINE']);
  }
}

/** Appends that demand an expected end. */
export async function appendWhereExpected(actor: Actor): Promise<void> {
  const { client, dice } = actor;
  let expect = 0;
  while (!actor.isOver) {
    await actor.pause();
    const entry = actor.entry();
    const opened = actor.begin([entry], expect);
    const told = client.append(entry, { expect, timeoutMs: Math.ceil(dice.scaled(50, 30_000)) });
    const answer = await actor.settle(opened, told, ['CONDITION_FAILED', 'DEADLINE']);
    expect = answer.end ?? expect;
    // Nobody else may have appended since, so others are asked for the end now and then.
    if (dice.chance(0.2)) expect = await newestEnd(actor, expect);
  }
}

/** Sets fencing tokens, and appends that demand the one that it set last. */
export async function fence(actor: Actor): Promise<void> {
  const { client, dice, recorder } = actor;
  let token: string | undefined;
  while (!actor.isOver) {
    await actor.pause();
    const timeoutMs = Math.ceil(dice.scaled(100, 30_000));
    if (token === undefined || dice.chance(0.1)) {
      token = recorder.name(actor.name);
      const isSet = await client.fence(Buffer.from(token), { timeoutMs }).catch(ignoreDeadline);
      if (isSet === undefined) token = undefined;
      continue;
    }
    const entry = actor.entry();
    recorder.tokens.set(fingerprintOf(entry), token);
    const opened = actor.begin([entry]);
    const told = client.append(entry, { token: Buffer.from(token), timeoutMs });
    const answer = await actor.settle(opened, told, ['TOKEN_MISMATCH', 'DEADLINE']);
    if (answer instanceof LogLogError) token = undefined;
  }
}

/** Clients of the same name that append and are gone, whatever is still in flight. */
export async function appendAndDie(actor: Actor): Promise<void> {
  const { dice, world } = actor;
  while (!actor.isOver) {
    await actor.pause();
    const client = world.cluster.client(actor.name);
    const answers = Array.from({ length: 1 + dice.below(burstMax) }, () => {
      const entry = actor.entry();
      const opened = actor.beginAlone(entry);
      return actor.settle(opened, client.append(entry), ['DEADLINE']);
    });
    await world.cluster.sleep(dice.scaled(0.5, 3000));
    await client.close({ timeoutMs: 0 }).catch(ignoreDeadline);
    await Promise.all(answers);
  }
}

/** Appends with a key, each repeated by one client after another until it is answered. */
export async function appendKeyed(actor: Actor): Promise<void> {
  const { dice, recorder, world } = actor;
  while (!actor.isOver) {
    await actor.pause();
    const entry = actor.entry();
    const key = recorder.name(actor.name);
    const opened = actor.beginAlone(entry);
    /** Of all attempts together: what the last one says is true of that one alone. */
    let outcome: Outcome = 'none';
    const attempt = async (): Promise<Appended> => {
      const client = world.cluster.client(actor.name);
      const timeoutMs = Math.ceil(dice.scaled(5, 20_000));
      try {
        return await client.append(entry, { key, timeoutMs });
      } catch (error) {
        if (!(error instanceof LogLogError)) throw error;
        if (error.outcome === 'unknown') outcome = 'unknown';
        if (actor.isOver || error.retry !== 'safe') throw withOutcome(error, outcome);
        return await attempt();
      } finally {
        await client.close({ timeoutMs: 0 });
      }
    };
    await actor.settle(opened, attempt(), ['DEADLINE']);
  }
}

/**
 * One process after another of a named producer, each killed at its work: nothing is left out. Where
 * its last entry has been trimmed, the next one cannot know how far it was.
 */
export async function appendInTurn(actor: Actor): Promise<void> {
  const { dice, world } = actor;
  const appends: { readonly entry: Buffer; readonly opened: OpenAppend }[] = [];
  let acknowledged = 0;
  /**
   * Processes that were killed while opening their session. Sessions are ordered by their arrival at the leader, so
   * each of these requests may still arrive and fence one successor.
   */
  let unansweredOpens = 0;
  const work = async (writer: Writer): Promise<void> => {
    const last = await writer.last({ timeoutMs: 60_000 }).catch((error: LogLogError) => {
      if (error.code === 'CLOSED') unansweredOpens += 1;
      throw error;
    });
    let next = appends.findIndex(({ entry }) => last?.data.equals(entry)) + 1;
    if (next < acknowledged) {
      const counts = `${next} entries instead of ${acknowledged}`;
      world.monitor.report(`${actor.name} was told that the log has ${counts}`);
    }
    for (let left = 1 + dice.below(burstMax); left > 0; left -= 1) {
      const entry = appends[next]?.entry ?? actor.entry();
      const { opened } = (appends[next] ??= { entry, opened: actor.begin([entry]) });
      next += 1;
      const count = next;
      const { durable } = await writer.write(entry);
      const note = ({ offset, end }: Position) => {
        acknowledged = Math.max(acknowledged, count);
        opened.end({ type: 'acknowledged', offsets: [offset], end });
      };
      // What has no answer is for the next process to look up.
      durable.then(note, () => undefined);
    }
  };
  while (!actor.isOver) {
    await actor.pause();
    const client = world.cluster.client(actor.name);
    let isTrimmed = false;
    const working = work(client.writer({ producer: actor.name })).catch((error: unknown) => {
      if (!(error instanceof LogLogError)) throw error;
      isTrimmed = error.code === 'OFFSET_TRIMMED';
      if (error.code === 'EPOCH_FENCED' && unansweredOpens > 0) unansweredOpens -= 1;
      else actor.surprise(error, ['OFFSET_TRIMMED', 'DEADLINE', 'CLOSED']);
    });
    await world.cluster.sleep(dice.scaled(5, 3000));
    await client.close({ timeoutMs: 0 }).catch(ignoreDeadline);
    await working;
    if (isTrimmed) return;
  }
}

async function newestEnd(actor: Actor, otherwise: number): Promise<number> {
  const reply = await actor.client.end({ timeoutMs: 5000 }).catch(ignoreDeadline);
  return reply?.dataEnd ?? otherwise;
}

function ignoreDeadline(error: unknown): undefined {
  if (error instanceof LogLogError && ['DEADLINE', 'CLOSED'].includes(error.code)) return undefined;
  throw error;
}
