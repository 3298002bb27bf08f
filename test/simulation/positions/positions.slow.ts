/**
 * Resuming at a position either delivers everything after it, or fails. Every kind of position and condition is crossed with
 * every way back, with equal and varied sizes, on one node and three. With equal sizes, the new history reuses every offset.
 */
import { isDeepStrictEqual } from 'node:util';
import t from 'tap';
import { asLogLogError } from '../../../proto/errors.js';
import { sized } from '../../support/sizes.js';
import type { Follower, Kind, Label } from './kind.js';
import { deliveryId, kindsOfLog } from './kinds-of-log.js';
import { keyVersion, lockFence } from './kinds-of-records.js';
import { followersOfStreams, kindsOfStreams } from './kinds-of-streams.js';
import type { Variant } from './scene.js';
import { Scene } from './scene.js';
import type { WayBack } from './ways-back.js';
import { waysBack } from './ways-back.js';

/** The texts that were delivered, or the code of the error. */
type Result = readonly string[] | string;

class Trial {
  readonly #violations: string[] = [];
  readonly #kind: Kind;
  readonly #scene: Scene;

  constructor(kind: Kind, scene: Scene) {
    this.#kind = kind;
    this.#scene = scene;
  }

  async run(): Promise<string[]> {
    const [kind, scene, { way }] = [this.#kind, this.#scene, this.#scene];
    const [keptTexts, newTexts] = [scene.textsOf('kept', 2), scene.textsOf('anew', 6)];
    const kept = await scene.write(keptTexts);
    const goBack = await scene.prepare();
    const lost = await scene.write(scene.textsOf('lost', 4));
    await goBack();
    const gone = way.keepsCluster ? lost : [...kept, ...lost];
    // The new history is first shorter than the lost one, then as long, and then longer.
    let texts = way.keepsCluster ? keptTexts : [];
    for (const written of [[], newTexts.slice(0, 4), newTexts.slice(4)]) {
      if (written.length > 0) await scene.write(written);
      texts = [...texts, ...written];
      if (kind.whenLost !== 'follows') for (const saved of gone) await this.#checkLost(saved);
    }
    if (kind.whenLost === 'follows')
      for (const saved of gone) await this.#checkResumes(saved, texts);
    if (way.keepsCluster) await this.#checkKept(kept, texts);
    const [current] = await scene.write(['last']);
    await this.#checkResumes(current, []);
    return this.#violations;
  }

  async #checkLost(saved: unknown): Promise<void> {
    const [kind, { way }] = [this.#kind, this.#scene];
    const isGuarded = kind.failsInNewLineage === true && way.changesLineage;
    const check = isGuarded ? undefined : kind.isAddress?.(this.#scene.client, saved);
    const mayPass = check !== undefined && (await this.#scene.run(check));
    const result = await this.#resume(saved);
    const isForeign = kind.whenLost === 'fails' && !way.keepsCluster;
    const codes = isForeign ? (kind.foreignCodes ?? ['WRONG_CLUSTER']) : kind.codes;
    if (typeof result === 'string' ? !codes.includes(result) : !mayPass)
      this.#note('lost', saved, result);
  }

  async #checkKept(kept: readonly unknown[], texts: readonly string[]): Promise<void> {
    const [kind, { way }] = [this.#kind, this.#scene];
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
    this.#violations.push(`${state} ${JSON.stringify(saved)} gives ${JSON.stringify(result)}`);
  }

  #resume(saved: unknown): Promise<Result> {
    const resuming = this.#kind.resume(this.#scene.client, saved);
    return this.#scene.run<Result>(resuming.catch((error: unknown) => asLogLogError(error).code));
  }
}

/** Every value of the new history supersedes all earlier ones. */
async function violationsOfLabel(label: Label, scene: Scene): Promise<string[]> {
  const kept = await scene.write(scene.textsOf('kept', 2));
  const goBack = await scene.prepare();
  const earlier = [...kept, ...(await scene.write(scene.textsOf('lost', 4)))];
  await goBack();
  const later = await scene.write(scene.textsOf('anew', 6));
  const reused = later.filter((each) => !earlier.every((old) => label.supersedes(each, old)));
  return reused.map((each) => `${JSON.stringify(each)} follows ${JSON.stringify(earlier)}`);
}

/** A follower that has lost texts fails, whether it waits during the way back, or continues once the new history is longer. */
async function violationsOfFollower(follower: Follower, scene: Scene): Promise<string[]> {
  await scene.write(scene.textsOf('kept', 2));
  const goBack = await scene.prepare();
  await scene.write(scene.textsOf('lost', 4));
  const [eager, slow] = [follower.follow(scene.newClient()), follower.follow(scene.newClient())];
  for (let count = 0; count < 6; count += 1)
    await scene.run(Promise.all([eager.next(), slow.next()]));
  const outcomes = { eager: 'waits', slow: 'waits' };
  const observe = (name: keyof typeof outcomes, next: Promise<unknown>): void =>
    void next.then(
      (result) => (outcomes[name] = `gives ${JSON.stringify(result)}`),
      (error: unknown) => (outcomes[name] = asLogLogError(error).code),
    );
  observe('eager', eager.next());
  await goBack();
  await scene.write(scene.textsOf('anew', 6));
  observe('slow', slow.next());
  for (let left = 40; left > 0 && Object.values(outcomes).includes('waits'); left -= 1)
    await scene.sleep(1000);
  // A follower treats another cluster at its addresses as an outage of its own.
  const allowed = scene.way.keepsCluster ? follower.codes : ['waits', 'WRONG_CLUSTER'];
  return Object.entries(outcomes).flatMap(([name, outcome]) =>
    allowed.includes(outcome) ? [] : `${name}: ${outcome}`,
  );
}

const variants = [1, 3].flatMap((size) =>
  (['equal', 'varied'] as const).map((sizes): Variant => ({ size, sizes })),
);

let rows = 0;

/**
 * At quick size, a row has the hardest cell, a revert with equal sizes. Every third row also has another way and
 * variant, and these take turns.
 */
function row<Subject extends Kind | Label | Follower>(
  subject: Subject,
  violationsOf: (subject: Subject, scene: Scene) => Promise<string[]>,
  ways: readonly WayBack[] = waysBack,
): void {
  const cells = ways.flatMap((way) => variants.map((variant) => ({ way, variant })));
  const hardest = cells.filter(({ way }) => !way.changesLineage).slice(0, 1);
  const others = cells.filter(({ way }) => way.changesLineage);
  const turn = rows++ % 3 === 1 ? (5 * Math.floor(rows / 3)) % others.length : others.length;
  const quick = [...hardest, ...others.slice(turn, turn + 1)];
  t.test(subject.name, async (t) => {
    for (const { way, variant } of sized(quick, cells)) {
      const scene = await Scene.start(subject, way, variant);
      const violations = await violationsOf(subject, scene);
      await scene.close();
      t.same(violations, [], `${way.name}, ${variant.size} nodes, ${variant.sizes} sizes`);
    }
  });
}

const kinds: readonly Kind[] = [...kindsOfLog, ...kindsOfStreams, keyVersion];
const labels: readonly Label[] = [deliveryId, lockFence];

for (const kind of kinds) row(kind, (_, scene) => new Trial(kind, scene).run());
for (const label of labels) row(label, violationsOfLabel);
// A running client meets another cluster only at the same addresses, as after empty directories.
const inPlace = waysBack.filter(({ name }) => name !== 'another cluster');
for (const follower of followersOfStreams) row(follower, violationsOfFollower, inPlace);
