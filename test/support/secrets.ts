/** Cluster secrets that are the same in every run. */
import { createHash } from 'node:crypto';

export function testSecret(name: string): string {
  return createHash('sha256').update(name).digest('hex');
}
