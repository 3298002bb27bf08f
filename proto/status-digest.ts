/**
 * A checksum of the status fields by which clients choose nodes. A node announces each change in the payload of an HTTP/2
 * PING, so a waiting client can confirm its last status with a ping instead of a request. A client that gets no
 * announcement, or computes another digest, requests the status.
 */
import { crc32 } from 'node:zlib';
import type { NodeStatus } from './node-status.js';

/** The first four bytes of an announcement. The digest follows in big-endian order. */
const marker = 'LLs1';

export function statusDigest(status: NodeStatus): number {
  const fields = [
    [status.clusterId, status.lineage, status.nodeId, status.role],
    [status.leader.term, status.leader.leader?.id],
    [status.admitted, status.removed === true, status.stalled !== undefined],
    [status.impairment?.kind, status.fault?.kind, status.impairedReplicas],
    status.nodes.map(({ id, address, votes }) => [id, address, votes]),
  ];
  return crc32(JSON.stringify(fields));
}

export function encodeAnnouncement(digest: number): Buffer {
  const payload = Buffer.alloc(8, marker, 'latin1');
  payload.writeUInt32BE(digest, marker.length);
  return payload;
}

/** Returns undefined for the payload of any other ping. */
export function decodeAnnouncement(payload: Buffer): number | undefined {
  const isMarked = payload.toString('latin1', 0, marker.length) === marker;
  return isMarked ? payload.readUInt32BE(marker.length) : undefined;
}
