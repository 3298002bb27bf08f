/** What the log records about reclaiming. A `space` batch replaces the whole record. */
import { checkEntries, encodeEntries } from '../../proto/entries.js';
import { assert } from '../../proto/errors.js';
import { entryLengthBytes } from '../../proto/limits.js';
import type { ReclaimedRange } from '../../proto/space.js';
import { asCount, asFields, malformed } from '../disk/json-file.js';

/** The peer protocol version that introduced `space` and `roll` batches. */
export const spaceVersion = 10;

export interface SpaceState extends ReclaimedRange {
  /** The policy. Only the record of the default log counts; named logs follow it. */
  readonly reclaims: boolean;
}

/** One entry of JSON. */
export function spaceBody({ reclaims, from, to }: SpaceState): Buffer {
  return encodeEntries([Buffer.from(JSON.stringify({ reclaims, from, to }))]);
}

/** Only leaders write such batches, so a malformed body is a defect, not an input. */
export function spaceIn(body: Buffer): SpaceState {
  const entries = checkEntries(body);
  assert(entries.ok && entries.count === 1, 'a space batch has one entry');
  return spaceFromJson(JSON.parse(body.toString('utf8', entryLengthBytes)));
}

/** Throws DATA_CORRUPT. */
export function spaceFromJson(value: unknown): SpaceState {
  const { reclaims, from, to } = asFields(value, "the log's space record");
  if (typeof reclaims !== 'boolean') throw malformed('the policy of reclaiming', 'a boolean');
  return {
    reclaims,
    from: asCount(from, 'the start of the reclaimed range'),
    to: asCount(to, 'the end of the reclaimed range'),
  };
}
