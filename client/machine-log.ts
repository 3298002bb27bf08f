/** Finds the log in which the state machines of a client run: the reserved log, or the client's own named log. */
import { explained, reasonOf, sleep } from '../common/call-scope.js';
import { LogLogError } from '../proto/errors.js';
import type { LogInfo } from '../proto/logs.js';
import { machineLogName, noMachinesReason } from '../proto/machine-log.js';
import { ask } from './calls.js';
import { changeLog, replicaProblems } from './catalogue.js';
import type { ClusterView } from './cluster/cluster-view.js';
import { readCursorsReply } from './read/cursor.js';
import { attemptMs } from './timing.js';

/** A creation takes a few syncs, and a migration any time, so the pause between two requests doubles. */
const pollMsMin = 2;
const pollMsMax = 100;

export class ReservedLog {
  /** Set once the log is known to be served. It exists from then on, so calls no longer need the default log. */
  info: LogInfo | undefined;
  readonly #root: ClusterView;
  /** After the log was found to be missing, only a current catalogue can say more. */
  #wasMissing = false;

  constructor(root: ClusterView) {
    this.#root = root;
  }

  /** Notes what any node has listed. */
  note(info: LogInfo | undefined): void {
    if (info?.id !== undefined) this.info = info;
  }

  /**
   * Resolves with false if the cluster has never had a machine. Waits for a migration, and for a creation unless that has a problem
   * such as a full disk: reads must continue then.
   */
  async find(signal: AbortSignal): Promise<boolean> {
    const info = await this.#lookUp(signal);
    if (info !== undefined) await this.#untilServed(info, signal, true);
    return this.info !== undefined;
  }

  async create(signal: AbortSignal): Promise<void> {
    const creation = { type: 'create', name: machineLogName } as const;
    const info = (await this.#lookUp(signal)) ?? (await changeLog(this.#root, creation, signal));
    await this.#untilServed(info, signal, false);
  }

  async #lookUp(signal: AbortSignal): Promise<LogInfo | undefined> {
    if (this.info === undefined && !this.#wasMissing) this.note(await this.#list(false, signal));
    if (this.info !== undefined) return this.info;
    const info = await this.#list(true, signal);
    this.#wasMissing = true;
    return info;
  }

  async #untilServed(first: LogInfo, signal: AbortSignal, mayBeEmpty: boolean): Promise<void> {
    let info = first;
    try {
      for (const pause = pauses(this.#root, signal); info.id === undefined;) {
        if (mayBeEmpty && (await this.#isEmptyAndDelayed(info, signal))) return;
        await pause();
        info = (await this.#list(true, signal)) ?? info;
      }
      this.info = info;
    } catch (error) {
      const reasons = [`log ${machineLogName} is not ready yet`, ...replicaProblems(info)];
      const cause = new LogLogError('UNAVAILABLE', reasons.join('; '));
      throw signal.aborted ? explained(reasonOf(signal), cause) : error;
    }
  }

  /** A log that is being created has only what it receives from the default log. */
  async #isEmptyAndDelayed({ replicas }: LogInfo, signal: AbortSignal): Promise<boolean> {
    if (replicas.every(({ problem }) => problem === undefined)) return false;
    const { content, hasMoved = false } = await readCursorsReply(this.#root, signal);
    return content === 'entries' && !hasMoved;
  }

  async #list(linearizable: boolean, signal: AbortSignal): Promise<LogInfo | undefined> {
    const root = this.#root;
    const { machines } = await ask(root, signal, {
      what: 'finding the state machines',
      route: { type: 'any' },
      attemptTimeoutMs: attemptMs,
      ask: (service, attempt) => service.listLogs({ linearizable, ...root.identity() }, attempt),
    });
    return machines;
  }
}

/**
 * Throws INVALID_ARGUMENT if the named log holds entries. A machine must not even read such a log: its store would pass the offset at
 * which its new log continues.
 */
export async function checkTakesMachines(
  log: ClusterView,
  name: string,
  signal: AbortSignal,
): Promise<void> {
  for (const pause = pauses(log, signal); ; await pause()) {
    const { content, hasMoved = false } = await readCursorsReply(log, signal);
    if (content === 'entries')
      throw new LogLogError('INVALID_ARGUMENT', noMachinesReason(name, hasMoved));
    if (content !== 'mixed') return;
  }
}

function pauses({ environment }: ClusterView, signal: AbortSignal): () => Promise<void> {
  let delayMs = pollMsMin / 2;
  return () => sleep(environment.clock, (delayMs = Math.min(2 * delayMs, pollMsMax)), signal);
}
