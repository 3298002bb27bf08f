/** Owns a data directory until its parent has gone. Argument: DIRECTORY */
import { open } from '../../index.js';

await open({ directory: process.argv[2] ?? '' });
process.once('disconnect', () => process.exit());
process.send?.('open');
