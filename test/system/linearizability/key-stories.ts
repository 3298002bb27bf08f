/** Short histories of keys with known verdicts, which test the checker. Each call begins after the last has ended, unless that is open. */
const key = 'a';

const get = (found: number, version: number) => ({ kind: 'get', key, found, version });
const absent = { kind: 'get', key };
const set = (value: number, version?: number) => ({ kind: 'set', key, value, version });
const increment = (found?: number, version?: number) => ({
  kind: 'increment',
  key,
  value: 1,
  found,
  version,
});
const remove = (existed?: boolean) => ({ kind: 'delete', key, existed });
const expecting = (expectedVersion: number, call: object) => ({ ...call, expectedVersion });
const conflict = (call: object) => ({ ...call, conflict: true });
const open = (call: object) => ({ ...call, returnNs: undefined });

const legal: Record<string, object[]> = {
  'every kind of call': [
    absent,
    set(5, 10),
    increment(6, 11),
    get(6, 11),
    remove(true),
    remove(false),
    increment(1, 12),
  ],
  'conditions that hold and fail': [
    expecting(0, set(1, 10)),
    conflict(expecting(0, set(2))),
    expecting(10, set(3, 11)),
    conflict(expecting(10, remove())),
    get(3, 11),
  ],
  'an open increment that takes effect late': [open(increment()), absent, increment(2, 11)],
  'an open increment that never takes effect': [open(increment()), increment(1, 10), get(1, 10)],
  'an open set that fails a condition': [
    set(1, 10),
    open(set(2)),
    conflict(expecting(10, set(3))),
    get(2, 11),
  ],
  'an open deletion': [set(1, 10), open(remove()), get(1, 10), absent],
};

const illegal: Record<string, object[]> = {
  'a stale read': [set(1, 10), set(2, 11), get(1, 10)],
  'a stale version of an equal value': [set(1, 10), set(1, 11), get(1, 10)],
  'a lost write': [set(1, 10), absent],
  'a deleted key that returns': [set(1, 10), remove(true), get(1, 10)],
  'a deletion that misses its key': [set(1, 10), remove(false)],
  'a doubled increment': [increment(1, 10), increment(3, 12)],
  'a doubled open increment': [open(increment()), get(2, 11)],
  'a lost increment': [increment(1, 10), increment(1, 11)],
  'an ignored condition': [set(1, 10), set(2, 11), expecting(10, set(3, 12))],
  'an ignored condition of an open set': [set(1, 10), open(expecting(0, set(2))), get(2, 11)],
  'a conflict without a cause': [set(1, 10), conflict(expecting(10, set(2)))],
  'an open set with two versions': [open(set(1)), get(1, 10), get(1, 11)],
  'an open set that reuses the version of a deleted key': [
    set(1, 10),
    remove(true),
    open(set(2)),
    get(2, 10),
  ],
  'one version for two keys': [set(1, 10), { ...set(2, 10), key: 'b' }],
  'a lower version for another key': [set(1, 10), { ...set(2, 9), key: 'b' }],
};

export const keyStories = Object.entries({ ok: legal, illegal }).flatMap(([verdict, stories]) =>
  Object.entries(stories).map(([story, calls]) => ({ story: `keys, ${story}`, verdict, calls })),
);
