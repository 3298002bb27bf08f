/**
 * Keeps a cluster connected when its list of peers is edited. In a list of hosts, the position is the ID, so sorting it
 * gives nodes the addresses of others. A rolling restart would then cut off one node after another.
 *
 * A node records where it has reached each peer. If the list has another address, it dials both in turn, because the
 * peer may also have moved. A node that has itself moved ignores the record: it may be a copy in another environment.
 */
import { membersMax } from '../raft/types.js';
import type { NodeId } from '../raft/types.js';
import type { Disk } from '../disk/disk.js';
import { isProvisional } from '../identity/directory.js';
import type { Identity } from '../identity/identity.js';
import { loadIdentity } from '../identity/identity.js';
import { loadPeers, savePeers } from '../identity/peers-file.js';
import type { NodeSettings } from '../settings/options.js';

type Addresses = ReadonlyMap<NodeId, string>;

export interface ChosenAddresses {
  /** Replaces the list. */
  readonly peers: Addresses;
  /** See `LogSettings`. */
  readonly otherAddresses: Addresses;
}

/** `here` has those of the listed and the recorded address of this node that lead to it; undefined if it cannot tell. */
export function chooseAddresses(
  id: NodeId,
  listed: Addresses,
  recorded: Addresses,
  here: readonly string[] | undefined,
): ChosenAddresses {
  const [ownListed = '', ownRecorded = ''] = [listed.get(id), recorded.get(id)];
  const isStillListed = [...listed.values()].includes(ownRecorded);
  const isListedHere = here?.includes(ownListed) === true;
  const hasStayed = here?.includes(ownRecorded) === true || (isStillListed && !isListedHere);
  if (!hasStayed) return { peers: listed, otherAddresses: new Map() };
  const peers = new Map(listed);
  const otherAddresses = new Map(recorded);
  otherAddresses.delete(id);
  if (here !== undefined && !isListedHere) peers.set(id, ownRecorded);
  for (const [peer, known] of otherAddresses) {
    const address = listed.get(peer);
    const isOfAnother = [...recorded].some(([other, at]) => other !== peer && at === address);
    if (address === undefined || !isOfAnother) continue;
    peers.set(peer, known);
    otherAddresses.set(peer, address);
  }
  return { peers, otherAddresses };
}

export class RecordedPeers {
  readonly #settings: NodeSettings;
  readonly #addresses: Map<NodeId, string>;
  readonly #reported = new Set<NodeId>();
  #save: (() => Promise<void>) | undefined;
  #saving: Promise<void> = Promise.resolve();
  readonly chosen: ChosenAddresses;

  /** The caller holds the lock of the directory. `findHere` returns those of its addresses that lead to this process. */
  static async load(
    disk: Disk,
    settings: NodeSettings,
    findHere: (addresses: readonly string[]) => Promise<readonly string[] | undefined>,
  ): Promise<RecordedPeers> {
    const { id, directory, peers, secret } = settings;
    // Opening the directory reports or repairs an identity that cannot be read.
    const identity =
      peers.size === 0 ? undefined : await loadIdentity(disk, directory).catch(() => undefined);
    // A provisional identity may be replaced during this start. Dialling its peers could then stop their cluster (claim.ts).
    const hasRecord = identity?.nodeId === id && !(await isProvisional(disk, directory, identity));
    const recorded: Addresses = hasRecord ? await loadPeers(disk, directory, identity) : new Map();
    const [listed = '', known = listed] = [peers.get(id), recorded.get(id)];
    // Without a secret, the node binds its listed address, which fails if that is of another host.
    const isCertain = secret === undefined || known === listed;
    const here = isCertain ? undefined : await findHere([listed, known]);
    return new RecordedPeers(settings, recorded, chooseAddresses(id, peers, recorded, here));
  }

  private constructor(settings: NodeSettings, recorded: Addresses, chosen: ChosenAddresses) {
    const { id } = settings;
    this.#settings = settings;
    this.chosen = chosen;
    const own = chosen.peers.get(id) ?? '';
    this.#addresses = new Map(recorded.get(id) === own ? recorded : [[id, own]]);
    this.#warnIfMisplaced(id, own);
  }

  /** `disk` must reject writes once the node has stopped. The returned function waits for a write in progress. */
  start(disk: Disk, identity: Identity): () => Promise<void> {
    this.#save = () => savePeers(disk, this.#settings.directory, identity, this.#addresses);
    return () => this.#saving;
  }

  /** A peer has answered at this address. */
  reached(peer: NodeId, address: string): void {
    if (!this.#settings.peers.has(peer)) return;
    this.#warnIfMisplaced(peer, address);
    if (this.#addresses.get(peer) === address) return;
    this.#addresses.set(peer, address);
    const former = [...this.#addresses.keys()].find((id) => !this.#settings.peers.has(id));
    if (this.#addresses.size > membersMax && former !== undefined) this.#addresses.delete(former);
    // A node with a full disk must keep running. Without the record, it only depends on its list.
    this.#saving = this.#saving.then(this.#save).catch(() => undefined);
  }

  #warnIfMisplaced(node: NodeId, address: string): void {
    const { peers, logger } = this.#settings;
    const listed = peers.get(node);
    if (listed === undefined || listed === address || this.#reported.has(node)) return;
    this.#reported.add(node);
    const remedy =
      'correct LOGLOG_PEERS (--peers) on every host; in a list of hosts, the position is the ID, so restore the order, or write each entry as ID=HOST';
    logger.warn(
      { node, listed, address, remedy },
      'the list of peers has a wrong address for a node; using its earlier one',
    );
  }
}
