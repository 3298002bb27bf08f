/** What the work queues of `npm run bench -- groups` have in common. */

export const concurrency = 256;

/** 100 bytes of JSON. */
export const job = { text: 'x'.repeat(89) };

export interface Queue {
  /** Adds jobs while no worker runs. */
  fill(count: number): Promise<void>;
  /** Starts one worker with an empty handler, and resolves when the server has recorded every acknowledgement. */
  drain(count: number): Promise<void>;
}

export interface QueueSystem {
  readonly title: string;
  /** A slow system drains a tenth of the backlog. */
  readonly isSlow?: boolean;
  /** False if its server is not installed. */
  isInstalled(): Promise<boolean>;
  /** What it starts is stopped with `scope`. */
  start(
    directory: string,
    scope: { defer(stop: () => Promise<unknown> | void): void },
  ): Promise<Queue>;
}

/** Counts calls, and resolves after the last one. */
export function countdown(count: number): {
  readonly done: Promise<void>;
  readonly tick: () => void;
} {
  let left = count;
  let finish = (): void => {};
  const done = new Promise<void>((resolve) => (finish = resolve));
  return { done, tick: () => void ((left -= 1) === 0 && finish()) };
}
