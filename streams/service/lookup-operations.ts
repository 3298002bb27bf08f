/** Operations that read names and metadata. Each sees all writes that were acknowledged before it. */
import { boundPrefixes } from '../state/bindings.js';
import { checkpointOf } from '../state/checkpoints.js';
import { consumerPoint, consumersOf } from '../state/consumers.js';
import { isTiered } from '../state/packing.js';
import { isPrivate } from '../state/private-streams.js';
import { isNewRoute, routesIn } from '../state/routes.js';
import type { Checkpoint, Route } from '../state/stream-command.js';
import { issuedOffset } from '../state/stream-offsets.js';
import type { StreamRecord } from '../state/stream-record.js';
import { deadlineMs, streamAt, streamKey } from '../state/stream-record.js';
import type { AtPath, Gateway } from './gateway.js';
import { storedPath, storedPrefixes } from './stored-names.js';

/** A stream, as `streams.list` yields it. */
export interface ListedStream {
  /** The path of the stream, percent-encoded. */
  readonly path: string;
  /** The content type that the stream was created with. */
  readonly contentType: string;
  /** The offset at the tail. */
  readonly nextOffset: string;
  /** True if the stream takes no further appends. */
  readonly closed: boolean;
}

export interface ListedWithUsage extends ListedStream {
  /** Absent unless it was requested. */
  readonly usage?: {
    readonly bytes: number;
    /** The time of the last write or, if the stream has a TTL, of the last read that renewed it. */
    readonly usedMs: number;
    readonly hasTtl: boolean;
  };
}

export interface StreamList {
  readonly streams: readonly ListedWithUsage[];
  /** Where the next page starts, if there may be one. */
  readonly after?: string | undefined;
}

export interface ConsumerInfo {
  readonly name: string;
  readonly offset: string;
  /** The distance to the tail. */
  readonly lagBytes: number;
}

export interface Inspected {
  readonly stream: StreamRecord;
  readonly firstOffset: string;
  readonly nextOffset: string;
  readonly consumers: readonly ConsumerInfo[];
}

export interface ReducerInput {
  readonly stream: StreamRecord;
  readonly nextOffset: string;
  readonly firstOffset: string;
  /** Absent unless the stream can be read from there. */
  readonly saved: (Checkpoint & { readonly offset: string }) | undefined;
}

/** The path under which the stream with this name is stored, or would be. */
export async function resolve(gateway: Gateway, { path }: AtPath): Promise<AtPath> {
  if (streamAt(gateway.store, path) === undefined) await gateway.find(path);
  return { path: storedPath(gateway.store, path) };
}

export async function find(
  gateway: Gateway,
  { path }: AtPath,
): Promise<{ stream: StreamRecord | undefined }> {
  return { stream: await gateway.find(path) };
}

export async function inspect(gateway: Gateway, { path }: AtPath): Promise<Inspected> {
  await gateway.current(path, false);
  return gateway.read(path, (data, stream) => ({
    stream,
    firstOffset: issuedOffset(data, stream, stream.start),
    nextOffset: issuedOffset(data, stream, stream.tail),
    consumers: consumersOf(gateway.store, stream.id).map(([name, point]) => ({
      name,
      offset: issuedOffset(data, stream, point),
      lagBytes: stream.tail - point.position,
    })),
  }));
}

export async function consumer(
  gateway: Gateway,
  { path, name }: AtPath & { readonly name: string },
): Promise<{ offset?: string }> {
  await gateway.current(path, false);
  return gateway.read(path, (data, stream) => {
    const point = consumerPoint(gateway.store, stream.id, name);
    return point === undefined ? {} : { offset: issuedOffset(data, stream, point) };
  });
}

export async function reducerInput(gateway: Gateway, { path }: AtPath): Promise<ReducerInput> {
  await gateway.current(path, true);
  return gateway.read(path, (data, stream) => {
    const saved = checkpointOf(gateway.store, stream.id);
    const isUsable = saved !== undefined && saved.position >= stream.start;
    return {
      stream,
      nextOffset: issuedOffset(data, stream, stream.tail),
      firstOffset: issuedOffset(data, stream, stream.start),
      saved: isUsable
        ? { ...saved, offset: issuedOffset(data, stream, saved.position) }
        : undefined,
    };
  });
}

export async function bindings(
  gateway: Gateway,
  _request: object,
): Promise<{ prefixes: string[] }> {
  await gateway.barrier();
  return { prefixes: boundPrefixes(gateway.store) };
}

/** Throws if `proposed` could not be added now. */
export async function layout(
  gateway: Gateway,
  { proposed }: { readonly proposed?: Route },
): Promise<{ routes: readonly Route[]; isTiered: boolean }> {
  await gateway.barrier();
  if (proposed !== undefined) isNewRoute(gateway.store, proposed);
  return { routes: routesIn(gateway.store), isTiered: isTiered(gateway.store) };
}

export async function spellings(
  gateway: Gateway,
  { prefix }: { readonly prefix: string },
): Promise<{ prefixes: string[] }> {
  await gateway.barrier();
  return { prefixes: storedPrefixes(gateway.store, prefix) };
}

export interface ListRequest {
  /** Spellings of one prefix. */
  readonly prefixes: readonly string[];
  readonly after: string | undefined;
  readonly limit: number;
  readonly withUsage?: boolean;
}

export async function list(
  gateway: Gateway,
  { prefixes, after, limit, withUsage }: ListRequest,
): Promise<StreamList> {
  await gateway.barrier();
  const from = after === undefined ? '' : `${streamKey(after)}\0`;
  const found: [string, StreamRecord][] = [];
  for (const prefix of prefixes.map(streamKey).sort()) {
    found.push(
      ...gateway.store.entries<StreamRecord>({ prefix, from, limit: limit - found.length }),
    );
  }
  const { nowMs } = gateway.parts.time;
  const showsPrivate = prefixes.some(isPrivate);
  const streams = found
    .filter(([key]) => showsPrivate || !isPrivate(key.slice(streamKey('').length)))
    .filter(([, stream]) => !stream.isGone && deadlineMs(stream) > nowMs)
    .map(([key, stream]) => ({
      path: key.slice(streamKey('').length),
      contentType: stream.contentType,
      nextOffset: issuedOffset(gateway.parts.cold.cached, stream, stream.tail),
      closed: stream.isClosed,
      ...(withUsage === true && {
        usage: {
          bytes: stream.tail - stream.start,
          usedMs: stream.usedMs,
          hasTtl: stream.ttlSeconds !== undefined,
        },
      }),
    }));
  return { streams, after: found[limit - 1]?.[0].slice(streamKey('').length) };
}
