/**
 * Resuming at a position either delivers everything after it, or fails. Every kind of position and condition is crossed with
 * every way back, with equal and varied sizes, on one node and three. With equal sizes, the new history reuses every offset.
 */
import { isDeepStrictEqual } from 'node:util';
import t from 'tap';
import type { Client } from '../../../client/client.js';
import { asLogLogError } from '../../../proto/errors.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { firstSeed } from '../../support/seeds.js';
import type { Kind } from './kind.js';
import { kindsOfLog } from './kinds-of-log.js';
import type { WayBack } from './ways-back.js';
import { waysBack } from './ways-back.js';

const kinds: readonly Kind[] = [...kindsOfLog];

interface Case {
  readonly kind: Kind;
  readonly way: WayBack;
  readonly sizes: 'equal' | 'varied';
  readonly size: number;
}

/** The texts that were delivered, or the code of the error. */
type Result = readonly string[] | string;

function textsOf({ sizes }: Case, phase: 'kept' | 'lost' | 'anew', count: number): string[] {
  const step = sizes === 'equal' ? 0 : { kept: 3, lost: 7, anew: 12 }[phase];
  return Array.from({ length: count }, (_, i) => `${phase}${i}${'.'.repeat(step * (i + 1))}`);
}

class Trial {
  readonly violations: string[] = [];
  readonly #case: Case;
  #cluster: SimulatedCluster;
  #client: Client;

  constructor(given: Case, cluster: SimulatedCluster) {
    this.#case = given;
    this.#cluster = cluster;
    this.#client = cluster.client('first');
  }

  async run(): Promise<void> {
    const { kind, way, size } = this.#case;
    const [keptTexts, newTexts] = [textsOf(this.#case, 'kept', 2), textsOf(this.#case, 'anew', 6)];
    const kept = await this.#write(keptTexts);
    await this.#closeClient();
    await this.#cluster.settled();
    const goBack = await way.prepare(this.#cluster, { seed: firstSeed, size });
    this.#client = this.#cluster.client('second');
    const lost = await this.#write(textsOf(this.#case, 'lost', 4));
    await this.#closeClient();
    this.#cluster = await goBack();
    this.#client = this.#cluster.client('third');
    const gone = way.keepsCluster ? lost : [...kept, ...lost];
    // The new history is first shorter than the lost one, then as long, and then longer.
    let texts = way.keepsCluster ? keptTexts : [];
    for (const written of [[], newTexts.slice(0, 4), newTexts.slice(4)]) {
      if (written.length > 0) await this.#write(written);
      texts = [...texts, ...written];
      if (kind.whenLost !== 'follows') for (const saved of gone) await this.#checkLost(saved);
    }
    if (kind.whenLost === 'follows')
      for (const saved of gone) await this.#checkResumes(saved, texts);
    if (way.keepsCluster) await this.#checkKept(kept, texts);
    const [current] = await this.#write(['last']);
    await this.#checkResumes(current, []);
  }

  async close(): Promise<void> {
    await this.#closeClient();
    await this.#cluster.close();
  }

  async #checkLost(saved: unknown): Promise<void> {
    const { kind, way } = this.#case;
    const isGuarded = kind.failsInNewLineage === true && way.changesLineage;
    const check = isGuarded ? undefined : kind.isAddress?.(this.#client, saved);
    const mayPass = check !== undefined && (await this.#cluster.clock.run(check));
    const result = await this.#resume(saved);
    const isForeign = kind.whenLost === 'fails' && !way.keepsCluster;
    const codes = isForeign ? ['WRONG_CLUSTER'] : kind.codes;
    if (typeof result === 'string' ? !codes.includes(result) : !mayPass)
      this.#note('lost', saved, result);
  }

  async #checkKept(kept: readonly unknown[], texts: readonly string[]): Promise<void> {
    const { kind, way } = this.#case;
    for (const [index, saved] of kept.entries()) {
      if (kind.isCondition || (kind.failsInNewLineage && way.changesLineage)) {
        const result = await this.#resume(saved);
        if (typeof result !== 'string' || !kind.codes.includes(result))
          this.#note('outdated', saved, result);
      } else await this.#checkResumes(saved, texts.slice(index + 1));
    }
  }

  async #checkResumes(saved: unknown, texts: readonly string[]): Promise<void> {
    const result = await this.#resume(saved);
    if (!isDeepStrictEqual(result, texts)) this.#note('valid', saved, result);
  }

  #note(state: string, saved: unknown, result: Result): void {
    this.violations.push(`${state} ${JSON.stringify(saved)} gives ${JSON.stringify(result)}`);
  }

  #write(texts: readonly string[]): Promise<unknown[]> {
    return this.#cluster.clock.run(this.#case.kind.write(this.#client, texts));
  }

  #resume(saved: unknown): Promise<Result> {
    const resuming = this.#case.kind.resume(this.#client, saved);
    return this.#cluster.clock.run<Result>(
      resuming.catch((error: unknown) => asLogLogError(error).code),
    );
  }

  #closeClient(): Promise<void> {
    return this.#cluster.clock.run(this.#client.close());
  }
}

for (const kind of kinds)
  for (const way of waysBack)
    t.test(`${kind.name}: ${way.name}`, async (t) => {
      for (const size of [1, 3])
        for (const sizes of ['equal', 'varied'] as const) {
          const cluster = await SimulatedCluster.start({ seed: firstSeed, size });
          const trial = new Trial({ kind, way, sizes, size }, cluster);
          await trial.run();
          await trial.close();
          t.same(trial.violations, [], `${size} nodes, ${sizes} sizes`);
        }
    });
