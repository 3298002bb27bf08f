/** A process of a shared directory. It obeys the messages `close`, `block` and `report`. Argument: the options of `open`, as JSON. */
import { open } from '../../../index.js';

const { close, node } = await open(JSON.parse(process.argv[2] ?? '{}'));
process.on('message', (command) => {
  if (command === 'close') return void close().then(() => process.exit());
  if (command === 'report')
    return void node?.status().then(
      ({ processId }) => process.send?.(processId),
      () => process.send?.(0),
    );
  process.send?.('blocked');
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
});
process.send?.('open');
