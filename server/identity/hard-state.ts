/**
 * The file `hard-state`: term, vote, and the incarnation that they bind. They are on disk before
 * any answer that depends on them (Raft, figure 2).
 *
 * The file holds two copies, written one after the other. A power cut can tear the copy that is
 * being written, and a sector can go bad; the other copy still has the vote. Without it the node
 * could vote twice in one term and elect two leaders, so it would have to rejoin as a new
 * incarnation. The file has its final size from the start: a node can vote on a full disk.
 */
import { join } from 'node:path';
import { assert, LogLogError } from '../../proto/errors.js';
import type { Disk } from '../disk/disk.js';
import { hasIdentity } from './identity.js';
import { asCount, asFields, asText } from '../disk/json-file.js';
import { createSlots, readSlots, SlotFile } from '../disk/slot-file.js';

export interface TermAndVote {
  readonly term: number;
  /** The node that this node voted for in the term, if any. */
  readonly vote: string | null;
  /** The incarnation that may vote and acknowledge; null while none may. */
  readonly admitted: number | null;
}

const format = { fileName: 'hard-state', magic: 'LLhs', version: 1 } as const;

export class HardState {
  readonly #slots: SlotFile;
  /** What the last call of `save` was given. */
  #newest: TermAndVote;
  /** What is on disk. */
  #saved: TermAndVote;
  /** Called after each save that admits an incarnation. */
  onAdmitted: () => void = () => undefined;

  private constructor(slots: SlotFile, saved: TermAndVote) {
    this.#slots = slots;
    this.#newest = saved;
    this.#saved = saved;
  }

  /**
   * Writes a first hard state, in place of any that is there. Where the directory has an identity,
   * its incarnation must be a new one by then, and durable: the promises of the old one are lost.
   */
  static async create(disk: Disk, directory: string, first: TermAndVote): Promise<HardState> {
    assert(
      first.admitted === null || !(await hasIdentity(disk, directory)),
      'a node that has forgotten its promises is not admitted',
    );
    await createSlots(disk, directory, format, first);
    return HardState.open(disk, directory);
  }

  /**
   * Throws DATA_CORRUPT if the file is missing or both copies are corrupt, and FORMAT_UNKNOWN: this
   * incarnation of the node must not vote again.
   */
  static async open(disk: Disk, directory: string): Promise<HardState> {
    await checkPresent(disk, directory);
    const { slots, value } = await SlotFile.open(disk, directory, format);
    try {
      return new HardState(slots, asTermAndVote(value));
    } catch (error) {
      await slots.close();
      throw error;
    }
  }

  /** Reads what is saved and writes nothing. Throws as `open` does. */
  static async peek(disk: Disk, directory: string): Promise<TermAndVote> {
    await checkPresent(disk, directory);
    return asTermAndVote(await readSlots(disk, directory, format));
  }

  get term(): number {
    return this.#saved.term;
  }

  get vote(): string | null {
    return this.#saved.vote;
  }

  get admitted(): number | null {
    return this.#saved.admitted;
  }

  /** Resolves when the values survive a power cut. After a failure every later save fails too. */
  async save(term: number, vote: string | null, admitted: number | null): Promise<void> {
    const before = this.#newest;
    // Promises bind the incarnation that made them while it was admitted, and no other.
    if (admitted !== null && admitted === before.admitted) {
      assert(term >= before.term, 'the term never goes back');
      assert(
        term > before.term || before.vote === null || before.vote === vote,
        'a node votes once in a term',
      );
    }
    const saved = { term, vote, admitted };
    this.#newest = saved;
    await this.#slots.save(saved);
    this.#saved = saved;
    if (admitted !== null && admitted !== before.admitted) this.onAdmitted();
  }

  /** Waits for saves that have begun. */
  close(): Promise<void> {
    return this.#slots.close();
  }
}

async function checkPresent(disk: Disk, directory: string): Promise<void> {
  const path = join(directory, format.fileName);
  if ((await disk.lengthOf(path)) !== undefined) return;
  throw new LogLogError('DATA_CORRUPT', `${path} is missing`);
}

function asTermAndVote(value: unknown): TermAndVote {
  const { term, vote, admitted } = asFields(value, 'the hard state');
  return {
    term: asCount(term, "the hard state's term"),
    vote: vote === null ? null : asText(vote, "the hard state's vote"),
    admitted: admitted === null ? null : asCount(admitted, "the hard state's incarnation"),
  };
}
