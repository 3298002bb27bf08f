/** Operations that submit a command. They throw `Rejected` if the state machine rejects it. */
import { assert } from '../../proto/errors.js';
import type { Applied } from '../state/apply.js';
import type { GroupChange } from '../state/group-commands.js';
import { jsonDepthMax, messagesIn, withoutByteOrderMark } from '../state/json-messages.js';
import { checkJson } from '../state/json-syntax.js';
import type { WorkCommand, WorkResult } from '../state/leases.js';
import type { Accepted } from '../state/rejected.js';
import { accepted, hasCode, Rejected } from '../state/rejected.js';
import type {
  AppendCommand,
  BindCommand,
  CheckpointCommand,
  CreateCommand,
  RouteCommand,
} from '../state/stream-command.js';
import { groupsVersion } from '../state/stream-command.js';
import { activeStreamAt, isJson } from '../state/stream-record.js';
import type { AtPath, Gateway } from './gateway.js';
import { holdMs } from './gateway.js';
import { locate } from './read-operations.js';
import { isTransientFailure, StoreDamaged } from '../../machine/failures.js';

export interface Write<Command> extends AtPath {
  readonly command: Command;
  /** As in a request body: JSON is not split into messages yet. */
  readonly bytes: Buffer;
}

/** A fork without a content type inherits it. The state machine then splits the JSON, but enforces no limits. */
export async function create(
  gateway: Gateway,
  { command, bytes }: Write<CreateCommand>,
): Promise<Accepted> {
  const { contentType, source } = command;
  const inherits = contentType === undefined && source !== undefined;
  if (!inherits || bytes.length === 0)
    return gateway.submit(command, contentOf(bytes, contentType));
  if (!isJson((await gateway.find(source))?.contentType ?? ''))
    return gateway.submit(command, bytes);
  const text = withoutByteOrderMark(bytes);
  checkJson(text, jsonDepthMax);
  return gateway.submit(command, text);
}

/** A command without a content type uses the stream's. */
export async function append(
  gateway: Gateway,
  { path, command, bytes }: Write<AppendCommand>,
): Promise<Accepted> {
  if (command.contentType !== undefined || bytes.length === 0)
    return await gateway.append(command, appendedContent(bytes, command.contentType));
  const known = knownContentType(gateway, path);
  // This replica may not have seen yet that the stream was created again with another type.
  const content = known === undefined ? undefined : contentIfValid(bytes, known);
  if (content !== undefined) {
    try {
      return await gateway.append({ ...command, contentType: known }, content);
    } catch (error) {
      const actual = hasCode(error, 'STREAM_CONFLICT')
        ? error.reply.stream?.contentType
        : undefined;
      if (actual === undefined || actual === known) throw error;
    }
  }
  const { contentType } = await gateway.current(path, false);
  return gateway.append({ ...command, contentType }, appendedContent(bytes, contentType));
}

export function remove(gateway: Gateway, { path }: AtPath): Promise<Accepted> {
  return gateway.submit({ op: 'delete', path });
}

/** Without an offset, removes the consumer. */
export async function saveConsumer(
  gateway: Gateway,
  { path, name, offset }: AtPath & { readonly name: string; readonly offset?: string },
): Promise<Accepted> {
  const located = await locate(gateway, { path, offset: offset ?? 'now', isRead: false });
  const position = offset === undefined ? undefined : located.position;
  return gateway.submitExtended({ op: 'consumer', path, id: located.stream.id, name, position });
}

export function record(
  gateway: Gateway,
  command: CheckpointCommand | BindCommand | RouteCommand,
): Promise<Accepted> {
  return gateway.submitExtended(command);
}

export async function changeGroup(gateway: Gateway, change: GroupChange): Promise<Accepted> {
  return accepted((await gateway.submitUnordered({ ...change, op: 'group' })).reply);
}

/** `bytes` has the dead letters. `applied` lets the caller find its leases on another replica. */
export async function work(
  gateway: Gateway,
  { command, bytes }: { readonly command: WorkCommand; readonly bytes: Buffer },
): Promise<WorkResult & { readonly applied: number }> {
  const { machine, turns } = gateway.parts;
  const { reply, work: result } = await (bytes.length === 0
    ? gateway.submitUnordered(command)
    : submitWithLetters(gateway, command, bytes));
  turns.synchronize();
  accepted(reply);
  assert(result !== undefined, 'an accepted work command has a result');
  return { ...result, applied: machine.applied };
}

/** Raises the version of the log's streams. Callers of release 0.3.0 send no version, and mean their own. */
export async function upgrade(
  gateway: Gateway,
  { version = groupsVersion }: { readonly version?: number },
): Promise<Accepted> {
  await gateway.parts.machine.upgrade({ timeoutMs: holdMs, version });
  return { code: 'DONE' };
}

/** A dead letter that the disk cannot hold is treated like one over the group's limits: its stream is parked instead. */
async function submitWithLetters(
  gateway: Gateway,
  command: WorkCommand,
  letters: Buffer,
): Promise<Applied> {
  try {
    return await gateway.submitUnordered(command, letters);
  } catch (error) {
    if (!hasCode(error, 'RESOURCE_EXHAUSTED')) throw error;
    const settlements = command.settlements.map((each) => ({ ...each, hasLetter: undefined }));
    return gateway.submitUnordered({ ...command, settlements });
  }
}

/** Undefined also if the store is damaged. The caller's barrier then waits for its rebuild. */
function knownContentType({ store }: Gateway, path: string): string | undefined {
  try {
    return activeStreamAt(store, path)?.contentType;
  } catch (error) {
    if (error instanceof StoreDamaged || isTransientFailure(error)) return undefined;
    throw error;
  }
}

function contentIfValid(body: Buffer, contentType: string): Buffer | undefined {
  try {
    return appendedContent(body, contentType);
  } catch (error) {
    if (hasCode(error, 'INVALID_ARGUMENT')) return undefined;
    throw error;
  }
}

function appendedContent(body: Buffer, contentType: string | undefined): Buffer {
  const bytes = contentOf(body, contentType);
  if (body.length > 0 && bytes.length === 0) {
    throw new Rejected(
      'INVALID_ARGUMENT',
      'an append requires at least one message, got an empty array',
    );
  }
  return bytes;
}

/** Splits JSON into messages, and leaves other content unchanged. */
function contentOf(body: Buffer, contentType: string | undefined): Buffer {
  return body.length > 0 && isJson(contentType ?? '')
    ? messagesIn(withoutByteOrderMark(body), jsonDepthMax)
    : body;
}
