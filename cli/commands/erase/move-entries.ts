/**
 * Saves the entries that a release before 0.13.0 has mixed with the records of machines. The hash chain covers those records, so
 * they can be removed only by a trim, together with the entries.
 *
 * Each append of the copy follows a fencing token, which readers do not see. The token has a digest of the append, and the offset
 * in the source at which its entries end. An interrupted copy resumes there, even if the source has been trimmed since. Further
 * tokens at the end locate the last entries of named producers; see client/write/moved-entries.ts.
 */
import { hash } from 'node:crypto';
import type { Client } from '../../../client/client.js';
import { cursorCommand } from '../../../client/consume/cursor-commands.js';
import { internal } from '../../../client/internal.js';
import {
  batchesIn,
  destinationName,
  lastEntryToken,
  textOf,
} from '../../../client/write/moved-entries.js';
import { encodeEntries } from '../../../proto/entries.js';
import { asLogLogError, LogLogError } from '../../../proto/errors.js';
import { entryLengthBytes, headerBytes } from '../../../proto/limits.js';
import { isConsumerCursor } from '../../../proto/protective-cursors.js';

/** A longer entry is appended alone. */
const appendBytesMax = 2 ** 20;

/** Receives the end of a copied batch in the source, and its offset in the new log. */
type OnCopy = (sourceEnd: number, offset: number) => void;

/** The move of a log's entries before an offset. */
export class EntryMove {
  readonly #source: Client;
  readonly #log: string | undefined;
  readonly #before: number;
  readonly #signal: AbortSignal;

  /** `log` is the name of the source; undefined for the default log. */
  constructor(source: Client, log: string | undefined, before: number, signal: AbortSignal) {
    this.#source = source;
    this.#log = log;
    this.#before = before;
    this.#signal = signal;
  }

  async hasEntries(from?: number): Promise<boolean> {
    const options = { from, to: this.#before, limit: 1, signal: this.#signal };
    for await (const _ of this.#source.read(options)) return true;
    return false;
  }

  /** Moves the cursors that have only records left to read past those. Rejects if a cursor has an unread entry there. */
  async advanceCursors(): Promise<void> {
    const signal = this.#signal;
    const cursors = (await this.#source.cursors({ signal })).filter(
      ({ name, offset }) => isConsumerCursor(name) && offset < this.#before,
    );
    for (const { name, offset } of cursors) {
      // A cursor that retention has passed is behind, too.
      if (await this.hasEntries(offset).catch(onCode('OFFSET_TRIMMED', true)))
        throw this.#unread(name);
    }
    for (const { name, offset } of cursors) {
      const saving = this.#source
        .cursor(name)
        [internal](this.#before, { expect: offset }, { signal });
      // A running consumer has moved its cursor meanwhile. The trim checks the new position.
      await saving.catch(onCode('CONDITION_FAILED', undefined));
    }
  }

  #unread(name: string): LogLogError {
    const remove = cursorCommand('remove', { name, log: this.#log });
    return new LogLogError(
      'CONDITION_FAILED',
      `cursor ${JSON.stringify(name)} has not read all entries before offset ${this.#before}; ` +
        `let its consumer catch up; only if it will never run again, run ${remove}`,
    );
  }

  /** Skips the names of logs that are in use for something else, so that no log has to be deleted. */
  async destination(): Promise<string> {
    const { logs } = await this.#source.logs.list({ signal: this.#signal });
    for (let number = 1; ; number += 1) {
      const name = destinationName(this.#log, number);
      if (!logs.some((log) => log.name === name)) return name;
      const copiedTo = await this.#copiedTo(name).catch(onCode('OFFSET_TRIMMED', undefined));
      if (copiedTo !== undefined) return name;
    }
  }

  /** The offset of the source up to which the log has its entries. Undefined if the log begins with other entries than those of this move. */
  async #copiedTo(name: string, onCopy?: OnCopy): Promise<number | undefined> {
    let [copiedTo, token] = [0, ''];
    for await (const batch of batchesIn(this.#source.log(name), 0, this.#signal)) {
      if (batch.header.kind === 'fence') token = textOf(batch);
      if (batch.header.kind !== 'data') continue;
      const end = Number.parseInt(token, 10);
      if (token === this.#tokenOf(batch.body, end)) {
        copiedTo = end;
        onCopy?.(end, batch.header.offset);
      } else if (copiedTo === 0) return undefined;
    }
    return copiedTo;
  }

  #tokenOf(body: Buffer, sourceEnd: number): string {
    return `${sourceEnd}/${this.#before} ${hash('sha256', body, 'base64').slice(0, 22)}`;
  }

  /** Returns the name of the log that has the entries. A batch of the copy ends at each of `producerEnds`. */
  async copy(producerEnds: readonly number[]): Promise<string> {
    const signal = this.#signal;
    const name = await this.destination();
    await this.#source.logs.create(name, { signal });
    const target = this.#source.log(name);
    // The end is read before the progress, so that the appends of a concurrent move fail this one's condition.
    let { end } = await target.end({ signal });
    const [ends, lastTokens] = [new Set(producerEnds), new Array<string>()];
    const onCopy: OnCopy = (sourceEnd, offset) => {
      if (ends.has(sourceEnd)) lastTokens.push(lastEntryToken(sourceEnd, offset));
    };
    let copiedTo = await this.#copiedTo(name, onCopy);
    if (copiedTo === undefined)
      throw new LogLogError('CONDITION_FAILED', `another program has appended to log ${name}`);
    let [batch, bytes]: [Buffer[], number] = [[], 0];
    const flush = async (sourceEnd: number): Promise<void> => {
      if (batch.length === 0) return;
      const token = this.#tokenOf(encodeEntries(batch), sourceEnd);
      await target.fence(token, { expect: end, signal });
      ({ end } = await target.append(batch, { expect: end, token, signal }));
      onCopy(sourceEnd, end - bytes - headerBytes);
      [batch, bytes] = [[], 0];
    };
    for await (const entry of this.#source.read({ to: this.#before, verify: true, signal })) {
      if (entry.end <= copiedTo) continue;
      if (bytes + entry.data.length > appendBytesMax) await flush(copiedTo);
      batch.push(Buffer.from(entry.data));
      bytes += entryLengthBytes + entry.data.length;
      copiedTo = entry.end;
      if (ends.has(copiedTo)) await flush(copiedTo);
    }
    await flush(copiedTo);
    for (const token of lastTokens) await target.fence(token, { expect: end, signal });
    return name;
  }
}

/** A rejection handler that turns errors with this code into `value`. */
function onCode<Value>(code: LogLogError['code'], value: Value): (error: unknown) => Value {
  return (error) => {
    if (asLogLogError(error).code !== code) throw error;
    return value;
  };
}
