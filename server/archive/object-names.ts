/** The names of archived objects. Each lineage of a log has its own prefix. */
import { indexName, parseName, segmentName } from '../log/segment.js';

export type ArchiveObject =
  | { readonly type: 'manifest' }
  | { readonly type: 'segment' | 'index' | 'base'; readonly offset: number }
  | { readonly type: 'tail'; readonly offset: number; readonly end: number }
  | { readonly type: 'trim'; readonly offset: number; readonly timeMs: number };

export interface ArchivedLineage {
  readonly clusterId: string;
  readonly lineage: number;
}

/** Fixed width, so that names sort by offset. */
const digits = (value: number): string => String(value).padStart(16, '0');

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
    return undefined;
  }
}
