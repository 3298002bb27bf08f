/** Faults in how nodes are judged, and calls are routed. */
import type { Mutation } from './mutation.js';
import { breaks } from './mutation.js';

const avoids = 'calls avoid an impaired node';
const progress = 'progress is not silence';

export const healthMutations: readonly Mutation[] = [
  breaks(avoids, 'placement-from-any-node', 'takes the placement from an isolated follower', [
    'this.#route.prefersLeader ?',
    'false ?',
    'Turns',
  ]),
  breaks(avoids, 'isolated-placement-kept', 'keeps a placement that omits all healthy nodes', [
    'isOld || this.#hidesHealthyNodes()',
    'isOld',
    'Router',
  ]),
  breaks(avoids, 'impaired-node-awaited', 'leaves a call at an impaired node until it times out', [
    'call.canMove?.() !== true',
    'true',
    'NodeHealth',
  ]),
  breaks(avoids, 'own-node-kept', 'sends every call to the impaired node of its own directory', [
    'return isAvoided &&',
    'return false &&',
    'Router',
  ]),
  breaks(avoids, 'impaired-host-chosen', 'routes calls without regard to health', [
    'usable.length > 0 ?',
    'false ?',
    'Router',
  ]),
  breaks(avoids, 'impaired-node-read', 'reads from a node that is known to be impaired', [
    'answering.find(isUsable) ??',
    '',
    'Turns',
  ]),
  breaks(avoids, 'machine-stays-on-node', 'applies commands only from its own impaired node', [
    'route.mayLeave?.() === true',
    'false',
    'Turns',
  ]),
  breaks(avoids, 'hung-store-awaited', 'holds the writes in flight while its disk hangs', [
    '!this.#mayOverrun()',
    'true',
    'Backpressure',
  ]),
  breaks(avoids, 'quiet-write-unticketed', 'trusts its own replica after any pause', [
    '- sentMs < currentMs;',
    '- sentMs > 0;',
    'RelayClient',
  ]),
  breaks(avoids, 'lag-unmeasured', 'never reports that it is behind', [
    'this.#isBehind = true;',
    'this.#isBehind = false;',
    'SelfCheck',
  ]),
  breaks(avoids, 'hung-disk-unreported', 'does not notice that its writes hang', [
    'this.#isWriting, store.durableOffset',
    'false, store.durableOffset',
    'SelfCheck',
  ]),
  breaks(
    avoids,
    'one-address-breaks-client',
    'fails permanently when one address leads to another cluster',
    ['isFirstReply && this.#seeds.includes', 'this.#seeds.includes', 'Discovery'],
  ),
  breaks(avoids, 'idle-client-uninformed', 'learns of new members only when it makes a call', [
    'this.environment.backgroundTimers?.after(delayMs, this.#checkMembers)',
    'undefined',
    'ClusterView',
  ]),
  breaks(progress, 'slow-page-abandoned', 'restarts a page that is still arriving', [
    'this.#cluster.health.hasTransferred(this.#nodeId, stallMsMax)',
    'false',
    'BatchFeed',
  ]),
  breaks(progress, 'slow-reply-abandoned', 'times out a reply that is still arriving', [
    'mayBeOwn && transferMs > checkedMs',
    'false',
    'NodeHealth',
  ]),
];
