/** Detects when neither the application nor one of its calls keeps the process alive; see keep-alive.ts. */
import { setReleased } from '../common/keep-alive.js';
import { systemClock } from '../common/system.js';

export class IdleProcess {
  /** Set while the process is released. */
  #steps: Iterator<void, void> | undefined;

  /** Advances `steps` whenever the event loop has run empty. After the last step, LogLog keeps the process alive again. */
  release(steps: Iterator<void, void>): void {
    if (this.#steps !== undefined) return;
    this.#steps = steps;
    process.on('beforeExit', this.#onIdle);
    setReleased(true);
  }

  /** Undoes `release`. */
  retain(): void {
    process.off('beforeExit', this.#onIdle);
    this.#steps = undefined;
    setReleased(false);
  }

  readonly #onIdle = (): void => {
    if (this.#steps?.next().done === true) this.retain();
    // Node.js emits the event again only if the event loop has had work since.
    else systemClock.soon(() => {});
  };
}
