/**
 * Version 1 of the jobs machine does exactly what LogLog 0.5.0 has recorded in test/vectors/jobs, and each later version what its
 * first release has. If a change makes this fail, it needs a new version of the machine; see records/core/versions.ts.
 */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { brotliDecompressSync } from 'node:zlib';
import t from 'tap';
import { applyCommand, perform } from '../../../records/machine.js';
import * as limits from '../../../records/core/limits.js';
import { operationTraits } from '../../../records/operation-traits.js';
import type { Call } from '../../../records/operations.js';
import type { Outcome } from '../../../records/core/refusal.js';
import { Transaction } from '../../../records/core/transaction.js';
import { encoded } from '../../../machine/store/decoded-values.js';
import { KeyValueStore } from '../../../machine/store/key-value-store.js';
import { LevelDisk } from '../../../machine/level/level-disk.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { repositoryRoot } from '../../project/repository.js';

interface Step {
  readonly timeMs: number;
  readonly term: number;
  readonly command: string;
  readonly outcomes: readonly Outcome[];
  /** A hash of the keys that the command has written, and of their values. */
  readonly changes: string;
  /** The calls of the command that can only be reads, with their outcomes after it. */
  readonly read: readonly (readonly [Call, Outcome])[];
}

const vectors = join(repositoryRoot, 'test/vectors/jobs');
const bytesOf = (name: string): Buffer => readFileSync(join(vectors, name));
const histories = JSON.parse(brotliDecompressSync(bytesOf('histories.json.br')).toString()) as {
  name: string;
  steps: Step[];
}[];
const constants = JSON.parse(bytesOf('constants.json').toString()) as {
  limits: object;
  operations: string[];
};

function changesIn(store: KeyValueStore): string {
  const keys = [...store.changedKeys()].sort();
  return JSON.stringify(keys.map((key) => [key, String(encoded(store.cached(key) ?? 'deleted'))]));
}

/** Compares JSON as text, because outcomes are stored, and so the order of their fields is part of the state. */
function replay(store: KeyValueStore, steps: readonly Step[]): void {
  for (const { timeMs, term, command, outcomes, changes, read } of steps) {
    const what = `${command.slice(0, 1000)} at ${timeMs}`;
    const applied = store.transact(() =>
      applyCommand(store, Buffer.from(command), timeMs, 1, term),
    );
    assert.equal(JSON.stringify(applied.outcomes), JSON.stringify(outcomes), `outcomes of ${what}`);
    const hash = createHash('sha256').update(changesIn(store)).digest('hex');
    assert.equal(hash.slice(0, changes.length), changes, `changes of ${what}`);
    for (const [call, outcome] of read) {
      const answer = perform(new Transaction(store, timeMs, 1), call);
      assert.deepEqual(JSON.parse(JSON.stringify(answer)), outcome);
    }
  }
}

t.test('commands have the outcomes and the effects that they had in 0.5.0', async (t) => {
  for (const { name, steps } of histories) {
    const store = await KeyValueStore.open(null);
    t.doesNotThrow(() => replay(store, steps), name);
  }
});

t.test(
  'version 1 has the limits and the operations of 0.5.0, and each succeeds in a vector',
  async (t) => {
    t.has({ ...limits }, constants.limits);
    const inFirstVersion = Object.entries(operationTraits).filter(([, { since }]) => since === 1);
    t.same(inFirstVersion.map(([name]) => name).sort(), constants.operations);
    const succeeded = new Set<string | undefined>();
    for (const { command, outcomes, read } of histories.flatMap(({ steps }) => steps)) {
      const { calls = [] } =
        outcomes.length === 0 ? {} : (JSON.parse(command) as { calls?: Call[] });
      const written = outcomes.map((outcome, index) => [calls[index], outcome] as const);
      for (const [call, { refused }] of [...written, ...read])
        if (refused === undefined) succeeded.add(call?.[0]);
    }
    t.same(
      constants.operations.filter((name) => !succeeded.has(name)),
      [],
    );
  },
);

