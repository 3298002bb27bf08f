/**
 * Random Socket.IO operations whose outcome on Redis does not depend on timing.
 *
 * The two Redis adapters differ from each other, and each converts some values to JSON that the other preserves. LogLog
 * preserves what either does, so a scenario omits what its reference would lose or reorder:
 *
 * | reference | omitted                                                                                               |
 * | --------- | ----------------------------------------------------------------------------------------------------- |
 * | both      | acknowledgements of a local broadcast, which always times out                                         |
 * | `pubsub`  | dates, infinities and binary data in `socket.data` and `serverSideEmit`, which become JSON            |
 * | `pubsub`  | a broadcast directly after `socketsJoin` and the like, which reach the local sockets only later       |
 * | `streams` | dates and infinities in broadcasts with the MessagePack parser, which become JSON                     |
 * | `streams` | undefined properties and acknowledgements, which become null                                          |
 * | `streams` | volatile events while a client is away, which are replayed to it                                      |
 */
import type { Dice } from '../../../testing/index.js';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import { range } from './clients.js';

/** `@socket.io/redis-adapter` or `@socket.io/redis-streams-adapter`. */
export type Reference = 'pubsub' | 'streams';

export interface Setup {
  readonly reference: Reference;
  readonly parser: 'default' | 'msgpack';
  readonly hasRecovery: boolean;
}

export const serverCount = 3;

/** The namespace of each client. */
export const clientNamespaces = ['/', '/', '/', '/', '/', '/admin', '/admin'];

/** Numbers are not in the types of Socket.IO, but applications use them. A client stands for the room of its socket ID. */
export type Room = string | number | { readonly client: number };

export interface Target {
  readonly server: number;
  readonly nsp: string;
  readonly rooms: readonly Room[];
  readonly except: readonly Room[];
  readonly flag?: 'local' | 'volatile' | 'compress' | undefined;
}

export type Operation =
  | (Target & { readonly type: 'emit'; readonly args: unknown[] })
  | (Target & { readonly type: 'emitWithAck'; readonly args: unknown[]; readonly isVoid: boolean })
  | (Target & { readonly type: 'fetchSockets' })
  | (Target & { readonly type: 'socketsJoin' | 'socketsLeave'; readonly targets: Room[] })
  | (Target & { readonly type: 'disconnectSockets'; readonly close: boolean })
  | {
      readonly type: 'serverSideEmit' | 'serverSideEmitWithAck';
      readonly server: number;
      readonly nsp: string;
      readonly args: unknown[];
    }
  | {
      readonly type: 'socketEmit' | 'socketBroadcast';
      readonly client: number;
      readonly args: unknown[];
    }
  | { readonly type: 'setData'; readonly client: number; readonly data: unknown }
  | { readonly type: 'drop'; readonly client: number }
  | { readonly type: 'connect'; readonly client: number; readonly server: number };

/** The operations of a step start in one turn of the event loop, and none is awaited before the last has started. */
export type Step = readonly Operation[];

const roomNames = [
  'red',
  'blue',
  '',
  '1',
  1,
  'a#b*',
  '__proto__',
  '\u00000,1',
  'é😀 \n',
  'r'.repeat(3000),
];
const keys = ['a', 'b', '0', '', '\0', 'types', 'toJSON', 'é'];
const jsonLeaves = [
  null,
  true,
  0,
  -1,
  1.5,
  2 ** 40,
  '',
  'text',
  '\0',
  '\u00000,1',
  'NaN',
  '😀',
  new Date(0).toJSON(),
];
const binaryLeaves = [
  Buffer.alloc(0),
  Buffer.of(0, 255),
  Buffer.alloc(70_000, 1),
  Uint8Array.of(1, 2),
];
const typedLeaves = [
  new Date(0),
  new Date(1_700_000_000_123),
  new Date(-1000),
  NaN,
  Infinity,
  -Infinity,
];
const allLeaves = [...jsonLeaves, ...binaryLeaves, ...typedLeaves];

export function scenarioOf(seed: number, setup: Setup, stepCount: number): Step[] {
  const generator = new StepGenerator(diceOf(seededRandom(seed)), setup);
  return range(stepCount).flatMap(() => generator.next());
}

class StepGenerator {
  readonly #dice: Dice;
  readonly #setup: Setup;

  constructor(dice: Dice, setup: Setup) {
    this.#dice = dice;
    this.#setup = setup;
  }

