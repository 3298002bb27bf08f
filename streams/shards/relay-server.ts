/** Runs the operations that other gateways forward to this node. They have authorized the original request. */
import { shown } from '../../common/option-types.js';
import { LogLogError } from '../../proto/errors.js';
import type { RelayedCall, RelayHandler } from '../../proto/relay.js';
import type { Operation, Perform } from '../service/operations.js';
import { isOperation, isWrite } from '../service/operations.js';
import type { PageRequest, StreamPage } from '../service/read-operations.js';
import { groupsMax } from '../state/groups.js';
import { claimsMax } from '../state/leases.js';
import { listedMax } from '../state/stream-limits.js';
import { pageBytesMax } from '../state/stream-page.js';
import type { Frame } from './relay-frames.js';
import { decodeFrames, encodeFrame, failureFrame, resultFrame } from './relay-frames.js';

/** The most calls that wait for new data. The rest of the node's limit remains for writes; further readers poll. */
const waitingMax = 3000;

/** `hosted` returns undefined for a log whose streams this node does not have. */
export function relayHandler(
  hosted: (log: string | undefined) => Perform | undefined,
): RelayHandler {
  let waiting = 0;
  const wait = async (perform: Perform, request: PageRequest): Promise<StreamPage> => {
    if (waiting >= waitingMax) return perform('page', { ...request, mode: 'now' });
    waiting += 1;
    return perform('page', request).finally(() => (waiting -= 1));
  };
  return async (call) => {
    const perform = hosted(call.log);
    if (perform === undefined)
      throw new LogLogError(
        'UNAVAILABLE',
        `this node has not loaded the streams of ${call.log ?? 'the default log'}`,
      );
    const frames = decodeFrames(call.payload);
    const replies = frames.map(async (frame) => {
      try {
        const name = checkedOperation(call, frame, frames.length);
        const request = frame.value as PageRequest;
        const value = await (name === 'page' && request.mode === 'wait'
          ? wait(perform, request)
          : perform(name, request));
        return encodeFrame(resultFrame(value));
      } catch (error) {
        return encodeFrame(failureFrame(frame.tag, error));
      }
    });
    return Buffer.concat(await Promise.all(replies));
  };
}

function checkedOperation({ right }: RelayedCall, { tag, value }: Frame, count: number): Operation {
  if (!isOperation(tag))
    throw new LogLogError(
      'PROTOCOL_VERSION',
      `unknown stream operation ${shown(tag.slice(0, 80))}; upgrade this node`,
    );
  // The node has checked only `right`, and neither permission implies the other.
  const required = isWrite(tag) ? 'append' : 'read';
  if (right !== required)
    throw new LogLogError(
      'PERMISSION_DENIED',
      `stream operation ${tag} requires the ${required} permission`,
    );
  if ((count === 1 || tag === 'append') && isBounded(tag, value)) return tag;
  throw new LogLogError(
    'INVALID_ARGUMENT',
    `the result of stream operation ${tag} could exceed its limit`,
  );
}

/** Any client with the read permission can send an operation. */
function isBounded(name: Operation, request: object): boolean {
  const field = (key: string): number => {
    const value = (request as Record<string, unknown>)[key];
    return Number.isSafeInteger(value) && Number(value) >= 0 ? Number(value) : Number.NaN;
  };
  switch (name) {
    case 'catchUp':
      return field('firstBytesMax') <= pageBytesMax;
    case 'slice':
      return field('to') - field('from') <= pageBytesMax;
    case 'page':
      return field('from') <= field('tail') && field('bytesMax') <= pageBytesMax;
    case 'leasedAppends': {
      const { keys } = request as { keys?: unknown };
      return Array.isArray(keys) && keys.length <= claimsMax;
    }
    case 'awaitAnyWork': {
      const { groups } = request as { groups?: unknown };
      return Array.isArray(groups) && groups.length <= groupsMax;
    }
    case 'list':
      return field('limit') <= listedMax;
    default:
      return true;
  }
}
