/** What another node sends when it connects: a request for a WebSocket, and a hello in a masked frame. */
import type { RandomSource } from '../../../common/clock.js';
import { discoveryPath } from '../../../server/identity/discovery.js';
import { encodePeerHello } from '../../../server/peers/peer-codec.js';
import { hello } from '../../server/peers/peer-fixture.js';
import type { Dice } from '../../simulation/cluster/dice.js';
import { mutated, noise, packetsOf } from './mutations.js';

const upgrade = [
  'GET / HTTP/1.1',
  'Host: n1',
  'Connection: Upgrade',
  'Upgrade: websocket',
  'Sec-WebSocket-Version: 13',
  'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==',
  '\r\n',
].join('\r\n');

/** A binary frame of a client, with a mask of zeros (RFC 6455, section 5.2). */
function maskedFrame(payload: Buffer): Buffer {
  const head = Buffer.alloc(8);
  head.writeUInt8(0x82, 0);
  head.writeUInt8(0x80 | 126, 1);
  head.writeUInt16BE(payload.length, 2);
  return Buffer.concat([head, payload]);
}

/** One connection: a changed or a valid handshake, and then arbitrary frames. */
export function peerPackets(dice: Dice, clusterId: string): Buffer[] {
  const frames = [
    dice.chance(0.6) ? changedHandshake(clusterId, dice.source) : Buffer.from(upgrade),
  ];
  for (let i = dice.below(8); i >= 0; i -= 1) {
    frames.push(dice.chance(0.8) ? webSocketFrame(dice) : noise(dice, 2000));
  }
  if (dice.chance(0.1)) frames.push(Buffer.from(upgrade));
  return packetsOf(dice, frames);
}

function webSocketFrame(dice: Dice): Buffer {
  const payload = noise(dice, 120);
  const final = dice.chance(0.8) ? 0x80 : 0;
  const masked = dice.chance(0.9) ? 0x80 : 0;
  const length = dice.chance(0.9) ? payload.length : dice.below(128);
  const opcode = dice.pick([2, 2, 2, 0, 1, 8, 9, 10, dice.below(128)]);
  return Buffer.concat([Buffer.from([final | opcode, masked | length, 0, 0, 0, 0]), payload]);
}

function changedHandshake(clusterId: string, random: RandomSource): Buffer {
  const ownHello = encodePeerHello({ ...hello, clusterId, lineage: 1, nodeId: 'n2' });
  const kind = random.fraction();
  if (kind < 0.2) return mutated(Buffer.from(`GET ${discoveryPath} HTTP/1.1\r\n\r\n`), random);
  if (kind < 0.4) return mutated(Buffer.from(upgrade), random);
  const frame = maskedFrame(ownHello);
  if (kind < 0.6) return Buffer.concat([Buffer.from(upgrade), mutated(frame, random)]);
  return Buffer.concat([Buffer.from(upgrade), maskedFrame(mutated(ownHello, random))]);
}
