/** For `node --import`: adds the milliseconds in the file CLOCK_SHIFT_FILE to `Date.now`, and follows its changes. */
import { readFileSync } from 'node:fs';

const file = process.env['CLOCK_SHIFT_FILE'] ?? '';
const read = (): number => Number(readFileSync(file, 'utf8'));
const now = Date.now.bind(Date);

let shiftMs = read();
setInterval(() => (shiftMs = read()), 200).unref();
Date.now = () => now() + shiftMs;
