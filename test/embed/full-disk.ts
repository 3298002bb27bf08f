/**
 * full-disk.js VOLUME DIRECTORY: keeps the stream stores on a small volume, and fills it while they run and before they
 * start. The logs are elsewhere, so that they keep supplying writes. Fails by throwing.
 */
import assert from 'node:assert/strict';
import { appendFileSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { quiet } from '../../common/logger.js';
import type { Streams } from '../../index.js';
import { open } from '../../index.js';
import { until } from '../support/host-process.js';

const [volume = '', directory = ''] = process.argv.slice(2);
const filler = join(volume, 'filler');
const messages: string[] = [];
const note = (_: object, message: string): void => void messages.push(message);
const options = { directory, logger: { ...quiet, warn: note, error: note } };
const paths = ['plain', 'sharded/a'];
const expected = new Map(paths.map((path) => [path, [] as string[]]));

function fill(): void {
  assert.throws(
    () => {
      for (;;) appendFileSync(filler, Buffer.alloc(2 ** 20));
    },
    { code: 'ENOSPC' },
  );
}

/** A repeated call repeats the append that has failed, which the producer stores once. */
async function append(streams: Streams, path: string): Promise<boolean> {
  const items = expected.get(path) ?? [];
  const item = `${items.length};`.repeat(5000);
  await streams.append(path, item, { producer: { id: 'p', epoch: 0, sequence: items.length } });
  items.push(item);
  return true;
}

async function appendAndCheck(streams: Streams): Promise<void> {
  for (const path of paths) {
    await until(`an append to ${path}`, () => append(streams, path), 45_000);
    let stored = '';
    for await (const { data } of streams.read(path)) stored += data.toString();
    assert.ok(stored === expected.get(path)?.join(''), `${path} has every append once`);
  }
}

/** Resolves when the stream is closed. */
async function follow(streams: Streams, path: string): Promise<void> {
  let stored = '';
  for await (const { data } of streams.read(path, { follow: true })) stored += data.toString();
  assert.ok(stored === expected.get(path)?.join(''), `the reader of ${path} has every append once`);
}

await (await open(options)).close();
rmSync(join(directory, 'streams'), { recursive: true });
symlinkSync(volume, join(directory, 'streams'));

const first = await open(options);
await first.streams.shard('sharded/', { logs: 1 });
for (const path of paths) await first.streams.create(path);
const readers = Promise.all(paths.map((path) => follow(first.streams, path)));
await appendAndCheck(first.streams);
fill();
const count = (text: string): number =>
  messages.filter((message) => message.startsWith(text)).length;
await until(
  'the warnings of two stores',
  async () => {
    await Promise.allSettled(paths.map((path) => append(first.streams, path)));
    return count('state machine warning') >= 2;
  },
  45_000,
);
rmSync(filler);
await appendAndCheck(first.streams);
assert.equal(count('state machine stopped'), 0);
for (const path of paths) await first.streams.closeStream(path);
await readers;
await first.close();

fill();
const second = await open(options);
for (const path of paths) await follow(second.streams, path);
await second.close();

// A store that must be rebuilt has nothing to read.
rmSync(filler);
for (const name of readdirSync(volume)) rmSync(join(volume, name), { recursive: true });
fill();
messages.length = 0;
const starting = open(options);
await until('the warning', () => count('state machine warning') > 0, 45_000);
rmSync(filler);
const third = await starting;
for (const path of paths) await follow(third.streams, path);
await third.close();
