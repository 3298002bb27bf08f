/** Faults in how nodes find each other, and in which of two clusters stops. */
import { breaks } from './mutation.js';
import type { Mutation } from './mutation.js';

const one = 'one name is one cluster';
const late = 'slow links only delay';

export const linkMutations: readonly Mutation[] = [
  breaks(one, 'claim-ignored', 'keeps serving a second cluster', [
    'defaultLog.fail(await this.#accept(claim, disk));',
    ';',
    'ClaimWatch',
  ]),
  breaks(one, 'claim-forgotten', 'serves a second cluster again after a restart', [
    'await saveClaim(disk, this.#settings.directory, claim).catch(() => undefined);',
    '',
    'ClaimWatch',
  ]),
  breaks(one, 'claim-of-any-cluster', 'stops for a cluster that does not have it as a member', [
    '(answer.currentMembers ?? answer.members).includes(own.nodeId)',
    'true',
    'claimKind',
  ]),
  breaks(one, 'grown-cluster-claimed', 'lets another cluster stop one that has grown', [
    "isRival && origin !== 'established'",
    'isRival',
    'claimKind',
  ]),
  breaks(one, 'claim-unproven', 'accepts a claim in the name of another node', [
    'isForeign && doubt === undefined',
    'isForeign',
    'PeerAcceptor',
  ]),
  breaks(late, 'handshake-fixed', 'never waits longer for a handshake', [
    'Math.min(2 * this.#ms, growthMax * this.#msMin)',
    'this.#ms',
    'HandshakeTimeout',
  ]),
  breaks(late, 'leader-dropped', 'stops hearing a leader that an old membership lacks', [
    'this.#acceptor?.hangUp(id);',
    'return;',
    'WebSocketPeers',
  ]),
];
