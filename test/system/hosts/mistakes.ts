/** What an operator can do wrong on one host: the state of its data directory, and its variables. */
import type { RandomSource } from '../../../common/clock.js';
import { seededRandom } from '../../../testing/seeded-random.js';
import { testSecret } from '../../support/secrets.js';

/** The host with the mistake. Paths are those of `HostSite`. */
export interface Victim {
  /** 1 to 3, as in the host name and the node ID. */
  readonly number: number;
  /** The copies of data directories, and the backups. */
  readonly shelf: string;
}

const other = ({ number }: Victim): number => (number % 3) + 1;
const replaceWith = (copy: string): string => `rm -r loglog-data; cp -a ${copy} loglog-data`;

/** Each script runs in the directory of the stopped application. */
export const directories = {
  intact: () => 'true',
  empty: () => 'rm -r loglog-data',
  old: ({ shelf, number }) => replaceWith(`${shelf}/app${number}`),
  'from before the growth': ({ shelf }) => replaceWith(`${shelf}/alone`),
  restored: ({ shelf, number }) =>
    `rm -r loglog-data; loglog restore ${shelf}/backup --id n${number}`,
  'restored without an ID': ({ shelf }) => `rm -r loglog-data; loglog restore ${shelf}/backup`,
  'restored from another cluster': ({ shelf, number }) =>
    `rm -r loglog-data; loglog restore ${shelf}/staging-backup --id n${number}`,
  recovered: ({ number }) =>
    `loglog recover --data loglog-data --id n${number} --accept-loss-of loglog`,
  'of another member': (victim) => replaceWith(`${victim.shelf}/app${other(victim)}`),
  'of another cluster': ({ shelf, number }) => replaceWith(`${shelf}/app${number + 3}`),
} satisfies Record<string, (victim: Victim) => string>;

export interface Variables {
  readonly LOGLOG_PEERS?: string;
  readonly LOGLOG_SECRET?: string;
  readonly LOGLOG_ID?: string;
}

export const hostList = (...numbers: number[]): string =>
  numbers.map((number) => `app${number}.internal`).join();

type Edit = (right: Required<Omit<Variables, 'LOGLOG_ID'>>, victim: Victim) => Variables;

/** The hosts 4 to 6 are a running staging cluster with the same secret. */
export const variables = {
  right: (right) => right,
  missing: () => ({}),
  'without the secret': ({ LOGLOG_PEERS }) => ({ LOGLOG_PEERS }),
  'without the peers': ({ LOGLOG_SECRET }) => ({ LOGLOG_SECRET }),
  rotated: (right) => ({ ...right, LOGLOG_PEERS: hostList(2, 3, 1) }),
  reversed: (right) => ({ ...right, LOGLOG_PEERS: hostList(3, 2, 1) }),
  'with only this host': (right, { number }) => ({
    ...right,
    LOGLOG_PEERS: `n${number}=${hostList(number)}`,
  }),
  'with misspelled peers': (right, { number }) => ({
    ...right,
    LOGLOG_PEERS: hostList(...[1, 2, 3].map((each) => (each === number ? each : 10 + each))),
  }),
  'with a host of staging': (right, victim) => ({
    ...right,
    LOGLOG_PEERS: hostList(...[1, 2, 3].map((each) => (each === other(victim) ? each + 3 : each))),
  }),
  'with the ID of another host': (right, victim) => ({ ...right, LOGLOG_ID: `n${other(victim)}` }),
  'with another secret': (right) => ({ ...right, LOGLOG_SECRET: testSecret('other') }),
  'of staging': (right) => ({ ...right, LOGLOG_PEERS: hostList(4, 5, 6) }),
  'of staging, with another secret': () => ({
    LOGLOG_PEERS: hostList(4, 5, 6),
    LOGLOG_SECRET: testSecret('other'),
  }),
} satisfies Record<string, Edit>;

export interface Mistake {
  readonly number: number;
  readonly directory: keyof typeof directories;
  readonly variables: keyof typeof variables;
  readonly stop: 'stop' | 'kill';
}

export function drawMistake(seed: number): Mistake {
  const random = seededRandom(seed);
  return {
    number: pick(random, [1, 2, 3]),
    directory: pick(random, Object.keys(directories) as Mistake['directory'][]),
    variables: pick(random, Object.keys(variables) as Mistake['variables'][]),
    stop: pick(random, ['stop', 'kill'] as const),
  };
}

function pick<Item>(random: RandomSource, items: readonly Item[]): Item {
  return items[Math.floor(random.fraction() * items.length)] as Item;
}
