/** Closes the instances of `open` on SIGTERM and SIGINT, without changing whether the process then exits. */
import { constants } from 'node:os';
import { systemClock } from '../common/system.js';
import { noteTermination } from '../common/termination.js';

export interface Stoppable {
  /** Live readers would keep the host's HTTP server open. */
  endLiveReaders(): void;
  /** Stops the workers, and gives their running handlers the default time of `worker.close`. */
  finishJobs(options: { readonly signal: AbortSignal }): Promise<unknown>;
  close(): Promise<void>;
}

const signals = ['SIGTERM', 'SIGINT'] as const;

/** A host with its own handler has this long after the last job to finish its requests. */
const hostGraceMs = 2000;

/** A disk that hangs must not keep the process. */
const exitMsMax = 4500;

/** A SIGINT so long after the first is a second Ctrl-C, and was not forwarded by a package manager. */
const repeatMsMin = 1000;

export class ShutdownSignals {
  readonly #running = new Set<Stoppable>();
  /** After a signal, `open` must not start a closed instance again. */
  isStopping = false;
  /** Set by a signal. Resolves when the running jobs have ended. */
  jobsFinished: Promise<unknown> | undefined;
  readonly #jobs = new AbortController();
  #signalledMs: number | undefined;

  /** Returns a function that undoes it. */
  add(instance: Stoppable): () => void {
    // First, so that a listener of the host that was added with `once` is still counted.
    if (this.#running.size === 0)
      for (const signal of signals) process.prependListener(signal, this.#onSignal);
    this.#running.add(instance);
    return () => {
      this.#running.delete(instance);
      if (this.#running.size === 0) this.#unlisten();
    };
  }

  readonly #onSignal = (signal: NodeJS.Signals): void => {
    // This may run again: package managers forward signals, and NestJS raises its signal anew when it is done.
    this.isStopping = true;
    noteTermination();
    const running = [...this.#running];
    for (const instance of running) instance.endLiveReaders();
    this.#signalledMs ??= systemClock.monotonicMs();
    if (signal === 'SIGINT' && systemClock.monotonicMs() - this.#signalledMs >= repeatMsMin)
      this.#jobs.abort();
    const finished = Promise.allSettled(
      running.map((each) => each.finishJobs({ signal: this.#jobs.signal })),
    );
    this.jobsFinished = finished;
    const close = (): Promise<unknown> => Promise.allSettled(running.map((each) => each.close()));
    if (process.listenerCount(signal) > 1 + passiveListeners()) {
      void finished.then(() => systemClock.after(hostGraceMs, () => void close()));
      return;
    }
    const exit = (): void => {
      this.#unlisten();
      process.kill(process.pid, signal);
      // The kernel ignores the default action in the first process of a container.
      systemClock.after(100, () => process.exit(128 + constants.signals[signal]));
    };
    void finished.then(() => {
      systemClock.after(exitMsMax, exit);
      // Process warnings, such as the last counts of suppressed failures, are printed on the next tick.
      return close().then(() => systemClock.soon(exit));
    });
  };

  #unlisten(): void {
    for (const signal of signals) process.off(signal, this.#onSignal);
  }
}

/** The package signal-exit, versions 3 and 4, listens too, but ends the process only if there is no other listener. */
function passiveListeners(): number {
  const emitters: unknown[] = [
    Reflect.get(process, '__signal_exit_emitter__'),
    Reflect.get(globalThis, Symbol.for('signal-exit emitter')),
  ];
  return emitters.reduce<number>((sum, each) => sum + Number(Object(each).count ?? 0), 0);
}