  next(): Step[] {
    const { below, pick } = this.#dice;
    const server = below(serverCount);
    const client = below(clientNamespaces.length);
    const overlapping = (): Step => this.#some(1, 8, () => this.#read());
    return pick<() => Step[]>([
      () => [overlapping()],
      () => [overlapping()],
      () => [overlapping()],
      () => [this.#ordered(server)],
      () => [this.#ordered(server)],
      () => [[this.#change({ ...this.#target(server), flag: 'local' })]],
      () => [[{ type: 'setData', client, data: { value: this.#serverValue() } }]],
      // A transport discards a volatile event while it is writing another.
      () => [this.#connectAll(), [this.#emit({ ...this.#target(server), flag: 'volatile' })]],
      () => [[{ type: 'drop', client }]],
      () => [[{ type: 'drop', client }], overlapping(), [{ type: 'connect', client, server }]],
    ])();
  }

  #connectAll(): Step {
    const { below } = this.#dice;
    return clientNamespaces.map((_, client) => ({
      type: 'connect',
      client,
      server: below(serverCount),
    }));
  }

  /** Broadcasts and changes of one server, whose order decides who receives what. */
  #ordered(server: number): Step {
    const emit = (): Operation => this.#emit(this.#target(server));
    const change = (): Operation => this.#change(this.#target(server));
    if (this.#setup.reference === 'pubsub')
      return [...this.#some(0, 3, emit), ...this.#some(1, 4, change)];
    return this.#some(2, 7, () => this.#dice.pick([emit, change])());
  }

  /** An operation that changes no socket, and so commutes with those of other servers. */
  #read(): Operation {
    const { below, pick } = this.#dice;
    const server = below(serverCount);
    const flag = pick([undefined, undefined, undefined, 'local', 'compress'] as const);
    const target = { ...this.#target(server), flag };
    const isVoid = this.#setup.reference === 'pubsub' && below(4) === 0;
    return pick<() => Operation>([
      () => this.#emit(target),
      () => this.#emit(target),
      () => ({ type: 'emitWithAck', ...this.#target(server), args: this.#args(allLeaves), isVoid }),
      () => ({ type: 'fetchSockets', ...target }),
      () => ({
        type: pick(['serverSideEmit', 'serverSideEmitWithAck'] as const),
        server,
        nsp: target.nsp,
        args: this.#some(0, 2, () => this.#serverValue()),
      }),
      () => ({
        type: pick(['socketEmit', 'socketBroadcast'] as const),
        client: below(clientNamespaces.length),
        args: this.#broadcastArgs(),
      }),
    ])();
  }

  #emit(target: Target): Operation {
    return { type: 'emit', ...target, args: this.#broadcastArgs() };
  }

  #change(target: Target): Operation {
    const { below, pick } = this.#dice;
    if (below(12) === 0) return { type: 'disconnectSockets', ...target, close: below(2) === 0 };
    const type = pick(['socketsJoin', 'socketsJoin', 'socketsLeave'] as const);
    return { type, ...target, targets: this.#some(1, 3, () => pick(roomNames)) };
  }

  #target(server: number): Target {
    const { below, pick } = this.#dice;
    const room = (): Room =>
      below(3) === 0 ? { client: below(clientNamespaces.length) } : pick(roomNames);
    const except = below(3) === 0 ? this.#some(1, 2, room) : [];
    return { server, nsp: pick(clientNamespaces), rooms: this.#some(0, 3, room), except };
  }

  #broadcastArgs(): unknown[] {
    const { reference, parser } = this.#setup;
    const losesTypes = reference === 'streams' && parser === 'msgpack';
    return this.#args(losesTypes ? [...jsonLeaves, ...binaryLeaves] : allLeaves);
  }

  #serverValue(): unknown {
    return this.#value(this.#setup.reference === 'pubsub' ? jsonLeaves : allLeaves, 2);
  }

  #args(leaves: readonly unknown[]): unknown[] {
    return this.#some(0, 3, () => this.#value([...leaves, undefined], 2));
  }

  #value(leaves: readonly unknown[], depth: number): unknown {
    const { below, pick } = this.#dice;
    if (depth === 0 || below(2) === 0) return pick(leaves);
    const members = this.#some(0, 3, () => this.#value(leaves, depth - 1));
    if (below(2) === 0) return members;
    const kept = members.filter((each) => each !== undefined || this.#setup.reference === 'pubsub');
    return Object.fromEntries(kept.map((each) => [pick(keys), each]));
  }

  #some<Item>(min: number, max: number, make: () => Item): Item[] {
    return range(min + this.#dice.below(max - min + 1)).map(make);
  }
}
