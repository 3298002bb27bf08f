/** The names of archived objects. Each lineage of a log has its own prefix. */
import type { Chain } from '../../proto/batch.js';
import { indexName, parseName, segmentName } from '../log/segment.js';

export interface Extent {
  readonly offset: number;
  readonly end: number;
}

/** The chain values at both ends of a segment; see segment-chain.ts. */
export interface SegmentLink extends Extent {
  /** The size of the object, if the link comes from a listing. */
  readonly size?: number;
  /** Where the last batch starts. */
  readonly lastOffset: number;
  readonly startChain: ShortChain;
  readonly endChain: ShortChain;
}

/** The first 32 digits of a chain value. Two whole ones could exceed the length limit of an S3 key. */
export type ShortChain = string;

export function shorten(chain: Chain): ShortChain {
  return chain.slice(0, 32);
}

export type ArchiveObject =
  | ({ readonly type: 'link' } & SegmentLink)
  | { readonly type: 'manifest' }
  | { readonly type: 'segment' | 'index' | 'base'; readonly offset: number }
  | { readonly type: 'tail'; readonly offset: number; readonly end: number }
  | { readonly type: 'trim'; readonly offset: number; readonly timeMs: number };

export interface ArchivedLineage {
  readonly clusterId: string;
  readonly lineage: number;
}

/** Fixed width, so that names sort by offset. */
export const digits = (value: number): string => String(value).padStart(16, '0');

export class ObjectNames implements ArchivedLineage {
  readonly clusterId: string;
  readonly lineage: number;
  /** Ends with a slash. */
  readonly prefix: string;
  readonly manifest: string;

  constructor({ clusterId, lineage }: ArchivedLineage) {
    this.clusterId = clusterId;
    this.lineage = lineage;
    this.prefix = `${clusterId}/${lineage}/`;
    this.manifest = `${this.prefix}backup`;
  }

  /** The lineage that an object belongs to, if any. */
  static of(name: string): ObjectNames | undefined {
    const [, clusterId, lineage] = /^([0-9a-f]{64})\/(0|[1-9]\d{0,14})\//.exec(name) ?? [];
    if (clusterId === undefined) return undefined;
    return new ObjectNames({ clusterId, lineage: Number(lineage) });
  }

  segment(offset: number): string {
    return `${this.prefix}log/${segmentName(offset)}`;
  }

  index(offset: number): string {
    return `${this.prefix}log/${indexName(offset)}`;
  }

  base(offset: number): string {
    return `${this.prefix}base-${digits(offset)}`;
  }

  tail(offset: number, end: number): string {
    return `${this.prefix}tail/${digits(offset)}-${digits(end)}`;
  }

  /** An empty object that records when the trim to `offset` was archived. */
  trim(offset: number, timeMs: number): string {
    return `${this.prefix}trim/${digits(offset)}-${digits(Math.floor(timeMs))}`;
  }

  /** The name begins with the end of the segment, because links are followed backward. */
  link({ offset, end, lastOffset, startChain, endChain }: SegmentLink): string {
    const offsets = [end, offset, lastOffset].map(digits).join('-');
    return `${this.prefix}link/${offsets}-${startChain}-${endChain}`;
  }

  /** Undefined for unknown names and for those of other lineages. */
  parse(name: string): ArchiveObject | undefined {
    if (!name.startsWith(this.prefix)) return undefined;
    if (name === this.manifest) return { type: 'manifest' };
    const rest = name.slice(this.prefix.length);
    const file = rest.startsWith('log/') ? parseName(rest.slice('log/'.length)) : undefined;
    if (file !== undefined) return { type: file.type, offset: file.baseOffset };
    const base = /^base-(\d{16})$/.exec(rest);
    if (base !== null) return { type: 'base', offset: Number(base[1]) };
    const [, type, first, second] = /^(tail|trim)\/(\d{16})-(\d{16})$/.exec(rest) ?? [];
    if (type === 'tail') return { type, offset: Number(first), end: Number(second) };
    if (type === 'trim') return { type, offset: Number(first), timeMs: Number(second) };
    return parseLink(rest);
  }
}

function parseLink(name: string): ArchiveObject | undefined {
  const pattern = /^link\/(\d{16})-(\d{16})-(\d{16})-([0-9a-f]{32})-([0-9a-f]{32})$/;
  const [, end, offset, last, startChain, endChain] = pattern.exec(name) ?? [];
  if (startChain === undefined || endChain === undefined) return undefined;
  const extent = { offset: Number(offset), end: Number(end) };
  if (extent.offset >= extent.end) return undefined;
  return { type: 'link', ...extent, lastOffset: Number(last), startChain, endChain };
}
