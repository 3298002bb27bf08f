/**
 * `streams.update`. The consecutive updates of one stream in one process share a turn, and so compete only with other
 * processes. Those that are waiting form a round: one load, their functions in the order of the calls, and one conditional
 * command, in which each has an append of its own. If another process has written meanwhile, the round is repeated after a
 * random pause.
 */
import { types } from 'node:util';
import type { CallOptions } from '../../common/call-scope.js';
import { Backoff, Scope, sleep, untilAborted } from '../../common/call-scope.js';
import { inCallerContext } from '../../common/caller-context.js';
import { keepingAlive } from '../../common/keep-alive.js';
import { checkOptions, optionTypes, shown } from '../../common/option-types.js';
import { contentionMsMax, contentionPauseMsMax } from '../../host/contention.js';
import { LogLogError, withOutcome } from '../../proto/errors.js';
import type { StreamTurn } from '../service/stream-order.js';
import type { StreamService } from '../service/stream-service.js';
import { hasCode, Rejected, tailOffset, unlessRemoved } from '../state/rejected.js';
import type { AppendCommand } from '../state/stream-command.js';
import { appendBytesMax, atomicAppendsMax } from '../state/stream-limits.js';
import type { History, Loaded } from './aggregates.js';
import { historyOf, parsed } from './aggregates.js';
import { bodyOf, checkedPath, invalid } from './call-arguments.js';
import { callError } from './call-errors.js';

/** A round runs in one turn of the event loop, so it ends when its functions have been given this much JSON. */
export const roundBytesMax = 2 * 2 ** 20;

const contentType = 'application/json';

type Decide<Message> = (messages: Message[]) => readonly Message[];

interface Update {
  readonly decide: Decide<unknown>;
  readonly scope: Scope;
  readonly entered: StreamTurn;
  readonly resolve: (history: History) => void;
  readonly reject: (error: unknown) => void;
  isAppending: boolean;
  /** Set if a round with it was rejected, which may have been the fault of another update. */
  isAlone: boolean;
  /** Set when it first loses a round, and cleared when this process wins one. */
  lostAtMs: number | undefined;
}

/** An update without a body appends nothing. */
interface Decision {
  readonly update: Update;
  readonly body?: Buffer | undefined;
  readonly failure?: { readonly error: unknown };
}

const queues = new WeakMap<StreamTurn['turn'], UpdateQueue>();

export async function update<Message>(
  service: StreamService,
  name: string,
  decide: Decide<Message>,
  options: Pick<CallOptions, 'signal'>,
): Promise<Loaded<Message>> {
  if (typeof decide !== 'function')
    throw invalid('the second argument of update must be a function that returns the new messages');
  checkOptions('update', options, { signal: optionTypes.signal });
  const path = checkedPath(name);
  const scope = new Scope(service.clock, 'update', options);
  const entered = service.order.enter(path, 'update');
  const queue = queues.get(entered.turn) ?? new UpdateQueue(service, path, entered.turn);
  queues.set(entered.turn, queue);
  let waiting: Update | undefined;
  const updated = keepingAlive(
    new Promise<History>((resolve, reject) => {
      const state = { isAppending: false, isAlone: false, lostAtMs: undefined };
      const own = inCallerContext(decide as Decide<unknown>);
      waiting = { decide: own, scope, entered, resolve, reject, ...state };
      queue.add(waiting);
    }),
  );
  try {
    // `decide` may have changed the messages that it was given, so they are parsed again.
    return parsed(await (options.signal ? untilAborted(updated, scope.signal) : updated));
  } catch (error) {
    const { reason } = scope;
    throw reason !== undefined && error === reason && waiting?.isAppending === true
      ? withOutcome(reason, 'unknown')
      : error;
  } finally {
    scope.end();
  }
}

/** The updates of one turn. */
class UpdateQueue {
  readonly #service: StreamService;
  readonly #name: string;
  readonly #turn: StreamTurn['turn'];
  /** In the order of the calls, including the current round. */
  readonly #waiting = new Set<Update>();
  #isRunning = false;

  constructor(service: StreamService, name: string, turn: StreamTurn['turn']) {
    this.#service = service;
    this.#name = name;
    this.#turn = turn;
  }

