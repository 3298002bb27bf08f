/** What must hold between the keys of a job store after every command. */
import assert from 'node:assert/strict';
import type { Expiring } from '../../records/core/expiry.js';
import type { Job } from '../../records/jobs/state/job-record.js';
import {
  jobStates,
  numberAt,
  prefixes,
  sections,
  sortable,
} from '../../records/core/store-keys.js';
import type { QueueRecord } from '../../records/jobs/state/queue.js';
import type { Scheduler } from '../../records/jobs/state/scheduler-record.js';
import { encoded } from '../../machine/store/decoded-values.js';
import type { RawKeyValues } from '../../machine/store/key-values.js';

export function keysOf({ index, size }: RawKeyValues, prefix = ''): string[] {
  return index.slice(prefix, 0, size).filter((key) => key.startsWith(prefix));
}

export function contentOf(store: RawKeyValues): [key: string, value: string][] {
  return keysOf(store).map((key) => [key, String(encoded(store.cached(key) ?? ''))]);
}

/** Every key must have an owner, and every owner all of its keys. */
export function checkStore(store: RawKeyValues): void {
  const unowned = new Set(keysOf(store));
  const own = (key: string) => assert.ok(unowned.delete(key), `${key} is missing or shared`);
  const ownAll = (prefix: string) => keysOf(store, prefix).forEach((key) => unowned.delete(key));
  const ownExpiring = (prefix: string) => {
    for (const [key, { untilMs, indexedMs }] of store.entries<Expiring>({ prefix })) {
      own(key);
      assert.equal(indexedMs === undefined, untilMs === undefined, `the expiry of ${key}`);
      if (indexedMs !== undefined) own(prefixes.expiry + sortable(indexedMs) + key);
    }
  };
  unowned.delete('root');
  ownExpiring(prefixes.session);
  ownExpiring(prefixes.lock);
  ownExpiring(prefixes.key);
  for (const key of keysOf(store, prefixes.garbage)) {
    own(key);
    ownAll(key.slice(prefixes.garbage.length));
  }
  for (const [name, queue] of store.entries<QueueRecord>({ prefix: prefixes.queueByName })) {
    const at = (section: keyof typeof sections) =>
      prefixes.queue + sortable(queue.number) + sections[section];
    own(name);
    for (const [key, job] of store.entries<Job>({ prefix: at('job') })) {
      assert.equal(key, at('job') + job.id);
      assert.ok(jobStates.includes(job.state) && (job.state === 'active' || !job.lock));
      [key, at(job.state) + job.position].forEach(own);
      assert.notEqual(job.inlineData === undefined, job.dataLength === undefined);
      if (job.dataLength !== undefined) own(at('data') + job.id);
      assert.equal(store.get(at(job.state) + job.position), job.id);
      assert.equal(store.cached(at('data') + job.id)?.length, job.dataLength);
      if (job.hasAttachments) ownAll(at('attachment') + sortable(job.number));
    }
    for (const [key, { nextMs }] of store.entries<Scheduler>({ prefix: at('scheduler') })) {
      own(key);
      own(at('schedulersByTime') + sortable(nextMs) + key.slice(at('scheduler').length));
    }
    ownExpiring(at('deduplication'));
    ownAll(at('metrics'));
    const ring = { events: 0, eventBytes: 0 };
    for (const key of keysOf(store, at('events'))) {
      own(key);
      ring.events += numberAt(key, numberAt(key, numberAt(key, at('events').length).end).end).value;
      ring.eventBytes += store.cached(key)?.length ?? 0;
    }
    assert.deepEqual(ring, { events: queue.events, eventBytes: queue.eventBytes });
    let resultBytes = 0;
    for (const key of keysOf(store, at('eventResults'))) {
      own(key);
      assert.ok(numberAt(key, at('eventResults').length).value > (queue.droppedEvent?.number ?? 0));
      resultBytes += store.cached(key)?.length ?? 0;
    }
    assert.equal(resultBytes, queue.eventResultBytes ?? 0);
  }
  assert.deepEqual([...unowned], [], 'orphaned keys');
}
