/**
 * A read-only view of a format 1 data directory. It differs from format 2 in its identity file, its
 * 96-byte batch header, which has no key or digest, and its 16-byte hash chain.
 */
import { hash } from 'node:crypto';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { LogLogError } from '../../../proto/errors.js';
import { bodyBytesMax, groupBytesMax } from '../../../proto/limits.js';
import type { Disk } from '../../disk/disk.js';
import { asCount, asFields, asList, asText } from '../../disk/json-file.js';
import { readSlots } from '../../disk/slot-file.js';
import type { TermAndVote } from '../../identity/hard-state.js';
import { HardState } from '../../identity/hard-state.js';
import type { Identity } from '../../identity/identity.js';
import { loadIdentity } from '../../identity/identity.js';
import { format1Identity, hasIdentityOf } from '../../identity/migration-state.js';
import { isBlank, isUnfinished } from '../../log/corruption.js';
import {
  corrupt,
  fileHeaderBytes,
  positionOf,
  Preallocation,
  sectorBytes,
  segmentsIn,
} from '../../log/segment.js';
import type { SegmentWindow } from '../../log/segment-files.js';
import { listSegments, openWindow } from '../../log/segment-files.js';
import { TruncationRecord } from '../../log/truncation.js';

const headerBytes = 96;
const fieldAt = {
  kind: 6,
  term: 16,
  time: 24,
  bodyBytes: 32,
  bodyChecksum: 64,
  chain: 68,
  checksum: 92,
} as const;
const chainBytes = 16;
const kinds = [undefined, 'data', 'noop', 'open', 'fence', 'incarnation'] as const;

/** This many bytes at the end of a batch can equal the preallocation pattern by chance. */
const coincidenceBytesMax = 2;

export interface Format1Batch {
  readonly kind: NonNullable<(typeof kinds)[number]>;
  readonly offset: number;
  readonly end: number;
  readonly term: number;
  readonly timeMs: number;
  readonly chain: Buffer;
  readonly body: Buffer;
}

export interface Format1Directory {
  readonly path: string;
  readonly identity: Omit<Identity, 'lineage' | 'founders'>;
  readonly hardState: TermAndVote;
  /** The offset of the newest checkpoint. Everything before it is committed. */
  readonly committedOffset: number;
}

/** The offset and chain value that the next batch must continue from. */
type LogEnd = Pick<Format1Batch, 'end' | 'chain'>;

interface InvalidBatch {
  readonly reason: string;
  /** The length of the range in which a torn write could explain the damage. */
  readonly suspectBytes: number;
}

/** Throws CONFIG_INVALID if this is not a format 1 directory, and DATA_CORRUPT. */
export async function openFormat1(disk: Disk, path: string): Promise<Format1Directory> {
  if (!(await hasIdentityOf(disk, path, format1Identity))) {
    const reason =
      (await loadIdentity(disk, path)) === undefined
        ? 'has no identity file; pass the data directory of one node'
        : 'already uses the current format and needs no migration';
    throw new LogLogError('CONFIG_INVALID', `${path} ${reason}`);
  }
  const file = join(path, format1Identity.fileName);
  const fields = asFields(await readSlots(disk, path, format1Identity), file);
  const checkpoints = (await disk.list(path)).map((name) =>
    Number(/^checkpoint-(\d{16})$/.exec(name)?.[1] ?? 0),
  );
  return {
    path,
    identity: {
      clusterId: asText(fields['clusterId'], `${file}: clusterId`),
      clusterName: asText(fields['clusterName'], `${file}: clusterName`),
      nodeId: asText(fields['nodeId'], `${file}: nodeId`),
      members: asList(fields['members'], `${file}: members`).map((id) =>
        asText(id, `${file}: a member`),
      ),
      segmentBytesMax: asCount(fields['segmentBytesMax'], `${file}: segmentBytesMax`),
      incarnation: asCount(fields['incarnation'], `${file}: incarnation`),
    },
    hardState: await HardState.peek(disk, path),
    committedOffset: Math.max(0, ...checkpoints),
  };
}

/**
 * The batches that a restart would keep: a torn final write and the suffix of a pending truncation are
 * omitted. Throws DATA_CORRUPT for any other damage. The hash chain makes segment headers redundant.
 */