  add(update: Update): void {
    this.#waiting.add(update);
    if (!this.#isRunning) void this.#runAll();
  }

  async #runAll(): Promise<void> {
    this.#isRunning = true;
    const { clock, random, closing } = this.#service;
    const backoff = new Backoff(random, contentionPauseMsMax);
    while (this.#waiting.size > 0) {
      let loading: Update[] | undefined;
      try {
        await this.#turn.wait();
        // A later update must not rely on this load.
        loading = this.#candidates();
        if (await this.#runRound(loading)) backoff.reset();
        else await sleep(clock, backoff.next(), closing);
      } catch (error) {
        this.#fail(loading ?? [...this.#waiting], error);
      }
    }
    this.#isRunning = false;
  }

  #candidates(): Update[] {
    const candidates: Update[] = [];
    for (const each of this.#waiting)
      if (candidates.push(each) === atomicAppendsMax || each.isAlone) break;
    return candidates;
  }

  /** Returns false if another process has written first. */
  async #runRound(candidates: readonly Update[]): Promise<boolean> {
    const service = this.#service;
    const path = await service.resolve(this.#name);
    const history = await historyOf(service, path);
    const decisions = decisionsOf(candidates, history);
    const writers = decisions.flatMap(({ update, body }) => (body === undefined ? [] : update));
    let offsets: readonly string[] | undefined;
    for (const each of writers) each.isAppending = true;
    try {
      const bodies = decisions.flatMap(({ body }) => body ?? []);
      offsets = await appendAt(service, path, history.nextOffset, bodies);
    } catch (error) {
      if (decisions.length === 1 || !(error instanceof Rejected)) this.#fail(writers, error);
      else for (const { update } of decisions) [update.isAlone, update.isAppending] = [true, false];
      return true;
    }
    if (offsets === undefined) this.#lose(path, candidates);
    else this.#settle(decisions, history, [...offsets]);
    return offsets !== undefined;
  }

  #settle(decisions: readonly Decision[], loaded: History, offsets: string[]): void {
    let history = loaded;
    for (const { update, body, failure } of decisions) {
      if (body !== undefined)
        history = { pages: [...history.pages, body], nextOffset: offsets.shift() ?? null };
      if (failure === undefined) update.resolve(history);
      else update.reject(callError(failure.error, this.#name));
      this.#waiting.delete(update);
      this.#service.order.leave(update.entered);
    }
    for (const update of this.#waiting) update.lostAtMs = undefined;
  }

  #lose(path: string, candidates: readonly Update[]): void {
    const nowMs = this.#service.awake.nowMs();
    for (const each of candidates) each.isAppending = false;
    const late = candidates.filter((each) => nowMs - (each.lostAtMs ??= nowMs) >= contentionMsMax);
    if (late.length === 0) return;
    const message = `${path}: update changed nothing, because other processes kept writing the stream for ${contentionMsMax / 1000} s; spread the writes over several streams, or hold a lock around them`;
    this.#fail(late, new LogLogError('CONDITION_FAILED', message));
  }

  /** An outage also fails the other updates, which have waited for it too. */
  #fail(updates: readonly Update[], cause: unknown): void {
    const error = callError(cause, this.#name);
    let outage: LogLogError | undefined;
    for (const update of updates) {
      if (!this.#waiting.delete(update)) continue;
      update.reject(error);
      outage = this.#service.order.leave(update.entered, error) ?? outage;
    }
    if (outage !== undefined) this.#fail([...this.#waiting], withOutcome(outage, 'none'));
  }
}

/** Runs the functions of as many updates as fit into a round. Each gets messages of its own. */
function decisionsOf(updates: readonly Update[], history: History): Decision[] {
  const decisions: Decision[] = [];
  const pages = [...history.pages];
  const loadedBytes = pages.reduce((sum, { length }) => sum + length, 0);
  let [addedBytes, givenBytes] = [0, 0];
  for (const update of updates) {
    const decision = decisionOf(update, pages);
    const { body } = decision;
    addedBytes += body?.length ?? 0;
    if (decisions.length > 0 && addedBytes > appendBytesMax) break;
    decisions.push(decision);
    if (body !== undefined) pages.push(body);
    givenBytes += loadedBytes + addedBytes;
    // A size limit may drop the first messages with any append, after which the next update must fail.
    if (givenBytes >= roundBytesMax || (body !== undefined && history.hasSizeLimit === true)) break;
  }
  return decisions;
}

function decisionOf(update: Update, pages: readonly Buffer[]): Decision {
  try {
    if (update.scope.reason !== undefined) throw update.scope.reason;
    return {
      update,
      body: newMessages(update.decide, parsed({ pages, nextOffset: null }).messages),
    };
  } catch (error) {
    return { update, failure: { error } };
  }
}

/** The new messages as a JSON array, or undefined if there are none. */
function newMessages<Message>(decide: Decide<Message>, messages: Message[]): Buffer | undefined {
  const given = [...messages];
  const added: unknown = decide(messages);
  if (types.isPromise(added)) {
    added.catch(() => undefined);
    throw badDecision('must not be async, because it may run again; await what it needs first');
  }
  if (!Array.isArray(added))
    throw badDecision(`returned ${shown(added)}; return an array of new messages, or [] for none`);
  if (added.length === 0) return undefined;
  // The function of `keys.update` returns the whole value, which here would store every message twice.
  const isExtension =
    added.length > given.length &&
    given.every((each, index) => optionTypes.object.accepts(each) && each === added[index]);
  if (given.length > 0 && (added === messages || isExtension))
    throw badDecision('returned the messages that it was given; return only the new ones');
  return bodyOf(added);
}

function badDecision(problem: string): LogLogError {
  return invalid(`the function of streams.update ${problem}`);
}

/** Resolves with the offset after each body, or with undefined if the stream has changed since it ended at `expect`. */
async function appendAt(
  service: StreamService,
  path: string,
  expect: string | null,
  bodies: readonly Buffer[],
): Promise<readonly string[] | undefined> {
  const [first] = bodies;
  if (first === undefined) return [];
  await service.checkWritable(path, expect === null);
  try {
    if (bodies.length === 1) {
      const condition = expect === null ? ({ isFirst: true } as const) : { ifMatch: expect };
      const command: AppendCommand = {
        op: 'append',
        path,
        closes: false,
        contentType,
        ...condition,
      };
      return [tailOffset(await service.append(command, first))];
    }
    const items = bodies.map(({ length }, index) => ({
      path,
      length,
      contentType,
      expect: index === 0 ? expect : undefined,
    }));
    const bytes = Buffer.concat(bodies);
    return (await service.perform('appendAll', { path, items, bytes })).offsets ?? [];
  } catch (error) {
    return hasCode(error, 'CONDITION_FAILED') ? undefined : unlessRemoved(error);
  }
}
