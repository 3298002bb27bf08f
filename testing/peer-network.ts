/**
 * Links between nodes in memory: they delay, lose, repeat and reorder messages, and can be cut. As
 * between real nodes, two connections lie between any two, one for each direction; and each needs
 * packets in both directions to live.
 */
import type { Clock, RandomSource } from '../common/clock.js';
import type { PeerHandlers, PeerMessage, PeerTransport } from '../server/peers/peer-messages.js';
import type { NodeId, PeerState } from '../server/raft/types.js';
import { Bandwidth, wireBytes } from './bandwidth.js';
import type { Delay } from './delays.js';
import { LinkBacklog } from './link-backlog.js';
import type { Reaches } from './partitions.js';
import { PeerLink } from './peer-link.js';
import type { ProcessClock } from './process-clock.js';
import type { TraceHash } from './trace-hash.js';

/** Each peer link is a TCP connection, on which queued small messages share a packet. */
const packetBytes = 1460;

/** What one process listens with. */
interface Port {
  readonly id: NodeId;
  readonly clientAddress: string;
  readonly clock: ProcessClock;
  readonly handlers: PeerHandlers;
  /** What the process says of itself on a new connection. */
  readonly state: () => PeerState;
}

/** How long after a change of a link its ends are told; until then messages just vanish. */
const noticeMs = 30;

/** How long a connection lives of which one direction is cut, or one side does not answer. */
export const linkSilenceMsMax = 2000;

export class PeerNetwork {
  /** Share of the messages that get lost on links that are up. */
  lossRate = 0;
  /** Share of the messages that arrive twice. */
  repeatRate = 0;
  /** Every message takes its own time, up to this. */
  delayMsMax = 1;
  /** How much later one of the two connections between two nodes may come up than the other. */
  spreadMsMax = 0;
  /** Whether messages overtake each other, as they cannot on one real connection. */
  reorders = true;
  /** Messages for which it is false vanish. */
  passes: (from: NodeId, to: NodeId, message: PeerMessage) => boolean = () => true;
  /** Like `passes`, for the messages of all other logs. */
  passesInOtherLogs: PeerNetwork['passes'] = () => true;
  /** Told of what happens here, if there is one. */
  trace: TraceHash | null = null;
  readonly #clock: Clock;
  readonly #random: RandomSource;
  readonly #ports = new Map<NodeId, Port>();
  /** By sender and receiver. */
  readonly #links = new Map<NodeId, Map<NodeId, PeerLink>>();
  readonly #slow = new Map<NodeId, Delay>();
  readonly #downlinks = new Map<NodeId, Bandwidth>();
  readonly #uplinks = new Map<NodeId, Bandwidth>();
  readonly #flapping = new Set<() => void>();
  /** The networks of named logs. They have their own connections, and share the faults of this one. */
  readonly #logs = new Map<string, PeerNetwork>();
  /** The network of the default log. */
  readonly #root: PeerNetwork;
  /** The nodes that each replica of a named log dials. In the default log, all nodes reach each other. */
  readonly #dialled = new Map<NodeId, ReadonlyMap<NodeId, string>>();

  constructor(clock: Clock, random: RandomSource, root?: PeerNetwork) {
    this.#clock = clock;
    this.#random = random;
    this.#root = root ?? this;
  }

  ofLog(key: string): PeerNetwork {
    const network = this.#logs.get(key) ?? new PeerNetwork(this.#clock, this.#random, this);
    this.#logs.set(key, network);
    return network;
  }

