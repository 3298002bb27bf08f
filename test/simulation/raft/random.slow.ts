import t from 'tap';
import { foundingVersion, peerVersions } from '../../../server/raft/types.js';
import type { Test } from 'tap';
import type { RandomSource } from '../../../common/clock.js';
import { findMember } from '../../../server/raft/membership.js';
import type { Effect, Mark, MemberChange } from '../../../server/raft/types.js';
import { below, seededRandom } from '../../../testing/seeded-random.js';
import { seeds } from '../../support/seeds.js';
import type { DiskImage } from '../../server/raft/simulated-disk.js';
import { Network } from '../../server/raft/network.js';
import { ObservedRaft } from '../../server/raft/observed-raft.js';
import type { NetworkOptions, Node } from '../../server/raft/network.js';

const actions = 5000;

/** What may happen next, and how often in relation to the rest. */
const weights = {
  deliver: 150,
  carryOut: 250,
  sync: 60,
  answer: 60,
  tick: 39,
  refuse: 1,
  propose: 30,
  lose: 2,
  repeat: 4,
  cut: 1,
  isolate: 2,
  join: 8,
  crash: 1,
  restart: 4,
  wipe: 1,
  impersonate: 1,
  copy: 1,
  putBack: 2,
  readIndex: 4,
  transfer: 1,
  change: 40,
  trim: 1,
  clone: 1,
};
type Action = keyof typeof weights;
const deck = Object.entries(weights).flatMap(([action, weight]) =>
  Array.from({ length: weight }, () => action as Action),
);

type Members = Pick<NetworkOptions, 'voters' | 'learners' | 'spares'>;

class Chaos {
  readonly network: Network;
  readonly #random: RandomSource;
  #reads = 0;
  /** Where disks are lost others wait for them, and less of the rest happens. */
  readonly #loses: boolean;
  readonly #copies = new Map<Node, DiskImage>();
  /** Whether members change. */
  readonly #changes: boolean;

  constructor(seed: number, { spares = [], ...members }: Members) {
    this.#random = seededRandom(seed);
    this.#loses = seed % 2 === 0;
    // Small limits, so that everything that can be full is full now and then.
    const core = { inflightMessagesMax: 3, inflightBytesMax: 120, recentMarksMax: 4 };
    const version = seed % 3 === 0 ? foundingVersion : peerVersions.min;
    this.network = new Network({ ...members, spares, seed, core, version });
    this.#changes = spares.length > 0;
    this.network.prompt = false;
  }

  /** Does one thing to a node, if it can be done. */
  act(): void {
    const { network } = this;
    const node = this.#pick(network.all);
    const action = this.#pick(deck);
    if (action === 'lose' || action === 'repeat' || action === 'deliver') return this.#wire(action);
    if (action === 'restart') {
      // A node notes its commit offset only as far as its own disk is. Beyond that, the disk may still
      // hold what the crash kept from being truncated: another batch at the same offset.
      const { end } = node.disk.durable.at(-1) ?? { end: 0 };
      const noted = Math.min(node.commitOffset, node.core.durableOffset, end);
      if (!node.running) network.restart(node.id, this.#below(2) === 0 ? 0 : noted);
      return;
    }
    if (action === 'copy') this.#copies.set(node, node.disk.image());
    if (this.#loses && this.#mayLose(node)) {
      if (action === 'wipe' && this.#below(4) === 0) network.wipe(node.id);
      if (action === 'putBack') this.#putBack(node);
    }
    if (node.running) this.#on(node, action);
  }

  /** Everything works from here on; time passes for all alike. */
  recover(): void {
    const { network } = this;
    for (const node of network.all) if (!node.running) network.restart(node.id);
    network.prompt = true;
    for (const node of network.all) network.work(node);
    network.heal();
    network.pass(100);
  }

  /** A majority of the voters keeps its promises, so that what one has lost can be made good. */
  #mayLose(node: Node): boolean {
    const { all } = this.network;
    // Any of them may be a voter before it notices.
    if (this.#changes) return all.every((other) => other === node || this.#counts(other));
    const { voters } = this.network.optionsOf(node.id).founding;
    if (!voters.includes(node.id)) return true;
    const losers = voters.filter((id) => id === node.id || !this.#counts(this.network.node(id)));
    return 2 * losers.length < voters.length;
  }

  /** Whether it remembers what it promised, and nobody puts another one in its place. */
  #counts(node: Node): boolean {
    const { disk, id } = node;
    const { all } = this.network;
    const isAdmitted = disk.lost === null && disk.admitted === disk.incarnation;
    // The node itself may have lost the batch that says so.
    const isMember = all.some(({ core }) => core.admittedIncarnation(id) > 0);
    return (isAdmitted || !isMember) && !all.some((other) => isReplacing(other, node));
  }

  /** Where somebody can tell at once that the copy is older than what the node has promised. */
  #putBack(node: Node): void {
    const { network } = this;
    const copy = this.#copies.get(node);
    if (copy === undefined || copy.incarnation !== node.disk.incarnation) return;
    const witness = network.all.find(
      (other) => network.areJoined(other.id, node.id) && remembersMore(other, node.id, copy),
    );
    if (witness === undefined) return;
    network.putBack(node.id, copy);
    network.restart(node.id);
    while (network.carryOut(witness)) continue;
    const told = network.wire.findLast(
      ({ to, message }) => to === node.id && message.type === 'superseded',
    );
    if (told === undefined) throw new Error(`${witness.id} does not tell ${node.id}`);
    network.deliver(told);
    if (node.core.admitted) throw new Error(`${node.id} goes on as before`);
  }

  #wire(action: 'lose' | 'repeat' | 'deliver'): void {
    const { network } = this;
    if (network.wire.length === 0) return;
    // Mostly in order, as on a connection; sometimes not.
    const index = this.#below(4) > 0 ? 0 : this.#below(network.wire.length);
    const parcel = action === 'repeat' ? network.wire[index] : network.wire.splice(index, 1)[0];
    if (parcel !== undefined && action !== 'lose') network.deliver(parcel);
  }

