/**
 * Reconciles the `archive` option of the leader with the archive that the log records.
 *
 * | recorded        | option       | action                                                       |
 * | --------------- | ------------ | ------------------------------------------------------------ |
 * | none            | URL          | starts archiving                                             |
 * | another lineage | URL          | copies the evicted part, then archives                       |
 * | another lineage | not set      | switches off if nothing is evicted, otherwise reports it     |
 * | this lineage    | another URL  | once all members agree, copies the evicted part, then moves  |
 * | this lineage    | not set      | reports it: a forgotten option must not give up any entries  |
 * | any             | `off`        | once all members agree, gives up the evicted part            |
 *
 * Until they match, nothing is uploaded, evicted or trimmed. The previous location is never modified.
 */
import { LogLogError } from '../../../proto/errors.js';
import { adopt } from '../../archive/adoption.js';
import { Inventory } from '../../archive/inventory.js';
import { archiveOff } from '../../settings/options.js';
import type { ArchiveState } from '../../log/archive-state.js';
import { archiveVersion } from '../../log/archive-state.js';
import { referenceCursors } from '../../log/cursors.js';
import type { LeaderContext } from './archive-context.js';

/** Returns the archive to upload to; null if there is none, or not yet. Throws what prevents the change. */
export async function reconcileLocation(context: LeaderContext): Promise<ArchiveState | null> {
  const { store, settings, identity, history, trimmer } = context;
  const { archive: recorded } = store.committed;
  const { archive: option } = settings;
  const isOwn = recorded?.lineage === identity.lineage;
  if (isOwn && recorded.url === option) return recorded;
  // A trim that is still in progress moves the start of the local part.
  if (trimmer.firstOffset > store.log.firstOffset) return null;
  if (option !== undefined && option !== archiveOff) {
    if (isOwn) checkAgreement(context, recorded);
    return (await isFinalized(context)) ? startAt(context, option) : null;
  }
  if (recorded === null) return null;
  if (option === archiveOff) checkAgreement(context, recorded);
  else if (isOwn || history.firstOffset < store.log.firstOffset) {
    throw new LogLogError(
      'CONFIG_INVALID',
      `the log has an archive at ${recorded.url}, but archive (--archive) is not set on ` +
        `${identity.nodeId}; set it on every node${isOwn ? '' : ', unless this is a restore drill'}`,
    );
  }
  await switchOff(context, recorded);
  return null;
}

/** Without this, the archive would move back and forth with the leadership. */
function checkAgreement(
  { members, reports, settings, identity }: LeaderContext,
  { url }: ArchiveState,
): void {
  const others = members.others.filter((id) => reports.get(id)?.archive !== settings.archive);
  if (others.length === 0) return;
  throw new LogLogError(
    'CONFIG_INVALID',
    `the log has an archive at ${url}, but archive (--archive) is ${settings.archive} on ` +
      `${identity.nodeId}; correct it, or run ${others.join(', ')} with the same value to make the change`,
  );
}

/** A leader of an earlier release would trim entries that are not archived. */
async function isFinalized({ replica, isNewCluster }: LeaderContext): Promise<boolean> {
  if (replica.membership.version >= archiveVersion) return true;
  const requirement = `archiving requires peer protocol ${archiveVersion}`;
  if (!isNewCluster) {
    throw new LogLogError('CONFIG_INVALID', `${requirement}; run 'loglog upgrade finalize'`);
  }
  const state = await replica.changeMembers({ type: 'finalize' });
  if ('reason' in state) throw new LogLogError('UNAVAILABLE', `${requirement}: ${state.reason}`);
  return replica.membership.version >= archiveVersion;
}

async function startAt(context: LeaderContext, url: string): Promise<ArchiveState> {
  const { store, history, buckets, orderer, settings, signal } = context;
  const { lineage } = context.identity;
  const { archive: previous } = store.committed;
  const localOffset = store.log.firstOffset;
  const start = previous === null ? localOffset : history.firstOffset;
  const target = await Inventory.list(await buckets.open({ url, lineage }, signal));
  if (previous !== null) {
    await adopt(target, {
      ...history.source,
      from: start,
      to: localOffset,
      open: () => buckets.open(previous, signal),
    });
  }
  // This also proves write access, so a mistyped URL is not recorded.
  await target.put(target.bucket.names.base(localOffset), [await history.base(localOffset)]);
  context.checkLeading();
  const evict = previous?.lineage === lineage ? previous.evict : null;
  const state = { url, lineage, start, evict };
  await orderer.archive(state);
  settings.logger.info({ url, firstOffset: start }, 'archiving started');
  return state;
}

/** Needs no access to the archive, which may be lost. */
async function switchOff(context: LeaderContext, { url }: ArchiveState): Promise<void> {
  const { store, orderer, identity, settings } = context;
  // Without eviction, such a cursor would keep the whole log on disk.
  const cursor = [...store.tip.cursors.keys()].find((name) => referenceCursors.test(name));
  if (cursor !== undefined) {
    throw new LogLogError(
      'CONFIG_INVALID',
      `cursor ${cursor} shows that tiered streams need an archive; set archive (--archive) to a URL on every node`,
    );
  }
  const local = store.committed.localTrim(identity.lineage);
  // The eviction becomes a trim, so that a node that has not executed it yet still does.
  if (local !== null && local !== store.committed.trim) await orderer.trim(local);
  context.checkLeading();
  await orderer.archive(null);
  settings.logger.warn({ url, firstOffset: store.log.firstOffset }, 'archiving switched off');
}