  /** For one process; `close` is what its end looks like to the others. Named logs pass the nodes to dial. */
  transport(
    id: NodeId,
    clientAddress: string,
    clock: ProcessClock,
    dialled?: ReadonlyMap<NodeId, string>,
  ): PeerTransport {
    if (dialled !== undefined) this.#dialled.set(id, dialled);
    return {
      start: (handlers, state) => {
        this.#ports.set(id, { id, clientAddress, clock, handlers, state });
        this.#reviewAll(id);
      },
      follow: (addresses) => {
        if (dialled === undefined) return;
        this.#dialled.set(id, addresses);
        this.#reviewAll(id);
      },
      restart: () => this.#restart(id),
      send: (to, message) => this.#send(id, to, message),
      receivedUpToMs: (from) => {
        const roundTripMs =
          (this.#backlog(from, id)?.delayMs ?? 0) + (this.#backlog(id, from)?.delayMs ?? 0);
        return roundTripMs === 0 ? Infinity : clock.monotonicMs() - roundTripMs;
      },
      receivedBytes: (from) => this.#backlog(from, id)?.receivedBytes ?? 0,
      // The port stays open when a replica of a named log stops.
      close: async () => (dialled === undefined ? this.leave(id) : this.vanish(id)),
    };
  }

  /** The process ends, and its machine refuses to connect others to it. */
  leave(id: NodeId): void {
    this.vanish(id);
    for (const port of this.#ports.values()) this.#refuse(port, id);
    for (const network of this.#logs.values()) network.leave(id);
  }

  /** The whole machine is gone, and refuses nothing. */
  vanish(id: NodeId): void {
    for (const network of this.#logs.values()) network.vanish(id);
    this.#ports.delete(id);
    this.#reviewAll(id);
  }

  /** The process does not run for so long: it says nothing, and others may give up its links. */
  pause(id: NodeId, durationMs: number): void {
    this.#reviewAll(id);
    this.#clock.after(durationMs, () => this.#reviewAll(id));
  }

  /** Both directions, noticed at once. */
  cut(a: NodeId, b: NodeId): void {
    this.#link(a, b).isCut = true;
    this.#link(b, a).isCut = true;
    this.#review(a, b);
  }

  /** Messages vanish in this direction only; the links are lost after `linkSilenceMsMax`. */
  cutOneWay(from: NodeId, to: NodeId): void {
    this.#link(from, to).isCut = true;
    this.#review(from, to);
  }

  /** Drops packets in both directions, as a firewall does; the links are lost after `linkSilenceMsMax`. */
  cutSilently(a: NodeId, b: NodeId): void {
    for (const link of [this.#link(a, b), this.#link(b, a)]) link.isCutSilent = true;
    this.cut(a, b);
  }

  /** The messages of all logs to this node share the bandwidth. */
  limitBandwidth(to: NodeId, bitsPerSecond: number): void {
    this.#downlinks.set(to, new Bandwidth(this.#clock, bitsPerSecond, packetBytes));
  }

  /** The messages of all logs from this node share the bandwidth. It takes precedence over a limit of the receiver. */
  limitUplink(from: NodeId, bitsPerSecond: number): void {
    this.#uplinks.set(from, new Bandwidth(this.#clock, bitsPerSecond, packetBytes));
  }

  join(a: NodeId, b: NodeId): void {
    for (const link of [this.#link(a, b), this.#link(b, a)]) {
      link.isCut = false;
      link.isCutSilent = false;
    }
    this.#review(a, b);
  }

  /** Cuts the node off from all others. */
  isolate(id: NodeId, others: Iterable<NodeId>): void {
    for (const other of others) if (other !== id) this.cut(id, other);
  }

  /** Cuts and joins links such that nodes reach those that `reaches` says (partitions.ts). */
  partition(ids: readonly NodeId[], reaches: Reaches): void {
    for (const from of ids) {
      for (const to of ids) if (from !== to) this.#link(from, to).isCut = !reaches(from, to);
    }
    for (const [index, a] of ids.entries()) {
      for (const b of ids.slice(index + 1)) this.#review(a, b);
    }
  }

  /** Cuts and joins the link again and again, after `periodMs` at most, until it is stopped. */
  flap(a: NodeId, b: NodeId, periodMs: number): () => void {
    let isStopped = false;
    const turn = () => {
      if (isStopped) return;
      if (this.#link(a, b).isCut) this.join(a, b);
      else this.cut(a, b);
      this.#clock.after(this.#random.fraction() * periodMs, turn);
    };
    const stop = () => {
      isStopped = true;
      this.#flapping.delete(stop);
      this.join(a, b);
    };
    this.#flapping.add(stop);
    turn();
    return stop;
  }

  /** How long messages take in this direction; null: as all others. */
  setDelay(from: NodeId, to: NodeId, delay: Delay | null): void {
    this.#link(from, to).delay = delay;
  }

  /** What all messages from and to this node take besides. */
  slow(id: NodeId, delay: Delay | null): void {
    if (delay === null) this.#slow.delete(id);
    else this.#slow.set(id, delay);
  }

  /** All links work again, and none worse than another. */
  heal(): void {
    for (const stop of [...this.#flapping]) stop();
    this.#slow.clear();
    for (const bandwidth of [...this.#downlinks.values(), ...this.#uplinks.values()])
      bandwidth.removeLimit();
    for (const links of this.#links.values()) {
      for (const link of links.values()) {
        link.delay = null;
        if (link.isCut) this.join(link.from, link.to);
      }
    }
    this.lossRate = 0;
    this.repeatRate = 0;
  }

  #restart(id: NodeId): void {
    for (const [from, links] of this.#links) {
      for (const link of links.values()) {
        if ((from === id || link.to === id) && link.state !== 'down') this.#lose(link);
      }
    }
    this.#reviewAll(id);
  }

  #link(from: NodeId, to: NodeId): PeerLink {
    let links = this.#links.get(from);
    if (links === undefined) this.#links.set(from, (links = new Map()));
    let link = links.get(to);
    if (link === undefined) links.set(to, (link = new PeerLink(from, to)));
    return link;
  }

  #backlog(from: NodeId, to: NodeId): LinkBacklog | undefined {
    return this.#links.get(from)?.get(to)?.backlog;
  }

  #reviewAll(id: NodeId): void {
    for (const { to } of [...(this.#links.get(id)?.values() ?? [])]) this.#review(id, to);
    for (const other of this.#ports.keys()) if (other !== id) this.#review(id, other);
  }

  /** Makes, loses or keeps the two connections, as things are now. */
  #review(a: NodeId, b: NodeId): void {
    for (const network of this.#logs.values()) network.#review(a, b);
    const [there, back] = [this.#link(a, b), this.#link(b, a)];
    there.isCut = this.#root.#link(a, b).isCut;
    back.isCut = this.#root.#link(b, a).isCut;
    const isDialled =
      this.#root === this || this.#dialled.get(a)?.has(b) || this.#dialled.get(b)?.has(a);
    const [one, other] = [this.#ports.get(a), this.#ports.get(b)];
    const isClosed = there.isCut && back.isCut && !this.#root.#link(a, b).isCutSilent;
    const isGone = !isDialled || one === undefined || other === undefined || isClosed;
    const isWhole = !isGone && !there.isCut && !back.isCut && ![one, other].some(isPaused);
    for (const link of [there, back]) {
      if (isWhole) link.silentSinceMs = null;
      if (isWhole && link.state === 'down') this.#connect(link);
      else if (isGone && link.state !== 'down') this.#lose(link);
      else if (!isWhole && link.state === 'connecting') link.lose();
      else if (!isWhole && link.state === 'up' && link.silentSinceMs === null) this.#silence(link);
    }
  }

  #connect(link: PeerLink): void {
    link.state = 'connecting';
    const connection = (link.connection += 1);
    const { from, to } = link;
    const { spreadMsMax } = this.#root;
    const spreadMs = spreadMsMax > 0 ? this.#random.fraction() * spreadMsMax : 0;
    this.#clock.after(noticeMs + spreadMs, () => {
      const [port, peer] = [this.#ports.get(from), this.#ports.get(to)];
      if (link.connection !== connection || port === undefined || peer === undefined) return;
      link.state = 'up';
      this.trace?.add('up', from, to);
      const state = port.state();
      link.incarnation = state.incarnation;
      const { incarnation } = peer.state();
      peer.clock.deliver(() => peer.handlers.onHandshake(from, state));
      port.clock.deliver(() => {
        port.handlers.onAddress(to, peer.clientAddress);
        port.handlers.onLink(to, incarnation);
      });
    });
  }

  #lose(link: PeerLink): void {
    link.lose();
    const port = this.#ports.get(link.from);
    if (port === undefined) return;
    this.#clock.after(noticeMs, () => {
      if (this.#ports.get(link.from) !== port) return;
      this.trace?.add('down', link.from, link.to);
      port.clock.deliver(() => port.handlers.onLink(link.to, null));
    });
  }

  /** A little after its connection was closed, the port dials again. */
  #refuse(port: Port, id: NodeId): void {
    this.#clock.after(noticeMs * (1 + this.#random.fraction()), () => {
      const isReached = !this.#link(port.id, id).isCut && !this.#link(id, port.id).isCut;
      if (!isReached || this.#ports.has(id) || this.#ports.get(port.id) !== port) return;
      this.trace?.add('gone', id, port.id);
      port.clock.deliver(() => port.handlers.onGone(id));
    });
  }

  /** Nobody notices at first. */
  #silence(link: PeerLink): void {
    const sinceMs = this.#clock.monotonicMs();
    const { connection } = link;
    link.silentSinceMs = sinceMs;
    this.#clock.after(linkSilenceMsMax, () => {
      if (link.connection === connection && link.silentSinceMs === sinceMs) this.#lose(link);
    });
  }

  #send(from: NodeId, to: NodeId, message: PeerMessage): void {
    const link = this.#link(from, to);
    if (link.state !== 'up' || link.isCut || !this.passes(from, to, message)) return;
    if (this.#root !== this && !this.#root.passesInOtherLogs(from, to, message)) return;
    const { lossRate, repeatRate } = this.#root;
    if (lossRate > 0 && this.#random.fraction() < lossRate) return;
    this.#carry(link, message);
    const repeats = repeatRate > 0 && this.#random.fraction() < repeatRate;
    if (repeats) this.#carry(link, message);
  }

  #carry(link: PeerLink, message: PeerMessage): void {
    const bandwidth = this.#root.#uplinks.get(link.from) ?? this.#root.#downlinks.get(link.to);
    if (bandwidth === undefined) return this.#propagate(link, message);
    const { connection } = link;
    const isCancelled = () => link.connection !== connection;
    const backlog = (link.backlog ??= new LinkBacklog(this.#clock, (heartbeat) =>
      this.#deliver(link, heartbeat),
    ));
    backlog.onSent();
    const onProgress = (bytes: number) => {
      if (!isCancelled()) backlog.onProgress(bytes);
    };
    const onComplete = () => {
      if (!isCancelled()) this.#propagate(link, message, backlog);
    };
    bandwidth.send(link, { bytes: wireBytes(message), isCancelled, onProgress, onComplete });
  }

  #propagate(link: PeerLink, message: PeerMessage, backlog?: LinkBacklog): void {
    const { connection } = link;
    let delayMs = this.#root.#delayMs(link);
    if (!this.#root.reorders) {
      const nowMs = this.#clock.monotonicMs();
      link.lastArrivalMs = Math.max(link.lastArrivalMs, nowMs + delayMs);
      delayMs = link.lastArrivalMs - nowMs;
    }
    this.#clock.after(delayMs, () => {
      if (link.connection !== connection) return;
      backlog?.onArrived(message);
      this.#deliver(link, message);
    });
  }

  #deliver({ from, to, incarnation, isCut }: PeerLink, message: PeerMessage): void {
    const port = this.#ports.get(to);
    if (isCut || port === undefined) return;
    this.trace?.add(message.type, from, to);
    port.clock.deliver(() => port.handlers.onMessage(from, incarnation, message));
  }

  #delayMs({ from, to, delay }: PeerLink): number {
    const random = this.#random;
    const ownMs = delay === null ? random.fraction() * this.delayMsMax : delay(random);
    if (this.#slow.size === 0) return ownMs;
    return ownMs + (this.#slow.get(from)?.(random) ?? 0) + (this.#slow.get(to)?.(random) ?? 0);
  }
}

function isPaused(port: Port | undefined): boolean {
  return port?.clock.isPaused ?? false;
}
