/** What `loglog keys`, `jobs` and `locks` share. */
import { Command, Option } from 'commander';
import { printable } from '../../../common/printable.js';
import { Inspector } from '../../../records/inspector.js';
import type { ClusterOptions, JsonOption } from '../../shared/command-options.js';
import {
  clusterOption,
  examples,
  jsonOption,
  parseLimit,
  timeoutOption,
  withClient,
} from '../../shared/command-options.js';
import { formatTable, Output } from '../../shared/output.js';

/** A longer list is printed as several tables, so that memory stays bounded. */
const tableRowsMax = 1000;

export type RecordOptions = ClusterOptions & JsonOption;

export interface ListOptions extends RecordOptions {
  readonly limit?: number;
}

export interface Table<Item> {
  readonly titles: readonly string[];
  /** The line that replaces an empty table. */
  readonly none: string;
  /** The first columns, which are aligned to the left. All by default. */
  readonly leftCount?: number;
  rows(item: Item): readonly (readonly string[])[];
}

export function recordsSubcommand(name: string, ...usages: readonly string[]): Command {
  return new Command(name)
    .addOption(jsonOption())
    .addOption(clusterOption())
    .addOption(timeoutOption('connecting'))
    .addHelpText('after', examples(...usages));
}

export function limitOption(what: string): Option {
  return new Option('--limit <count>', `maximum number of ${what}`).argParser(parseLimit);
}

export function withInspector(
  options: RecordOptions,
  work: (inspector: Inspector) => Promise<void>,
): Promise<void> {
  return withClient(options, async (client) => {
    const inspector = new Inspector(client);
    try {
      await work(inspector);
    } finally {
      await inspector.close();
    }
  });
}

/** Stops at `--limit`, or when the reader of the output has left. */
export async function printEach<Item>(
  items: AsyncIterable<Item>,
  { limit = Infinity }: ListOptions,
  linesOf: (item: Item) => readonly string[],
  lastLines: () => readonly string[] = () => [],
): Promise<void> {
  const output = new Output();
  let count = 0;
  for await (const item of items) {
    for (const line of linesOf(item)) await output.line(line);
    if ((count += 1) === limit || output.closed) break;
  }
  for (const line of lastLines()) await output.line(line);
  await output.flush();
}

/** With `--json`, it prints each item instead. */
export function printTable<Item extends object>(
  items: AsyncIterable<Item>,
  options: ListOptions,
  table: Table<Item>,
): Promise<void> {
  if (options.json) return printEach(items, options, (item) => [printable(JSON.stringify(item))]);
  const { titles, none, leftCount = titles.length } = table;
  const rows: (readonly string[])[] = [];
  let isEmpty = true;
  const take = (): string[] =>
    rows.length === 0 ? [] : formatTable([titles, ...rows.splice(0)], leftCount);
  const add = (item: Item): string[] => {
    isEmpty = false;
    return rows.push(...table.rows(item)) >= tableRowsMax ? take() : [];
  };
  return printEach(items, options, add, () => (isEmpty ? [printable(none)] : take()));
}

/** The exit status is 1. */
export function notFound(message: string): Error {
  return Object.assign(new Error(message), { code: 'NOT_FOUND' });
}

export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}
