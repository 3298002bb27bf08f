/** Executes membership changes that operators request, on the leader. */
import type { Clock } from '../../common/clock.js';
import { LogLogError } from '../../proto/errors.js';
import type { LiveRecord } from '../log/catalogue.js';
import { heldBy, namedLogsIn } from '../log/catalogue.js';
import { isDialable } from '../peers/peer-messages.js';
import type { ChangeState, MemberChange, NodeId } from '../raft/types.js';
import type { LogSettings } from '../settings/log-settings.js';
import type { DiskQuota } from './space/disk-quota.js';
import type { Members } from './members.js';
import type { RaftDriver } from './raft-driver.js';
import type { Store } from './store.js';

/** How often a change in progress is polled. */
const pollMs = 50;

/** How long a node may take to answer the leader, and to receive the rest of the log. */
const readyMsMax = 5000;

/** Limits the length of an error message. The repeated change names the remaining logs. */
const advisedMovesMax = 8;

export interface MemberHandlers {
  /** Dials the current members. */
  readonly dial: () => void;
  /** Why a learner must not be promoted yet. */
  readonly obstacleToVoting: (id: NodeId) => string | undefined;
  /** How far the reserved log is from having these voters. `done` if there is no such log. */
  readonly machineLogState: (voters: readonly NodeId[]) => ChangeState;
}

export class MemberRequests {
  readonly #driver: RaftDriver;
  readonly #members: Members;
  readonly #store: Store;
  readonly #quota: DiskQuota;
  readonly #clock: Clock;
  readonly #settings: LogSettings;
  readonly #handlers: MemberHandlers;
  /** The change of voters that the reserved log is making first. */
  #wanted: { readonly change: MemberChange; readonly voters: readonly NodeId[] } | undefined;

  constructor(
    driver: RaftDriver,
    members: Members,
    store: Store,
    quota: DiskQuota,
    clock: Clock,
    handlers: MemberHandlers,
    settings: LogSettings,
  ) {
    this.#driver = driver;
    this.#members = members;
    this.#store = store;
    this.#quota = quota;
    this.#clock = clock;
    this.#handlers = handlers;
    this.#settings = settings;
  }

  /** The voters that a request is about to set. */
  get wantedVoters(): readonly NodeId[] | undefined {
    return this.#wanted?.voters;
  }

