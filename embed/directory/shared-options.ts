/** Which options apply when the processes of a data directory have passed different ones. */
import { isDeepStrictEqual } from 'node:util';
import { LogLogError } from '../../proto/errors.js';
import type { SharedOptions } from './plan.js';

type Name = keyof SharedOptions;

/** These can delete data, so a takeover never introduces them. */
const deleting: ReadonlySet<string> = new Set([
  'retainBytes',
  'retainAgeMs',
  'retainFreeBytes',
  'archiveRetainAgeMs',
  'volumeBytes',
] satisfies Name[]);

/** The same file can have another path in each container or release directory. */
const paths: ReadonlySet<string> = new Set(['tls', 'access'] satisfies Name[]);

/**
 * The options of a takeover: those of the previous owner, and those that it had not set. The latter matter when the
 * previous owner was a script that had passed none.
 */
export function inherited(owner: SharedOptions, own: SharedOptions): SharedOptions {
  const added = Object.entries(own).filter(([name, value]) => {
    if (paths.has(name)) return true;
    const deletes = deleting.has(name) || (name === 'archive' && value === 'off');
    return !(name in owner) && !deletes;
  });
  return { ...owner, ...Object.fromEntries(added) };
}

/** The options of this process that are not in effect. */
export function conflicts(owner: SharedOptions, own: SharedOptions): string[] {
  return (Object.keys(own) as Name[]).filter((name) =>
    paths.has(name) ? !(name in owner) : !isDeepStrictEqual(own[name], owner[name]),
  );
}

/** Two nodes that were given one directory by mistake must not pass for one. */
export function checkSameNode(directory: string, owner: SharedOptions, own: SharedOptions): void {
  for (const [name, code] of [
    ['clusterName', 'WRONG_CLUSTER'],
    ['id', 'WRONG_NODE'],
  ] as const) {
    if (own[name] === undefined || own[name] === owner[name]) continue;
    const message = `data directory ${directory} is open in another process with ${name} ${owner[name]}, but this one has ${own[name]}; give each node its own directory`;
    throw new LogLogError(code, message);
  }
}
