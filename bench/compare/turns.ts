/**
 * One round of a row. Both checkouts stay up and take short turns, because the speed of a shared machine drifts
 * within seconds.
 */
import type { ChildProcess } from 'node:child_process';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { orDeadline } from '../../cli/shared/command-options.js';
import { warmUpSecondsFor } from '../driving.js';
import { inDirectory, rotated, sync } from '../run.js';
import { wrkLayers } from './layers.js';

const sampleFile = fileURLToPath(new URL('sample.js', import.meta.url));
const preparationSecondsMax = 300;

export interface Round {
  readonly row: string;
  /** Per checkout, in all of its turns. */
  readonly seconds: number;
  readonly directory: string;
  readonly signal: AbortSignal;
}

/** The mean figure of each checkout, or null if it does not support the row. */
export function measureInTurns(
  subjects: readonly { readonly path: string; readonly row: string }[],
  round: Round,
): Promise<(number | null)[]> {
  return inDirectory(round.directory, 'compare', async (directory) => {
    const samplers: Sampler[] = [];
    try {
      for (const { path, row } of subjects) {
        const sampler = new Sampler(
          path,
          { ...round, row },
          await mkdtemp(join(directory, 'side-')),
        );
        samplers.push(sampler);
        await sampler.started();
      }
      // wrk accepts only whole seconds.
      const turnSeconds = wrkLayers.includes(round.row) ? 1 : 0.5;
      // In turns, because V8 discards the optimized code of a process that idles for a few seconds.
      for (let turn = 0; turn * turnSeconds < warmUpSecondsFor(round.seconds); turn++)
        for (const sampler of samplers) await sampler.warmUp(turnSeconds);
      await sync();
      for (let turn = 0; turn * turnSeconds < round.seconds; turn++)
        for (const sampler of rotated(samplers, turn)) await sampler.takeTurn(turnSeconds);
      return samplers.map(({ mean }) => mean);
    } finally {
      await Promise.all(samplers.map((sampler) => sampler.stop()));
    }
  });
}

class Sampler {
  readonly #round: Round;
  readonly #child: ChildProcess;
  readonly #exited: Promise<unknown>;
  readonly #figures: number[] = [];
  #isSupported = false;

  constructor(checkout: string, round: Round, directory: string) {
    this.#round = round;
    this.#child = fork(sampleFile, [checkout, round.row, directory]);
    this.#exited = once(this.#child, 'exit');
  }

  get mean(): number | null {
    const sum = this.#figures.reduce((total, figure) => total + figure, 0);
    return this.#isSupported ? sum / this.#figures.length : null;
  }

  async started(): Promise<void> {
    this.#isSupported = (await this.#reply(0)) === true;
  }

  async warmUp(seconds: number): Promise<void> {
    if (this.#isSupported) await this.#run(seconds);
  }

  async takeTurn(seconds: number): Promise<void> {
    if (this.#isSupported) this.#figures.push(await this.#run(seconds));
  }

  async stop(): Promise<void> {
    if (this.#child.connected) this.#child.disconnect();
    await this.#exited;
  }

  async #run(seconds: number): Promise<number> {
    this.#child.send(seconds);
    return (await this.#reply(seconds)) as number;
  }

  async #reply(seconds: number): Promise<unknown> {
    const { row, signal } = this.#round;
    const failed = this.#exited.then(() => Promise.reject(new Error(`${row} has failed`)));
    const replied = Promise.race([once(this.#child, 'message', { signal }), failed]);
    const [reply] = await orDeadline(1000 * (seconds + preparationSecondsMax), row, replied);
    return reply;
  }
}