  #on(node: Node, action: Action): void {
    const { network } = this;
    const { id, core } = node;
    const other = this.#pick(network.all.filter((candidate) => candidate !== node));
    if (action === 'carryOut') network.carryOut(node);
    if (action === 'tick') network.tick(id);
    if (action === 'cut') network.cut(id, other.id);
    if (action === 'isolate') network.isolate(id);
    if (action === 'impersonate') network.impersonate(id, other.id);
    if (action === 'join') network.join(id, other.id);
    if (action === 'crash') network.crash(id, this.#below(3));
    if (action === 'clone')
      node.core = new ObservedRaft(network.optionsOf(id), structuredClone(core.state));
    // The leader may still be there: a firewall can refuse in its place.
    if (action === 'refuse') network.step(id, { type: 'gone', peer: other.id });
    if (action === 'readIndex') network.step(id, { type: 'readIndex', id: (this.#reads += 1) });
    if (action === 'transfer') network.step(id, { type: 'transfer', to: other.id });
    if (action === 'change' && this.#changes && core.role === 'leader') {
      network.step(id, { type: 'changeMembers', change: this.#change(core) });
    }
    if (action === 'answer') {
      const event = node.inbox.shift();
      if (event !== undefined) network.step(id, event);
    }
    if (action === 'trim') this.#trim(node);
    if (action === 'sync') {
      const event = node.disk.sync();
      if (event !== undefined) node.inbox.push(event);
    }
    const mayPropose = core.role === 'leader' && !core.transferring && node.queue.length === 0;
    if (action === 'propose' && mayPropose) {
      const lengths = Array.from({ length: 1 + this.#below(4) }, () => 1 + this.#below(60));
      network.propose(id, lengths);
    }
  }

  /** Mostly one that can be made. */
  #change({ membership }: ObservedRaft): MemberChange {
    const ids = this.network.all.map(({ id }) => id);
    const members = membership.members.map(({ id }) => id);
    const [id, member, voter] = [
      this.#pick(ids),
      this.#pick(members),
      this.#pick(membership.voters),
    ];
    const begin = this.#below(Math.max(1, members.length - 2));
    const changes: MemberChange[] = [
      { type: 'add', id, address: `${id}:${this.#below(2)}` },
      { type: 'remove', id: member },
      { type: 'replace', id: voter, by: member },
      { type: 'voters', voters: members.slice(begin, begin + 3) },
    ];
    // Where disks are lost, one voter alone would be too few.
    if (!this.#loses) changes.push({ type: 'voters', voters: [member] });
    return this.#pick(changes);
  }

  /** Each node at a time of its own, as with the batch that orders it. */
  #trim({ id, disk, core }: Node): void {
    const isKept = ({ end }: Mark) => end > core.state.log.firstOffset;
    const end = Math.min(core.commitOffset, core.durableOffset);
    const able = disk.durable.filter((mark) => mark.end <= end).filter(isKept);
    if (able.length > 0) this.network.trim(id, this.#pick(able).end);
  }

  #below(bound: number): number {
    return below(bound, this.#random);
  }

  #pick<T>(items: readonly T[]): T {
    const item = items[this.#below(items.length)];
    if (item === undefined) throw new Error('nothing to pick from');
    return item;
  }
}

/**
 * Whether `node` has admitted another incarnation of `peer`, or may do so any moment: an impostor is
 * there, or was until now. From then on the peer is one of the nodes that the cluster can do without,
 * although its disk is intact.
 */
function isReplacing(node: Node, { id, disk }: Node): boolean {
  const isOther = (incarnation: number) => incarnation > disk.incarnation;
  const link = node.core.state.links.find(({ peer }) => peer === id);
  const isAdmitting = (effect: Effect) =>
    effect.type === 'changeMembership' &&
    isOther(findMember(effect.membership, id)?.incarnation ?? 0);
  return (
    isOther(node.core.admittedIncarnation(id)) ||
    (link !== undefined && isOther(link.incarnation)) ||
    node.queue.some(isAdmitting)
  );
}

/** Whether a node knows that another's directory was further once than `copy` is. */
function remembersMore({ core, running }: Node, id: string, copy: DiskImage): boolean {
  const link = core.state.links.find(({ peer }) => peer === id);
  if (!running || !core.admitted || link?.incarnation !== copy.incarnation) return false;
  if (copy.term < link.term) return true;
  const matchOffset = core.progress(id)?.matchOffset ?? 0;
  return copy.term <= core.term && (copy.durable.at(-1)?.end ?? 0) < matchOffset;
}

/** One leader, and every node with all of its log, all of it committed. */
function checkAgreement(t: Test, network: Network): void {
  const leaders = network.all.filter((node) => node.core.role === 'leader');
  t.equal(leaders.length, 1, 'there is one leader');
  const [leader] = leaders;
  const log = leader?.log;
  t.strictSame(leader?.core.membership.previousVoters, [], 'the change of voters is complete');
  t.equal(leader?.core.membership.version, peerVersions.min, 'an old version is raised');
  for (const node of network.all) {
    if (leader?.core.admittedIncarnation(node.id) === 0) {
      t.notOk(node.core.admitted, `${node.id} knows that it is no member`);
      continue;
    }
    t.strictSame(node.log, log, `${node.id} has the leader's log`);
    t.strictSame(node.disk.durable, log, `${node.id} has it on disk`);
    t.equal(node.core.commitOffset, log?.at(-1)?.end, `${node.id} has committed it`);
    const restarted = ObservedRaft.start(network.optionsOf(node.id), node.disk.start(0));
    t.strictSame(node.core.terms, restarted.terms, `${node.id} knows its terms`);
    const { memberships } = restarted.state.log;
    t.strictSame(node.core.state.log.memberships, memberships, `${node.id} knows the memberships`);
    t.ok(node.core.admitted, `${node.id} takes part`);
  }
}

const clusters: Readonly<Record<string, Members>> = {
  'three nodes': { voters: ['a', 'b', 'c'] },
  'five nodes': { voters: ['a', 'b', 'c', 'd', 'e'] },
  'three nodes and a learner': { voters: ['a', 'b', 'c'], learners: ['x'] },
  'one node': { voters: ['a'], learners: ['x'] },
  'nodes that come and go': { voters: ['a', 'b', 'c'], learners: ['d'], spares: ['e'] },
};

for (const [name, members] of Object.entries(clusters)) {
  t.test(`${name} keep every promise in any weather, and agree when it is over`, async (t) => {
    for (const seed of seeds(10, 600)) {
      const chaos = new Chaos(seed, members);
      const { network } = chaos;
      await t.test(`seed ${seed}`, async (t) => {
        for (let count = 0; count < actions; count += 1) chaos.act();
        chaos.recover();
        checkAgreement(t, network);
        const { leader } = network;
        t.ok(leader, 'somebody leads');
        if (leader === undefined) return;
        network.propose(leader.id, [7, 70, 700]);
        network.pass(10);
        checkAgreement(t, network);
      });
    }
  });
}
