/** What the table of positions needs to know of one kind of position or condition. */
import type { Client } from '../../../client/client.js';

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
  /** The codes with which a lost value is rejected in the same cluster. In another, a kind that `fails` needs WRONG_CLUSTER. */
  readonly codes: readonly string[];
  /** Writes the texts in order, and returns what an application would save after each. */
  write(client: Client, texts: readonly string[]): Promise<Saved[]>;
  /** Returns the texts after the saved value. A condition writes something, and returns none. */
  resume(client: Client, saved: Saved): Promise<string[]>;
  /** Whether the log can have returned this number in its present history. */
  isAddress?(client: Client, saved: Saved): Promise<boolean>;
}
