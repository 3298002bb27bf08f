/**
 * Appends one entry after another, and prints their number. It fails if an append misses its deadline.
 * Arguments: the duration in milliseconds, and the addresses of the nodes.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../index.js';

const pauseMs = 10;

const [durationMs, ...addresses] = process.argv.slice(2);
const client = await connect(addresses);
const endMs = performance.now() + Number(durationMs);
let count = 0;
while (performance.now() < endMs) {
  await client.append(`entry ${count}`);
  count += 1;
  await sleep(pauseMs);
}
await client.close();
console.log(count);
