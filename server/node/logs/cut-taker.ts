/**
 * Takes a cut: the ends that all logs had at one moment. It uses no clock to decide anything.
 *
 * 1. Every leader reports the end of what clients may have seen of its log.
 * 2. Once all have, every leader confirms that its end has not moved.
 *
 * Between the two rounds, all those ends held at once. A write before an end had begun by then, and a write after one had
 * neither been acknowledged nor read, so the first cannot depend on the second.
 *
 * Under load an end always moves, so leaders hold their commits between the rounds (replica/write/commit-hold.ts). A probe
 * comes first, so that no log is held while another one has no leader.
 */
import type { Clock, RandomSource } from '../../../common/clock.js';
import { LogLogError } from '../../../proto/errors.js';
import type { Cut, CutEnd } from '../../../proto/logs.js';
import { drawNumber } from '../../identity/directory.js';
import type { Catalogue } from '../../log/catalogue.js';
import { logsInCatalogue } from '../../log/catalogue.js';
import type { CutMessage, CutRequest, KeyedEnd } from '../../peers/peer-messages.js';
import type { NodeId } from '../../raft/types.js';
import type { Replica } from '../../replica/replica.js';
import { confirmMsMax } from '../../replica/write/commit-hold.js';
import type { CatalogueReader } from './catalogue-reader.js';
import { answerCut, defaultLogKey } from './cut-participant.js';

const attemptsMax = 6;

/** The pause after the first attempt. It doubles, which outlasts the pause that a leader keeps between holds. */
const retryMsMin = 20;

/** How long a round waits for a node that has nothing to wait for itself. */
const replyMsMax = 1000;

/** A hold is requested for this long plus some round trips. It lasts that long only if its release is lost or late. */
const holdMsMin = 40;
const holdRoundTrips = 4;

export interface CutTakerParts {
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly defaultLog: Replica;
  readonly catalogue: CatalogueReader;
  /** The replicas that this node serves, by key. */
  readonly replicas: () => ReadonlyMap<string, Replica>;
}

export interface TakenCut {
  readonly cut: Cut;
  /** The same ends, as the nodes refer to them. */
  readonly ends: readonly KeyedEnd[];
}

export class CutTaker {
  readonly #parts: CutTakerParts;
  /** Receives the replies to each request in flight. */
  readonly #rounds = new Map<number, (ends: readonly KeyedEnd[]) => void>();
  #running: Promise<unknown> = Promise.resolve();
  #next: Promise<TakenCut> | undefined;

  constructor(parts: CutTakerParts) {
    this.#parts = parts;
  }

  /** The keys of all logs, as far as this node knows them. */
  get keys(): string[] {
    return keysOf(this.#parts.catalogue.local);
  }

  /** Throws UNAVAILABLE. Calls that wait for the cut in progress share the next one, so that none ends the hold of another. */
  take(): Promise<TakenCut> {
    return (this.#next ??= this.#running.then(() => {
      const taking = this.#retryTaking();
      this.#next = undefined;
      this.#running = taking.catch(() => undefined);
      return taking;
    }));
  }

  /** Asks every reachable node. Resolves when each of `keys` has an answer, all nodes have replied, or the time is over. */
  ask(request: CutRequest, keys: readonly string[], timeoutMs = replyMsMax): Promise<KeyedEnd[]> {
    const { clock, defaultLog, replicas } = this.#parts;
    const { links, capacity } = defaultLog.control;
    const peers = [...capacity.reports.keys()];
    // A late reply to an earlier process of this node must not count.
    const id = drawNumber(this.#parts.random);
    const answers = new Map<string, KeyedEnd>();
    let awaited = peers.length + 1;
    return new Promise((resolve) => {
      const finish = (): void => {
        timer.cancel();
        this.#rounds.delete(id);
        resolve([...answers.values()]);
      };
      const timer = clock.after(timeoutMs, finish);
      this.#rounds.set(id, (ends) => {
        for (const end of ends)
          if (end.term >= (answers.get(end.key)?.term ?? 0)) answers.set(end.key, end);
        awaited -= 1;
        if (awaited === 0 || keys.every((key) => answers.has(key))) finish();
      });
      for (const peer of peers) links.send(peer, { type: 'cutRequest', term: 0, id, ...request });
      void answerCut(replicas(), request).then((ends) => this.#rounds.get(id)?.(ends));
    });
  }

  received(from: NodeId, message: CutMessage): void {
    const { id } = message;
    if (message.type === 'cutReply') return this.#rounds.get(id)?.(message.ends);
    void answerCut(this.#parts.replicas(), message).then((ends) =>
      this.#parts.defaultLog.control.links.send(from, { type: 'cutReply', term: 0, id, ends }),
    );
  }

  async #retryTaking(): Promise<TakenCut> {
    for (let attempt = 1; ; attempt += 1) {
      const result = await this.#attempt();
      if (typeof result !== 'string') return result;
      if (attempt === attemptsMax) throw new LogLogError('UNAVAILABLE', result);
      const delayMs = retryMsMin * 2 ** (attempt - 1);
      await new Promise<void>((resolve) => this.#parts.clock.after(delayMs, resolve));
    }
  }

  /** Returns the reason if it fails. */
  async #attempt(): Promise<TakenCut | string> {
    const { clock, catalogue } = this.#parts;
    const { keys } = this;
    const startMs = clock.monotonicMs();
    const probed = await this.ask({ step: 'probe', ends: [] }, keys);
    const leaderless = namesMissingFrom(probed, catalogue.local);
    if (leaderless !== '') return `these logs have no reachable leader: ${leaderless}`;
    const holdMs = holdMsMin + Math.ceil(holdRoundTrips * (clock.monotonicMs() - startMs));
    const held = await this.ask({ step: 'hold', ends: [], holdMs }, keys, holdMs);
    const ends = await this.ask({ step: 'confirm', ends: held }, keys, confirmMsMax);
    const unconfirmed = namesMissingFrom(ends, catalogue.local);
    if (unconfirmed !== '')
      return `the leaders of these logs did not confirm in time: ${unconfirmed}`;
    return this.#describe(ends, await catalogue.current()) ?? 'the list of logs has changed';
  }

  /** Undefined unless `catalogue` is the one at the end of the default log, and each of its logs has an end. */
  #describe(confirmed: readonly KeyedEnd[], catalogue: Catalogue): TakenCut | undefined {
    const root = confirmed.find(({ key }) => key === defaultLogKey);
    if (root === undefined || catalogue.some(({ revision }) => revision >= root.end))
      return undefined;
    const { clusterId, lineage } = this.#parts.defaultLog.identity;
    const logs: CutEnd[] = [{ clusterId, lineage, end: root.end }];
    const ends = [root];
    for (const { name, key, identity } of logsInCatalogue(catalogue)) {
      const found = confirmed.find((each) => each.key === key);
      if (found === undefined || identity === null) return undefined;
      logs.push({ name, clusterId: identity.clusterId, lineage: identity.lineage, end: found.end });
      ends.push(found);
    }
    return { cut: { logs }, ends };
  }
}

function keysOf(catalogue: Catalogue): string[] {
  return [defaultLogKey, ...logsInCatalogue(catalogue).map(({ key }) => key)];
}

function namesMissingFrom(ends: readonly KeyedEnd[], catalogue: Catalogue): string {
  return [{ key: defaultLogKey, name: '_default' }, ...logsInCatalogue(catalogue)]
    .filter(({ key }) => !ends.some((end) => end.key === key))
    .map(({ name }) => name)
    .join(', ');
}
