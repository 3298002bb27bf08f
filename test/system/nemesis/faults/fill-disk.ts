/** A node's volume has no room left, for a while; the node goes on by itself. */
import { pick } from '../../../../testing/seeded-random.js';
import { between } from '../worker.js';
import type { Fault } from './nemesis-fault.js';
import { timesLogged } from './nemesis-fault.js';

/** As server/replica/replica.ts logs it. */
const readOnlyMessage = 'disk is full; serving reads only';
/** A node with a preallocated segment notices only after the end of that segment. */
const noticeMs = 20_000;
const noticePollMs = 200;
const fullMs = { min: 1000, max: 5000 };
const caughtUpMs = 60_000;

/** Injected only where the node has noticed it. */
export const fillDisk: Fault = async (context) => {
  const { cluster, random, story } = context;
  const { targets, volumes } = cluster;
  if (targets.length === 0) return;
  const id = pick(targets, random);
  const before = await timesLogged(cluster, id, readOnlyMessage);
  await volumes.fill(id);
  for (let waitedMs = 0; waitedMs < noticeMs; waitedMs += noticePollMs) {
    await context.pause(noticePollMs);
    if ((await timesLogged(cluster, id, readOnlyMessage)) === before) continue;
    context.injected(id);
    await context.pause(between(random, fullMs.min, fullMs.max));
    break;
  }
  await volumes.freeSpace(id);
  if ((await cluster.caughtUp(id, caughtUpMs)) === undefined) {
    story.missedDeadline(`${id} does not go on within ${caughtUpMs} ms although its disk has room`);
  }
};