  /**
   * Resolves when the change is complete. The change continues if the caller stops waiting, even under
   * another leader, where a repeated request waits for it. Rejects with CHANGE_REJECTED.
   */
  async change(change: MemberChange, signal: AbortSignal): Promise<void> {
    try {
      await this.#change(change, signal);
    } finally {
      if (this.#wanted?.change === change) this.#wanted = undefined;
    }
  }

  async #change(change: MemberChange, signal: AbortSignal): Promise<void> {
    const readyEndMs = this.#clock.monotonicMs() + readyMsMax;
    if (change.type === 'add') {
      if (!isDialable(change.address)) {
        const reason = `the address of ${change.id} must be host:port, got ${JSON.stringify(change.address)}`;
        throw new LogLogError('CHANGE_REJECTED', reason);
      }
      if (change.id !== this.#settings.id) await this.#correctOwnAddress(signal);
      this.#members.expect(change);
      this.#handlers.dial();
    }
    while (!signal.aborted) {
      const term = this.#driver.leadingTerm;
      if (term === null) throw this.#members.notLeader();
      const state =
        this.#checkDrained(change) ??
        this.#checkVoters(change) ??
        (await this.#changeMachineLog(change)) ??
        (await this.#driver.changeMembers(change));
      if (state.type === 'done') {
        // Without a message to the others, a leader may not know yet that there is a later one, which
        // has changed the members since.
        await this.#driver.readIndex();
        if (this.#driver.leadingTerm === term) return;
        continue;
      }
      const isLate = this.#clock.monotonicMs() >= readyEndMs;
      if (state.type === 'rejected' || (state.type === 'unready' && isLate)) {
        throw new LogLogError('CHANGE_REJECTED', state.reason);
      }
      await new Promise<void>((resolve) => this.#clock.after(pollMs, resolve));
    }
    throw new LogLogError('CANCELLED', 'the wait for the change was cancelled');
  }

  /**
   * The reserved log changes its voters first, because a node that has left the default log takes part in no further change. If
   * the request ends in between, the reserved log goes back. Returns undefined once the default log can follow.
   */
  async #changeMachineLog(change: MemberChange): Promise<ChangeState | undefined> {
    const voters = votersAfter(change, this.#driver.membership.voters);
    if (voters === undefined || this.#handlers.machineLogState(voters).type === 'done')
      return undefined;
    if (this.#wanted?.change !== change) {
      if (this.#wanted !== undefined)
        return { type: 'unready', reason: 'another membership change is in progress' };
      const trial = await this.#driver.changeMembers({ type: 'voters', voters, isTrial: true });
      if (trial.type !== 'possible' && trial.type !== 'done') return trial;
      this.#wanted ??= { change, voters };
    }
    const state = this.#handlers.machineLogState(voters);
    return state.type === 'done' ? undefined : state;
  }

  /** A restored or recovered node may run on another host, while its log lists the address of the lost one. */
  async #correctOwnAddress(signal: AbortSignal): Promise<void> {
    const { id, name, peers } = this.#settings;
    // Named logs take their addresses from the default log.
    if (name !== undefined) return;
    const address = peers.get(id) ?? '';
    const [only, ...others] = this.#driver.membership.members;
    if (only?.id !== id || others.length > 0 || !isDialable(address)) return;
    if (only.address !== '' && only.address !== address)
      await this.change({ type: 'add', id, address }, signal);
  }

  #checkVoters(change: MemberChange): ChangeState | undefined {
    if (change.type !== 'voters' && change.type !== 'replace') return undefined;
    const wanted = change.type === 'voters' ? change.voters : [change.by];
    const learners = wanted.filter((id) => !this.#driver.membership.voters.includes(id));
    const reason =
      this.#quota.checkVoters(wanted) ??
      learners.map(this.#handlers.obstacleToVoting).find(Boolean);
    return reason === undefined ? undefined : { type: 'unready', reason };
  }

  /** Rejects a change that would remove a node with replicas of named logs. */
  #checkDrained(change: MemberChange): ChangeState | undefined {
    if (change.type === 'add' || change.type === 'finalize') return undefined;
    const { voters } = this.#driver.membership;
    const leaving =
      change.type === 'voters' ? voters.filter((id) => !change.voters.includes(id)) : [change.id];
    // Draining one node at a time could move replicas back and forth between them.
    const drained = leaving.filter((id) => this.#members.ids.includes(id));
    const catalogue = namedLogsIn(this.#store.tip.catalogue);
    const holder = drained.find((id) => heldBy(catalogue, id).length > 0);
    if (holder === undefined) return undefined;
    const staying = this.#members.ids.filter((id) => !drained.includes(id));
    const logs = [...new Set(drained.flatMap((id) => heldBy(catalogue, id)))];
    const names = heldBy(catalogue, holder).map(({ name }) => name);
    const advice = drainAdvice(change, logs, drained, staying);
    const reason = `${holder} still holds replicas of ${names.join(', ')}; ${advice}`;
    return { type: 'rejected', reason };
  }
}

/** Undefined for a change that concerns no voters, or that the core rejects. */
function votersAfter(change: MemberChange, voters: readonly NodeId[]): NodeId[] | undefined {
  if (change.type === 'voters') return [...new Set(change.voters)].toSorted();
  if (change.type !== 'replace' || voters.includes(change.id) === voters.includes(change.by))
    return undefined;
  return voters.map((id) => (id === change.id ? change.by : id)).toSorted();
}

/** A drain keeps the number of replicas, so it fails if too few nodes stay. */
function drainAdvice(
  change: MemberChange,
  logs: readonly LiveRecord[],
  drained: readonly NodeId[],
  staying: readonly NodeId[],
): string {
  const drain = `run 'loglog logs drain ${drained.join()}'`;
  const oversized = logs.filter(({ target }) => target.length > staying.length);
  if (oversized.length === 0) return `${drain} first`;
  if (change.type !== 'voters' || change.voters.length % 2 === 0)
    return `add another node and ${drain} first; to shrink the cluster instead, pass an odd number of nodes to 'loglog members voters'`;
  const moves = oversized
    .slice(0, advisedMovesMax)
    .map(({ name }) => `'loglog logs move ${name} ${change.voters.join()}'`);
  return `run ${moves.join(' and ')}, which keeps fewer replicas, and repeat this change`;
}
