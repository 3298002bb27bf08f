/** A program that counts in the log, and continues after the last number when it is started again. */
import { connect } from '../../../index.js';

const [, , addresses = '', producer = '', limit = ''] = process.argv;
const client = await connect(addresses);
const writer = client.writer({ producer, batchBytes: 1000 });
const last = await writer.last();
let number = last === undefined ? 1 : Number(last.data) + 1;
for (; number <= Number(limit); number += 1) await writer.write(String(number));
await client.close({ timeoutMs: 60_000 });
