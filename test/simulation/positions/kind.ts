/** What the table of positions needs to know of one kind of position or condition. */
import type { Client } from '../../../client/client.js';
import type { MachineLog } from '../../../machine/machine.js';

export interface Kind<Saved = unknown> {
  readonly name: string;
  /**
   * What a lost value does. `fails`: it is always rejected. `address`: it is a number, which passes only where `isAddress`
   * says so. `follows`: it is stored in the cluster and goes back with it, so it resumes at the first entry of the new history.
   */
  readonly whenLost: 'fails' | 'address' | 'follows';
  /** Whether a value that a restore has kept is rejected too, as one with a lineage is. */
  readonly failsInNewLineage?: boolean;
  /** Whether this is a condition, which holds only while nothing follows it. */
  readonly isCondition?: boolean;
  /** The codes with which a lost value is rejected in the same cluster. */
  readonly codes: readonly string[];
  /** The codes in another cluster, for a kind that `fails`. The default is WRONG_CLUSTER alone. */
  readonly foreignCodes?: readonly string[];
  /** Whether values follow the time, so that a way back must take longer than the clocks of nodes differ. */
  readonly reliesOnClock?: boolean;
  /** Opens the machines that the kind needs in the process of a node. */
  readonly host?: (node: MachineLog) => Promise<unknown>;
  /** Writes the texts in order, and returns what an application would save after each. */
  write(client: Client, texts: readonly string[]): Promise<Saved[]>;
  /** Returns the texts after the saved value. A condition writes something, and returns none. */
  resume(client: Client, saved: Saved): Promise<string[]>;
  /** Whether the log can have returned this number in its present history. */
  isAddress?(client: Client, saved: Saved): Promise<boolean>;
}

/** A value that an application compares with others, and never passes back. */
export interface Label<Saved = unknown> extends Pick<
  Kind<Saved>,
  'name' | 'host' | 'reliesOnClock' | 'write'
> {
  /** Whether the application takes `later` for newer than `earlier`, or for another one. */
  supersedes(later: Saved, earlier: Saved): boolean;
}

/** A live reader, whose position is in its process. */
export interface Follower extends Pick<Kind, 'name' | 'codes' | 'host' | 'write'> {
  /** Yields the texts from the start. */
  follow(client: Client): AsyncGenerator<string, void>;
}

/** Writes each text alone, and saves what `save` returns for it. */
export function each<Saved>(
  save: (client: Client, text: string) => Promise<Saved>,
): Kind<Saved>['write'] {
  return async (client, texts) => {
    const saved: Saved[] = [];
    for (const text of texts) saved.push(await save(client, text));
    return saved;
  };
}
