/** Lets a command finish its work in progress after SIGINT or SIGTERM, and then end by that signal. */
import { constants } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { LogLogError } from '../../proto/errors.js';
import { reportError, warn } from './output.js';

const signals = ['SIGINT', 'SIGTERM'] as const;

/** A signal so soon after the first is a copy of it: npx forwards the Ctrl-C that the terminal has also sent. */
const repeatMsMin = 100;

/** The kernel ignores the default action of a signal in the first process of a container. */
const raiseMsMax = 100;

export class Interruption {
  /** Called at the first signal, and with `isFinal` just before a second one ends the process. */
  onSignal: ((isFinal: boolean) => void) | undefined;
  readonly #controller = new AbortController();
  readonly #consequence: string;
  #first: { readonly name: NodeJS.Signals; readonly atMs: number } | undefined;

  /** `consequence` is what a second signal warns of. */
  constructor(consequence: string) {
    this.#consequence = consequence;
  }

  /** Returns a signal that the first SIGINT or SIGTERM from now on aborts. Until this call, they end the process at once. */
  listen(): AbortSignal {
    for (const name of signals) process.on(name, this.#onSignal);
    return this.#controller.signal;
  }

  /** Settles like `work`, unless a signal has arrived: the process then ends once `work` has settled. */
  async around(work: Promise<void>, { json }: { readonly json?: true }): Promise<void> {
    try {
      await work;
    } catch (error) {
      if (this.#first === undefined) throw error;
      if (error !== this.#controller.signal.reason) reportError(error, json === true);
    }
    if (this.#first !== undefined) await this.#raise(this.#first.name);
  }

  readonly #onSignal = (name: NodeJS.Signals): void => {
    if (this.#first === undefined) this.onSignal?.(false);
    this.#first ??= { name, atMs: performance.now() };
    if (performance.now() - this.#first.atMs < repeatMsMin)
      return this.#controller.abort(new LogLogError('CANCELLED', `interrupted by ${name}`));
    warn(`ending at once; ${this.#consequence}`);
    this.onSignal?.(true);
    void this.#raise(name);
  };

  async #raise(name: NodeJS.Signals): Promise<never> {
    for (const each of signals) process.off(each, this.#onSignal);
    process.kill(process.pid, name);
    await sleep(raiseMsMax);
    process.exit(128 + constants.signals[name]);
  }
}