export async function* format1Batches(
  disk: Disk,
  { path, identity, committedOffset }: Format1Directory,
): AsyncGenerator<Format1Batch> {
  const limit = (await TruncationRecord.peek(disk, path))?.offset ?? Infinity;
  const bases = (await listSegments(disk, segmentsIn(path))).filter((base) => base < limit);
  let last: LogEnd = { end: 0, chain: chainOf(`loglog chain 1 ${identity.clusterId}`) };
  for (const base of bases) {
    if (base !== last.end) throw corrupt(base, base, `the preceding log ends at ${last.end}`);
    const { file, window } = await openWindow(disk, segmentsIn(path), base);
    const pattern = new Preallocation(identity.clusterId, base);
    try {
      if (window.length <= fileHeaderBytes && !(await isUnfinished(window, pattern))) {
        throw corrupt(base, base, 'the file is truncated');
      }
      while (last.end < limit && positionOf(base, last.end) < window.length) {
        const batch = await readBatch(window, last);
        if ('reason' in batch) {
          // If another segment follows, the check of its base offset fails.
          if (await isUnwritten(window, pattern, positionOf(base, last.end), batch)) break;
          throw corrupt(base, last.end, batch.reason);
        }
        yield batch;
        last = batch;
      }
    } finally {
      await file.close();
    }
  }
  const expectedEnd = Math.max(committedOffset, limit === Infinity ? 0 : limit);
  if (last.end < expectedEnd) {
    throw new LogLogError(
      'DATA_CORRUPT',
      `the log ends at offset ${last.end}, but is known to extend to ${expectedEnd}`,
    );
  }
}

async function readBatch(
  window: SegmentWindow,
  previous: LogEnd,
): Promise<Format1Batch | InvalidBatch> {
  const position = positionOf(window.baseOffset, previous.end);
  const header = await window.bytesAt(position, headerBytes);
  if (
    header.length < headerBytes ||
    header.readUInt32LE(fieldAt.checksum) !== crc32(header.subarray(0, fieldAt.checksum))
  ) {
    return { reason: 'header checksum mismatch', suspectBytes: header.length };
  }
  const chain = chainOf(Buffer.concat([previous.chain, header.subarray(0, fieldAt.chain)]));
  if (!chain.equals(header.subarray(fieldAt.chain, fieldAt.chain + chainBytes))) {
    return { reason: 'hash chain mismatch', suspectBytes: 0 };
  }
  const kind = kinds[header.readUInt8(fieldAt.kind)];
  const bodyBytes = header.readUInt32LE(fieldAt.bodyBytes);
  if (kind === undefined || bodyBytes > bodyBytesMax)
    return { reason: 'invalid batch header', suspectBytes: 0 };
  const body = await window.bytesAt(position + headerBytes, bodyBytes);
  if (body.length < bodyBytes) return { reason: 'the file is truncated', suspectBytes: 0 };
  if (crc32(body) !== header.readUInt32LE(fieldAt.bodyChecksum)) {
    return { reason: 'body checksum mismatch', suspectBytes: headerBytes + bodyBytes };
  }
  return {
    kind,
    offset: previous.end,
    end: previous.end + headerBytes + bodyBytes,
    term: Number(header.readBigUInt64LE(fieldAt.term)),
    timeMs: Number(header.readBigUInt64LE(fieldAt.time)),
    chain,
    body,
  };
}

/** Whether no write at `position` ever completed. A stricter form of the rule in log/corruption.ts. */
async function isUnwritten(
  window: SegmentWindow,
  pattern: Preallocation,
  position: number,
  { suspectBytes }: InvalidBatch,
): Promise<boolean> {
  if (await isBlank(window, pattern, position)) return true;
  for (let at = position; at < position + suspectBytes - coincidenceBytesMax;) {
    const sector = await window.bytesAt(at, sectorBytes - (at % sectorBytes));
    if (pattern.matches(sector, at)) return isBlank(window, pattern, position + groupBytesMax);
    at += sector.length;
  }
  return false;
}

function chainOf(input: string | Buffer): Buffer {
  return hash('sha256', input, 'buffer').subarray(0, chainBytes);
}
