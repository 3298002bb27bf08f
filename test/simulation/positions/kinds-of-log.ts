/** The positions and conditions of the log itself. */
import type { Client } from '../../../client/client.js';
import { verifyPage } from '../../../client/read/pages.js';
import type { ReadOptions } from '../../../client/read/read-options.js';
import type { Entry } from '../../../proto/entries.js';
import { collect, textsOf } from '../../client/helpers.js';
import type { Kind, Label } from './kind.js';
import { each } from './kind.js';

type Write<Saved> = Kind<Saved>['write'];

interface NumberInLineage {
  readonly from: number;
  readonly lineage: number;
}

/** Appends the texts in pairs, so that half of the positions lie inside a batch. */
async function appendAndRead(client: Client, texts: readonly string[]): Promise<Entry[]> {
  for (let at = 0; at < texts.length; at += 2) await client.append(texts.slice(at, at + 2));
  return collect(client.read({ last: texts.length }));
}

const ofEntries: Write<string> = async (client, texts) =>
  (await appendAndRead(client, texts)).map(({ position }) => position);

const ofDeliveries: Write<string> = async (client, texts) => {
  await appendAndRead(client, texts);
  const positions: string[] = [];
  await client.consume('saver', { follow: false }, ({ position }) => positions.push(position));
  return positions.slice(-texts.length);
};

const ofAppends = each(async (client, text) => (await client.append(text)).position);

const ofRetries = each(async (client, text) => {
  await client.append(text, { key: text });
  return (await client.append(text, { key: text })).position;
});

const ofEnds = each(async (client, text) => {
  await client.append(text);
  return (await client.end()).position;
});

const numbers = each(async (client, text) => (await client.append(text)).end);

const numbersInLineage = each(async (client, text): Promise<NumberInLineage> => {
  const { end } = await client.append(text);
  return { from: end, lineage: (await client.end()).lineage };
});

async function read(client: Client, options: ReadOptions): Promise<string[]> {
  return textsOf(await collect(client.read(options)));
}

/** Follows the log until it has caught up. A position beyond the end must fail, and not wait. */
async function follow(client: Client, from: string): Promise<string[]> {
  const { end } = await client.end();
  const stop = new AbortController();
  const onCaughtUp = (offset: number): void => void (offset >= end && stop.abort());
  return read(client, { from, follow: true, verify: true, signal: stop.signal, onCaughtUp });
}

async function consume(client: Client, name: string, from?: string): Promise<string[]> {
  const texts: string[] = [];
  await client.consume(name, { from, follow: false }, ({ data }) => texts.push(String(data)));
  return texts;
}

async function readAfter(client: Client, to: string): Promise<string[]> {
  const before = await read(client, { to });
  return (await read(client, {})).slice(before.length);
}

async function readAtCursor(client: Client, position: string): Promise<string[]> {
  const cursor = client.cursor('manual');
  await cursor.save(position);
  return read(client, { from: await cursor.position() });
}

async function isAddress(client: Client, offset: number): Promise<boolean> {
  const page = await client.readPage({ offset: 0, limit: 2 ** 20 });
  const entries = await collect(client.read());
  const returned = [
    ...entries.flatMap((entry) => [entry.offset, entry.end]),
    ...verifyPage(page, 0).map(({ header }) => header.offset),
    page.next,
  ];
  return returned.includes(offset) || returned.includes(offset - 1);
}

function position(
  name: string,
  write: Write<string>,
  resume: Kind<string>['resume'],
): Kind<string> {
  return { name, whenLost: 'fails', codes: ['HISTORY_CHANGED'], write, resume };
}

function condition(name: string, write: Write<string>, key?: string): Kind<string> {
  const resume = (client: Client, expect: string): Promise<string[]> =>
    client.append('decision', { expect, key: key && key + expect }).then(() => []);
  const codes = ['HISTORY_CHANGED', 'CONDITION_FAILED'];
  return { ...position(name, write, resume), codes, isCondition: true };
}

const readFrom = (client: Client, from: string | number): Promise<string[]> =>
  read(client, { from });

const numberCodes = ['HISTORY_CHANGED', 'OFFSET_INVALID', 'OFFSET_BEYOND_END'];

const number: Kind<number> = {
  name: 'a number',
  whenLost: 'address',
  codes: numberCodes,
  write: numbers,
  resume: readFrom,
  isAddress,
};

const numberInLineage: Kind<NumberInLineage> = {
  name: 'a number with its lineage',
  whenLost: 'address',
  failsInNewLineage: true,
  codes: numberCodes,
  write: numbersInLineage,
  resume: read,
  isAddress: (client, { from }) => isAddress(client, from),
};

const expectedNumber: Kind<number> = {
  name: 'expect with a number',
  whenLost: 'address',
  isCondition: true,
  codes: ['CONDITION_FAILED', 'CONDITION_AHEAD'],
  write: numbers,
  resume: (client, expect) => client.append('decision', { expect }).then(() => []),
  async isAddress(client, expect) {
    const { dataEnd, end } = await client.end();
    return dataEnd <= expect && expect <= end;
  },
};

/** Each text has a consumer that has processed it. */
const cursor: Kind<string> = {
  name: "a consumer's cursor",
  whenLost: 'follows',
  codes: [],
  write: each(async (client, text) => {
    await client.append(text);
    await consume(client, text);
    return text;
  }),
  resume: consume,
};

/** A handler skips an entry whose `id` it has seen. */
export const deliveryId: Label<string> = {
  name: "a delivery's id",
  async write(client, texts) {
    await appendAndRead(client, texts);
    const ids: string[] = [];
    await client.consume('saver', { follow: false }, ({ id }) => ids.push(id));
    return ids.slice(-texts.length);
  },
  supersedes: (later, earlier) => later !== earlier,
};

export const kindsOfLog: readonly Kind[] = [
  position("an entry's position", ofEntries, readFrom),
  position("a delivery's position", ofDeliveries, readFrom),
  position("an append's position", ofAppends, readFrom),
  position("a retried append's position", ofRetries, readFrom),
  position("the end's position", ofEnds, readFrom),
  position('a position that is followed', ofEntries, follow),
  position('a position as `to`', ofEntries, readAfter),
  position('a position in a cursor', ofEntries, readAtCursor),
  position('a position for a new consumer', ofEntries, (client, at) => consume(client, at, at)),
  condition("expect with an entry's position", ofEntries),
  condition("expect with an append's position", ofAppends),
  condition("expect with the end's position, and a key", ofEnds, 'key'),
  number,
  numberInLineage,
  expectedNumber,
  cursor,
];