t.test('a snapshot and a store of 0.5.0 have the same state, and continue', async (t) => {
  const steps = histories.at(-1)?.steps ?? [];
  const snapshot = bytesOf('snapshot');
  const directory = await temporaryDirectory(t, () => reopened.close());
  cpSync(join(vectors, 'store'), directory, { recursive: true });
  const reopened = await KeyValueStore.open(await LevelDisk.open(directory, 'jobs'));
  const { applied } = reopened;
  t.same([applied, reopened.metadata.version], [50, 1]);
  const restored = await KeyValueStore.open(null);
  await restored.restore(Readable.from([snapshot]), applied);
  const replayed = await KeyValueStore.open(null);
  replay(replayed, steps.slice(0, applied));
  for (const [name, store] of Object.entries({ reopened, restored, replayed })) {
    t.ok(Buffer.concat([...store.copy()]).equals(snapshot), `the snapshot of the ${name} store`);
    t.doesNotThrow(() => replay(store, steps.slice(applied)), `the ${name} store continues`);
  }
});

/** What no history of version 1 has: a limited outage, and large results of jobs that are kept. */
function stepsOfVersion2(): Pick<Step, 'timeMs' | 'term' | 'command'>[] {
  const [queue, nowMs] = ['bull:a', 1_700_000_000_000];
  const job = { queue, name: 'job', data: '{}', options: '{}', timestamp: nowMs };
  const calls = [2048, 2049].flatMap((length, index) => [
    ['add', { jobs: [job], nowMs }],
    ['claim', { queue, nowMs, worker: { token: 't', lockMs: 1000 } }],
    [
      'finish',
      {
        queue,
        nowMs,
        id: `${index + 1}`,
        token: 't',
        state: 'completed',
        keep: {},
        returnValue: '1'.repeat(length),
      },
    ],
  ]);
  const commands = [
    { session: 's', sequence: 1, calls },
    { outageMsMax: 300 },
    { outageMsMax: 5000 },
    { outageMsMax: -1 },
  ];
  return commands.map((command, term) => ({
    timeMs: nowMs + 1000 * term,
    term,
    command: JSON.stringify(command),
  }));
}

/** Every operation on keys, with a record that is renewed, shortened, made permanent and expired. In the last term, the time stands still. */
function stepsOfVersion3(): Pick<Step, 'timeMs' | 'term' | 'command'>[] {
  const callsByStep = [
    ['a', 'b', 'c', 'd'].map((key) => ['setKey', { key, json: '1', ttlMs: 1500, expect: null }]),
    [
      ['setKey', { key: 'a', base64: 'AA==', ttlMs: 2500 }],
      ['setKey', { key: 'b', json: '2', ttlMs: 1 }],
      ['setKey', { key: 'c', json: '3' }],
      ['setKey', { key: 'd', json: '4', expect: 7 }],
      ['setKey', { key: 'd' }],
      ...['a', 'd', 'e'].map((key) => ['incrementKey', { key, by: -3, ttlMs: 9000 }]),
      ['getKey', { key: 'a' }],
    ],
    ['b', 'c'].map((key) => ['deleteKey', { key }]),
    [['deleteKey', { key: 'e', expect: null }]],
    [['requestLock', { name: 'a', leaseMs: 1000 }]],
    [['incrementKey', { key: 'e', by: 1 }]],
  ];
  return callsByStep.map((calls, sequence) => ({
    timeMs: 1_700_000_000_000 + 1000 * Math.min(sequence, 4),
    term: sequence,
    command: JSON.stringify({ session: 's', sequence, calls }),
  }));
}

/** Binary sets, a kept expiry, and steady time that passes while the time of the log stands still. */
function stepsOfVersion4(): Pick<Step, 'timeMs' | 'term' | 'command'>[] {
  const timeMs = 1_700_000_000_000;
  const sets =
    '\0\0\0\0\0\0\0\0\x44\x40\x01\0\x03\0\0\0a"x"' + '\x01\0\0\0\0\0\0\0\0\x01\0\x02\0\0\0b\0\x7f';
  const keeping = ['a', 'c'].map((key) => ['setKeyValue', { key, json: '1', ttlMs: 70 }]);
  const commands = [
    JSON.stringify({ session: 's', sequence: 1, calls: [0, ['deleteKey', { key: 'a0' }], 0] }) +
      sets,
    JSON.stringify({ steadyMs: timeMs + 30, wallMs: 5, session: 's', sequence: 2, calls: keeping }),
    JSON.stringify({ steadyMs: timeMs + 40 }),
    JSON.stringify({ steadyMs: timeMs }),
  ];
  return [
    ...commands.map((command) => ({ timeMs, term: 1, command })),
    { timeMs: timeMs + 100, term: 1, command: '{}' },
  ];
}

