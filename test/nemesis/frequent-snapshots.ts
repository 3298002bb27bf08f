/**
 * `loglog`, except that streams write a snapshot every 64 KiB. They have no option for that, and a log is evicted only
 * up to its latest snapshot.
 */
import { Machine } from '../../index.js';

const openMachine = Machine.open.bind(Machine);
Machine.open = (log, options) => openMachine(log, { ...options, snapshotBytes: 64 * 1024 });

await import('../../cli/main.js');
