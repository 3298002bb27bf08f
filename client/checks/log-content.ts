/** Whether the entries of a log may be decoded, for `loglog tail` and the console. Any bytes are valid in a log of entries. */
import type { Limits } from '../../common/call-scope.js';
import { isMachineLog } from '../../proto/machine-log.js';
import type { Client } from '../client.js';
import { internal } from '../internal.js';

export class LogContent {
  readonly #client: Client;
  #holdsMachines: boolean | undefined;

  /** `name` is that of the client's log; undefined for the default log. */
  constructor(client: Client, name: string | undefined) {
    this.#client = client;
    if (name === undefined || isMachineLog(name)) this.#holdsMachines = name !== undefined;
  }

  /** The request needs a quorum, so call this only for an entry that resembles a record. */
  async holdsMachines(limits: Limits): Promise<boolean> {
    if (this.#holdsMachines !== undefined) return this.#holdsMachines;
    const content = await this.#client[internal].content(limits);
    // A log of an earlier release stays `mixed` until its leader has examined it.
    if (content === 'machines' || content === 'entries')
      this.#holdsMachines = content === 'machines';
    return content === 'machines';
  }
}