t.test('the vector of version 4 sets, keeps and expires its keys', async (t) => {
  const store = await KeyValueStore.open(null);
  const keysAfter = stepsOfVersion4().map(({ command, timeMs, term }) => {
    store.transact(() => applyCommand(store, Buffer.from(command), timeMs, 4, term));
    return Array.from(store.entries({ prefix: 'k' }), ([key]) => key).join();
  });
  t.same(keysAfter, ['ka,kb', 'ka,kb,kc', 'kb,kc', 'kb,kc', 'kb']);
});

/** Erases a large result, then the rest of its events, and then the outcomes of another session. */
function stepsOfVersion5(): { timeMs: number; term: number; command: string }[] {
  const [timeMs, queue] = [1_700_000_000_000, 'bull:a'];
  const job = { queue, id: 'j', name: 'n', data: '{}', options: '{}', timestamp: timeMs };
  const ending = { state: 'completed', returnValue: 'x'.repeat(3000), keep: {} };
  const work = [
    ['add', { jobs: [job], nowMs: timeMs }],
    ['claim', { queue, worker: { token: 't', lockMs: 1000 }, nowMs: timeMs }],
    ['finish', { queue, id: 'j', token: 't', nowMs: timeMs, ...ending }],
  ];
  const erase = (...numbers: number[]) => [
    'eraseEvents',
    { queue, chunk: { timeMs, number: 5 }, numbers },
  ];
  const batches = [
    ['s', work],
    ['e', [erase(4)]],
    ['e', [erase(1, 2, 3, 5), erase(1)]],
    ['e', [['eraseOutcomes', { session: 's', sequence: 2 }]]],
    ['e', [['eraseOutcomes', { session: 's', sequence: 1 }]]],
  ] as const;
  return batches.map(([session, calls], at) => ({
    timeMs,
    term: 1,
    command: JSON.stringify({ session, sequence: at + 1, calls }),
  }));
}

t.test('the vector of version 5 erases events and outcomes, and repeats no batch', async (t) => {
  const store = await KeyValueStore.open(null);
  const steps = stepsOfVersion5();
  const states = [...steps, ...steps.slice(0, 1)].map(({ command, timeMs, term }) => {
    store.transact(() => applyCommand(store, Buffer.from(command), timeMs, 5, term));
    const ring = ['q11e', 'q11r'].map((prefix) => [...store.entries({ prefix })].length);
    return [...ring, store.get<{ outcomes: unknown[] }>('ss')?.outcomes.length].join();
  });
  t.same(states, ['1,1,3', '1,0,3', '0,0,3', '0,0,3', '0,0,0', '0,0,0']);
});

/** Renews a key with its version, and then with the version that this has replaced. */
function stepsOfRenewal(): { timeMs: number; term: number; command: string }[] {
  const timeMs = 1_700_000_000_000;
  const renew = (ttlMs: number) => ['renewKey', { key: 'a', ttlMs, expect: 1000 * timeMs }];
  const callsByTime = [
    [0, [['setKey', { key: 'a', json: '1', ttlMs: 50 }]]],
    [40, [renew(100), renew(900)]],
    [139, []],
    [140, [renew(100)]],
  ] as const;
  return callsByTime.map(([afterMs, calls], at) => ({
    timeMs: timeMs + afterMs,
    term: 1,
    command: JSON.stringify({ session: 's', sequence: at + 1, calls }),
  }));
}

