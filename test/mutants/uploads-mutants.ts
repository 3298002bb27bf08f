/** Faults in how bodies come to the nodes and meet their references. */
import { breaks, changesNothing } from './mutation.js';
import type { Mutation } from './mutation.js';

export const uploadMutations: readonly Mutation[] = [
  breaks(
    'digests tell bodies apart',
    'digest-ignored',
    'takes any body of the right length and checksum',
    [
      'return (one.digest === other.digest && one.bodyChecksum === other.bodyChecksum && one.bodyBytes === other.bodyBytes);',
      'return one.bodyChecksum === other.bodyChecksum && one.bodyBytes === other.bodyBytes;',
      'isSameBody',
    ],
  ),
  breaks('framing is checked', 'framing-unchecked', 'orders bodies that are no entries', [
    'const checked = checkEntries(body);',
    'const checked = { ok: true, count: 1 };',
    'checkBatch',
  ]),
  breaks('framing is checked', 'checksum-unchecked', 'orders bodies under a wrong checksum', [
    'batch.checksum !== sums.bodyChecksum',
    'false',
    '#order',
  ]),
  breaks(
    'bodies wait for references',
    'body-never-asked-for',
    'waits forever for a body that does not come',
    ['offsets.push(offset);', '', '#request'],
  ),
  breaks(
    'bodies wait for references',
    'missing-body-skipped',
    'passes over a batch whose body is missing',
    ['if (body === null) break;', 'if (body === null) continue;'],
  ),
  breaks(
    'bodies wait for references',
    'inline-body-unchecked',
    'takes a body from a peer as it is',
    ['!isSameBody(header, sumsOf(body))', 'false'],
  ),
  breaks(
    'bodies wait for references',
    'cut-body-dropped',
    'drops the body of a batch that was cut off',
    [
      'this.#leave(candidate); this.#enter(candidate, null);',
      'this.#drop(candidate);',
      'truncated',
    ],
  ),
  breaks('bodies wait for references', 'committed-body-kept', 'keeps bodies that are committed', [
    'if (heldEnd(candidate) > offset)',
    'if (heldEnd(candidate) >= 0)',
    'committed',
  ]),
  breaks('staging is bounded', 'no-quota', 'gives one client all the room there is', [
    '!this.#quotaHasRoom(client, cost) || ',
    '',
  ]),
  breaks('staging is bounded', 'boundless-pool', 'stages however much there is', [
    '!isItsTurn || !this.#hasRoom(cost)',
    'false',
  ]),
  breaks('staging is bounded', 'lost-in-silence', 'drops an upload that finds no room', [
    'this.#held = upload; return false;',
    'return true;',
    '#stage',
  ]),
  breaks(
    'nobody waits for the slow',
    'boundless-queue',
    'queues however much a node does not take',
    ['this.#queuedBytes + bytes <= stageQueueBytesMax', 'true', 'StageLink'],
  ),
  changesNothing('later-request', 'asks for a body again a little later', [
    'const requestAgainMs = 200;',
    'const requestAgainMs = 220;',
    'requestAgainMs',
  ]),
];
