/** An operator who replaces nodes, and lets more or fewer of them vote. */
import type { MemberChange } from '../../../../server/raft/types.js';
import { LogLogError } from '../../../../proto/errors.js';
import type { SimulatedNode } from '../../../../testing/simulated-cluster.js';
import type { Actor } from './actor.js';

const timeoutMs = 30_000;

/** After a power cut, until a node runs again. */
const restartMs = 1000;

/** When a change that the leader has begun is on the disk of some node. */
const noticeMs = 1000;

export async function changeMembers(actor: Actor): Promise<void> {
  const { world } = actor;
  while (!actor.isOver && !world.isEnding) {
    await actor.pause();
    const { electorate, losses, isDemanding } = world;
    // Who takes away the good copies while others have lost theirs gives up what was acknowledged.
    if (isDemanding && !(electorate.isSettled && losses.isEverythingWhole)) continue;
    const change = drawChange(actor);
    if (change?.type === 'add') await prepare(actor, change.id);
    if (change !== undefined && !world.isEnding) await carryOut(actor, change);
  }
}

/** Anything that there are nodes for. */
function drawChange({ dice, world }: Actor): MemberChange | undefined {
  const { members, voters } = world.electorate;
  const learners = members.filter((node) => !voters.includes(node));
  const strangers = world.nodes.filter((node) => !members.includes(node));
  const changes: MemberChange[] = [];
  if (strangers.length > 0) {
    const node = dice.pick(strangers);
    changes.push({ type: 'add', id: node.id, address: node.peerAddress });
  }
  if (learners.length > 0) {
    const { id } = dice.pick(learners);
    changes.push({ type: 'replace', id: dice.pick(voters).id, by: id }, { type: 'remove', id });
  }
  const count = dice.pick([3, 5]);
  if (members.length > count) {
    const wanted = dice.sample(members, count).map(({ id }) => id);
    changes.push({ type: 'voters', voters: wanted });
  }
  return changes.length === 0 ? undefined : dice.pick(changes);
}

/** A node that is to join runs. It may have left before, and come back as it was or with a new disk. */
async function prepare({ dice, world }: Actor, id: string): Promise<void> {
  const { electorate, supervisor, losses, cluster } = world;
  const node = cluster.node(id);
  if (!electorate.isSettled || dice.chance(0.5)) return supervisor.start(node);
  world.say(`${id} gets a new disk`);
  supervisor.crash(node, dice.below(2 ** 30));
  await cluster.sleep(restartMs);
  // Somebody else may have started it.
  if (node.isRunning || world.isEnding) return;
  node.disk.wipe();
  node.joins = true;
  losses.replace(node);
  supervisor.start(node);
}

async function carryOut(actor: Actor, change: MemberChange): Promise<void> {
  const { client, dice, world } = actor;
  const { electorate, supervisor, cluster } = world;
  world.say(`the operator wants to ${JSON.stringify(change)}`);
  const before = electorate.members;
  const wanted = votersAfter(electorate.voters, change);
  electorate.wanted = wanted;
  if (dice.chance(0.5)) interrupt(actor);
  try {
    await client.changeMembers(change, { timeoutMs });
    world.say('the members have changed');
    world.memberChanges += 1;
    if (world.isDemanding && !electorate.isInForce(wanted)) {
      world.monitor.report(`the operator was told that ${wanted.join(', ')} vote, and they do not`);
    }
    const gone = before.filter((node) => !electorate.members.includes(node));
    for (const node of gone) if (dice.chance(0.5)) supervisor.crash(node, dice.below(2 ** 30));
  } catch (error) {
    if (!(error instanceof LogLogError)) throw error;
    world.say(`the members have not changed: ${error.message}`);
    actor.surprise(error, ['CHANGE_REJECTED', 'DEADLINE', 'CLOSED']);
    await cluster.sleep(noticeMs);
  }
  electorate.wanted = null;
}

/** A change takes a fraction of a second, which other faults seldom hit: the power of a node goes. */
function interrupt({ dice, world }: Actor): void {
  const { electorate, supervisor } = world;
  const node = dice.chance(0.5) ? world.target('leader') : dice.pick(electorate.members);
  const seed = dice.below(2 ** 30);
  const downMs = dice.scaled(100, 10_000);
  world.after(dice.scaled(1, 500), () => {
    if (!node.isRunning || world.isEnding) return;
    world.say(`${node.id} loses power while the members change`);
    supervisor.crash(node, seed);
    world.healAfter(downMs, () => supervisor.start(node));
  });
}

function votersAfter(voters: readonly SimulatedNode[], change: MemberChange): string[] {
  if (change.type === 'voters') return [...change.voters];
  const ids = voters.map(({ id }) => id);
  if (change.type !== 'replace') return ids;
  return ids.map((id) => (id === change.id ? change.by : id)).toSorted();
}