t.test('the vector of a renewal keeps the value until the new expiry', async (t) => {
  const store = await KeyValueStore.open(null);
  const values = stepsOfRenewal().map(({ command, timeMs, term }) => {
    store.transact(() => applyCommand(store, Buffer.from(command), timeMs, 5, term));
    return store.get<{ json: string }>('ka')?.json;
  });
  t.same(values, ['1', '1', '1', undefined]);
});

/** Retries a finished job that has a priority, and promotes another. */
function stepsOfVersion6(): { timeMs: number; term: number; command: string }[] {
  const [timeMs, queue] = [1_700_000_000_000, 'bull:a'];
  const job = { queue, name: 'n', data: '{}', options: '{}', timestamp: timeMs, priority: 100 };
  const ending = { state: 'completed', returnValue: '1', keep: {} };
  const calls = [
    [
      'add',
      {
        jobs: [
          { ...job, id: 'retried' },
          { ...job, id: 'promoted', delay: 1e6 },
        ],
        nowMs: timeMs,
      },
    ],
    ['claim', { queue, worker: { token: 't', lockMs: 1000 }, nowMs: timeMs }],
    ['finish', { queue, id: 'retried', token: 't', nowMs: timeMs, ...ending }],
    ['retryAllFinished', { queue, state: 'completed', beforeMs: timeMs }],
    ['promoteAll', { queue }],
    ['add', { jobs: [{ ...job, id: 'urgent', priority: 1 }], nowMs: timeMs }],
  ];
  return [{ timeMs, term: 1, command: JSON.stringify({ session: 's', sequence: 1, calls }) }];
}

t.test(
  'from version 6 on, jobs keep their priority when all are retried or promoted',
  async (t) => {
    for (const [version, first] of [
      [5, 'retried'],
      [6, 'urgent'],
    ] as const) {
      const store = await KeyValueStore.open(null);
      const { timeMs, command } = stepsOfVersion6()[0] ?? assert.fail();
      const claim = [
        'claim',
        { queue: 'bull:a', worker: { token: 'u', lockMs: 1000 }, nowMs: timeMs },
      ];
      const apply = (text: string) =>
        store.transact(() => applyCommand(store, Buffer.from(text), timeMs, version, 1)).outcomes;
      apply(command);
      const claimed = apply(JSON.stringify({ session: 's', sequence: 2, calls: [claim] }));
      t.match(JSON.stringify(claimed), `"id":"${first}"`);
    }
  },
);

for (const [version, release, own] of [
  [2, '0.8.0', [{ name: 'version 2', steps: stepsOfVersion2() }]],
  [
    3,
    '0.9.0',
    [
      { name: 'version 2', steps: stepsOfVersion2() },
      { name: 'version 3', steps: stepsOfVersion3() },
    ],
  ],
  [
    4,
    '0.10.0',
    [
      { name: 'version 2', steps: stepsOfVersion2() },
      { name: 'version 3', steps: stepsOfVersion3() },
      { name: 'version 4', steps: stepsOfVersion4() },
    ],
  ],
  [
    5,
    '0.13.0',
    [
      { name: 'version 4', steps: stepsOfVersion4() },
      { name: 'version 5', steps: stepsOfVersion5() },
      { name: 'renewal', steps: stepsOfRenewal() },
    ],
  ],
  [
    6,
    '0.14.0',
    [
      { name: 'version 5', steps: stepsOfVersion5() },
      { name: 'renewal', steps: stepsOfRenewal() },
      { name: 'version 6', steps: stepsOfVersion6() },
    ],
  ],
] as const) {
  const title = `in version ${version}, commands have the outcomes and the effects that they had in ${release}`;
  t.test(title, async (t) => {
    const digests: Record<string, string> = {};
    for (const { name, steps } of [...histories, ...own]) {
      const store = await KeyValueStore.open(null);
      const hash = createHash('sha256');
      for (const { timeMs, term, command } of steps) {
        const applied = store.transact(() =>
          applyCommand(store, Buffer.from(command), timeMs, version, term),
        );
        hash.update(JSON.stringify(applied.outcomes)).update(changesIn(store));
      }
      digests[name] = hash.digest('hex').slice(0, 16);
    }
    t.same(digests, JSON.parse(bytesOf(`version-${version}.json`).toString()));
  });
}
