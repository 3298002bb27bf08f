/** Opens WebSockets to a peer. */
import type { Socket } from 'node:net';
import { WebSocket } from 'ws';
import type { Timer } from '../../common/clock.js';
import { addEmitter } from '../../common/keep-alive.js';
import { abortConnectAtExit, sharedLookup } from '../../common/pending-connects.js';
import type { ConnectionOptions } from './peer-connections.js';

/** The interval of trial connections beside a late handshake. */
const trialIntervalMs = 2000;

export interface PeerSocket {
  readonly websocket: WebSocket;
  /** Whether the peer's host has accepted the TCP connection. */
  readonly isReached: () => boolean;
}

export function openPeerSocket(address: string, options: ConnectionOptions): PeerSocket {
  const { messageBytesMax, certificates, path = '' } = options;
  const scheme = certificates === undefined ? 'ws' : 'wss';
  let socket: Socket | undefined;
  const websocket = new WebSocket(`${scheme}://${address}${path}`, {
    perMessageDeflate: false,
    maxPayload: messageBytesMax,
    agent: certificates?.agent(),
    lookup: sharedLookup,
    finishRequest(request) {
      request.once('socket', (assigned) => {
        socket = assigned;
        addEmitter(assigned);
        abortConnectAtExit(assigned);
      });
      request.end();
    },
  });
  return { websocket, isReached: () => socket?.connecting === false };
}

/**
 * Opens trial connections beside a late handshake, and calls back when one works promptly. The peer and the link are then
 * not slow, so the handshake has stalled. A trial sends a ping instead of a hello, which would displace the real connection.
 */
export function whenOvertaken(
  address: string,
  options: ConnectionOptions,
  onOvertaken: () => void,
): Timer {
  let trial: WebSocket | undefined;
  const beginTrial = (): void => {
    trial?.terminate();
    trial = openPeerSocket(address, options).websocket;
    trial.on('error', () => undefined).once('pong', onOvertaken);
    trial.once('open', () => trial?.ping());
    timer = options.clock.after(trialIntervalMs, beginTrial);
  };
  let timer = options.clock.after(trialIntervalMs, beginTrial);
  return {
    cancel() {
      timer.cancel();
      trial?.terminate();
    },
  };
}
