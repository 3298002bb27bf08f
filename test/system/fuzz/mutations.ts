/** Bytes that are almost right: they get further into a parser than random ones. */
import type { RandomSource } from '../../../common/clock.js';
import { below, pick } from '../../../testing/seeded-random.js';
import type { Dice } from '../../simulation/cluster/dice.js';

const editsMax = 4;
/** Lengths and numbers where parsers go wrong. */
const extremes = [0, 1, 0x7f, 0x80, 0xff, 0x7fff, 0xffff, 0x7fffffff, 0xffffffff];

export function mutated(bytes: Buffer, random: RandomSource): Buffer {
  let result = bytes;
  for (let edits = 1 + below(editsMax, random); edits > 0; edits -= 1) {
    result = edited(result, random);
  }
  return result;
}

function edited(bytes: Buffer, random: RandomSource): Buffer {
  const at = below(bytes.length + 1, random);
  const [before, after] = [bytes.subarray(0, at), bytes.subarray(at)];
  switch (below(6, random)) {
    case 0:
      return before; // cut off
    case 1:
      return Buffer.concat([before, after.subarray(1 + below(8, random))]);
    case 2:
      return Buffer.concat([before, random.bytes(1 + below(8, random)), after]);
    case 3: // a part twice
      return Buffer.concat([before, after.subarray(0, below(64, random)), after]);
    case 4: {
      const extreme = Buffer.alloc(4);
      extreme.writeUInt32BE(pick(extremes, random));
      const width = pick([1, 2, 4], random);
      return Buffer.concat([before, extreme.subarray(4 - width), after.subarray(width)]);
    }
    default: {
      const flipped = Buffer.from(bytes);
      if (at < bytes.length) flipped[at] = (bytes[at] ?? 0) ^ (1 << below(8, random));
      return flipped;
    }
  }
}

/** Fewer than `limit` random bytes. */
export function noise(dice: Dice, limit: number): Buffer {
  return dice.source.bytes(dice.below(limit));
}

/** Frames share packets, and a packet may end within one. */
export function packetsOf(dice: Dice, frames: readonly Buffer[]): Buffer[] {
  const bytes = Buffer.concat(frames);
  const end = dice.chance(0.2) ? dice.below(bytes.length) : bytes.length;
  const cuts = Array.from({ length: dice.below(4) }, () => dice.below(end));
  const edges = [0, ...cuts.toSorted((a, b) => a - b), end];
  return edges.slice(1).map((edge, i) => bytes.subarray(edges[i], edge));
}
