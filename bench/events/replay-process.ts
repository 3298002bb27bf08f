/** Reads a whole log with the client of a checkout, and prints the entries per second. */
import type * as LogLog from '../../index.js';
import { importFrom } from '../checkout.js';

const [address = '', checkout = '', cursor] = process.argv.slice(2);
const { connect } = (await importFrom(checkout, '@loglog/loglog')) as typeof LogLog;
const client = await connect(address);
if (cursor !== undefined) await client.cursor(cursor).remove();
const beginMs = performance.now();
let count = 0;
for await (const _entry of client.read(cursor === undefined ? {} : { cursor })) count += 1;
console.log(String((1000 * count) / (performance.now() - beginMs)));
await client.close();
