/** What a handler receives. Parsing the messages and creating a signal cost more than the rest, so they are lazy. */
import type { Scope } from '../../common/call-scope.js';
import { asArray } from '../state/json-messages.js';
import type { Delivery } from './worker-options.js';

export class DeliveredAppend implements Delivery {
  /** Own properties survive spreading. Getters in an object literal would too, but are several times slower to create. */
  static readonly #lazy: PropertyDescriptorMap = {
    messages: {
      enumerable: true,
      get(this: DeliveredAppend): unknown[] {
        return (this.#messages ??= JSON.parse(this.data.toString()) as unknown[]);
      },
    },
    signal: {
      enumerable: true,
      get(this: DeliveredAppend): AbortSignal {
        return this.#scope.signal;
      },
    },
  };

  /** Whether a delivery is the retry of a dead letter. Handlers are not told, so this is not a field. */
  static isLetter(delivery: Delivery): boolean {
    return #isLetter in delivery && delivery.#isLetter;
  }

  readonly path: string;
  readonly offset: string;
  readonly nextOffset: string;
  readonly time: Date | undefined;
  readonly data: Buffer;
  readonly attempt: number;
  readonly fence: string;
  declare readonly messages: unknown[];
  declare readonly signal: AbortSignal;
  readonly #scope: Scope;
  readonly #isLetter: boolean;
  #messages: unknown[] | undefined;

  /** `bytes` is the append as it is stored. The handler gets a copy. */
  constructor(
    fields: Pick<Delivery, 'path' | 'offset' | 'nextOffset' | 'time' | 'attempt' | 'fence'>,
    bytes: Buffer,
    hasMessages: boolean,
    scope: Scope,
    isLetter: boolean,
  ) {
    this.path = fields.path;
    this.offset = fields.offset;
    this.nextOffset = fields.nextOffset;
    this.time = fields.time;
    this.data = hasMessages ? asArray(bytes) : Buffer.from(bytes);
    this.attempt = fields.attempt;
    this.fence = fields.fence;
    this.#scope = scope;
    this.#isLetter = isLetter;
    this.#messages = hasMessages ? undefined : [];
    Object.defineProperties(this, DeliveredAppend.#lazy);
  }
}
