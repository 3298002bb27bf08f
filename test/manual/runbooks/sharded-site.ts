/** A deployment with sharded streams, for the procedures that salvage them. */
import { readdirSync } from 'node:fs';
import type { Test } from 'tap';
import { connect } from '../../../index.js';
import { allLogs } from '../../../proto/logs.js';
import { shardNames, shardOf } from '../../../streams/state/routes.js';
import { until, untilCommand } from '../../support/embedded-cluster.js';
import { Deployment } from './deployment.js';
import { savedContent } from './saved-stores.js';

export const chats: readonly string[] = Array.from({ length: 10 }, (_, i) => `chats/${i}`);

/** `rooms/` has a shard without streams. */
export const paths: readonly string[] = [...chats, 'plain', 'rooms/1'];

export function logOfChat(path: string): string {
  return shardOf([{ prefix: 'chats/', logs: shardNames('chats/', 2) }], path)?.log ?? '';
}

export function urlOf(site: Deployment, path: string, id = 'n1'): string {
  return `http://${site.node(id).streamsAddress}/v1/stream/${path}`;
}

/** Each stream contains its path. */
export async function startSharded(t: Test, count: number): Promise<Deployment> {
  const site = await Deployment.plan(t, count, { 'segment-bytes': '64KiB' });
  for (const id of site.ids) site.node(id).flags['streams'] = site.node(id).streamsAddress;
  await site.start(...site.ids);
  await site.retry('loglog streams shard chats/ --logs 2; loglog streams shard rooms/ --logs 2');
  for (const path of paths) {
    const request = { method: 'PUT', headers: { 'Content-Type': 'text/plain' }, body: path };
    const { status } = await fetch(urlOf(site, path), request);
    if (status !== 201) throw new Error(`creating ${path} has status ${status}`);
  }
  for (const id of site.ids) {
    await untilStreamsSaved(site, id, paths);
    await until(`the store of the empty shard on ${id}`, async () => {
      const stores = await Promise.all(shardPathsOf(site, id).map(savedContent));
      return stores.length === 4 && stores.every(({ hasOwner }) => hasOwner);
    });
  }
  return site;
}

/** Waits until each of the streams is in a store on the node's disk. */
export function untilStreamsSaved(
  site: Deployment,
  id: string,
  wanted: readonly string[],
): Promise<void> {
  const root = site.path(`${id}/data/streams`);
  return until(`the stores of ${id}`, async () => {
    const stores = await Promise.all([root, ...shardPathsOf(site, id)].map(savedContent));
    const keys = stores.flatMap((store) => store.keys);
    return wanted.every((path) => keys.some((key) => key.endsWith(path)));
  });
}

export function contentsOf(site: Deployment, wanted = paths, id = 'n1'): Promise<string[]> {
  return Promise.all(wanted.map(async (path) => (await fetch(urlOf(site, path, id))).text()));
}

/** The key and the id of a named log, or of the reserved log. */
export async function logNamed(
  site: Deployment,
  name: string,
): Promise<{ key: string; id: string }> {
  await using client = await connect([site.node('n1').address]);
  const { key, id } = allLogs(await client.logs.list()).find((each) => each.name === name) ?? {};
  if (key === undefined || id === undefined) throw new Error(`there is no log ${name}`);
  return { key, id };
}

export function shardStoresOf(site: Deployment, id: string): string[] {
  return readdirSync(site.path(`${id}/data/streams/shards`));
}

function shardPathsOf(site: Deployment, id: string): string[] {
  return shardStoresOf(site, id).map((name) => site.path(`${id}/data/streams/shards/${name}`));
}

/** Waits until `loglog status` fails with this in its output, and returns the output. */
export async function failingStatus(site: Deployment, expected: RegExp): Promise<string> {
  let output = '';
  await untilCommand(`status to print ${expected}`, async () => {
    const { status, stdout } = await site.attempt('loglog status');
    output = stdout.toString();
    return status === 3 && expected.test(output);
  }).catch((cause: unknown) => {
    throw new Error(`status printed: ${output}`, { cause });
  });
  return output;
}
