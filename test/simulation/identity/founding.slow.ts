/**
 * Every way in which three nodes can found a cluster: they ask each other one by one, crash between any
 * two steps, and lose their disks.
 */
import t from 'tap';
import type { Standing } from '../../../server/identity/founding.js';
import { foundingStep } from '../../../server/identity/founding.js';
import { runs } from '../../support/seeds.js';

interface Node {
  readonly standing: Standing;
  /** What it is in the cluster: a founder votes, a replaced node does not. */
  readonly role: 'none' | 'founder' | 'replaced';
  /** What the others have answered since the standing was announced. */
  readonly heard: readonly (Standing | undefined)[];
  /** Members that may rely on a promise that this node has lost with an earlier disk. */
  readonly promisedTo: readonly number[];
  readonly losses: number;
}

type State = readonly Node[];

const ids = ['n1', 'n2', 'n3'];
const nothing = ids.map(() => undefined);

function emptyNode(losses: number, promisedTo: readonly number[]): Node {
  const standing: Standing = { phase: 'founding', diskId: `${losses}`, founders: null };
  return { standing, role: 'none', heard: nothing, promisedTo, losses };
}

function changed(state: State, index: number, changes: Partial<Node>): State {
  return state.map((node, i) => (i === index ? { ...node, ...changes } : node));
}

/** What a node becomes by what it has heard so far. */
function decide({ standing, heard }: Node, index: number): Partial<Node> {
  if (standing.phase === 'member') return {};
  const others = ids.flatMap((id, i) => (i === index ? [] : [[id, heard[i]] as const]));
  const step = foundingStep(ids[index] ?? '', standing, new Map(others));
  if (step.type === 'wait') return {};
  if (step.type === 'announce') {
    return { standing: { ...standing, founders: step.founders }, heard: nothing };
  }
  const founders =
    step.type === 'found' ? step.founders : (heard[ids.indexOf(step.member)]?.founders ?? {});
  const clusterId = Object.values(founders).join();
  const role = step.type === 'found' ? 'founder' : step.as;
  return { standing: { phase: 'member', clusterId, lineage: 0, founders }, role, heard: nothing };
}

const decisions = new Map<string, Partial<Node>>();

/** Equal nodes decide alike, and are asked once. */
function act(state: State, index: number): State {
  const node = state[index] ?? emptyNode(0, []);
  const key = `${index} ${numberOf(node)}`;
  const decision = decisions.get(key) ?? decide(node, index);
  decisions.set(key, decision);
  return decision.standing === undefined ? state : changed(state, index, decision);
}

/** What it has heard is not on its disk. That matters only if it has announced it. */
function crash(state: State, index: number): State {
  const { standing } = state[index] ?? {};
  if (standing?.phase !== 'founding' || standing.founders === null) return state;
  return changed(state, index, { standing: { ...standing, founders: null }, heard: nothing });
}

function loseDisk(state: State, index: number): State {
  const { role, promisedTo = [], losses = 0 } = state[index] ?? {};
  const members = state.flatMap((node, i) => (i !== index && node.role !== 'none' ? [i] : []));
  const isForgotten = (i: number) =>
    promisedTo.includes(i) || (role === 'founder' && members.includes(i));
  const all = ids.flatMap((_, i) => (isForgotten(i) ? [i] : []));
  return state.map((node, i) =>
    i === index
      ? emptyNode(losses + 1, all)
      : { ...node, promisedTo: node.promisedTo.filter((one) => one !== index) },
  );
}

function following(state: State, lossesMax: number): State[] {
  const losses = state.reduce((sum, node) => sum + node.losses, 0);
  return state.flatMap(({ standing, heard }, index) => {
    const lost = losses < lossesMax ? [loseDisk(state, index)] : [];
    if (standing.phase === 'member') return lost;
    const answered = state.flatMap((other, i) =>
      i === index || heard[i] !== undefined
        ? []
        : [changed(state, index, { heard: heard.with(i, other.standing) })],
    );
    const moved = [act(state, index), crash(state, index)].filter((next) => next !== state);
    return [...answered, ...moved, ...lost];
  });
}

/** All nodes are up, and ask and act in turn. */
function ending(state: State): State {
  let now = state;
  for (let turn = 0; turn < 4 * ids.length; turn += 1) {
    const index = turn % ids.length;
    const heard = now.map(({ standing }) => standing);
    now = act(changed(now, index, { heard }), index);
  }
  return now;
}

const numbers = new Map<string, number>();
const numbered = new WeakMap<Node, number>();

/** Equal nodes have the same number. */
function numberOf(node: Node): number {
  const found = numbered.get(node);
  if (found !== undefined) return found;
  const json = JSON.stringify(node);
  const number = numbers.get(json) ?? numbers.size;
  numbers.set(json, number);
  numbered.set(node, number);
  return number;
}

function keyOf(state: State): string {
  return state.map(numberOf).join();
}

/** Calls `check` once for each state that can be reached. */
function search(lossesMax: number, check: (state: State) => void): number {
  const start = ids.map(() => emptyNode(0, []));
  const seen = new Set([keyOf(start)]);
  const waiting: State[] = [start];
  for (let state = waiting.pop(); state !== undefined; state = waiting.pop()) {
    check(state);
    for (const next of following(state, lossesMax)) {
      const key = keyOf(next);
      if (seen.has(key)) continue;
      seen.add(key);
      waiting.push(next);
    }
  }
  return seen.size;
}

function problemOf(state: State): string | undefined {
  const clusters = state.flatMap(({ standing }) =>
    standing.phase === 'member' ? [standing.clusterId] : [],
  );
  if (new Set(clusters).size > 1) return 'two clusters have members';
  const forgets = state.some(({ role, promisedTo }) => role === 'founder' && promisedTo.length > 0);
  return forgets ? 'a node votes that has lost what it promised' : undefined;
}

function problemAtEnd(state: State): string | undefined {
  if (state.some(({ role }) => role === 'none')) return 'the founding does not end';
  const losses = state.reduce((sum, node) => sum + node.losses, 0);
  const founders = state.filter(({ role }) => role === 'founder').length;
  return losses <= 1 && founders < 2 ? 'no majority may vote' : problemOf(state);
}

t.test('a cluster is founded once, whatever crashes and whichever disk is lost', async (t) => {
  const ends = new Set<string>();
  const count = search(runs(1, 2), (state) => {
    const problem = problemOf(state);
    if (problem !== undefined) throw new Error(`${problem}: ${JSON.stringify(state)}`);
    const rested = state.map((node) => ({ ...node, heard: nothing }));
    const key = keyOf(rested);
    if (ends.has(key)) return;
    ends.add(key);
    const problemThen = problemAtEnd(ending(rested));
    if (problemThen !== undefined) throw new Error(`${problemThen}: ${JSON.stringify(state)}`);
  });
  t.ok(count > 50_000, `${count} states`);
});
